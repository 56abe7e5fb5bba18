//! Bugs that are seeded into the victim's critical section, to show that the checks detect them.

use super::holder_pause::{HOLDER_PAUSE, READ};
use super::*;
use crate::domain::strategy::Fencing;
use crate::harness::lab::proxy::ABORTED;

/// Locks outside the database that issue their own fencing tokens.
const REMOTE_TOKEN_LOCKS: Strategies =
    Matching(|spec| spec.fencing == Fencing::Lock && spec.server.is_some());

/// The victim releases the lock before it has written the stock.
pub(super) const RELEASE_BEFORE_COMMIT: Fault = Fault {
    name: "release_before_commit",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
    #[rustfmt::skip]
    cells: &[
        cells(Quick, ALL_LOCKS, &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Full, ALL_LOCKS, &[Lease], WRITE, Oversells,
            "UPDATE 1", "The lease check passes, although the lock was released."),
        cells(Quick, ALL_LOCKS, &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
    ],
    setup: Setup::Planted("release-before-commit"),
    witness: |testbed| Box::pin(available_stock(testbed)),
    ..DEFAULTS
};

/// The victim reads the stock before it acquires the lock. No guard helps, because it is the
/// legitimate holder that writes the stale value.
pub(super) const READ_BEFORE_LOCK: Fault = Fault {
    name: "read_before_lock",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, ALL_LOCKS, &[Unguarded, Fence], READ, Oversells,
            "SELECT 1", "The current holder writes a value read before locking."),
        cells(Full, ALL_LOCKS, &[Lease], READ, Oversells,
            "SELECT 1", "The lease is valid, but the value was read before locking."),
    ],
    setup: Setup::Planted("read-before-lock"),
    ..RELEASE_BEFORE_COMMIT
};

/// The victim uses the same fencing token for every acquisition.
///
/// The store treats this as a lock server that lost its counter and starts a new fence generation,
/// in which the next holder's token is higher. The stock stays correct, but the invariant that
/// tokens increase (L3) fails.
pub(super) const CONSTANT_TOKEN: Fault = Fault {
    name: "constant_token",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, Only(&[DbUniqueInsert]), &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
        cells(Full, REMOTE_TOKEN_LOCKS, &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
    ],
    setup: Setup::Planted("constant-token"),
    breaks: &["L3"],
    ..HOLDER_PAUSE
};

async fn available_stock(testbed: &FaultTestbed) -> Result<String, LabError> {
    // A change confirms the fault: others wrote the stock during the victim's critical section.
    testbed
        .ask("SELECT available || ' left' FROM activity_sku WHERE activity_id = $1")
        .await
}
