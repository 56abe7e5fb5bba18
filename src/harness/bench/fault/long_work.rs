//! The victim's critical section lasts three times as long as its lease. Nothing else fails.

use super::*;
use crate::harness::lab::proxy::ABORTED;

const UNRENEWED_LOCKS: Strategies =
    Matching(|spec| spec.family == Family::Lock && spec.renewal == Renewal::None);

/// Runs with the watchdog enabled, so locks that support renewal keep their lease.
pub(crate) const LONG_WORK: Fault = Fault {
    name: "long_work",
    // Columns: profile, strategies, guards, injection point, expected outcome, the server's reply
    // to the interrupted process (the victim), and the explanation.
    #[rustfmt::skip]
    cells: &[
        cells(Quick, RENEWED_LOCKS, &[Unguarded], WRITE, KeepsOut,
            "UPDATE 1", "The watchdog renews the lease."),
        cells(Full, RENEWED_LOCKS, &[Lease, Fence], WRITE, KeepsOut,
            "UPDATE 1", "The watchdog renews the lease."),
        cells(Quick, UNRENEWED_LOCKS, &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The lease expires, because rslock does not renew it."),
        cells(Full, UNRENEWED_LOCKS, &[Fence], WRITE, Holds,
            ABORTED, "The lease expires, and fencing rejects the stale write."),
        cells(Full, With(SkuLocks), &[Fence], OTHER_SKU, Holds,
            "UPDATE 1", "The other SKU has its own lock and fence, and keeps selling."),
    ],
    is_renewed: true,
    ..LONG_WORK_UNRENEWED
};

/// Runs with the watchdog disabled, so every lease expires.
pub(crate) const LONG_WORK_UNRENEWED: Fault = Fault {
    name: "long_work_unrenewed",
    #[rustfmt::skip]
    cells: &[
        cells(Quick, ALL_LOCKS, &[Unguarded], WRITE, Oversells,
            "UPDATE 1", "The holder overwrites the stock from a stale read."),
        cells(Full, ALL_LOCKS, &[Lease], WRITE, Holds,
            "UPDATE 1", "The holder checks its lease before COMMIT and rolls back."),
        cells(Full, ALL_LOCKS, &[Fence], WRITE, Holds,
            ABORTED, "Fencing rejects the write, because a newer holder exists."),
    ],
    is_renewed: false,
    leases: 3,
    // The harness measures how long the proxy has held the request.
    witness: |testbed| Box::pin(async { Ok(format!("held for {} leases", testbed.leases_kept())) }),
    ..DEFAULTS
};
