//! Redis servers crash or pause.

use super::*;

pub(super) const FAULTS: &[Fault] = &[
    REDLOCK_AMNESIA,
    REDLOCK_MINORITY,
    REDLOCK_MAJORITY,
    NODE_HANG,
    REDIS_DOWN,
];

/// Three of five RedLock nodes restart with no data. Because they have persistence enabled, they
/// are trusted to grant locks again immediately.
pub const REDLOCK_AMNESIA: Fault = Fault {
    name: "redlock_amnesia",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[Redlock]), &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "A second client also obtains a majority."),
        cells(Full, Only(&[Redlock]), &[Lease], WRITE, Oversells,
            "UPDATE 1", "A majority loses the lock while the lease looks valid."),
        cells(Quick, Only(&[Redlock]), &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
    ],
    strike: |testbed| Box::pin(restart_majority_empty(testbed)),
    ..STATE_LOSS
};

async fn restart_majority_empty(testbed: &FaultTestbed) -> Result<(), LabError> {
    for (n, node) in testbed.lock_servers.iter().enumerate().take(3) {
        node.process.kill();
        testbed.beside_lock(n, "rm -r appendonlydir").await?;
        node.restart().await?;
    }
    Ok(())
}

/// Two of the five RedLock nodes crash and stay down until the sale is over.
pub const REDLOCK_MINORITY: Fault = Fault {
    name: "redlock_minority",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[Redlock]), &[Unguarded], WRITE, KeepsOut,
            "UPDATE 1", "The remaining three nodes form a majority."),
        cells(Full, Only(&[Redlock]), &[Lease, Fence], WRITE, KeepsOut,
            "UPDATE 1", "The remaining three nodes form a majority."),
        cells(Quick, Only(&[Redlock]), &[Fence], PRE_CHECK, Holds,
            "SELECT 0", "The remaining three nodes grant the lock."),
    ],
    witness: |testbed| Box::pin(async { Ok(testbed.dead()) }),
    strike: |testbed| Box::pin(kill_nodes(&testbed.lock_servers[..2])),
    ..DEFAULTS
};

/// Three nodes crash and restart before the victim continues.
pub const REDLOCK_MAJORITY: Fault = Fault {
    name: "redlock_majority",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[Redlock]), &[Fence], PRE_CHECK, KeepsOut,
            "SELECT 0", "No client obtains a majority until the nodes return."),
        cells(Full, Only(&[Redlock]), &[Unguarded, Lease], PRE_CHECK, KeepsOut,
            "SELECT 0", "No client obtains a majority until the nodes return."),
    ],
    strike: |testbed| Box::pin(kill_nodes(&testbed.lock_servers[..3])),
    heal: |testbed| Box::pin(testbed.revive_servers()),
    ..REDLOCK_MINORITY
};

async fn kill_nodes(nodes: &[Node]) -> Result<(), LabError> {
    for node in nodes {
        node.process.kill();
    }
    Ok(())
}

/// A Redis server pauses: its connections stay open, but it sends no responses.
pub const NODE_HANG: Fault = Fault {
    name: "node_hang",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[Redlock]), &[Fence], PRE_CHECK, Holds,
            "SELECT 0", "The other four nodes grant the lock."),
        cells(Full, Only(&[Redlock]), &[Unguarded, Lease], PRE_CHECK, Holds,
            "SELECT 0", "The other four nodes grant the lock."),
        cells(Full, Only(&[RedisSetNx]), &[Fence], PRE_CHECK, KeepsOut,
            "SELECT 0", "No client can acquire the lock."),
        cells(Quick, ALL_GATES, &[Unguarded], WRITE, Holds,
            "UPDATE 1", "Purchases fall back to the database."),
        cells(Full, With(SharedLimits), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "Each process falls back to its own token buckets."),
    ],
    witness: |testbed| Box::pin(async { Ok(testbed.lock_servers[0].describe_state()) }),
    strike: |testbed| Box::pin(pause_server(testbed)),
    heal: |testbed| Box::pin(testbed.revive_servers()),
    ..DEFAULTS
};

async fn pause_server(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.lock_servers[0].process.pause().await;
    Ok(())
}

/// The gate's Redis is down for longer than the grace period of a reservation.
pub(crate) const REDIS_DOWN: Fault = Fault {
    name: "redis_down",
    #[rustfmt::skip]
    cells: &[
        // Once Redis is back, the rival's job may book the overdue reservation before the victim
        // continues. The victim's write must then deduct nothing, which the invariants check.
        cells(Quick, ALL_GATES, &[Unguarded], WRITE, Holds,
            "UPDATE 1 or UPDATE 0", "Purchases fall back to the database until Redis returns.")
            .on_mysql("UPDATE 1 or ERROR 1062"),
        cells(Full, With(Gate), &[Unguarded], WRITE, Holds,
            "UPDATE 0", "Purchases fall back to the database until Redis returns."),
        cells(Full, With(SharedLimits), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "Each process falls back to its own token buckets."),
    ],
    // The outage lasts 4.5 s, and the grace period is 3 s.
    leases: 4,
    witness: |testbed| Box::pin(async { Ok(testbed.dead()) }),
    strike: |testbed| Box::pin(kill_nodes(&testbed.lock_servers[..1])),
    heal: |testbed| Box::pin(testbed.revive_servers()),
    ..DEFAULTS
};
