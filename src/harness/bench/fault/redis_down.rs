//! The gate's Redis is down for longer than the grace period of a reservation.

use super::*;

pub(super) const REDIS_DOWN: Fault = Fault {
    name: "redis_down",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
    #[rustfmt::skip]
    cells: &[
        // Once Redis is back, the rival's job may book the overdue reservation before the victim
        // continues. The victim's write must then deduct nothing, which the invariants check.
        cells(Quick, ALL_GATES, &[Unguarded], WRITE, Holds,
            "UPDATE 1 or UPDATE 0", "Purchases fall back to the database until Redis returns."),
        cells(Full, With(Gate), &[Unguarded], WRITE, Holds,
            "UPDATE 0", "Purchases fall back to the database until Redis returns."),
        cells(Full, With(SharedLimits), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "Each process falls back to its own token buckets."),
    ],
    // The outage lasts 4.5 s, and the grace period is 3 s.
    leases: 4,
    witness: |testbed| Box::pin(async { Ok(testbed.dead()) }),
    strike: |testbed| Box::pin(kill_redis(testbed)),
    heal: |testbed| Box::pin(testbed.revive_servers()),
    ..DEFAULTS
};

async fn kill_redis(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.lock_servers[0].process.kill();
    Ok(())
}
