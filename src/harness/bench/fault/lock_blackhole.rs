//! A network partition separates the victim from its lock servers until its lease has expired. The
//! database stays reachable.

use super::*;
use crate::harness::lab::proxy::ABORTED;

/// Locks outside the database. Only these can be unreachable while the stock is reachable.
const REMOTE_LOCKS: Strategies =
    Matching(|spec| spec.family == Family::Lock && spec.server.is_some());

pub(crate) const LOCK_BLACKHOLE: Fault = Fault {
    name: "lock_blackhole",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
    #[rustfmt::skip]
    cells: &[
        cells(Quick, REMOTE_LOCKS, &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Full, REMOTE_LOCKS, &[Lease], WRITE, Holds,
            "UPDATE 1", "The holder checks its lease before COMMIT and rolls back."),
        cells(Quick, REMOTE_LOCKS, &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
    ],
    leases: 1,
    strike: |testbed| Box::pin(partition(testbed)),
    heal: |testbed| Box::pin(reconnect(testbed)),
    ..DEFAULTS
};

async fn partition(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.lock_taps.iter().for_each(|tap| tap.silence());
    Ok(())
}

async fn reconnect(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.lock_taps.iter().for_each(|tap| tap.open());
    Ok(())
}
