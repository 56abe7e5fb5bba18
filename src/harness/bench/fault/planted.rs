//! Mistakes in the critical section itself, planted into the victim's service.

use super::holder_pause::{HOLDER_PAUSE, READ};
use super::*;

/// The lock is given back before the victim has written.
#[rustfmt::skip]
pub(super) const RELEASE_BEFORE_COMMIT: Fault = Fault {
    name: "release_before_commit",
    cells: &[
        cells(Quick, LOCKS, &["none"],  WRITE, Oversells, "UPDATE 1", "it writes what it had read"),
        cells(Full,  LOCKS, &["lease"], WRITE, Oversells, "UPDATE 1", "its lease has not ended"),
        cells(Quick, LOCKS, &["fence"], WRITE, Holds,     "UPDATE 0", "another has claimed the stock"),
    ],
    setup: Setup::Planted("release-before-commit"),
    witness: |stage| Box::pin(async {
        // Others write what the victim's lock is for.
        stage.ask("SELECT available || ' left' FROM activity_sku WHERE activity_id = $1").await
    }),
    ..FAULT
};

/// The victim reads before it has the lock. No guard helps: the youngest holder writes an old number.
#[rustfmt::skip]
pub(super) const READ_BEFORE_LOCK: Fault = Fault {
    name: "read_before_lock",
    cells: &[
        cells(Quick, LOCKS, &["none", "fence"], READ, Oversells, "SELECT 1", "it writes what it had read, and it is the youngest holder"),
        cells(Full,  LOCKS, &["lease"],         READ, Oversells, "SELECT 1", "it writes what it had read, and its lease has not ended"),
    ],
    setup: Setup::Planted("read-before-lock"),
    ..RELEASE_BEFORE_COMMIT
};

/// All of the victim's holds have one token. Each is taken for that of a server that lost its counter: with it begins a
/// new generation, in which the next holder's token is higher.
#[rustfmt::skip]
pub(super) const CONSTANT_TOKEN: Fault = Fault {
    name: "constant_token",
    cells: &[
        cells(Quick, &["db-unique-insert"], &["fence"],                  WRITE, Holds, "UPDATE 0", "another has claimed the stock"),
        cells(Full,  &["redis-set-nx", "zookeeper", "etcd"], &["fence"], WRITE, Holds, "UPDATE 0", "another has claimed the stock"),
    ],
    setup: Setup::Planted("constant-token"),
    breaks: &["L3"],
    ..HOLDER_PAUSE
};
