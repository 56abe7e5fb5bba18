//! Definitions of the servers that the lab can run. To add one, create a module and list its
//! [`ServerKind`] in [`ALL`].

/// Defines `get PORT PATH` for a probe. It prints the body of a successful response, at a fraction of the cost of curl.
macro_rules! with_http_get {
    ($script:literal) => {
        concat!(
            r#"get() {
                printf 'GET %s HTTP/1.0\r\nHost: %s\r\n\r\n' "$2" "$IP:$1" >&0 && read -r _ status _ &&
                    if [ "$status" = 200 ]; then sed '1,/^\r$/d'; else echo "$2 responded with $status" >&2; false; fi
            } <>"/dev/tcp/$IP/$1"
            "#,
            $script
        )
    };
}

mod database;
pub mod etcd;
pub mod flashlock;
pub mod kafka;
pub mod mariadb;
pub mod mysql;
pub mod named;
pub mod postgres;
pub mod rabbitmq;
pub mod redis;
pub mod zookeeper;

use flashlock_platform::facts::Facts;

pub use self::database::DatabaseKind;

/// The server kinds that comparisons use. None of them depends on another server.
pub const ALL: &[&ServerKind] = &[
    &redis::REDIS,
    &redis::REDLOCK,
    &redis::CLUSTER,
    &redis::SENTINEL,
    &postgres::POSTGRES,
    &mariadb::MARIADB,
    &zookeeper::ZOOKEEPER,
    &etcd::ETCD,
];

/// The user and group ID of the servers that root starts. It is in a range that Debian and systemd leave
/// unused. As `nobody`, the servers would share their files and clients with other daemons.
pub(crate) const SERVER_USER_ID: u32 = 65_529;

/// The usual ports of the servers, each with the variable that holds the port which a lab really uses.
/// The databases and their clients read their variables themselves.
pub(crate) const USUAL_PORTS: [(&str, u16); 12] = [
    ("SERVICE_PORT", flashlock::FLASHLOCK.port),
    ("PGPORT", postgres::POSTGRES.port),
    ("MYSQL_TCP_PORT", mariadb::MARIADB.port),
    ("REDIS_PORT", redis::REDIS.port),
    ("CLUSTER_BUS_PORT", redis::CLUSTER_BUS_PORT),
    ("SENTINEL_PORT", redis::SENTINEL_PORT),
    ("ZOOKEEPER_PORT", zookeeper::ZOOKEEPER.port),
    ("QUORUM_PORT", zookeeper::QUORUM_PORT),
    ("ELECTION_PORT", zookeeper::ELECTION_PORT),
    ("GRPC_PORT", etcd::ETCD.port),
    ("RAFT_PORT", etcd::RAFT_PORT),
    ("AMQP_PORT", rabbitmq::RABBITMQ.port),
];

/// Returns the server kinds that `flashlock lab` offers.
pub fn offered() -> impl Iterator<Item = &'static ServerKind> {
    let topologies = [&mysql::MYSQL, &postgres::STANDBY, &rabbitmq::RABBITMQ];
    ALL.iter().copied().chain(topologies)
}

/// Describes how to start and query one kind of server, as Bash commands.
///
/// The commands run in the node's directory, which contains the file `conf`. They can use `$IP`
/// (the node's address), `$N` (its number, starting at 1), `$ALL` (the addresses of all nodes) and
/// `$OPTIONS` (extra command-line arguments for the server).
///
/// A command that starts with `mysql>` is SQL, which the lab sends with its own MySQL driver. As a
/// `join`, it runs on every node but the first. Its variables are replaced as in [`Self::url`].
#[derive(Debug)]
pub struct ServerKind {
    /// The name used in command-line options, reports and directory names.
    pub name: &'static str,
    /// The environment variable from which the service reads this server's URL.
    pub option: &'static str,
    /// The Debian packages to suggest if the server is not installed.
    pub packages: &'static str,
    /// The number of nodes to start.
    pub nodes: u8,
    /// The user and group ID to switch to if the lab runs as root. Only the programs under test have none.
    pub user: Option<u32>,
    /// The usual client port. The `flashlock` program uses another if something listens there on all
    /// addresses.
    pub port: u16,
    /// The contents of the configuration file `conf`.
    pub conf: &'static str,
    /// The command that starts the server. It must `exec` it.
    pub run: &'static str,
    /// The status query. Once the server is ready, it prints one `name:value` pair per line.
    pub ask: &'static str,
    /// The command that forms a cluster. It runs on the first node once all nodes are ready.
    pub join: &'static str,
    /// The command that creates `$DATABASE`, or empty if the server has no databases.
    pub create: &'static str,
    /// The template of the connection URL, in which `$IP`, `$ALL`, `$FIRST` (the first node's
    /// address), `$DATABASE` and the variables of the ports, such as `$PGPORT`, are replaced.
    pub url: &'static str,
    /// The status fields that reports include. The presence of the first one indicates readiness.
    pub shows: &'static [&'static str],
    /// The status fields that are cumulative work counters.
    pub work: &'static [&'static str],
    /// Derives the durability class from the server's reported settings.
    pub durability: fn(&Facts) -> Durability,
}

/// A server with the replicas that it has in production. Its nodes reach each other at the addresses
/// in `$PEERS`, which defaults to `$ALL`, and of which `$FIRST_PEER` is the first.
#[derive(Debug)]
pub struct ReplicaSet {
    /// It has the name of the single server, under which journals and reports know it.
    pub kind: &'static ServerKind,
    /// The ports of the traffic between the nodes.
    pub peer_ports: &'static [u16],
}

/// A cluster that elects a leader. Its members reach each other at the addresses in `$PEERS`, which
/// defaults to `$ALL`.
#[derive(Debug)]
pub struct Consensus {
    pub kind: &'static ServerKind,
    /// The ports of the traffic between members.
    pub peer_ports: &'static [u16],
    /// A request to the client port, after which the server closes the connection. A shell command
    /// would take too long while a request is held.
    pub status_request: &'static str,
    /// Returns whether the response shows that the member considers itself the leader.
    pub is_leader: fn(&str) -> bool,
}

/// The durability of acknowledged writes if the machine loses power.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// Any write may be lost.
    Memory,
    /// About the last second of writes may be lost.
    Second,
    /// Writes are synced to disk before they are acknowledged.
    Fsync,
}

impl ServerKind {
    /// Returns this server with replicas. RedLock has none, because its nodes are independent.
    pub fn replica_set(&self) -> Option<&'static ReplicaSet> {
        let sets = [
            &postgres::REPLICA_SET,
            &mariadb::REPLICA_SET,
            &mysql::REPLICA_SET,
            &redis::REPLICA_SET,
            &zookeeper::REPLICA_SET,
            &etcd::REPLICA_SET,
        ];
        sets.into_iter().find(|set| set.kind.name == self.name)
    }

    /// Returns whether the server must refuse other local accounts. etcd cannot, because it is written in Go
    /// and ignores preloaded libraries. Its clients can neither run programs nor read files.
    pub fn is_guarded(&self) -> bool {
        self.user.is_some() && self.packages != etcd::ETCD.packages
    }

    /// Returns whether clients ask sentinels for the server's address.
    pub fn has_sentinels(&self) -> bool {
        self.url == redis::SENTINEL.url
    }

    /// Returns whether reports include the status field `name`. Valkey adds its own version to the
    /// fields of Redis.
    pub fn is_shown(&self, name: &str) -> bool {
        self.shows.contains(&name) || name == "valkey_version"
    }

    /// Returns the server arguments that select the durability class `fsync`, `second` or `memory`.
    ///
    /// The result is empty if there is no such setting. Reports show the durability that the server
    /// itself reports, not the requested class.
    pub fn keeps(&self, class: &str) -> &'static str {
        match (self.name, class) {
            ("redis" | "redlock", "fsync") => "--appendfsync always",
            ("redis" | "redlock", "second") => "--appendfsync everysec",
            ("redis" | "redlock", "memory") => "--appendonly no",
            ("postgres", "fsync") => "-c synchronous_commit=on",
            ("postgres", "second") => "-c synchronous_commit=off",
            ("postgres", "memory") => "-c fsync=off",
            ("mariadb" | "mysql", "fsync") => "--innodb-flush-log-at-trx-commit=1",
            ("mariadb" | "mysql", "second" | "memory") => "--innodb-flush-log-at-trx-commit=2",
            _ => "",
        }
    }
}

/// A Bash script that describes the Linux host, in the format of [`facts`].
pub(crate) const MACHINE: &str =
    "echo cpu:$(sed -n 's/^model name.*: //p' /proc/cpuinfo | head -n 1)
    echo kernel:$(uname -r); echo load:$(cut -d ' ' -f 1-3 /proc/loadavg)
    echo date:$(date -u +%F); echo file_system:$(stat -f -c %T .)";

/// Returns the value of the status field `fact`, or `"unknown"` if it is missing.
pub fn says<'a>(node: &'a Facts, fact: &str) -> &'a str {
    node.get(fact).map_or("unknown", String::as_str)
}

/// Parses the output of [`ServerKind::ask`]. Each line has a name and a value, separated by a
/// space, tab, `:`, `=` or `|`. Other lines are ignored.
pub fn facts(printed: &str) -> Facts {
    printed.lines().filter_map(parse_fact).collect()
}

fn parse_fact(line: &str) -> Option<(String, String)> {
    let (name, value) = line.trim().split_once([' ', ':', '=', '|', '\t'])?;
    let unquote = |text: &str| text.trim_matches([' ', '"', ',']).to_string();
    Some((unquote(name), unquote(value.split('|').next()?)))
}
