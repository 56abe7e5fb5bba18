//! A Redis server loses keys or scripts.

use super::*;

pub(super) const FAULTS: &[Fault] = &[
    REDIS_EMPTY,
    REDIS_KILL_AOF_TAIL,
    REDIS_FAILOVER,
    REDIS_FAILOVER_STALE,
    EVICTION,
    SCRIPT_FLUSH,
];

/// Redis loses all keys, including the victim's lock.
pub const REDIS_EMPTY: Fault = Fault {
    name: "redis_empty",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[RedisSetNx]), &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Full, Only(&[RedisSetNx]), &[Lease], WRITE, Oversells,
            "UPDATE 1", "The server loses the lock while the lease still looks valid."),
        cells(Quick, Only(&[RedisSetNx]), &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
        cells(Quick, ALL_GATES, &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The database's conditional update protects the stock."),
        cells(Full, With(Gate), &[Unguarded], WRITE, Holds,
            "UPDATE 0", "The version check protects the stock, and Redis is reconciled."),
    ],
    witness: |testbed| Box::pin(call_count(testbed, "flushall")),
    strike: |testbed| Box::pin(flush_all(testbed)),
    ..STATE_LOSS
};

async fn flush_all(testbed: &FaultTestbed) -> Result<(), LabError> {
    // Fail if the activity has no keys, because the flush would then test nothing.
    let command = r#"redis-cli -h $IP --scan --pattern "flashlock:*$ACTIVITY*" | grep -q . &&
        redis-cli -h $IP flushall"#;
    testbed.on_lock(0, command).await.map(drop)
}

/// Truncates the append-only file at the last mention of the activity's lock or reservations.
const TRUNCATE_LOG: &str = r#"
    log=$(ls data/appendonlydir/*.incr.aof appendonlydir/*.incr.aof 2>/dev/null | tail -n 1)
    at=$(grep -abo "$ACTIVITY\(}:lock\|:holds\)" "$log" | tail -n 1 | cut -d: -f1)
    [ -n "$at" ] && truncate -s "$at" "$log""#;

/// Redis crashes and restarts without the tail of its append-only file, which held the victim's
/// lock.
pub const REDIS_KILL_AOF_TAIL: Fault = Fault {
    name: "redis_kill_aof_tail",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[RedisSetNx]), &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Full, Only(&[RedisSetNx]), &[Lease], WRITE, Oversells,
            "UPDATE 1", "The server loses the lock while the lease still looks valid."),
        cells(Quick, Only(&[RedisSetNx]), &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
        cells(Full, Only(&[Redlock]), &[Unguarded, Fence], WRITE, KeepsOut,
            "UPDATE 1", "Four of five nodes still hold the lock."),
        cells(Quick, Only(&[RedisLua]), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The database protects the stock, and Redis is reconciled."),
        cells(Full, Only(&[RedisWatch]), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The database protects the stock, and Redis is reconciled."),
    ],
    witness: |testbed| {
        Box::pin(testbed.lock_servers[0].sh("redis-cli -h $IP info server | grep run_id"))
    },
    strike: |testbed| Box::pin(restart_with_truncated_log(testbed)),
    ..STATE_LOSS
};

async fn restart_with_truncated_log(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.lock_servers[0].process.kill();
    testbed.beside_lock(0, TRUNCATE_LOG).await?;
    testbed.lock_servers[0].restart().await
}

/// The master crashes, and its replica is promoted after the victim's lock has been replicated.
pub const REDIS_FAILOVER: Fault = Fault {
    name: "redis_failover",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[RedisSetNx]), &[Unguarded], WRITE, KeepsOut,
            "UPDATE 1", "The lock was replicated before the failover."),
        cells(Full, Only(&[RedisSetNx]), &[Fence], WRITE, KeepsOut,
            "UPDATE 1", "The lock was replicated before the failover."),
    ],
    setup: Setup::Replica,
    prepare: |testbed| Box::pin(wait_for_replication(testbed)),
    witness: |testbed| {
        Box::pin(testbed.on_replica("redis-cli -h $IP info replication | grep role"))
    },
    strike: |testbed| Box::pin(fail_over_with_lock(testbed)),
    ..STATE_LOSS
};

/// Fails over to a replica that has not received the victim's lock.
pub const REDIS_FAILOVER_STALE: Fault = Fault {
    name: "redis_failover_stale",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[RedisSetNx]), &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Full, Only(&[RedisSetNx]), &[Lease], WRITE, Oversells,
            "UPDATE 1", "The replica lacks the lock while the lease looks valid."),
        cells(Quick, Only(&[RedisSetNx]), &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
        cells(Full, Only(&[RedisLua]), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The database protects the stock, and Redis is reconciled."),
    ],
    prepare: |testbed| Box::pin(detach_replica(testbed)),
    strike: |testbed| Box::pin(fail_over_without_lock(testbed)),
    ..REDIS_FAILOVER
};

/// Kills the master and promotes the replica. The replica also binds the master's address, so
/// clients need no reconfiguration.
pub async fn promote_replica(testbed: &FaultTestbed) -> Result<(), LabError> {
    let promote = r#"redis-cli -h $IP replicaof no one
        redis-cli -h $IP config set bind "$IP $MASTER""#;
    testbed.lock_servers[0].process.kill();
    testbed.on_replica(promote).await.map(drop)
}

async fn wait_for_replication(testbed: &FaultTestbed) -> Result<(), LabError> {
    let wait = "until redis-cli -h $IP info replication | grep -q link_status:up
        do sleep 0.02; done";
    testbed.on_replica(wait).await.map(drop)
}

async fn fail_over_with_lock(testbed: &FaultTestbed) -> Result<(), LabError> {
    // After the initial sync, a master may wait a second before it streams further writes.
    let wait = r#"until [ "$(redis-cli -h $IP exists "flashlock:lock:{$ACTIVITY}:lock")" = 1 ]
        do sleep 0.02; done"#;
    testbed.on_replica(wait).await?;
    promote_replica(testbed).await
}

async fn detach_replica(testbed: &FaultTestbed) -> Result<(), LabError> {
    wait_for_replication(testbed).await?;
    // Pointing the replica at a closed port stops replication but keeps its data.
    testbed
        .on_replica("redis-cli -h $IP replicaof 127.0.0.1 1")
        .await
        .map(drop)
}

async fn fail_over_without_lock(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed
        .on_replica(r#"[ "$(redis-cli -h $IP exists "flashlock:lock:{$ACTIVITY}:lock")" = 0 ]"#)
        .await?;
    promote_replica(testbed).await
}

/// Evicts keys until the activity has none left. Fails if it had none to begin with.
const EVICT: &str = r#"cli="redis-cli -h $IP"
    has_keys() { $cli --scan --pattern "flashlock:*$ACTIVITY*" | grep -q .; }
    has_keys && $cli config set maxmemory-policy allkeys-random maxmemory 1 || exit
    while has_keys; do sleep 0.01; done
    $cli config set maxmemory-policy noeviction maxmemory 0"#;

/// Redis reaches its memory limit and evicts arbitrary keys, including the victim's lock.
pub const EVICTION: Fault = Fault {
    name: "evict",
    #[rustfmt::skip]
    cells: &[
        cells(Full, Only(&[RedisSetNx]), &[Unguarded, Lease], WRITE, Oversells,
            "UPDATE 1", "The server loses the lock while the lease still looks valid."),
        cells(Quick, Only(&[RedisSetNx]), &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
        cells(Full, Only(&[Redlock]), &[Unguarded, Fence], WRITE, KeepsOut,
            "UPDATE 1", "Four of five nodes still hold the lock."),
        cells(Full, ALL_GATES, &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The database's conditional update protects the stock."),
    ],
    witness: |testbed| {
        Box::pin(testbed.lock_servers[0].sh("redis-cli -h $IP info stats | grep evicted_keys"))
    },
    strike: |testbed| Box::pin(async { testbed.on_lock(0, EVICT).await.map(drop) }),
    ..STATE_LOSS
};

/// Redis loses its script cache but keeps its data.
pub const SCRIPT_FLUSH: Fault = Fault {
    name: "script_flush",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[RedisSetNx, Redlock]), &[Unguarded], WRITE, KeepsOut,
            "UPDATE 1", "The lock survives, and the scripts are reloaded."),
        cells(Full, Only(&[RedisSetNx, Redlock]), &[Lease, Fence], WRITE, KeepsOut,
            "UPDATE 1", "The lock survives, and the scripts are reloaded."),
        cells(Quick, ALL_GATES, &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The script is reloaded, and Redis is reconciled."),
    ],
    witness: |testbed| Box::pin(call_count(testbed, "script|flush")),
    strike: |testbed| Box::pin(flush_scripts(testbed)),
    ..DEFAULTS
};

async fn flush_scripts(testbed: &FaultTestbed) -> Result<(), LabError> {
    for n in 0..testbed.lock_servers.len() {
        testbed.on_lock(n, "redis-cli -h $IP script flush").await?;
    }
    Ok(())
}

/// Returns how often the first server has executed `command`, according to its own statistics.
async fn call_count(testbed: &FaultTestbed, command: &str) -> Result<String, LabError> {
    let count = format!(
        "redis-cli -h $IP info commandstats | grep -o 'cmdstat_{command}:calls=[0-9]*' || echo none"
    );
    testbed.lock_servers[0].sh(&count).await
}
