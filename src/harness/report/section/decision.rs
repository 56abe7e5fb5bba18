//! The decision table.

use crate::harness::bench::check::Verdict;
use crate::harness::document::{Cell, Section, Status, Table};
use crate::harness::run::{Condition, Row, Run, Stall};
use crate::harness::text::{Text, by_id, text};

pub(super) fn sections(run: &Run) -> Vec<Section> {
    if run.choices().next().is_none() || run.is_own_sale() {
        return Vec::new();
    }
    vec![decision_table(run)]
}

/// Returns the configurations worth choosing from. An unguarded lock is left out if the run has
/// the same lock with a guard.
pub(in crate::harness::report) fn shortlist(run: &Run) -> impl Iterator<Item = &Row> {
    run.choices().filter(|row| {
        !row.is_unguarded_lock()
            || !run
                .choices()
                .any(|other| other.kind() == row.kind() && !other.is_unguarded_lock())
    })
}

fn decision_table(run: &Run) -> Section {
    let condition = run.headline_condition();
    let mut throughput = vec![text!("decision-throughput")];
    throughput.extend((condition != Condition::BASE).then(|| condition.label()));
    let headings = [
        text!("decision-consistency"),
        Text::List(throughput),
        by_id::metric("overtaken_buyers"),
        text!("decision-reliability"),
        text!("durability"),
        text!("decision-servers"),
        text!("decision-cpu"),
        text!("decision-use-case"),
    ];
    // The service batches by default, so the largest batch size is the one to decide from.
    let batch_max = shortlist(run).map(|row| row.trial.batch_max).max();
    let rows = shortlist(run)
        .filter(|row| Some(row.trial.batch_max) == batch_max)
        .map(|row| decision_row(run, row));
    let mut note = vec![text!("decision-note")];
    // The API does not show which database a target has.
    let first = run.choices().next().filter(|_| !run.is_remote());
    note.extend(first.map(|row| {
        text!(
            "decision-worst-stall",
            stall = stall_with_setting(row.worst_stall())
        )
    }));
    Section::new(
        Text::EMPTY,
        Text::Sentences(note),
        Table::new(headings, rows),
    )
}

fn decision_row(run: &Run, row: &Row) -> Vec<Cell> {
    let consistency = safety_problem(run, row)
        .unwrap_or_else(|| Cell::status(Status::Good, text!("verdict-safe")));
    vec![
        Cell::Text(row.label()),
        consistency,
        rate_cell(run.at(row, run.headline_condition())),
        Cell::number(row.figure("overtaken_buyers").map(f64::round)),
        Cell::Text(stall_label(row.stall_before_write())),
        Cell::Text(by_id::durability(run.class(row))),
        servers_cell(row),
        Cell::number(row.figure("cpu_us")),
        Cell::Text(by_id::use_case(row.kind())),
    ]
}

/// Returns why `row` cannot be called safe under load and faults, or `None` if it can.
pub(super) fn safety_problem(run: &Run, row: &Row) -> Option<Cell> {
    let verdict = run.verdict(row);
    if row.can_oversell() {
        Some(Cell::status(Status::Bad, text!("verdict-can-oversell")))
    } else if verdict == Verdict::Violated {
        Some(Cell::status(Status::Bad, text!("verdict-violated")))
    } else if verdict == Verdict::Unknown {
        Some(Cell::status(Status::Unknown, text!("verdict-unknown")))
    } else if run.confirmed_faults(row).next().is_none() {
        Some(Cell::status(Status::Unknown, text!("verdict-not-tested")))
    } else {
        None
    }
}

/// Shows a throughput with its margin of error.
pub(super) fn rate_cell(row: Option<&Row>) -> Cell {
    row.and_then(Row::throughput)
        .map_or(Cell::Missing, Cell::Rate)
}

pub(in crate::harness::report) fn servers_cell(row: &Row) -> Cell {
    Cell::list(row.servers().into_iter().map(by_id::server).collect())
}

pub(super) fn stall_label(stall: Stall) -> Text {
    match stall {
        Stall::None => text!("stall-none"),
        Stall::Bounded { seconds, .. } => text!("stall-bounded", seconds = seconds),
        Stall::Unbounded => text!("stall-unbounded"),
    }
}

fn stall_with_setting(stall: Stall) -> Text {
    match stall {
        Stall::Bounded { setting, .. } => {
            text!("qualified", name = stall_label(stall), qualifier = setting)
        }
        Stall::None | Stall::Unbounded => stall_label(stall),
    }
}
