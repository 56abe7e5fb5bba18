//! The gate's Redis is dead for longer than others leave alone what a buyer holds there.

use super::*;

#[rustfmt::skip]
pub(super) const REDIS_DOWN: Fault = Fault {
    name: "redis_down",
    cells: &[
        cells(Quick, GATES, UNGUARDED, WRITE, Holds, "UPDATE 1", "the database sells alone, and the gate is healed after that"),
    ],
    // 4.5 s, and what is held is left alone for 3 s.
    leases: 4,
    witness: |stage| Box::pin(async { Ok(stage.dead()) }),
    strike: |stage| Box::pin(async {
        stage.lock_servers[0].process.kill();
        Ok(())
    }),
    heal: |stage| Box::pin(stage.revive_servers()),
    ..FAULT
};
