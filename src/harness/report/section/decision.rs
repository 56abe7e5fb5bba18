//! The decision table, and the stalls that a paused process causes.

use crate::harness::bench::check::Verdict;
use crate::harness::document::{Cell, Section, Status, Table};
use crate::harness::run::{Row, Run, Stall};
use crate::harness::text::{Text, by_id, text};

pub(super) fn sections(run: &Run) -> Vec<Section> {
    if run.choices().next().is_none() {
        return Vec::new();
    }
    vec![decision_table(run), stalls(run).collapsed()]
}

/// Returns the configurations worth choosing from. An unguarded lock is left out if the run has
/// the same lock with a guard.
pub(super) fn shortlist(run: &Run) -> impl Iterator<Item = &Row> {
    run.choices().filter(|row| {
        !row.is_unguarded_lock()
            || !run
                .choices()
                .any(|other| other.kind() == row.kind() && !other.is_unguarded_lock())
    })
}

fn decision_table(run: &Run) -> Section {
    let headings = [
        text!("decision-consistency"),
        text!("decision-throughput"),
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
    Section::new(
        Text::EMPTY,
        text!("decision-note"),
        Table::new(headings, rows),
    )
}

fn decision_row(run: &Run, row: &Row) -> Vec<Cell> {
    let consistency = safety_problem(run, row)
        .unwrap_or_else(|| Cell::status(Status::Good, text!("verdict-safe")));
    vec![
        Cell::Text(row.label()),
        consistency,
        rate_cell(Some(row), None),
        Cell::number(row.figure("overtaken_buyers").map(f64::round)),
        Cell::Text(stall_label(row.stall_before_write())),
        Cell::Text(by_id::durability(run.class(row))),
        servers_cell(row),
        Cell::number(row.figure("cpu_us")),
        Cell::Text(by_id::use_case(row.kind())),
    ]
}

fn stalls(run: &Run) -> Section {
    let mut strategies: Vec<_> = run.choices().collect();
    strategies.dedup_by_key(|row| row.kind());

    let rows = strategies.into_iter().map(|row| {
        vec![
            Cell::text(row.trial.strategy.as_str()),
            Cell::Text(stall_with_setting(row.stall_before_write())),
            Cell::Text(stall_with_setting(row.worst_stall())),
        ]
    });
    let table = Table::new([text!("stalls-before-write"), text!("stalls-worst")], rows);
    Section::new(text!("stalls-title"), text!("stalls-note"), table)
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

/// Shows a throughput, with a bar if `full_bar` gives the throughput of the longest one.
pub(super) fn rate_cell(row: Option<&Row>, full_bar: Option<f64>) -> Cell {
    row.and_then(Row::throughput)
        .map_or(Cell::Missing, |value| Cell::Rate {
            value,
            bar: full_bar.map(|max| value.value / max),
        })
}

pub(super) fn servers_cell(row: &Row) -> Cell {
    Cell::list(row.servers().into_iter().map(by_id::server).collect())
}

pub(super) fn stall_label(stall: Stall) -> Text {
    match stall {
        Stall::None => text!("stall-none"),
        Stall::Bounded { seconds, .. } => text!("stall-bounded", seconds = seconds),
        Stall::Unbounded => text!("stall-unbounded"),
    }
}

pub(super) fn stall_with_setting(stall: Stall) -> Text {
    match stall {
        Stall::Bounded { setting, .. } => {
            text!("qualified", name = stall_label(stall), qualifier = setting)
        }
        Stall::None | Stall::Unbounded => stall_label(stall),
    }
}
