//! PostgreSQL crashes during the victim's transaction and restarts.

use super::*;

const START_TIME: &str = "SELECT 'since ' || pg_postmaster_start_time() WHERE $1 <> ''";

pub(crate) const DB_RESTART: Fault = Fault {
    name: "db_restart",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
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
    witness: |testbed| Box::pin(testbed.ask(START_TIME)),
    strike: |testbed| Box::pin(restart_database(testbed)),
    ..DEFAULTS
};

async fn restart_database(testbed: &FaultTestbed) -> Result<(), LabError> {
    testbed.database.process.kill();
    testbed.tap.cut();
    testbed.database.restart().await
}
