//! An operator deletes the ZooKeeper node that represents the victim's lock.

use super::*;

pub(super) const ZK_NODE_DELETED: Fault = Fault {
    name: "zk_node_deleted",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[Zookeeper]), &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "it writes what it had read"),
        cells(Full, Only(&[Zookeeper]), &[Lease], WRITE, Oversells,
            "UPDATE 1", "it notices with its next renewal, a second later"),
        cells(Quick, Only(&[Zookeeper]), &[Fence], WRITE, Holds,
            "UPDATE 0", "another has claimed the stock"),
    ],
    strike: |testbed| Box::pin(testbed.delete_holder()),
    ..DEFAULTS
};
