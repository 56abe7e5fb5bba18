//! PostgreSQL dies with the victim's transaction under way, and comes back.

use super::*;

#[rustfmt::skip]
pub(super) const DB_RESTART: Fault = Fault {
    name: "db_restart",
    cells: &[
        cells(Quick, LOCKS,       &["fence"], WRITE, Holds, "nothing", "nothing was written"),
        cells(Quick, IN_DATABASE, UNGUARDED,  WRITE, Holds, "nothing", "nothing was written"),
        cells(Quick, GATES,       UNGUARDED,  WRITE, Holds, "nothing", "its unit is held for it until it is booked"),
    ],
    // It reads its log first.
    recovery: Duration::from_secs(10),
    keeps_units: Duration::from_secs(4),
    witness: |stage| Box::pin(async { stage.ask("SELECT 'since ' || pg_postmaster_start_time() WHERE $1 <> ''").await }),
    strike: |stage| Box::pin(async {
        stage.database.process.kill();
        stage.tap.cut();
        stage.database.restart().await
    }),
    ..FAULT
};
