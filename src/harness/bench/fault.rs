//! The fault matrix: every fault scenario and its expected outcome.
//!
//! A scenario, or *cell*, combines a fault, a strategy, a guard and an injection point. A proxy
//! holds one request or response of a service process (the *victim*) at that point. The harness
//! injects the fault, lets other clients (the *rivals*) buy through a second process, and then lets
//! the victim continue.

mod plan;
mod runner;
pub(super) mod scenario;
mod standalone;
mod strategies;

// Each of these modules defines faults that are listed in `ALL`.
pub(crate) mod clock_step;
mod db_failover;
pub(crate) mod db_restart;
mod db_slow;
pub(crate) mod evict;
pub(crate) mod holder_kill;
pub(crate) mod holder_pause;
pub(crate) mod lock_blackhole;
pub(crate) mod long_work;
pub(crate) mod node_hang;
mod planted;
mod queue;
mod redis_down;
pub(crate) mod redis_empty;
pub(crate) mod redis_failover;
pub(crate) mod redis_kill_aof_tail;
pub(crate) mod redlock_amnesia;
pub(crate) mod redlock_minority;
pub(crate) mod renewal_fail_once;
pub(crate) mod reply_drop;
pub(crate) mod script_flush;
pub(crate) mod zk_leader_kill;
pub(crate) mod zk_node_deleted;

use std::time::Duration;

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use self::Expect::{Holds, KeepsOut, Oversells, Survives};
use self::Profile::{Full, Quick};
use self::queue::QueueFault;
use self::strategies::Strategies::{self, Except, Matching, Only, With};
use self::strategies::{ALL_GATES, ALL_LOCKS, IN_DATABASE, RENEWED_LOCKS};
use crate::domain::activity::Guard::{self, Fence, Lease, None as Unguarded};
use crate::domain::strategy::StrategyKind::{
    self, DbAdvisory, DbBuckets, DbConditionalUpdate, DbForUpdate, DbUniqueInsert, DbVersion,
    RedisLua, RedisSetNx, RedisWatch, Redlock, Zookeeper,
};
use crate::domain::strategy::{Family, Renewal, Spec};
use crate::harness::bench::plan::Variant::{self, DeductOnPayment, Gate, SharedLimits, SkuLocks};
use crate::harness::bench::plan::guard_name;
use crate::harness::lab::LabError;
use crate::harness::lab::proxy::{NOTHING, Point};
use crate::service::store::tag;

pub use self::plan::FaultPlan;
pub use self::runner::{play, run};
pub use self::strategies::{GATES, LOCKS};
pub use crate::harness::bench::testbed::{FaultTestbed, Setup, Way};

/// All faults, in the order in which they run.
const ALL: &[&Fault] = &[
    &holder_pause::HOLDER_PAUSE,
    &holder_pause::LONG_PAUSE,
    &long_work::LONG_WORK,
    &long_work::LONG_WORK_UNRENEWED,
    &holder_kill::HOLDER_KILL,
    &reply_drop::REPLY_DROP,
    &renewal_fail_once::RENEWAL_FAIL_ONCE,
    &lock_blackhole::LOCK_BLACKHOLE,
    &redis_empty::REDIS_EMPTY,
    &redis_kill_aof_tail::REDIS_KILL_AOF_TAIL,
    &redis_failover::REDIS_FAILOVER,
    &redis_failover::REDIS_FAILOVER_STALE,
    &evict::EVICTION,
    &script_flush::SCRIPT_FLUSH,
    &redlock_amnesia::REDLOCK_AMNESIA,
    &redlock_minority::REDLOCK_MINORITY,
    &redlock_minority::REDLOCK_MAJORITY,
    &node_hang::NODE_HANG,
    &redis_down::REDIS_DOWN,
    &zk_node_deleted::ZK_NODE_DELETED,
    &zk_leader_kill::ZK_LEADER_KILL,
    &clock_step::CLOCK_STEP,
    &clock_step::CLOCK_STEP_MINORITY,
    &clock_step::CLOCK_STEP_SERVICE,
    &db_restart::DB_RESTART,
    &db_slow::DB_SLOW,
    &db_failover::DB_FAILOVER,
    &db_failover::DB_FAILOVER_SYNC,
    QueueFault::ConsumerKill.definition(),
    QueueFault::AckLost.definition(),
    QueueFault::Duplicate.definition(),
    QueueFault::AofTail.definition(),
    QueueFault::Failover.definition(),
    QueueFault::FailoverWithWait.definition(),
    &planted::RELEASE_BEFORE_COMMIT,
    &planted::READ_BEFORE_LOCK,
    &planted::CONSTANT_TOKEN,
];

/// A fault, with the hooks that inject it and the outcomes that are expected.
#[derive(Debug)]
pub struct Fault {
    /// The first component of the names of its cells.
    pub name: &'static str,
    /// The scenarios in which the fault is injected.
    pub cells: &'static [Cells],
    /// The testbed configuration that the fault needs.
    pub setup: Setup,
    /// The lease that the activity requests for its lock.
    pub lease_ms: u64,
    /// The ids of invariants that must be violated, whether or not the cell oversells.
    pub breaks: &'static [&'static str],
    /// Whether holders renew their lease during the critical section.
    pub is_renewed: bool,
    /// The duration of the fault in leases. The harness caps it below the statement timeout.
    pub leases: u32,
    /// The time allowed for the next sale after the fault and one lease have ended. It includes a
    /// margin for a busy machine.
    pub recovery: Duration,
    /// How long stock may stay reserved for a victim that has failed. Stock that is released by
    /// then must still be sold.
    pub keeps_units: Duration,
    /// Runs before the victim sends its request.
    pub prepare: for<'a> fn(&'a FaultTestbed) -> HookFuture<'a, ()>,
    /// Observes the fault from outside the victim. The fault is confirmed only if the results
    /// before injection and before recovery differ.
    pub witness: for<'a> fn(&'a FaultTestbed) -> HookFuture<'a, String>,
    /// Injects the fault while the victim is held at the injection point.
    pub strike: for<'a> fn(&'a FaultTestbed) -> HookFuture<'a, ()>,
    /// Ends the fault before the victim continues. Servers that are still down restart after the
    /// sale.
    pub heal: for<'a> fn(&'a FaultTestbed) -> HookFuture<'a, ()>,
}

type HookFuture<'a, T> = BoxFuture<'a, Result<T, LabError>>;

/// The settings that most faults share.
const DEFAULTS: Fault = Fault {
    name: "",
    cells: &[],
    setup: Setup::Plain,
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

/// The expected outcome of a fault for every combination of some strategies and guards.
#[derive(Debug)]
pub struct Cells {
    profile: Profile,
    strategies: Strategies,
    guards: &'static [Guard],
    /// The injection point.
    pub at: Place,
    /// The expected effect on the sale.
    pub expect: Expect,
    /// The expected response to the held request, as a PostgreSQL command tag, or several joined by
    /// ` or `. If empty, any response is accepted.
    pub answer: &'static str,
    /// The reason for the outcome, as shown in the report.
    pub why: &'static str,
}

/// The part of the matrix to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Profile {
    /// Each fault at its most revealing injection point
    Quick,
    /// Every scenario
    Full,
}

/// The expected effect of a fault on the sale.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expect {
    /// One unit is oversold for each rival that bought during the fault or was blocked on the stock
    /// row.
    Oversells,
    /// Nothing is oversold, although at least one rival bought or was blocked on the stock row.
    Holds,
    /// Nothing is oversold, whether or not rivals buy during the fault.
    Survives,
    /// No rival buys during the fault.
    KeepsOut,
}

/// An injection point: the message at which a proxy holds the victim.
#[derive(Debug, Clone, Copy)]
pub struct Place {
    /// The last component of a cell's name.
    pub name: &'static str,
    /// The connections to watch.
    pub on: Way,
    /// The request or response to hold.
    pub point: Point,
}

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
        why,
    }
}

const fn in_database(name: &'static str, point: Point) -> Place {
    Place {
        name,
        on: Way::Database,
        point,
    }
}

/// The value of [`Cells::answer`] that accepts every response.
const ANY_RESPONSE: &str = "";

/// The pre-check, during which the victim holds nothing that could block others.
const PRE_CHECK: Place = in_database("look", Point::Request(&[tag::FIND_ORDERS]));
/// The stock write of a purchase.
pub(crate) const WRITE: Place = in_database("write", Point::Request(&[tag::WRITE_STOCK]));
/// The stock write of a cancellation. At this point the victim cancels an order instead of buying.
pub const CLOSE: Place = in_database("close", WRITE.point);
/// The victim has sent COMMIT, but the database has not received it.
const COMMIT: Place = in_database("commit", Point::Request(&[tag::WRITE_STOCK, tag::COMMIT]));
/// The database has committed, but the victim has not received the response.
const COMMITTED: Place = in_database("committed", Point::Answer(&[tag::WRITE_STOCK, tag::COMMIT]));

/// The stock write of a purchase, while the rivals buy another SKU.
const OTHER_SKU: Place = in_database("other_sku", WRITE.point);

/// The stock write of a payment, while the rivals pay for the last units.
const PAY: Place = in_database("pay", WRITE.point);

/// The database has committed a payment, but the victim has not received the response.
const PAID: Place = in_database("paid", COMMITTED.point);

/// One scenario of the fault matrix.
#[derive(Debug, Clone, Copy)]
pub struct Cell {
    /// The fault to inject.
    pub fault: &'static Fault,
    /// The name of the strategy under test.
    pub strategy: &'static str,
    /// The name of the activity's guard.
    pub guard: &'static str,
    /// The injection point and the expected outcome.
    pub of: &'static Cells,
}

impl Cell {
    /// Returns the unique name, such as `holder_pause.redis-set-nx.fence.write`.
    pub fn name(&self) -> String {
        let strategy = Variant::qualify(self.strategy, self.variant());
        [self.fault.name, &strategy, self.guard, self.of.at.name].join(".")
    }

    pub(crate) fn variant(&self) -> Option<Variant> {
        match self.of.strategies {
            With(variant) => Some(variant),
            Matching(_) | Only(_) | Except(..) => None,
        }
    }

    fn spec(&self) -> Option<Spec> {
        self.strategy.parse().ok().map(StrategyKind::spec)
    }
}

fn all() -> impl Iterator<Item = Cell> {
    let mut cells = Vec::new();
    for &fault in ALL {
        for of in fault.cells {
            for strategy in of.strategies.resolve() {
                cells.extend(of.guards.iter().map(|&guard| Cell {
                    fault,
                    strategy: strategy.into(),
                    guard: guard_name(guard),
                    of,
                }));
            }
        }
    }
    cells.into_iter()
}

/// Returns whether the named cell disturbs a whole topology, instead of holding one request.
pub(crate) fn is_standalone(name: &str) -> bool {
    all().any(|cell| standalone::includes(&cell) && cell.name() == name)
}

/// Returns the names of the quick cells in which `strategy`, with its default guard, must not
/// oversell.
pub fn cells_that_hold(strategy: StrategyKind) -> Vec<String> {
    let guard = guard_name(if strategy.has_lock() {
        Fence
    } else {
        Unguarded
    });
    let is_evidence = |cell: &Cell| {
        let is_default = cell.strategy == <&str>::from(strategy) && cell.guard == guard;
        is_default && cell.of.profile == Profile::Quick && cell.of.expect != Expect::Oversells
    };
    all().filter(is_evidence).map(|cell| cell.name()).collect()
}

#[cfg(test)]
mod tests {
    use strum::IntoEnumIterator;

    use super::*;

    #[test]
    fn published_evidence_matches_the_matrix() {
        for strategy in StrategyKind::iter().filter(|strategy| *strategy != StrategyKind::NoLock) {
            assert!(cells_that_hold(strategy).len() > 2, "{strategy}");
            let published: Vec<_> = strategy.evidence().collect();
            assert_eq!(
                published,
                cells_that_hold(strategy),
                "update src/domain/strategy/evidence.txt"
            );
        }
    }
}
