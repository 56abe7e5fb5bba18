//! The database crashes, slows down, or fails over.

use flashlock_lab::server::{mariadb, mysql, postgres};

use super::*;
use crate::topology::{Layout, Service};

pub(super) const FAULTS: &[Fault] = &[
    DB_RESTART,
    DB_SLOW,
    DB_FAILOVER,
    DB_FAILOVER_PAUSED,
    DB_FAILOVER_SYNC,
];

/// The database crashes during the victim's transaction and restarts.
pub const DB_RESTART: Fault = Fault {
    name: "db_restart",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, ALL_LOCKS, &[Fence], WRITE, Holds,
            NOTHING, "The interrupted transaction rolls back."),
        cells(Quick, IN_DATABASE, &[Unguarded], WRITE, Holds,
            NOTHING, "The interrupted transaction rolls back."),
        cells(Quick, ALL_GATES, &[Unguarded], WRITE, Holds,
            NOTHING, "Redis keeps the reservation until the order is written."),
    ],
    // Crash recovery has to replay the write-ahead log first.
    recovery: Duration::from_secs(10),
    keeps_units: Duration::from_secs(4),
    witness: |testbed| Box::pin(testbed.describe_starts()),
    strike: |testbed| Box::pin(restart_database(testbed)),
    ..DEFAULTS
};

async fn restart_database(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.database.process.kill();
    testbed.tap.cut();
    testbed.database.restart().await
}

/// The database delays every COMMIT by 100 ms.
pub(crate) const DB_SLOW: Fault = Fault {
    name: "db_slow",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, IN_DATABASE, &[Unguarded], PRE_CHECK, Holds,
            "SELECT 0", "Sales continue at a lower rate."),
        cells(Full, ALL_LOCKS, &[Fence], PRE_CHECK, Holds,
            "SELECT 0", "Sales continue at a lower rate."),
        cells(Full, ALL_GATES, &[Unguarded], WRITE, Holds,
            "UPDATE 1", "Sales continue at a lower rate."),
    ],
    witness: |testbed| Box::pin(testbed.commit_delay()),
    strike: |testbed| Box::pin(testbed.set_commit_delay(Duration::from_millis(100))),
    heal: |testbed| Box::pin(testbed.set_commit_delay(Duration::ZERO)),
    ..DEFAULTS
};

/// The standby falls behind, the primary crashes, and the standby is promoted. The service accepts data loss.
const DB_FAILOVER: Fault = Fault {
    name: "db_failover",
    cells: &failover_cells(
        "Confirmed orders are lost and their units are sold again, with any strategy.",
    ),
    topology: Some(with_standby),
    workload: Workload::StandbyLag,
    // The new primary's stock matches its own orders, so S2 holds.
    breaks: &["S1", "S4"],
    recovery: Duration::from_secs(15),
    prepare: |testbed| Box::pin(testbed.interrupt_replication()),
    witness: |testbed| Box::pin(testbed.standby_role()),
    strike: |testbed| Box::pin(testbed.fail_over()),
    ..DEFAULTS
};

/// The same failover behind one address, with the service's defaults.
const DB_FAILOVER_PAUSED: Fault = Fault {
    name: "db_failover_paused",
    cells: &failover_cells("The sale pauses, and is resumed with the lost purchases sent again."),
    topology: Some(behind_one_address),
    breaks: &[],
    ..DB_FAILOVER
};

/// The same failover, with a primary that waits for its standby before it confirms a commit.
const DB_FAILOVER_SYNC: Fault = Fault {
    name: "db_failover_sync",
    cells: &failover_cells("No order is confirmed before the standby has it."),
    breaks: &[],
    prepare: |testbed| {
        Box::pin(async {
            testbed.make_standby_synchronous().await?;
            testbed.interrupt_replication().await
        })
    },
    ..DB_FAILOVER
};

#[rustfmt::skip]
const fn failover_cells(why: &'static str) -> [Cells; 2] {
    const LAG: Place = in_database("lag", COMMITTED.point);
    [
        cells(Full, Only(&[DbConditionalUpdate]), &[Unguarded], LAG, Survives, ANY_RESPONSE, why),
        cells(Full, Only(&[RedisSetNx]), &[Fence], LAG, Survives, ANY_RESPONSE, why),
    ]
}

/// Gives the database a standby, and leaves one service process that follows the primary.
fn with_standby(_: &Cell, topology: &mut Topology) {
    let database = &mut topology.servers[0];
    database.layout = Layout::Nodes(match database.layout.kind().name {
        name if name == mariadb::MARIADB.name => &mariadb::REPLICATED,
        name if name == mysql::MYSQL.name => &mysql::REPLICATED,
        _ => &postgres::STANDBY,
    });
    topology.services = vec![Service {
        is_proxied: true,
        ..Service::default()
    }];
    topology.records_writes = false;
    // The standby is asynchronous until the fault is prepared.
    topology.accepts_data_loss = true;
}

fn behind_one_address(cell: &Cell, topology: &mut Topology) {
    with_standby(cell, topology);
    topology.accepts_data_loss = false;
    let database = &mut topology.servers[0];
    if database.layout.kind().name == postgres::STANDBY.name {
        database.layout = Layout::Nodes(&postgres::PAIR);
    }
}
