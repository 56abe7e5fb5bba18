//! An operator deletes the ZooKeeper node that represents the victim's lock.

use super::*;
use crate::harness::lab::proxy::ABORTED;

pub(crate) const ZK_NODE_DELETED: Fault = Fault {
    name: "zk_node_deleted",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[Zookeeper]), &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Full, Only(&[Zookeeper]), &[Lease], WRITE, Oversells,
            "UPDATE 1", "The holder notices the loss only at its next renewal."),
        cells(Quick, Only(&[Zookeeper]), &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
    ],
    strike: |testbed| Box::pin(testbed.delete_holder()),
    ..DEFAULTS
};
