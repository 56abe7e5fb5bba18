//! Bugs that are seeded into the victim, to show that the checks detect them.

use flashlock_service::domain::strategy::Fencing;
use flashlock_service::strategy::Flaw;

use super::process::{HOLDER_PAUSE, READ};
use super::*;

pub(super) const FAULTS: &[Fault] = &[
    RELEASE_BEFORE_COMMIT,
    READ_BEFORE_LOCK,
    CONSTANT_TOKEN,
    LEAKED_RESERVATION,
];

/// Locks outside the database that issue their own fencing tokens.
const REMOTE_TOKEN_LOCKS: Strategies =
    Matching(|spec| spec.fencing == Fencing::Lock && spec.server.is_some());

/// The victim releases the lock before it has written the stock.
pub(crate) const RELEASE_BEFORE_COMMIT: Fault = Fault {
    name: "release_before_commit",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, ALL_LOCKS, &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Full, ALL_LOCKS, &[Lease], WRITE, Oversells,
            "UPDATE 1", "The lease check passes, although the lock was released."),
        cells(Quick, ALL_LOCKS, &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
    ],
    setup: Setup::Planted(Flaw::ReleaseBeforeCommit),
    witness: |testbed| Box::pin(available_stock(testbed)),
    ..DEFAULTS
};

/// The victim reads the stock before it acquires the lock. No guard helps, because it is the
/// legitimate holder that writes the stale value.
pub(crate) const READ_BEFORE_LOCK: Fault = Fault {
    name: "read_before_lock",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, ALL_LOCKS, &[Unguarded, Fence], READ, Oversells,
            "SELECT 1", "The current holder writes a value read before locking."),
        cells(Full, ALL_LOCKS, &[Lease], READ, Oversells,
            "SELECT 1", "The lease is valid, but the value was read before locking."),
    ],
    setup: Setup::Planted(Flaw::ReadBeforeLock),
    ..RELEASE_BEFORE_COMMIT
};

/// The victim uses the same fencing token for every acquisition.
///
/// The store treats this as a lock server that lost its counter and starts a new fence generation,
/// in which the next holder's token is higher. The stock stays correct, but the invariant that
/// tokens increase (L3) fails.
pub(crate) const CONSTANT_TOKEN: Fault = Fault {
    name: "constant_token",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[DbUniqueInsert]), &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
        cells(Full, REMOTE_TOKEN_LOCKS, &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
    ],
    setup: Setup::Planted(Flaw::ConstantToken),
    breaks: &["L3"],
    ..HOLDER_PAUSE
};

/// The victim reserves under another id than its order's, and no job reconciles the gate.
///
/// The database's stock matches its orders, so only the gate half of S2 can detect this.
const LEAKED_RESERVATION: Fault = Fault {
    name: "leaked_reservation",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[RedisLua]), &[Unguarded], WRITE, Holds,
            "UPDATE 1", "The gate keeps a reservation that belongs to no order."),
    ],
    setup: Setup::Planted(Flaw::LeakReservation),
    breaks: &["S2"],
    leases: 0,
    ..HOLDER_PAUSE
};

async fn available_stock(testbed: &FaultTestbed) -> Result<String, LabError> {
    // A change confirms the fault: others wrote the stock during the victim's critical section.
    testbed
        .ask("SELECT CONCAT(available, ' left') FROM activity_sku WHERE activity_id = $1")
        .await
}
