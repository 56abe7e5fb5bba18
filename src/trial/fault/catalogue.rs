//! All faults, in one module per kind of target. To add one, define it there, and list it in that
//! module's `FAULTS`.
//!
//! The arguments of `cells` are the profile, the strategies, the guards, the injection point, the
//! expected outcome, the server's response to the victim, and the explanation.
//!
//! The partitions stop the traffic between the leader and its followers without closing a connection. So
//! that the majority expires the lock before the victim's statement times out, ZooKeeper runs with
//! `tickTime=200` and sessions of 1.6 s, and etcd with an election timeout of 500 ms. These scenarios run
//! last, one at a time.
//!
//! After a fault, the allowance for the next sale is the fault's duration (at least one lease, at most 5 s)
//! plus 4 s, or plus 6 s for a partition, 10 s for `db_restart`, 12 s for the queue and 15 s for a database
//! failover. The outages have a limit of their own.

pub mod clock;
pub mod consensus;
pub mod database;
pub mod network;
pub mod outage;
pub mod process;
mod queue;
pub mod redis_data;
pub mod redis_nodes;
mod seeded;

use std::time::Duration;

use flashlock_lab::proxy::{ABORTED, NOTHING, Point};
use flashlock_lab::{LabError, Node};
use flashlock_service::domain::activity::Guard::{self, Fence, Lease, None as Unguarded};
use flashlock_service::domain::strategy::StrategyKind::{
    self, DbAdvisory, DbBuckets, DbConditionalUpdate, DbForUpdate, DbUniqueInsert, DbVersion,
    RedisLua, RedisSetNx, RedisWatch, Redlock, Zookeeper,
};
use flashlock_service::domain::strategy::{Family, Renewal};
use flashlock_service::store::tag;

use super::Expect::{self, Holds, KeepsOut, Oversells, Survives};
use super::Profile::{self, Full, Quick};
use super::place::{CLOSE, COMMIT, COMMITTED, OTHER_SKU, PAID, PAY, PRE_CHECK, WRITE, in_database};
use super::strategies::Strategies::{self, Except, Matching, Only, With};
use super::strategies::{ALL_GATES, ALL_LOCKS, IN_DATABASE, RENEWED_LOCKS};
use super::workload::{Loss, Workload};
use super::{Cell, Cells, Fault, FaultTestbed, Place, Setup, Way};
use crate::definition::Variant::{DeductOnPayment, Gate, SharedLimits, SkuLocks};
use crate::topology::Topology;

/// Returns all faults. Related ones are adjacent, and seeded bugs come last.
pub(super) fn all() -> impl Iterator<Item = &'static Fault> {
    let modules = [
        process::FAULTS,
        network::FAULTS,
        redis_data::FAULTS,
        redis_nodes::FAULTS,
        consensus::FAULTS,
        clock::FAULTS,
        database::FAULTS,
        queue::FAULTS,
        outage::FAULTS,
        seeded::FAULTS,
    ];
    modules.into_iter().flatten()
}

/// The settings that most faults share.
const DEFAULTS: Fault = Fault {
    name: "",
    cells: &[],
    setup: Setup::Plain,
    topology: None,
    workload: Workload::HeldRequest,
    runs_alone: false,
    lease_ms: 1000,
    breaks: &[],
    is_renewed: true,
    leases: 0,
    recovery: Duration::from_secs(4),
    keeps_units: Duration::ZERO,
    prepare: |_| Box::pin(async { Ok(()) }),
    witness: |testbed| Box::pin(testbed.holder()),
    strike: |_| Box::pin(async { Ok(()) }),
    heal: |_| Box::pin(async { Ok(()) }),
};

/// The defaults for faults in which a lock server loses state. The long lease lets the scenario
/// finish before the first renewal, which would detect the loss.
const STATE_LOSS: Fault = Fault {
    lease_ms: 10_000,
    ..DEFAULTS
};

/// The value of [`Cells::answer`] that accepts every response.
const ANY_RESPONSE: &str = "";

const fn cells(
    profile: Profile,
    strategies: Strategies,
    guards: &'static [Guard],
    at: Place,
    expect: Expect,
    answer: &'static str,
    why: &'static str,
) -> Cells {
    Cells {
        profile,
        strategies,
        guards,
        at,
        expect,
        answer,
        mysql_answer: None,
        why,
    }
}
