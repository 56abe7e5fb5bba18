//! The fault matrix: every fault scenario and its expected outcome.
//!
//! A scenario, or *cell*, combines a fault, a strategy, a guard and an injection point. A proxy
//! holds one request or response of a service process (the *victim*) at that point. The harness
//! injects the fault, lets other clients (the *rivals*) buy through a second process, and then lets
//! the victim continue.

pub mod catalogue;
mod place;
mod plan;
mod repeat;
mod runner;
mod scenario;
mod strategies;
mod testbed;
mod workload;

use std::time::Duration;

use flashlock_lab::LabError;
use flashlock_lab::proxy::{ABORTED, Point};
use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::activity::Guard;
use flashlock_service::domain::strategy::StrategyKind;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

pub use self::place::WRITE;
pub use self::plan::FaultPlan;
pub use self::repeat::repeat;
pub use self::runner::{run, run_cells};
use self::strategies::Strategies::{self, Except, Matching, Only, With};
pub use self::testbed::{FaultTestbed, Setup, Way};
pub use self::testbed::{Injection, topology};
use self::workload::Workload;
use crate::definition::{Configuration, Subject, Variant};
use crate::topology::Topology;

/// The name in journals of the pause that a comparison runs where this matrix cannot.
pub const PAUSE_UNDER_LOAD: &str = "process_pause";

/// A fault, with the hooks that inject it and the outcomes that are expected.
#[derive(Debug)]
pub struct Fault {
    /// The first component of the names of its cells.
    pub name: &'static str,
    /// The scenarios in which the fault is injected.
    pub cells: &'static [Cells],
    /// The testbed configuration that the fault needs.
    pub setup: Setup,
    /// Changes the topology that [`Self::setup`] describes. Each attempt then gets a new testbed.
    pub topology: Option<fn(&Cell, &mut Topology)>,
    /// The load that the fault interrupts.
    pub workload: Workload,
    /// Whether its timing is too tight to share the machine with other scenarios.
    pub runs_alone: bool,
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
    /// The response on MariaDB and MySQL, if [`Self::answer_on`] cannot derive it.
    mysql_answer: Option<&'static str>,
    /// The reason for the outcome, as shown in the report.
    pub why: &'static str,
}

impl Cells {
    /// Sets the response on MariaDB and MySQL, if it differs.
    const fn on_mysql(mut self, answer: &'static str) -> Self {
        self.mysql_answer = Some(answer);
        self
    }

    /// Returns the expected response to the held request on `database`.
    fn answer_on(&self, database: DatabaseKind) -> &'static str {
        match (database, self.mysql_answer) {
            (DatabaseKind::Postgres | DatabaseKind::Sqlite, _) => self.answer,
            (DatabaseKind::Mariadb | DatabaseKind::Mysql, Some(answer)) => answer,
            // There, a failed condition shows in the result of the `UPDATE`.
            (DatabaseKind::Mariadb | DatabaseKind::Mysql, None) if self.answer == ABORTED => {
                "UPDATE 0"
            }
            (DatabaseKind::Mariadb | DatabaseKind::Mysql, None) => self.answer,
        }
    }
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

/// One scenario of the fault matrix.
#[derive(Debug, Clone, Copy)]
pub struct Cell {
    /// The fault to inject.
    pub fault: &'static Fault,
    pub strategy: StrategyKind,
    pub guard: Guard,
    /// The injection point and the expected outcome.
    pub of: &'static Cells,
}

impl Cell {
    /// Returns the unique name, such as `holder_pause.redis-set-nx.fence.write`.
    pub fn name(&self) -> String {
        let subject = Subject::of_service(Configuration::plain(self.strategy), self.variant());
        format!(
            "{}.{}.{}.{}",
            self.fault.name,
            subject.name(),
            self.guard,
            self.of.at.name
        )
    }

    pub fn variant(&self) -> Option<Variant> {
        match self.of.strategies {
            With(variant) => Some(variant),
            Matching(_) | Only(_) | Except(..) => None,
        }
    }

    /// Returns whether the scenario measures an outage of a steady sale.
    fn is_outage(&self) -> bool {
        self.fault.workload == Workload::SteadySale
    }
}

/// Returns every scenario. Related faults are adjacent, and seeded bugs come last.
pub fn matrix() -> impl Iterator<Item = Cell> {
    let mut cells = Vec::new();
    for fault in catalogue::all() {
        for of in fault.cells {
            for strategy in of.strategies.resolve() {
                cells.extend(of.guards.iter().map(|&guard| Cell {
                    fault,
                    strategy,
                    guard,
                    of,
                }));
            }
        }
    }
    cells.into_iter()
}

/// Returns whether the named cell disturbs a whole topology, instead of holding one request.
pub fn is_standalone(name: &str) -> bool {
    let fault = name.split('.').next();
    catalogue::all()
        .any(|known| Some(known.name) == fault && known.workload != Workload::HeldRequest)
}

#[cfg(test)]
mod tests {
    use flashlock_service::domain::activity::Guard::{Fence, None as Unguarded};
    use strum::IntoEnumIterator;

    use super::*;

    /// Returns the names of the quick cells in which `strategy`, with its default guard, must not
    /// oversell or lose track of its stock.
    fn cells_that_hold(strategy: StrategyKind) -> Vec<String> {
        let guard = if strategy.has_lock() {
            Fence
        } else {
            Unguarded
        };
        let is_evidence = |cell: &Cell| {
            let is_default = cell.strategy == strategy && cell.guard == guard;
            is_default
                && cell.of.profile == Profile::Quick
                && cell.of.expect != Expect::Oversells
                && !cell.fault.breaks.contains(&"S2")
        };
        matrix()
            .filter(is_evidence)
            .map(|cell| cell.name())
            .collect()
    }

    #[test]
    fn published_evidence_matches_the_matrix() {
        for strategy in StrategyKind::iter().filter(|strategy| *strategy != StrategyKind::NoLock) {
            assert!(cells_that_hold(strategy).len() > 2, "{strategy}");
            let published: Vec<_> = strategy.evidence().collect();
            assert_eq!(
                published,
                cells_that_hold(strategy),
                "update src/service/domain/strategy/evidence.txt"
            );
        }
    }
}
