//! The lab's definitions of standalone Redis, RedLock nodes, Redis Cluster and Sentinel.

use super::{Durability, ServerKind, says};

/// A standalone Redis server with an append-only file.
pub const REDIS: ServerKind = ServerKind {
    name: "redis",
    option: "FLASHLOCK_REDIS_URL",
    packages: "redis-server",
    nodes: 1,
    user: None,
    port: 6379,
    conf: include_str!("conf/redis.conf"),
    run: "exec redis-server conf --bind $IP --port ${LAB_PORT:-6379} $OPTIONS",
    ask: "cli() { redis-cli -h $IP -p ${LAB_PORT:-6379} \"$@\"; }
          cli ping | grep -q PONG && cli info everything && cli config get '*' | paste -d: - -",
    join: "",
    create: "",
    url: "redis://$IP:6379",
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
    run: "exec redis-server conf --bind $IP --bind-source-addr $IP --protected-mode no $OPTIONS",
    join: "redis-cli -e -h ${ALL#* } replicaof $IP 6379 &&
           until redis-cli -h $IP info replication | grep -q state=online; do sleep 0.05; done",
    url: "redis://$FIRST:6379",
    ..REDIS
};

/// A Redis Cluster of three masters.
///
/// Each node must announce its own address, or its peers would see 127.0.0.1 and fail to form a
/// cluster. Protected mode is off because it treats other loopback addresses as remote.
pub const CLUSTER: ServerKind = ServerKind {
    name: "redis-cluster",
    nodes: 3,
    run: "exec redis-server conf --bind $IP --bind-source-addr $IP --protected-mode no \
              --cluster-enabled yes --cluster-announce-ip $IP --cluster-node-timeout 1000 $OPTIONS",
    join: "redis-cli --cluster create ${ALL// /:6379 }:6379 --cluster-yes &&
           for ip in $ALL; do
               until redis-cli -h $ip cluster info | grep -q state:ok; do sleep 0.05; done
           done",
    ..REDIS
};

/// A Redis Cluster of three masters and three replicas. Startup waits for the initial sync, without
/// which a replica cannot be promoted.
pub const REPLICATED: ServerKind = ServerKind {
    nodes: 6,
    join: "redis-cli --cluster create ${ALL// /:6379 }:6379 --cluster-replicas 1 --cluster-yes &&
           for ip in $ALL; do until redis-cli -h $ip cluster info | grep -q state:ok &&
               redis-cli -h $ip info replication | grep -qE 'role:master|link_status:up'
           do sleep 0.05; done; done",
    ..CLUSTER
};

/// A master and two replicas, each sharing its address with a sentinel, as on three hosts.
pub const SENTINEL: ServerKind = ServerKind {
    name: "redis-sentinel",
    nodes: 3,
    run: r#"own="--bind $IP --bind-source-addr $IP --protected-mode no"
            touch sentinel
            redis-server sentinel --sentinel $own &
            exec redis-server conf $own $OPTIONS"#,
    join: "set -e; master=${ALL%% *}
           for ip in ${ALL#* }; do redis-cli -e -h $ip replicaof $master 6379; done
           until [ $(redis-cli -h $master info replication | grep -c state=online) = 2 ]
           do sleep 0.05; done
           for ip in $ALL; do
               redis-cli -e -h $ip -p 26379 sentinel monitor flashlock $master 6379 2
               redis-cli -e -h $ip -p 26379 sentinel set flashlock \
                   down-after-milliseconds 1000 failover-timeout 3000
           done
           for ip in $ALL; do
               until redis-cli -h $ip -p 26379 sentinel ckquorum flashlock | grep -q 'OK 3'
               do sleep 0.05; done
           done",
    url: "redis-sentinel://$ALL#flashlock",
    ..REDIS
};
