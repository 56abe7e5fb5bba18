//! Faults of ZooKeeper and etcd.

use flashlock_lab::partition::{self, Partition};
use flashlock_lab::server::{Consensus, etcd, zookeeper};

use super::*;
use crate::topology::Layout;

pub(super) const FAULTS: &[Fault] = &[
    ZK_NODE_DELETED,
    ZK_LEADER_KILL,
    ZK_LEADER_PARTITION,
    ETCD_LEADER_PARTITION,
];

/// An operator deletes the ZooKeeper node that represents the victim's lock.
pub const ZK_NODE_DELETED: Fault = Fault {
    name: "zk_node_deleted",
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

/// The leader of a three-node ZooKeeper ensemble crashes and stays down until the sale is over.
pub const ZK_LEADER_KILL: Fault = Fault {
    name: "zk_leader_kill",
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

/// A partition cuts the leader of a three-node ZooKeeper ensemble off from its followers. The victim
/// reaches only that leader, and the rivals reach only the majority.
const ZK_LEADER_PARTITION: Fault = Fault {
    name: "zk_leader_partition",
    cells: &partition_cells(Only(&[Zookeeper])),
    topology: Some(partitioned_zookeeper),
    runs_alone: true,
    recovery: Duration::from_secs(6),
    witness: |testbed| Box::pin(leading_side(testbed, &zookeeper::CONSENSUS)),
    strike: |testbed| Box::pin(async { testbed.partition().map(Partition::begin) }),
    heal: |testbed| Box::pin(async { testbed.partition().map(Partition::end) }),
    ..DEFAULTS
};

/// The same partition in a three-node etcd cluster.
const ETCD_LEADER_PARTITION: Fault = Fault {
    name: "etcd_leader_partition",
    cells: &partition_cells(Only(&[StrategyKind::Etcd])),
    topology: Some(partitioned_etcd),
    witness: |testbed| Box::pin(leading_side(testbed, &etcd::CONSENSUS)),
    ..ZK_LEADER_PARTITION
};

#[rustfmt::skip]
const fn partition_cells(strategy: Strategies) -> [Cells; 3] {
    [
        cells(Full, strategy, &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The majority expires the lock, and the isolated holder still writes."),
        cells(Full, strategy, &[Lease], WRITE, Holds,
            "UPDATE 1", "The isolated holder cannot renew its lease, and rolls back."),
        cells(Quick, strategy, &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
    ]
}

// The majority must elect a leader and then expire the lock before the victim's held statement
// times out. Both clusters therefore get shorter timeouts than they have by default.

fn partitioned_zookeeper(_: &Cell, topology: &mut Topology) {
    let ensemble = &mut topology.servers[1];
    ensemble.layout = Layout::Partitioned(&zookeeper::CONSENSUS);
    ensemble.add_options("tickTime=200 initLimit=25 syncLimit=5 maxSessionTimeout=1600");
}

fn partitioned_etcd(_: &Cell, topology: &mut Topology) {
    let cluster = &mut topology.servers[1];
    cluster.layout = Layout::Partitioned(&etcd::CONSENSUS);
    cluster.add_options("--heartbeat-interval 50 --election-timeout 500");
}

/// The victim's node comes first. It may still consider itself the leader during the partition.
async fn leading_side(testbed: &FaultTestbed, cluster: &Consensus) -> Result<String, LabError> {
    Ok(
        match partition::leader(cluster, &testbed.lock_servers).await? {
            0 => "the victim's node leads".to_string(),
            _ => "another node leads".to_string(),
        },
    )
}
