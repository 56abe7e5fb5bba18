//! The leader of a three-node ZooKeeper ensemble crashes and stays down until the sale is over.

use super::*;

pub(crate) const ZK_LEADER_KILL: Fault = Fault {
    name: "zk_leader_kill",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[Zookeeper]), &[Fence], WRITE, Survives,
            ANY_RESPONSE, "Sessions survive the election; fencing covers any that expire."),
        cells(Full, Only(&[Zookeeper]), &[Lease], WRITE, Survives,
            ANY_RESPONSE, "Sessions survive the leader election."),
    ],
    setup: Setup::Ensemble,
    witness: |testbed| Box::pin(async { Ok(format!("node {} leads", testbed.leader().await)) }),
    strike: |testbed| Box::pin(kill_leader(testbed)),
    ..DEFAULTS
};

async fn kill_leader(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.lock_servers[testbed.leader().await].process.kill();
    Ok(())
}
