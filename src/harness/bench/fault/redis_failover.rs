//! Redis dies, and its replica takes over.

use super::*;

/// The address too, so that clients change nothing.
fn take_over(stage: &Stage) -> Striking<'_, ()> {
    Box::pin(async {
        stage.lock_servers[0].process.kill();
        stage
            .on_replica(r#"redis-cli -h $IP replicaof no one; redis-cli -h $IP config set bind "$IP $MASTER""#)
            .await
            .map(drop)
    })
}

#[rustfmt::skip]
pub(super) const REDIS_FAILOVER: Fault = Fault {
    name: "redis_failover",
    cells: &[
        cells(Quick, &["redis-set-nx"], &["none"],  WRITE, KeepsOut, "UPDATE 1", "the replica has its lock"),
        cells(Full,  &["redis-set-nx"], &["fence"], WRITE, KeepsOut, "UPDATE 1", "the replica has its lock"),
    ],
    setup: Setup::Replica,
    prepare: |stage| Box::pin(async {
        stage.on_replica("until redis-cli -h $IP info replication | grep -q link_status:up; do sleep 0.02; done").await.map(drop)
    }),
    witness: |stage| Box::pin(async { stage.on_replica("redis-cli -h $IP info replication | grep role").await }),
    strike: |stage| Box::pin(async {
        // After its first copy, a master may wait a second before it sends more.
        stage.on_replica(r#"until [ "$(redis-cli -h $IP exists "flashlock:lock:{$ACTIVITY}:lock")" = 1 ]; do sleep 0.02; done"#).await?;
        take_over(stage).await
    }),
    ..FORGETTING
};

/// The replica does not have the victim's lock yet.
#[rustfmt::skip]
pub(super) const REDIS_FAILOVER_STALE: Fault = Fault {
    name: "redis_failover_stale",
    cells: &[
        cells(Quick, &["redis-set-nx"], &["none"],  WRITE, Oversells, "UPDATE 1", "it writes what it had read"),
        cells(Full,  &["redis-set-nx"], &["lease"], WRITE, Oversells, "UPDATE 1", "its own clock is right, and the replica does not know of it"),
        cells(Quick, &["redis-set-nx"], &["fence"], WRITE, Holds,     "UPDATE 0", "another has claimed the stock"),
        cells(Full,  &["redis-lua"],    UNGUARDED,  WRITE, Holds,     "UPDATE 1", "the database decides, and the gate is healed"),
    ],
    prepare: |stage| Box::pin(async {
        (REDIS_FAILOVER.prepare)(stage).await?;
        // It keeps what it has, and follows no master.
        stage.on_replica("redis-cli -h $IP replicaof 127.0.0.1 1").await.map(drop)
    }),
    strike: |stage| Box::pin(async {
        stage.on_replica(r#"[ "$(redis-cli -h $IP exists "flashlock:lock:{$ACTIVITY}:lock")" = 0 ]"#).await?;
        take_over(stage).await
    }),
    ..REDIS_FAILOVER
};
