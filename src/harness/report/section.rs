//! Selects and orders the sections of a report.

mod method;
mod performance;
mod safety;
mod summary;

use std::path::Path;

use super::document::Document;
use crate::harness::run::{Row, Run};
use crate::harness::text::text;

/// Lays out the report on `run`, omitting sections without data. `dir` is the run's directory,
/// which appears in the commands that the report suggests.
pub(super) fn document(run: &Run, dir: &Path) -> Document {
    let (controls, strategies): (Vec<&Row>, Vec<&Row>) =
        run.results.iter().partition(|row| row.is_control());
    let mut sections = Vec::new();

    if !run.results.is_empty() {
        sections.push(summary::recommendation(run));
    }
    sections.extend(safety::violations(run, dir));
    if !run.faults.is_empty() {
        sections.push(safety::faults(&run.faults));
    }

    if let Some(first) = strategies.first() {
        if let Some(rate) = first.trial.rate {
            sections.push(performance::latency(&strategies, rate));
        } else {
            sections.push(performance::throughput(&strategies));
            sections.extend(performance::ranking(run, &strategies));
        }
    }
    sections.extend(performance::capacity(run));
    sections.extend(performance::sweep(run));

    if !strategies.is_empty() {
        sections.push(performance::cost(&strategies));
        sections.push(summary::decision_table(run));
    }
    if !controls.is_empty() {
        sections.push(performance::controls(&controls));
    }

    sections.extend([
        safety::invariants(run),
        method::validity(run),
        method::environment(run),
        method::reproduction(run, dir),
    ]);
    Document {
        title: text!("report-title"),
        sections,
    }
}
