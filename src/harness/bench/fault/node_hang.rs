//! A Redis stands still: its connections stay open, and it answers nothing.

use super::*;

#[rustfmt::skip]
pub(super) const NODE_HANG: Fault = Fault {
    name: "node_hang",
    cells: &[
        cells(Quick, &["redlock"],      &["fence"],         LOOK,  Holds,    "SELECT 0", "four others grant the lock"),
        cells(Full,  &["redlock"],      &["none", "lease"], LOOK,  Holds,    "SELECT 0", "four others grant the lock"),
        cells(Full,  &["redis-set-nx"], &["fence"],         LOOK,  KeepsOut, "SELECT 0", "no client gets a lock"),
        cells(Quick, GATES,             UNGUARDED,          WRITE, Holds,    "UPDATE 1", "the database sells alone"),
    ],
    witness: |stage| Box::pin(async {
        Ok(if stage.lock_servers[0].process.is_paused() { "stands still" } else { "runs" }.to_string())
    }),
    strike: |stage| Box::pin(async {
        stage.lock_servers[0].process.pause().await;
        Ok(())
    }),
    heal: |stage| Box::pin(stage.revive_servers()),
    ..FAULT
};
