//! The designs that the first chart and the terminal's table compare.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Status};
use flashlock_service::domain::activity::{Booking, Guard};
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{Design, Subject, Workload};

use super::entry::{Entry, entries, label};
use super::{locks, ordinary};
use crate::advise::Field;
use crate::run::{Row, Run};

/// The usual alternatives to a distributed lock.
const USUAL_STRATEGIES: [StrategyKind; 2] =
    [StrategyKind::DbConditionalUpdate, StrategyKind::RedisLua];
/// The guide's two recipes, their best-known rival, and the lock that they replace.
const USUAL_DESIGNS: [Design; 4] = [
    Design::UPDATE_LAST,
    Design::BATCH,
    Design::UNIT_ROWS,
    Design::REDIS_LOCK,
];

/// One design, with its measurements under the summary's condition.
pub(super) struct Contender<'a> {
    pub label: Text,
    /// Any row of the design, whether or not it has a rate.
    pub row: &'a Row,
    pub group: Group,
    pub unbatched: Option<&'a Row>,
    pub batched: Option<&'a Row>,
    pub safety: Cell,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
    /// An ordinary transaction, with or without a lock library.
    OwnCode,
    ServiceWithLock,
    ServiceWithoutLock,
    Control,
}

/// The designs of a run, split by whether its first chart has them.
pub(super) struct Contenders<'a> {
    pub featured: Vec<Contender<'a>>,
    pub others: Vec<Contender<'a>>,
}

/// Features every design of a run whose strategies were named. Of a whole run, it features the locks,
/// their usual alternatives, the `recommended` design and any other with a latency.
pub(super) fn contenders<'a>(run: &'a Run, recommended: Option<&Row>) -> Contenders<'a> {
    let designs = ordinary::fastest_first(run).into_iter();
    let designs =
        designs.map(|(row, measured)| own_code(measured, ordinary::design_safety(run, row)));
    let libraries = locks::ordered(run).into_iter();
    let libraries = libraries.filter(|row| row.trial.subject.is_library());
    let libraries = libraries.map(|row| own_code(row, ordinary::checks_cell(run, row)));

    let mut contenders = Vec::from_iter(designs.chain(libraries));
    contenders.extend(entries(run).iter().map(|entry| service(run, entry)));
    contenders.sort_by_key(|it| it.group);
    let is_whole_run = run.is_comparison() && run.plan.strategies.is_empty();
    let (featured, others) = contenders.into_iter().partition(|contender| {
        let mut rows = contender.rows();
        !is_whole_run
            || contender.group == Group::Control
            || rows.any(|row| is_usual(run, row, recommended))
    });
    Contenders { featured, others }
}

fn is_usual(run: &Run, row: &Row, recommended: Option<&Row>) -> bool {
    let is_usual = match row.trial.subject {
        Subject::Ordinary(design) => USUAL_DESIGNS.contains(&design),
        Subject::Strategy(_) => {
            row.strategy().has_lock() || USUAL_STRATEGIES.contains(&row.strategy())
        }
        Subject::Variant(..) | Subject::Library { .. } => false,
    };
    (is_usual && row.trial.booking() == Booking::Sync)
        || row.trial.subject.is_library()
        || run.with_workload(row, Workload::Steady).is_some()
        || recommended.is_some_and(|it| it.has_configuration_of(row))
}

fn own_code(row: &Row, safety: Cell) -> Contender<'_> {
    // The trials before a failure may already have suffered from it.
    let measured = Some(row).filter(|row| row.failure().is_none());
    Contender {
        label: row.design_label(),
        row,
        group: Group::OwnCode,
        unbatched: measured.filter(|row| !row.is_batched()),
        batched: measured.filter(|row| row.is_batched()),
        safety,
    }
}

fn service<'a>(run: &'a Run, entry: &Entry<'a>) -> Contender<'a> {
    let condition = run.headline_condition();
    let group = if entry.rows[0].is_control() {
        Group::Control
    } else if entry.is_lock() {
        Group::ServiceWithLock
    } else {
        Group::ServiceWithoutLock
    };
    Contender {
        label: match group {
            Group::Control => text!(
                "brief-control",
                name = entry.rows[0].trial.qualified_strategy()
            ),
            _ => label(entry.rows[0]),
        },
        row: entry.rows[0],
        group,
        unbatched: entry.row(Field::Unbatched, condition),
        batched: entry.row(Field::Batched, condition),
        safety: service_safety(entry),
    }
}

/// Shows what a pause does under the guard whose rates are shown, and says so if a lock needs it.
fn service_safety(entry: &Entry) -> Cell {
    let has_guard = |guard: &Guard| entry.is_lock() && entry.rows[0].has_guard(*guard);
    let guard = [Guard::Fence, Guard::Lease].into_iter().find(has_guard);
    match entry.pause_cell(guard.unwrap_or(Guard::None)) {
        Cell::Status {
            status: Status::Good,
            ..
        } => match guard {
            Some(Guard::Fence) => Cell::status(Status::Caution, text!("verdict-needs-fence")),
            _ => Cell::status(Status::Good, text!("verdict-safe")),
        },
        cell => cell,
    }
}

impl<'a> Contender<'a> {
    /// Returns its measurements, the unbatched one first.
    pub(super) fn rows(&self) -> impl Iterator<Item = &'a Row> + use<'a> {
        self.unbatched.into_iter().chain(self.batched)
    }
}
