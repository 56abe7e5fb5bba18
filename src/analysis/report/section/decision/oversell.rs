//! The decision table's columns on what makes a strategy oversell.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Status};
use flashlock_service::domain::activity::Guard;
use flashlock_trial::check::Verdict;

use crate::by_id;
use crate::report::section::distinct;
use crate::run::{Row, Run};

/// Names what made the strategy of `row` oversell with `guard`, followed by the causes that the fault
/// matrix knows and this run did not try.
pub(super) fn cell(run: &Run, row: &Row, guard: Guard) -> Cell {
    if guard == Guard::Fence && !row.strategy().has_lock() {
        // Without a fenced lock in the run, the whole column is left out.
        let has_column = run.faults().iter().any(|it| it.has_guard(Guard::Fence));
        return Cell::list(Vec::from_iter(
            has_column.then(|| text!("decision-no-lease")),
        ));
    }
    let trials: Vec<_> = run
        .rows()
        .iter()
        .filter(|it| {
            it.strategy() == row.strategy() && it.trial.subject.is_strategy() && it.has_guard(guard)
        })
        .collect();

    let oversold = trials.iter().filter(|it| it.oversold_units() > 0);
    let observed = distinct(oversold.copied().map(cause));
    let known = row.known_oversells(guard);
    let mut untried = distinct(known.map(|it| by_id::cause(it.fault.name)));
    untried.retain(|cause| !observed.contains(cause));

    let mut causes = Vec::new();
    if !observed.is_empty() {
        causes.push(Text::List(observed));
    }
    if !untried.is_empty() {
        causes.push(text!(
            "labelled",
            label = text!("decision-not-run"),
            content = Text::List(untried)
        ));
    }
    if causes.is_empty() {
        return without_overselling(&trials);
    }
    Cell::status(Status::Bad, Text::Clauses(causes))
}

fn cause(row: &Row) -> Text {
    row.scenario_id()
        .map_or_else(|| text!("decision-load"), |id| by_id::cause(id.fault))
}

/// Says how much it means that none of `trials` oversold.
fn without_overselling(trials: &[&Row]) -> Cell {
    let faults = trials.iter().filter(|it| it.is_fault_confirmed()).count();
    match trials.iter().map(|it| it.worst()).max() {
        Some(Verdict::Violated) => Cell::status(Status::Bad, text!("verdict-violated")),
        Some(Verdict::Unknown) => Cell::status(Status::Unknown, text!("verdict-unknown")),
        _ if faults == 0 => Cell::Missing,
        _ => Cell::status(Status::Good, text!("decision-no-cause", count = faults)),
    }
}
