//! Some of RedLock's five nodes die.

use super::*;

/// Two, which stay away until the sale is over.
#[rustfmt::skip]
pub(super) const REDLOCK_MINORITY: Fault = Fault {
    name: "redlock_minority",
    cells: &[
        cells(Quick, &["redlock"], &["none"],           WRITE, KeepsOut, "UPDATE 1", "three of five are a majority"),
        cells(Full,  &["redlock"], &["lease", "fence"], WRITE, KeepsOut, "UPDATE 1", "three of five are a majority"),
        cells(Quick, &["redlock"], &["fence"],          LOOK,  Holds,    "SELECT 0", "three of five grant the lock"),
    ],
    witness: |stage| Box::pin(async { Ok(stage.dead()) }),
    strike: |stage| Box::pin(async {
        stage.lock_servers.iter().take(2).for_each(|node| node.process.kill());
        Ok(())
    }),
    ..FAULT
};

#[rustfmt::skip]
pub(super) const REDLOCK_MAJORITY: Fault = Fault {
    name: "redlock_majority",
    cells: &[
        cells(Quick, &["redlock"], &["fence"],         LOOK, KeepsOut, "SELECT 0", "no client gets a majority until they are back"),
        cells(Full,  &["redlock"], &["none", "lease"], LOOK, KeepsOut, "SELECT 0", "no client gets a majority until they are back"),
    ],
    strike: |stage| Box::pin(async {
        stage.lock_servers.iter().take(3).for_each(|node| node.process.kill());
        Ok(())
    }),
    heal: |stage| Box::pin(stage.revive_servers()),
    ..REDLOCK_MINORITY
};
