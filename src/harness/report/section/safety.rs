//! The sections on invariants and fault scenarios.

use std::path::Path;

use crate::domain::activity::Guard;
use crate::harness::bench::check::{CHECKS, Finding, Verdict};
use crate::harness::report::document::{Cell, Chart, NamedTimeline, Section, Table};
use crate::harness::run::{Expectation, FaultVerdict, NO_OVERSELLING, Row, Run};
use crate::harness::text::{Text, by_id, text};

/// Describes every violation, including the control's, except in fault scenarios that went as
/// predicted. Returns `None` if there are none.
pub(super) fn violations(run: &Run, dir: &Path) -> Option<Section> {
    let mut rows = Vec::new();
    for row in all_rows(run).filter(|row| row.expectation() != Expectation::Met) {
        for (&id, finding) in &row.checks {
            if finding.verdict == Verdict::Violated {
                rows.push(vec![
                    Cell::Text(row.label()),
                    Cell::text(id),
                    Cell::Text(row.descriptions[id].clone()),
                ]);
            }
        }
    }
    if rows.is_empty() {
        return None;
    }

    Some(Section::new(
        text!("violations-title"),
        text!("violations-note", dir = dir.display().to_string()),
        Table::new([Text::EMPTY; 2], rows),
    ))
}

/// Lists the result of each fault scenario, with its timeline.
pub(super) fn faults(scenarios: &[Row]) -> Section {
    let as_expected = scenarios
        .iter()
        .filter(|row| row.expectation() == Expectation::Met)
        .count();
    let note = text!("faults-note", count = as_expected, total = scenarios.len());

    let headings = [
        text!("faults-verdict"),
        Text::EMPTY,
        text!("faults-explanation"),
        text!("fence-rejections"),
        text!("faults-throughput"),
        text!("faults-recovery"),
    ];
    let table = Table::new(headings, scenarios.iter().map(fault_row));

    let timelines = scenarios.iter().filter_map(|row| {
        Some(NamedTimeline {
            name: row.name.clone(),
            timeline: row.timeline.clone()?,
        })
    });
    Section::new(text!("faults-title"), note, table)
        .with_chart(Chart::Timelines(timelines.collect()))
}

fn fault_row(row: &Row) -> Vec<Cell> {
    let name = match &row.scenario {
        Some(scenario) => Cell::text(&*scenario.name),
        None => Cell::Text(row.label()),
    };
    let observed = row.observed_verdict();
    let verdict = match observed {
        FaultVerdict::Ok | FaultVerdict::Unknown => Cell::Text(verdict_label(observed)),
        FaultVerdict::Violated | FaultVerdict::Oversold { .. } => {
            Cell::Failure(verdict_label(observed))
        }
    };
    let expectation = match row.expectation() {
        Expectation::Met => Cell::Text(text!("faults-as-expected")),
        Expectation::SlowRecovery => Cell::Failure(text!("faults-slow-recovery")),
        Expectation::WrongResult => Cell::Failure(text!(
            "faults-wrong-result",
            expected = verdict_label(row.expected_verdict())
        )),
        Expectation::Undecided => Cell::Text(text!("faults-undecided")),
    };

    vec![
        name,
        verdict,
        expectation,
        Cell::Text(row.fault_explanation()),
        Cell::value(row.metric("refused_by_fence")),
        Cell::value(row.metric("selling_rate_during")),
        Cell::value(row.metric("recovery_ms")),
    ]
}

fn verdict_label(verdict: FaultVerdict) -> Text {
    match verdict {
        FaultVerdict::Ok => text!("verdict-ok"),
        FaultVerdict::Unknown => text!("verdict-unknown"),
        FaultVerdict::Violated => text!("verdict-violated"),
        FaultVerdict::Oversold { units } => text!("verdict-violated-count", count = units),
    }
}

/// Tabulates the verdict on every invariant for every row.
pub(super) fn invariants(run: &Run) -> Section {
    let definitions = CHECKS.iter().map(|check| {
        text!(
            "invariants-definition",
            id = check.id,
            statement = by_id::invariant(check.id)
        )
    });
    let note = text!(
        "invariants-note",
        definitions = Text::Clauses(definitions.collect())
    );

    let control = all_rows(run).find(|row| row.validates_load());
    let rows = all_rows(run)
        .filter(|row| is_listed(row))
        .map(|row| invariants_row(row, control));
    let headings = CHECKS
        .iter()
        .map(|check| check.id.into())
        .chain([text!("fence-rejections")]);
    Section::new(text!("invariants-title"), note, Table::new(headings, rows))
}

/// Capacity, latency and sweep trials are numerous, so they are listed only if they did not pass.
fn is_listed(row: &Row) -> bool {
    let is_numerous = row.trial.lasts_ms.is_some() || row.trial.varied.is_some();
    !is_numerous || row.worst() >= Verdict::Unknown
}

fn invariants_row(row: &Row, overselling_control: Option<&Row>) -> Vec<Cell> {
    // Unless the control oversold, the load may be too weak to expose races in an unguarded lock.
    let is_unproven = overselling_control.is_none()
        && row.is_unguarded_lock()
        && !row.is_control()
        && row.trial.fault.is_none();

    let mut cells = vec![Cell::Text(row.label())];
    for check in CHECKS {
        let finding = &row.checks[check.id];
        if is_unproven && check.id == NO_OVERSELLING && finding.verdict == Verdict::Ok {
            cells.push(Cell::Text(text!("verdict-unproven")));
        } else {
            cells.push(finding_cell(finding));
        }
    }

    let rejections = row
        .metric("refused_by_fence")
        .filter(|_| row.has_guard(Guard::Fence));
    cells.push(Cell::value(rejections));
    cells
}

fn finding_cell(finding: &Finding) -> Cell {
    match finding.verdict {
        Verdict::Ok => Cell::Text(text!("verdict-ok")),
        Verdict::NotTried => Cell::Text(text!("verdict-not-tested")),
        Verdict::Unknown => Cell::Text(text!("verdict-unknown")),
        Verdict::Violated => Cell::Failure(text!("verdict-violated-count", count = finding.count)),
    }
}

fn all_rows(run: &Run) -> impl Iterator<Item = &Row> {
    run.rows_without_faults().chain(&run.faults)
}
