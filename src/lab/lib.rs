//! Runs real servers on loopback addresses for tests, benchmarks and fault injection.
//!
//! Each lab reserves a subnet of 127.0.0.0/8 and gives every node an address in it, so all servers
//! can use their default ports unless another program listens there on all addresses. The servers stop
//! when the lab is dropped or this process exits. The lab requires Linux.
//!
//! Start at [`Lab`], which starts a [`Node`] of each kind in [`server`]. [`serve`] is `flashlock lab`. The lab
//! knows the service only as one more program to start, and nothing of sales, verdicts or reports.
//!
//! | Modules | Job |
//! |---|---|
//! | `node`, `shell`, `mysql`, `process` | Start and query a server; pause, kill, restart and measure it with its descendants |
//! | `proxy/forwarder`, `proxy/protocol` | Split a connection into messages, and apply a fault to one |
//! | `proxy` | Stops at one breakpoint in traffic that we know |
//! | `proxy/recorder` | Shows every command to an observer, which can delay or fail it. `audit` uses it |
//! | `distance`, `partition`, `clock.c` | Add network latency, partition a ZooKeeper or etcd cluster, and shift a process's clock |
//! | `admission`, `directory` | Keep other local accounts away from the servers and their files |
//! | `adapter` | Runs a lock library of any language as a child process |
//! | `machine`, `usage`, `program` | Describe the machine and its load, and find the `flashlock` executable |
//! | `port`, `version` | Replace the ports that are taken, and recognize servers that are too old |
//! | `platform` | All code that is specific to Linux |

pub mod adapter;
mod admission;
mod directory;
pub mod distance;
pub mod machine;
mod mysql;
mod node;
pub mod partition;
mod platform;
pub mod port;
pub mod process;
pub mod program;
pub mod proxy;
pub mod server;
mod shell;
pub mod usage;
pub mod version;

use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock, Mutex};

use futures::future::{BoxFuture, LocalBoxFuture, try_join_all};
use tokio::sync::OnceCell;

pub use self::directory::{ensure_space, named_directory};
use self::distance::{CONNECT_TRIES, Distance};
pub use self::node::Node;
pub use self::node::READY_TIMEOUT;
use self::port::Ports;
use self::process::Process;
use crate::server::zookeeper::QUORUM_PORT;
use crate::server::{ReplicaSet, SERVER_USER_ID, ServerKind};

/// Divides 127.0.0.0/8 into 8,191 usable subnets of 2,046 addresses each.
const HOST_BITS: u32 = 11;
const NETWORK_TRIES: u32 = 100;
/// Unlike `/tmp`, this must survive a reboot, so it is on a disk.
const DISK_DIR: &str = "/var/tmp";
const MEMORY_DIR: &str = "/dev/shm";
const MEMORY_BYTES_MIN: u64 = 2 << 30;
/// The database that is created on every new database server.
const DATABASE: &str = "flashlock";

/// A cleanup script that blocks until its stdin closes, which happens however this process exits.
///
/// It then stops every process whose working directory is inside the lab's, and removes that
/// directory. It tries SIGTERM first, because a killed PostgreSQL leaks shared memory. It also kills
/// the processes that have inherited [`Lab::mark`]. Its arguments are the directory and [`SERVER_USER_ID`].
const REAPER: &str = r#"read -r; user=$1
    visible() { "$@" find /proc/[0-9]*/cwd -maxdepth 0 -lname "$0/*" 2>/dev/null | cut -d/ -f3; }
    # Without CAP_SYS_PTRACE, root cannot inspect the servers that run as another user.
    servers() {
        { visible; ((EUID)) || visible setpriv --reuid $user --regid $user --clear-groups; } | sort -u
    }
    marked() { grep -lzxF "FLASHLOCK_LAB=$0" /proc/[0-9]*/environ | cut -d/ -f3; }
    kill -TERM $(servers) $(marked); kill -CONT $(servers)
    for _ in {1..60}; do [ -z "$(servers)" ] && break; sleep 0.05; done
    kill -KILL $(servers) $(marked)
    rm -rf "$0""#;

/// A loopback subnet and a temporary directory for servers. Dropping the lab stops them all.
#[derive(Debug)]
pub struct Lab {
    /// Always a newly created directory, so that cleanup cannot affect anyone else's files.
    pub dir: PathBuf,
    admission_library: PathBuf,
    network: Ipv4Addr,
    ports: Ports,
    addresses_used: AtomicU32,
    shared: Mutex<HashMap<&'static str, Arc<SharedNodes>>>,
    /// The process that runs [`REAPER`]. Dropping it closes its stdin, which starts the cleanup.
    _reaper: Child,
}

/// The shared nodes of one server kind, started on first use.
type SharedNodes = OnceCell<Arc<[Node]>>;

/// The name and value of an environment variable.
pub type Variable = (&'static str, String);

/// A failure to start, query or control a server.
#[derive(Debug, thiserror::Error)]
pub enum LabError {
    /// The server's executable was not found.
    #[error("{} is not installed: apt install {} --no-remove", .0.name, .0.packages)]
    NotInstalled(&'static ServerKind),
    /// A shell command failed, or a server did not become ready.
    #[error("{line} failed on {kind}: {said}")]
    Failed {
        /// The name of the server kind.
        kind: &'static str,
        /// The shell command.
        line: String,
        /// The command's error output, or the reason that it was not run.
        said: String,
    },
    /// An operating system call failed, or the system is not Linux.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// An HTTP request to the service under test failed.
    #[error("request to the service failed: {0}")]
    Http(#[from] reqwest::Error),
}

impl LabError {
    /// Returns whether the step was abandoned because the user interrupted the run.
    pub fn is_interrupt(&self) -> bool {
        matches!(self, Self::Io(error) if error.kind() == io::ErrorKind::Interrupted)
    }

    /// Wraps a message, or an error of a server's client.
    pub fn other(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        io::Error::other(error).into()
    }
}

impl Lab {
    /// Reserves an unused subnet by creating a temporary directory named after it. That is in
    /// `TMPDIR` if the servers can use it, or else in `/tmp`, or in `/var/tmp` if `/tmp` is in memory
    /// or mounted with `noexec`.
    ///
    /// # Errors
    ///
    /// Fails with [`io::ErrorKind::Unsupported`] on systems other than Linux. Also fails if the
    /// directory cannot be created or Bash cannot be started.
    pub fn new() -> io::Result<Self> {
        if let Some(dir) = named_directory() {
            return Self::under(&std::path::absolute(dir)?);
        }
        let usual = Path::new("/tmp");
        let is_unsuitable = platform::is_tmpfs(usual) || platform::is_noexec(usual);
        if is_unsuitable && !platform::is_noexec(DISK_DIR.as_ref()) {
            return Self::under(DISK_DIR.as_ref()).or_else(|_| Self::under(usual));
        }
        Self::under(usual)
    }

    /// Returns whether the servers' files are in memory, where no write is durable.
    pub fn is_in_memory(&self) -> bool {
        platform::is_tmpfs(&self.dir)
    }

    /// Returns the port that this lab's servers and proxies use in place of `usual`.
    pub fn port(&self, usual: u16) -> u16 {
        self.ports.get(usual)
    }

    /// Like [`Self::new`], but keeps the servers' files in memory if there is room and `TMPDIR` is
    /// not set. Databases are then created and removed much faster, but their speed is unrealistic.
    pub fn preferring_memory() -> io::Result<Self> {
        let memory = Path::new(MEMORY_DIR);
        let is_suitable =
            platform::free_bytes(memory) >= MEMORY_BYTES_MIN && !platform::is_noexec(memory);
        if is_suitable && named_directory().is_none() {
            return Self::under(memory).or_else(|_| Self::new());
        }
        Self::new()
    }

    fn under(parent: &Path) -> io::Result<Self> {
        platform::ensure_supported()?;
        ensure_space(parent)?;

        let mut tries = 0;
        let (network, dir) = loop {
            let network = rand::random_range(1..1 << (24 - HOST_BITS)) << HOST_BITS;
            let network = Ipv4Addr::from_bits(Ipv4Addr::new(127, 0, 0, 0).to_bits() | network);
            let dir = parent.join(format!("flashlock-lab-{network}"));
            tries += 1;
            match directory::create_private(&dir) {
                Ok(()) => break (network, dir),
                Err(error)
                    if error.kind() == io::ErrorKind::AlreadyExists && tries < NETWORK_TRIES => {}
                Err(error) => {
                    let message =
                        format!("cannot create a directory in {}: {error}", parent.display());
                    return Err(io::Error::new(error.kind(), message));
                }
            }
        };

        let mut reaper = Command::new("bash");
        reaper.args(["-c", REAPER]).arg(&dir);
        reaper.arg(SERVER_USER_ID.to_string()).current_dir("/");
        reaper.stdin(Stdio::piped()).stderr(Stdio::null());
        // A separate process group protects the reaper from Ctrl-C.
        let reaper = reaper.process_group(0).spawn()?;

        admission::ensure_supported(network)?;
        Ok(Self {
            admission_library: admission::install_library(&dir)?,
            dir,
            network,
            ports: Ports::choose(network)?,
            addresses_used: AtomicU32::new(0),
            shared: Mutex::default(),
            _reaper: reaper,
        })
    }

    /// Returns the lab that the whole process shares.
    ///
    /// # Panics
    ///
    /// Panics if [`Lab::new`] fails.
    pub fn of_process() -> &'static Self {
        static LAB: LazyLock<Lab> = LazyLock::new(|| Lab::new().expect("failed to create the lab"));
        &LAB
    }

    /// Allocates an unused address. Fails if the lab's subnet is exhausted.
    pub fn address(&self) -> io::Result<Ipv4Addr> {
        let n = self.addresses_used.fetch_add(1, Ordering::Relaxed) + 1;
        if n >= (1 << HOST_BITS) - 1 {
            return Err(io::Error::other("the lab has no free addresses left"));
        }
        Ok(Ipv4Addr::from_bits(self.network.to_bits() + n))
    }

    /// Returns an `LD_PRELOAD` variable that gives a server an adjustable wall clock.
    ///
    /// The clock runs ahead by the number of seconds in the node's `ahead_s` file. The library is
    /// our own, because libfaketime conflicts with Redis's allocator.
    pub fn own_clock(&self) -> io::Result<Variable> {
        // Use a new directory, because another server may be loading an earlier copy.
        let dir = self.dir.join(format!("clock-{}", self.address()?));
        std::fs::create_dir(&dir)?;
        let library = dir.join("clock.so");
        let code = include_bytes!(concat!(env!("OUT_DIR"), "/clock.so"));
        std::fs::write(&library, code)?;
        directory::share(&dir)?;
        directory::share(&library)?;
        Ok(("LD_PRELOAD", library.display().to_string()))
    }

    /// Returns the lab's shared nodes of `kind`, starting them on first use.
    pub async fn shared(&self, kind: &'static ServerKind) -> Result<Arc<[Node]>, LabError> {
        let nodes = {
            let mut shared = self.shared.lock().expect("the mutex is not poisoned");
            Arc::clone(shared.entry(kind.name).or_default())
        };
        let start = async || Ok(self.start(kind, &[]).await?.into());
        nodes.get_or_try_init(start).await.cloned()
    }

    /// Starts new nodes of `kind` with the extra environment `env`, and waits until they are ready
    /// and have formed their cluster, if any.
    pub fn start<'a>(
        &'a self,
        kind: &'static ServerKind,
        env: &'a [Variable],
    ) -> BoxFuture<'a, Result<Vec<Node>, LabError>> {
        Box::pin(async move {
            let ips = self.addresses(kind.nodes)?;
            self.start_at(kind, &ips, &ips, env).await
        })
    }

    /// Like [`Self::start`], for nodes that reach each other across `distance`.
    pub fn start_apart<'a>(
        &'a self,
        set: &'a ReplicaSet,
        distance: &'a Distance,
        env: &'a [Variable],
    ) -> BoxFuture<'a, Result<Vec<Node>, LabError>> {
        Box::pin(async move {
            let ips = self.addresses(set.kind.nodes)?;
            let proxies = self.addresses(set.kind.nodes)?;
            for (&proxy, &ip) in proxies.iter().zip(&ips) {
                for &usual in set.peer_ports {
                    // A follower connects before its new leader listens. It would retry a refused
                    // connection, but it starts another election if a proxy accepts and then closes one.
                    let tries = if usual == QUORUM_PORT {
                        CONNECT_TRIES
                    } else {
                        1
                    };
                    distance.lead_with_tries(
                        proxy,
                        SocketAddrV4::new(ip, self.port(usual)),
                        tries,
                    )?;
                }
            }
            self.start_at(set.kind, &ips, &proxies, env).await
        })
    }

    /// Returns a variable by which the cleanup finds a process in any directory, even a daemon.
    pub fn mark(&self) -> Variable {
        ("FLASHLOCK_LAB", self.dir.display().to_string())
    }

    fn addresses(&self, count: u8) -> io::Result<Vec<Ipv4Addr>> {
        (0..count).map(|_| self.address()).collect()
    }

    /// Starts nodes that listen at `ips`, and reach each other at `peers`.
    async fn start_at(
        &self,
        kind: &'static ServerKind,
        ips: &[Ipv4Addr],
        peers: &[Ipv4Addr],
        env: &[Variable],
    ) -> Result<Vec<Node>, LabError> {
        let mut nodes = Vec::new();
        for (&ip, n) in ips.iter().zip(1..) {
            let node_env = [
                ("IP", ip.to_string()),
                ("N", n.to_string()),
                ("ALL", address_list(ips)),
                ("FIRST", ips[0].to_string()),
                ("PEERS", address_list(peers)),
                ("FIRST_PEER", peers[0].to_string()),
            ];
            let env: Vec<_> = env
                .iter()
                .cloned()
                .chain(node_env)
                .chain(self.ports.variables())
                .collect();
            let dir = self.dir.join(format!("{}-{ip}", kind.name));
            let command = shell::prepare_server(kind, &dir, &env, &self.admission_library)?;
            nodes.push(Node {
                process: Process::start(command)?,
                kind,
                ip,
                port: self.port(kind.port),
                dir,
                env,
            });
        }

        try_join_all(nodes.iter().map(Node::wait_until_ready)).await?;
        nodes.iter().try_for_each(Node::ensure_guarded)?;
        if kind.join.starts_with(mysql::PROMPT) {
            for replica in &nodes[1..] {
                replica.sh(kind.join).await?;
            }
        } else {
            nodes[0].sh(kind.join).await?;
        }
        if !kind.create.is_empty() {
            nodes[0].create_database(DATABASE).await?;
        }
        Ok(nodes)
    }
}

/// Joins addresses with spaces, for the scripts of a [`ServerKind`].
fn address_list(ips: &[Ipv4Addr]) -> String {
    let ips: Vec<String> = ips.iter().map(Ipv4Addr::to_string).collect();
    ips.join(" ")
}

/// Returns the environment variable that points the service at `nodes`, which must not be empty.
pub fn option(nodes: &[Node]) -> Variable {
    let mut urls: Vec<String> = nodes.iter().map(Node::url).collect();
    urls.dedup();
    (nodes[0].kind.option, urls.join(","))
}

/// Implements `flashlock lab`: starts the server kinds named in `only`, then runs `command` with
/// their URLs in its environment. Without a command, prints the variables and waits for Ctrl-C.
pub fn serve<'a>(
    only: &'a [String],
    command: &'a [String],
) -> LocalBoxFuture<'a, Result<(), LabError>> {
    Box::pin(async move {
        let lab = Lab::new()?;
        let kinds = server::offered().filter(|kind| only.iter().any(|name| name == kind.name));
        let nodes = try_join_all(kinds.map(|kind| lab.start(kind, &[]))).await?;

        let options = nodes.iter().map(|nodes| option(nodes));
        let Some((program, arguments)) = command.split_first() else {
            options.for_each(|(name, url)| println!("export {name}={url}"));
            return Ok(tokio::signal::ctrl_c().await?);
        };

        let mut command = tokio::process::Command::new(program);
        let status = command.args(arguments).envs(options).status().await?;
        if status.success() {
            Ok(())
        } else {
            Err(io::Error::other(format!("{program}: {status}")).into())
        }
    })
}
