//! The connection fails during the victim's first lease renewal, in a critical section that lasts
//! three leases.

use futures::future::join_all;

use super::*;

/// The quick profile covers these locks without a guard. The full profile adds the others.
const QUICK_LOCKS: &[StrategyKind] = &[RedisSetNx, Redlock, Zookeeper, DbUniqueInsert];

/// Locks the lease's row until a renewal blocks on it, then terminates that renewal's session.
const END_RENEWAL: &str = "psql -h $IP -U flashlock flashlock -c 'DO $$ BEGIN
        PERFORM FROM lock_lease FOR UPDATE;
        WHILE (SELECT COUNT(pg_terminate_backend(pid)) FROM pg_locks WHERE NOT granted) = 0 LOOP
            PERFORM pg_sleep(0.01);
        END LOOP;
    END $$'";

pub(crate) const RENEWAL_FAIL_ONCE: Fault = Fault {
    name: "renewal_fail_once",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(QUICK_LOCKS), &[Unguarded], WRITE, KeepsOut,
            "UPDATE 1", "The next renewal succeeds before the lease expires."),
        cells(Full, Except(&RENEWED_LOCKS, QUICK_LOCKS), &[Unguarded], WRITE, KeepsOut,
            "UPDATE 1", "The next renewal succeeds before the lease expires."),
        cells(Full, RENEWED_LOCKS, &[Lease, Fence], WRITE, KeepsOut,
            "UPDATE 1", "The next renewal succeeds before the lease expires."),
    ],
    leases: 3,
    witness: |testbed| Box::pin(failed_connections(testbed)),
    strike: |testbed| Box::pin(drop_renewal(testbed)),
    ..DEFAULTS
};

async fn failed_connections(testbed: &FaultTestbed) -> Result<String, LabError> {
    let lost = testbed.lock_taps.iter().filter(|tap| tap.is_cut()).count();
    let ended = testbed
        .database
        .sh("grep -c 'terminating connection' log || true")
        .await?;
    Ok(format!("{lost} connections lost, {} ended", ended.trim()))
}

async fn drop_renewal(testbed: &FaultTestbed) -> Result<(), LabError> {
    if testbed.lock_taps.is_empty() {
        return testbed.database.sh(END_RENEWAL).await.map(drop);
    }

    // While the victim is held at its write, any request that names its lock is a renewal. With
    // several servers, the renewal has to fail on a majority.
    let majority = testbed.lock_taps.len() / 2 + 1;
    join_all(testbed.lock_taps.iter().take(majority).map(async |tap| {
        tap.keep(Point::Request(&["flashlock"])).await;
        tap.cut();
    }))
    .await;
    Ok(())
}
