//! A wall clock jumps forward by a minute, which expires any lease that is measured against it.

use super::*;

pub(super) const FAULTS: &[Fault] = &[CLOCK_STEP, CLOCK_STEP_MINORITY, CLOCK_STEP_SERVICE];

/// The tested locks whose servers expire leases by wall-clock time.
const WALL_CLOCK_LOCKS: Strategies = Only(&[RedisSetNx, DbUniqueInsert, Redlock]);

/// Steps the clocks of a majority of the lock servers.
pub const CLOCK_STEP: Fault = Fault {
    name: "clock_step",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[RedisSetNx]), &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Quick, Only(&[RedisSetNx]), &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
        cells(Full, Only(&[DbUniqueInsert, Redlock]), &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Full, Only(&[DbUniqueInsert, Redlock]), &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
        cells(Full, WALL_CLOCK_LOCKS, &[Lease], WRITE, Oversells,
            "UPDATE 1", "The server expires the lease early, unknown to the holder."),
        cells(Full, Only(&[Zookeeper]), &[Unguarded, Fence], WRITE, KeepsOut,
            "UPDATE 1", "Sessions expire by a monotonic clock."),
    ],
    setup: Setup::OwnClock,
    witness: |testbed| Box::pin(testbed.clocks()),
    strike: |testbed| Box::pin(step_majority(testbed)),
    ..STATE_LOSS
};

/// Steps the clock of one RedLock node.
pub const CLOCK_STEP_MINORITY: Fault = Fault {
    name: "clock_step_minority",
    #[rustfmt::skip]
    cells: &[
        cells(Full, Only(&[Redlock]), &[Unguarded, Fence], WRITE, KeepsOut,
            "UPDATE 1", "Four of five nodes still hold the lock."),
    ],
    strike: |testbed| Box::pin(testbed.step_clocks(&testbed.lock_servers[..1])),
    ..CLOCK_STEP
};

/// Steps the clock of the victim's process.
pub const CLOCK_STEP_SERVICE: Fault = Fault {
    name: "clock_step_service",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[RedisSetNx]), &[Lease], WRITE, KeepsOut,
            "UPDATE 1", "The service times leases with a monotonic clock."),
        cells(Full, ALL_LOCKS, &[Unguarded, Fence], WRITE, KeepsOut,
            "UPDATE 1", "The service times leases with a monotonic clock."),
    ],
    witness: |testbed| Box::pin(testbed.victim_clock()),
    strike: |testbed| Box::pin(testbed.step_clocks(std::slice::from_ref(&*testbed.victim))),
    ..CLOCK_STEP
};

async fn step_majority(testbed: &FaultTestbed) -> Result<(), LabError> {
    let clocked = testbed.clocked();
    testbed.step_clocks(&clocked[..=clocked.len() / 2]).await
}
