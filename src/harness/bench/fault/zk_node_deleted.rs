//! An operator deletes the node by which the victim holds its lock.

use super::*;

#[rustfmt::skip]
pub(super) const ZK_NODE_DELETED: Fault = Fault {
    name: "zk_node_deleted",
    cells: &[
        cells(Quick, &["zookeeper"], &["none"],  WRITE, Oversells, "UPDATE 1", "it writes what it had read"),
        cells(Full,  &["zookeeper"], &["lease"], WRITE, Oversells, "UPDATE 1", "it notices with its next renewal, a second later"),
        cells(Quick, &["zookeeper"], &["fence"], WRITE, Holds,     "UPDATE 0", "another has claimed the stock"),
    ],
    strike: |stage| Box::pin(async { stage.delete_holder().await }),
    ..FAULT
};
