//! The leader of three ZooKeeper nodes dies, and stays away until the sale is over.

use super::*;

#[rustfmt::skip]
pub(super) const ZK_LEADER_KILL: Fault = Fault {
    name: "zk_leader_kill",
    cells: &[
        cells(Quick, &["zookeeper"], &["fence"], WRITE, Survives, "", "sessions outlive their leader; the fence answers for one that does not"),
        cells(Full,  &["zookeeper"], &["lease"], WRITE, Survives, "", "sessions outlive their leader"),
    ],
    setup: Setup::Ensemble,
    witness: |stage| Box::pin(async { Ok(format!("node {} leads", stage.leader().await)) }),
    strike: |stage| Box::pin(async {
        stage.lock_servers[stage.leader().await].process.kill();
        Ok(())
    }),
    ..FAULT
};
