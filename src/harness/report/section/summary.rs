//! The recommendation and the decision table.

use serde::Deserialize;

use super::performance::latency_cell;
use crate::harness::advise::{Requirements, rank};
use crate::harness::bench::check::Verdict;
use crate::harness::bench::plan::Profile;
use crate::harness::report::document::{Cell, Section, Table};
use crate::harness::run::{Outcome, Row, Run, TYPICAL_LOAD_PERCENT};
use crate::harness::text::{Text, by_id, text};

/// Recommends a configuration for the default requirements and lists all candidates, best first.
pub(super) fn recommendation(run: &Run) -> Section {
    let requirements = Requirements::default();
    let ranking = rank(run, &requirements);

    let mut note = vec![run.outcome.summary()];
    if run.is_partial() {
        note.push(text!("summary-partial"));
    }
    if let Ok(Profile::Quick) = Profile::deserialize(&run.plan["profile"]) {
        note.push(text!("summary-quick-profile"));
    }
    if run.outcome == Outcome::Held
        && let Some(best) = ranking.ranked.first()
    {
        let reasons = Text::Clauses(best.reasons.clone());
        note.push(text!(
            "summary-recommendation",
            row = best.row.label(),
            reasons = reasons
        ));
    }

    let headings = [
        text!("summary-under-load"),
        text!("summary-under-faults"),
        text!("durability"),
        text!("summary-throughput"),
        text!("summary-latency"),
        text!("summary-cpu"),
        text!("summary-fairness"),
        text!("summary-recovery"),
        text!("summary-servers"),
    ];
    let rows = ranking
        .ranked
        .iter()
        .chain(&ranking.ruled_out)
        .map(|assessment| summary_row(run, assessment.row));
    Section::new(
        text!("summary-title"),
        Text::Sentences(note),
        Table::new(headings, rows),
    )
}

fn summary_row(run: &Run, row: &Row) -> Vec<Cell> {
    let typical_load = run.under_load(row, TYPICAL_LOAD_PERCENT).unwrap_or(row);
    let worst_recovery_ms = run
        .confirmed_faults(row)
        .filter_map(|fault| fault.figure("recovery_ms"))
        .reduce(f64::max);

    vec![
        Cell::Text(row.label()),
        verdict_cell(row.worst(), text!("summary-safe")),
        fault_safety_cell(run, row),
        Cell::Text(by_id::durability(run.class(row))),
        Cell::value(row.throughput()),
        latency_cell(typical_load, &[50, 99]),
        Cell::number(row.figure("cpu_us")),
        Cell::number(row.figure("fairness")),
        Cell::number(worst_recovery_ms.map(|ms| ms / 1e3)),
        Cell::list(row.servers()),
    ]
}

fn fault_safety_cell(run: &Run, row: &Row) -> Cell {
    match run.confirmed_faults(row).map(Row::oversold_units).max() {
        None => Cell::Text(text!("verdict-not-tested")),
        Some(0) => Cell::Text(text!(
            "summary-survived",
            count = run.survived_faults(row).count(),
            total = run.confirmed_faults(row).count()
        )),
        Some(units) => Cell::Failure(text!("summary-oversold", units = units)),
    }
}

/// Compares the candidates by performance, consistency, reliability, complexity and use case.
pub(super) fn decision_table(run: &Run) -> Section {
    let headings = [
        text!("decision-throughput"),
        text!("decision-consistency"),
        text!("decision-reliability"),
        text!("decision-complexity"),
        text!("decision-use-case"),
    ];
    let rows = run.choices().map(|row| decision_row(run, row));
    Section::new(
        text!("decision-title"),
        text!("decision-note"),
        Table::new(headings, rows),
    )
}

fn decision_row(run: &Run, row: &Row) -> Vec<Cell> {
    let rate = run.capacity(row).or(row.throughput());
    let if_safe = match run.faults_of(row).next() {
        Some(_) => text!("decision-safe-under-faults"),
        None => text!("decision-safe-under-load"),
    };
    let survived = run.survived_faults(row).filter_map(Row::fault_label);
    // Not every server reports its commands, so a missing count is zero only without a server.
    let commands = row
        .figure("lock_server_commands")
        .or(row.servers().is_empty().then_some(0.0));

    vec![
        Cell::Text(row.label()),
        Cell::number(rate.map(|rate| rate.value)),
        verdict_cell(run.verdict(row), if_safe),
        Cell::list(survived.collect()),
        Cell::number(commands),
        Cell::Text(by_id::use_case(row.kind())),
    ]
}

fn verdict_cell(verdict: Verdict, if_safe: Text) -> Cell {
    match verdict {
        Verdict::Ok | Verdict::NotTried => Cell::Text(if_safe),
        Verdict::Unknown => Cell::Text(text!("verdict-unknown")),
        Verdict::Violated => Cell::Failure(text!("verdict-violated")),
    }
}
