//! A wall clock steps on by a minute. What the lock's server keeps for a time may expire by it.

use super::*;

const BY_CLOCK: &[&str] = &["redis-set-nx", "db-unique-insert", "redlock"];

/// Those of a majority of the lock's servers.
#[rustfmt::skip]
pub(super) const CLOCK_STEP: Fault = Fault {
    name: "clock_step",
    cells: &[
        cells(Quick, &["redis-set-nx"],     &["none"],  WRITE, Oversells, "UPDATE 1", "it writes what it had read"),
        cells(Quick, &["redis-set-nx"],     &["fence"], WRITE, Holds,     "UPDATE 0", "another has claimed the stock"),
        cells(Full,  &["db-unique-insert", "redlock"], &["none"],  WRITE, Oversells, "UPDATE 1", "it writes what it had read"),
        cells(Full,  &["db-unique-insert", "redlock"], &["fence"], WRITE, Holds,     "UPDATE 0", "another has claimed the stock"),
        cells(Full,  BY_CLOCK,              &["lease"], WRITE, Oversells, "UPDATE 1", "its own clock is right, and the server's is not"),
        cells(Full,  &["zookeeper"], &["none", "fence"], WRITE, KeepsOut, "UPDATE 1", "sessions end by the time that has passed, and not by the wall clock"),
    ],
    setup: Setup::OwnClock,
    witness: |stage| Box::pin(stage.clocks()),
    strike: |stage| Box::pin(async {
        let clocked = stage.clocked();
        stage.step_clocks(&clocked[..=clocked.len() / 2]).await
    }),
    ..FORGETTING
};

/// That of one of RedLock's nodes.
#[rustfmt::skip]
pub(super) const CLOCK_STEP_MINORITY: Fault = Fault {
    name: "clock_step_minority",
    cells: &[cells(Full, &["redlock"], &["none", "fence"], WRITE, KeepsOut, "UPDATE 1", "four votes are left")],
    strike: |stage| Box::pin(stage.step_clocks(&stage.lock_servers[..1])),
    ..CLOCK_STEP
};

/// That of the victim.
#[rustfmt::skip]
pub(super) const CLOCK_STEP_SERVICE: Fault = Fault {
    name: "clock_step_service",
    cells: &[
        cells(Quick, &["redis-set-nx"], &["lease"],         WRITE, KeepsOut, "UPDATE 1", "leases are measured by the time that has passed"),
        cells(Full,  LOCKS,             &["none", "fence"], WRITE, KeepsOut, "UPDATE 1", "leases are measured by the time that has passed"),
    ],
    witness: |stage| Box::pin(stage.victim_clock()),
    strike: |stage| Box::pin(stage.step_clocks(std::slice::from_ref(&*stage.victim))),
    ..CLOCK_STEP
};
