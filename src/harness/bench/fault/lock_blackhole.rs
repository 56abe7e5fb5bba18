//! The victim is cut off from its lock's servers until its lease is over; the database answers as ever.

use super::*;

/// Where lock and stock are one server, it cannot happen.
const REMOTE: &[&str] = &["redis-set-nx", "redlock", "rslock", "zookeeper", "etcd"];

#[rustfmt::skip]
pub(super) const LOCK_BLACKHOLE: Fault = Fault {
    name: "lock_blackhole",
    cells: &[
        cells(Quick, REMOTE, &["none"],  WRITE, Oversells, "UPDATE 1", "it writes what it had read"),
        cells(Full,  REMOTE, &["lease"], WRITE, Holds,     "UPDATE 1", "it looks at its clock before COMMIT, and rolls back"),
        cells(Quick, REMOTE, &["fence"], WRITE, Holds,     "UPDATE 0", "another has claimed the stock"),
    ],
    leases: 1,
    strike: |stage| Box::pin(async {
        stage.lock_taps.iter().for_each(|tap| tap.silence());
        Ok(())
    }),
    heal: |stage| Box::pin(async {
        stage.lock_taps.iter().for_each(|tap| tap.open());
        Ok(())
    }),
    ..FAULT
};
