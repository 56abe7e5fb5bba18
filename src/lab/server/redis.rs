//! The lab's definitions of standalone Redis, RedLock nodes, Redis Cluster and Sentinel.

use super::{Durability, ReplicaSet, SERVER_USER_ID, ServerKind, says};

pub(super) const CLUSTER_BUS_PORT: u16 = 16379;
pub const SENTINEL_PORT: u16 = 26379;

/// A standalone Redis server with an append-only file.
pub const REDIS: ServerKind = ServerKind {
    name: "redis",
    option: "FLASHLOCK_REDIS_URL",
    packages: "redis-server",
    nodes: 1,
    user: Some(SERVER_USER_ID),
    port: 6379,
    conf: include_str!("conf/redis.conf"),
    run: "exec redis-server conf --bind $IP --port $REDIS_PORT $OPTIONS",
    ask: "cli() { redis-cli -h $IP \"$@\"; }
          reply=$(cli ping); [ \"$reply\" = PONG ] || { echo \"$reply\" >&2; exit 1; }
          cli info everything && cli config get '*' | paste -d: - -",
    join: "",
    create: "",
    url: "redis://$IP:$REDIS_PORT",
    shows: &[
        "redis_version",
        "appendonly",
        "appendfsync",
        "maxmemory-policy",
    ],
    work: &["total_commands_processed"],
    durability: |node| match [says(node, "appendonly"), says(node, "appendfsync")] {
        ["yes", "always"] => Durability::Fsync,
        ["yes", "everysec"] => Durability::Second,
        _ => Durability::Memory,
    },
};

/// Five independent Redis servers for RedLock.
pub const REDLOCK: ServerKind = ServerKind {
    name: "redlock",
    option: "FLASHLOCK_REDLOCK_URLS",
    nodes: 5,
    ..REDIS
};

/// A master and a replica, without automatic failover. The URL names the first master.
pub(crate) const PAIR: ServerKind = ServerKind {
    name: "redis-replica",
    nodes: 2,
    run: "exec redis-server conf --port $REDIS_PORT --bind $IP --bind-source-addr $IP --protected-mode no $OPTIONS",
    join: "redis-cli -e -h ${ALL#* } replicaof $IP $REDIS_PORT &&
           until redis-cli -h $IP info replication | grep -q state=online; do sleep 0.05; done",
    url: "redis://$FIRST:$REDIS_PORT",
    ..REDIS
};

/// A Redis Cluster of three masters.
///
/// Each node must announce its own address, or its peers would see 127.0.0.1 and fail to form a
/// cluster. Protected mode is off because it treats other loopback addresses as remote.
pub const CLUSTER: ServerKind = ServerKind {
    name: "redis-cluster",
    nodes: 3,
    run: "exec redis-server conf --port $REDIS_PORT --bind $IP --bind-source-addr $IP --protected-mode no \
              --cluster-enabled yes --cluster-port $CLUSTER_BUS_PORT \
              --cluster-announce-ip $IP --cluster-node-timeout 1000 $OPTIONS",
    join: "redis-cli --cluster create ${ALL// /:$REDIS_PORT }:$REDIS_PORT --cluster-yes &&
           for ip in $ALL; do
               until redis-cli -h $ip cluster info | grep -q state:ok; do sleep 0.05; done
           done",
    ..REDIS
};

/// A Redis Cluster of three masters and three replicas. Startup waits for the initial sync, without
/// which a replica cannot be promoted.
pub const REPLICATED: ServerKind = ServerKind {
    nodes: 6,
    join: "redis-cli --cluster create ${ALL// /:$REDIS_PORT }:$REDIS_PORT --cluster-replicas 1 --cluster-yes &&
           for ip in $ALL; do until redis-cli -h $ip cluster info | grep -q state:ok &&
               redis-cli -h $ip info replication | grep -qE 'role:master|link_status:up'
           do sleep 0.05; done; done",
    ..CLUSTER
};

/// A Redis Cluster of three masters and three replicas, with the default `cluster-node-timeout`.
///
/// The first node has all slots but two, so its failure hits a key of any name. The other masters need a
/// slot each to vote. The short timeout of [`CLUSTER`] lasts only until the nodes know each other.
pub const SKEWED_CLUSTER: ServerKind = ServerKind {
    nodes: 6,
    join: r#"set -e; nodes=($ALL); slots=("0 16381" "16382 16382" "16383 16383")
             on() { redis-cli -e -h ${nodes[$1]} "${@:2}"; }
             for n in 0 1 2; do on $n cluster addslotsrange ${slots[n]}; on $n cluster set-config-epoch $((n + 1)); done
             for n in 1 2 3 4 5; do on $n cluster meet $FIRST $REDIS_PORT $CLUSTER_BUS_PORT; done
             for n in 0 1 2; do
                 until on $((n + 3)) cluster replicate $(on $n cluster myid) 2>&1; do sleep 0.05; done
             done
             for n in 0 1 2 3 4 5; do
                 until on $n cluster info | grep -q state:ok && [ $(on $n cluster nodes | grep -c slave) = 3 ] &&
                     on $n info replication | grep -qE 'state=online|link_status:up'
                 do sleep 0.05; done
             done
             for n in 0 1 2 3 4 5; do on $n config set cluster-node-timeout 15000; done"#,
    ..CLUSTER
};

/// A master and two replicas, each sharing its address with a sentinel, as on three hosts.
///
/// The sentinels detect a failure after `$DOWN_AFTER_MS`, or else after one second. Their
/// `failover-timeout` is `$FAILOVER_TIMEOUT_MS`, or else three seconds.
pub const SENTINEL: ServerKind = ServerKind {
    name: "redis-sentinel",
    nodes: 3,
    run: r#"own="--bind $IP --bind-source-addr $IP --protected-mode no"
            peers=($PEERS)
            [ -e sentinel ] || echo sentinel announce-ip ${peers[N - 1]} >sentinel
            redis-server sentinel --sentinel --port $SENTINEL_PORT $own &
            exec redis-server conf --port $REDIS_PORT $own --replica-announce-ip ${peers[N - 1]} $OPTIONS"#,
    join: "set -e; master=$FIRST_PEER
           for ip in ${ALL#* }; do redis-cli -e -h $ip replicaof $master $REDIS_PORT; done
           until [ $(redis-cli -h $master info replication | grep -c state=online) = 2 ]
           do sleep 0.05; done
           for ip in $ALL; do
               redis-cli -e -h $ip -p $SENTINEL_PORT sentinel monitor flashlock $master $REDIS_PORT 2
               redis-cli -e -h $ip -p $SENTINEL_PORT sentinel set flashlock \
                   down-after-milliseconds ${DOWN_AFTER_MS:-1000} failover-timeout ${FAILOVER_TIMEOUT_MS:-3000}
           done
           for ip in $ALL; do
               until redis-cli -h $ip -p $SENTINEL_PORT sentinel ckquorum flashlock | grep -q 'OK 3'
               do sleep 0.05; done
           done",
    url: "redis-sentinel://$ALL:$SENTINEL_PORT#flashlock",
    ..REDIS
};

/// The master with its replicas and sentinels, in place of a single server.
pub(super) const REPLICA_SET: ReplicaSet = ReplicaSet {
    kind: &ServerKind {
        name: REDIS.name,
        ..SENTINEL
    },
    peer_ports: &[REDIS.port, SENTINEL_PORT],
};
