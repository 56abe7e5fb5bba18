//! Three of five RedLock nodes restart with no data. Because they have persistence enabled, they
//! are trusted to grant locks again immediately.

use super::*;
use crate::harness::lab::proxy::ABORTED;

pub(crate) const REDLOCK_AMNESIA: Fault = Fault {
    name: "redlock_amnesia",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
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
