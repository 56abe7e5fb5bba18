//! The sections on invariants.

use flashlock_document::text::text;
use flashlock_document::{Cell, Section, Status, Table};
use flashlock_service::domain::activity::Guard;
use flashlock_trial::check::{CHECKS, Check, Finding, MUTUAL_EXCLUSION, Verdict};
use flashlock_trial::metric;

use super::condition::labelled;
use crate::by_id;
use crate::run::{Expectation, NO_OVERSELLING, Row, Run};

/// Describes every violation, including the control's, except in fault scenarios that went as
/// predicted. Returns `None` if there are none.
pub(super) fn violations(run: &Run, dir: &str) -> Option<Section> {
    let mut rows = Vec::new();
    for row in all_rows(run).filter(|row| row.expectation() != Expectation::Met) {
        for (&id, finding) in &row.checks {
            if finding.verdict == Verdict::Violated {
                rows.push(vec![
                    Cell::Text(row.label()),
                    Cell::Text(by_id::invariant_with_id(id)),
                    Cell::Text(row.descriptions[id].clone()),
                ]);
            }
        }
    }
    if rows.is_empty() {
        return None;
    }

    let table = Table::new(
        [text!("violations-invariant"), text!("violations-evidence")],
        rows,
    );
    let mut section = Section::new(text!("violations-title"), text!("violations-note"), table);
    section.command = Some(format!("flashlock check {dir}").into());
    Some(section)
}

/// Tabulates the verdict on every row, for the invariants that applied to any.
pub(super) fn invariants(run: &Run) -> Section {
    let control = all_rows(run).find(|row| row.validates_load());
    let listed = Vec::from_iter(all_rows(run).filter(|row| is_listed(row)));
    let checks = Vec::from_iter(all_checks().filter(|check| {
        let mut findings = listed.iter().filter_map(|row| row.checks.get(check.id));
        findings.any(|finding| finding.verdict != Verdict::NotTried || finding.lacks_gate())
    }));
    let rows = listed
        .iter()
        .map(|row| invariants_row(row, &checks, control));
    let headings = checks
        .iter()
        .map(|check| by_id::invariant_with_id(check.id))
        .chain([text!("fence-rejections")]);
    Section::new(
        text!("invariants-title"),
        text!("invariants-note"),
        labelled(run, &listed, Table::new(headings, rows)),
    )
}

/// Saturation, latency and sweep trials are numerous, so they are listed only if they did not pass.
fn is_listed(row: &Row) -> bool {
    let is_numerous = row.trial.workload.is_load_test() || row.trial.conditions.varied.is_some();
    !is_numerous || row.worst() >= Verdict::Unknown
}

fn invariants_row(row: &Row, checks: &[&Check], overselling_control: Option<&Row>) -> Vec<Cell> {
    // Unless the control oversold under the same load, that may be too weak to expose races in an
    // unguarded lock.
    let is_unproven = overselling_control
        .is_none_or(|control| control.trial.load.rate != row.trial.load.rate)
        && row.is_unguarded_lock()
        && !row.is_control()
        && row.trial.fault().is_none();

    let mut cells = vec![Cell::Text(row.label())];
    for check in checks {
        let Some(finding) = row.checks.get(check.id) else {
            cells.push(Cell::Missing);
            continue;
        };
        if is_unproven && check.id == NO_OVERSELLING && finding.verdict == Verdict::Ok {
            cells.push(Cell::Text(text!("verdict-unproven")));
        } else {
            cells.push(finding_cell(finding));
        }
    }

    let rejections = row
        .metric(metric::REFUSED_BY_FENCE)
        .filter(|_| row.has_guard(Guard::Fence));
    cells.push(Cell::value(rejections));
    cells
}

pub(in crate::report) fn finding_cell(finding: &Finding) -> Cell {
    match finding.verdict {
        Verdict::Ok => Cell::status(Status::Good, text!("verdict-ok")),
        Verdict::NotTried if finding.lacks_gate() => Cell::Text(text!("finding-gate-not-recorded")),
        Verdict::NotTried => Cell::Text(text!("verdict-not-applicable")),
        Verdict::Unknown => Cell::status(Status::Unknown, text!("verdict-unknown")),
        Verdict::Violated => Cell::status(
            Status::Bad,
            text!("verdict-violated-count", count = finding.count),
        ),
    }
}

fn all_checks() -> impl Iterator<Item = &'static Check> {
    CHECKS.iter().chain([&MUTUAL_EXCLUSION])
}

fn all_rows(run: &Run) -> impl Iterator<Item = &Row> {
    run.rows().iter()
}
