//! Stalls and promotes the replicas of Redis, whether it runs alone, under Sentinel or as a cluster.

use flashlock_lab::adapter::protocol::Backend;
use flashlock_lab::{LabError, Node};

/// Lists the addresses of the nodes by their current role.
const ROLES: &str = r#"set -e
    has_role() { redis-cli -h $1 info replication | grep -q role:$2; }
    for ip in $ALL; do
        if has_role $ip master; then masters="$masters $ip"; else replicas="$replicas $ip"; fi
    done
"#;

/// Waits until each replica's offset has reached the one that its master had at the start.
const CATCH_UP: &str = r#"
    field() { redis-cli -h $1 info replication | tr -d '\r' | sed -n "s/^$2://p"; }
    for ip in $replicas; do
        written=$(field $(field $ip master_host) master_repl_offset)
        until [ $(field $ip master_link_status) = up ] &&
            [ $(field $ip slave_repl_offset) -ge $written ]
        do sleep 0.02; done
    done"#;

/// A paused replica applies and acknowledges nothing, but still responds to reads.
const STALL: &str = "for ip in $replicas; do redis-cli -e -h $ip client pause 60000 write; done";
const RESUME: &str = "for ip in $replicas; do redis-cli -e -h $ip client unpause; done";

/// Discards what a stalled replica has not applied. The wrong password keeps it from reconnecting.
const DISCONNECT: &str = "
    for ip in $replicas; do
        redis-cli -e -h $ip config set masterauth wrong
        redis-cli -e -h $ip client kill type master
        redis-cli -e -h $ip client unpause
    done
";

/// Waits for a promotion, and then lets the other nodes replicate again.
const RECONNECT: &str = r#"
    until [ "$promoted" ]; do
        for ip in $replicas; do if has_role $ip master; then promoted=$ip; fi; done
        sleep 0.02
    done
    for ip in $replicas; do redis-cli -e -h $ip config set masterauth ''; done
"#;

/// Keeps a busy machine from causing a failover that no check has asked for.
pub(super) async fn prevent_spontaneous_failover(
    backend: Backend,
    nodes: &[Node],
) -> Result<(), LabError> {
    let setting = match backend {
        Backend::RedisSentinel => {
            "-p $SENTINEL_PORT sentinel set flashlock down-after-milliseconds 60000"
        }
        Backend::RedisCluster => "config set cluster-node-timeout 60000",
        _ => return Ok(()),
    };
    run(
        nodes,
        &format!("for ip in $ALL; do redis-cli -e -h $ip {setting}; done"),
    )
    .await
}

/// Waits until every replica has applied all earlier writes.
pub(super) async fn catch_up(nodes: &[Node]) -> Result<(), LabError> {
    run(nodes, CATCH_UP).await
}

/// Stops replication without closing a connection, as a congested link does.
pub(super) async fn stall(nodes: &[Node]) -> Result<(), LabError> {
    run(nodes, STALL).await
}

pub(super) async fn resume(nodes: &[Node]) -> Result<(), LabError> {
    run(nodes, RESUME).await
}

/// Replaces each master with one of its replicas, and makes the old master follow it. Whatever the
/// replica had not applied is lost.
pub(super) async fn fail_over(backend: Backend, nodes: &[Node]) -> Result<(), LabError> {
    let promote = match backend {
        Backend::RedisCluster => {
            "for ip in $replicas; do redis-cli -e -h $ip cluster failover takeover; done"
        }
        Backend::RedisSentinel => {
            "until redis-cli -e -h $IP -p $SENTINEL_PORT sentinel failover flashlock; do sleep 0.1; done"
        }
        _ => "redis-cli -e -h $replicas replicaof no one",
    };
    // Sentinel would demote the old master too, but only after several seconds.
    let demote = match backend {
        Backend::RedisCluster => {
            "for ip in $masters; do until has_role $ip slave; do sleep 0.02; done; done"
        }
        _ => "redis-cli -e -h $masters replicaof $promoted $REDIS_PORT",
    };
    run(nodes, &[DISCONNECT, promote, RECONNECT, demote].concat()).await
}

async fn run(nodes: &[Node], script: &str) -> Result<(), LabError> {
    nodes[0].sh(&[ROLES, script].concat()).await.map(drop)
}
