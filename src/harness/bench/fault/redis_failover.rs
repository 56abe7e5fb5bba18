//! The Redis master crashes, and its replica is promoted.

use super::*;
use crate::harness::lab::proxy::ABORTED;

/// Fails over after the victim's lock has been replicated.
pub(crate) const REDIS_FAILOVER: Fault = Fault {
    name: "redis_failover",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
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
pub(crate) const REDIS_FAILOVER_STALE: Fault = Fault {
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
pub(crate) async fn promote_replica(testbed: &FaultTestbed) -> Result<(), LabError> {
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
