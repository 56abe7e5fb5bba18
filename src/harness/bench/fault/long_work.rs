//! The victim's critical section takes three times as long as its lease; nothing else is wrong.

use super::*;

/// Its process renews the lease meanwhile.
#[rustfmt::skip]
pub(super) const LONG_WORK: Fault = Fault {
    name: "long_work",
    cells: &[
        cells(Quick, RENEWED, &["none"],           WRITE, KeepsOut, "UPDATE 1", "its lease is renewed"),
        cells(Full,  RENEWED, &["lease", "fence"], WRITE, KeepsOut, "UPDATE 1", "its lease is renewed"),
        cells(Quick, &["rslock"], &["none"],       WRITE, Oversells, "UPDATE 1", "it renews no lease"),
        cells(Full,  &["rslock"], &["fence"],      WRITE, Holds,     "UPDATE 0", "it renews no lease, and another has claimed the stock"),
    ],
    is_renewed: true,
    ..LONG_WORK_UNRENEWED
};

#[rustfmt::skip]
pub(super) const LONG_WORK_UNRENEWED: Fault = Fault {
    name: "long_work_unrenewed",
    cells: &[
        cells(Quick, LOCKS, &["none"],  WRITE, Oversells, "UPDATE 1", "it writes what it had read"),
        cells(Full,  LOCKS, &["lease"], WRITE, Holds,     "UPDATE 1", "it looks at its clock before COMMIT, and rolls back"),
        cells(Full,  LOCKS, &["fence"], WRITE, Holds,     "UPDATE 0", "another has claimed the stock"),
    ],
    is_renewed: false,
    leases: 3,
    // The tap's own clock.
    witness: |stage| Box::pin(async { Ok(format!("at work for {} leases", stage.leases_kept())) }),
    ..FAULT
};
