//! Some of the five RedLock nodes crash.

use super::*;
use crate::harness::lab::Node;

/// Two nodes crash and stay down until the sale is over.
pub(crate) const REDLOCK_MINORITY: Fault = Fault {
    name: "redlock_minority",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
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
pub(crate) const REDLOCK_MAJORITY: Fault = Fault {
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
