//! Compares a run with an earlier one (`--against`).

use super::document::{Cell, Section, Table};
use crate::harness::run::{Difference, Outcome, Row, Run};
use crate::harness::server;
use crate::harness::text::{Text, text};

/// The options that must be equal in both runs.
const MATCHING_OPTIONS: &[&str] = &["stock", "crowd", "rate", "arrivals", "database", "vary"];
/// The properties of the machine that must be equal in both runs.
const MATCHING_HARDWARE: &[&str] = &["cpu", "cores"];

/// A metric that is compared, and the direction in which it improves.
struct Metric {
    name: &'static str,
    better: Difference,
}

const METRICS: &[Metric] = &[
    Metric {
        name: "selling_rate_per_s",
        better: Difference::Higher,
    },
    Metric {
        name: "capacity_per_s",
        better: Difference::Higher,
    },
    Metric {
        name: "answers_per_s_after",
        better: Difference::Higher,
    },
    Metric {
        name: "booked_p50_ms",
        better: Difference::Lower,
    },
    Metric {
        name: "cpu_us",
        better: Difference::Lower,
    },
];

/// Fails unless both runs are conclusive and used the same load, hardware and durability.
pub(super) fn ensure_comparable(run: &Run, baseline: &Run) -> Result<(), String> {
    for (name, run) in [("this run", run), ("the baseline", baseline)] {
        if run.is_partial() || matches!(run.outcome, Outcome::NotValid | Outcome::Unknown) {
            return Err(format!(
                "the runs are not comparable: {name} is partial, invalid or inconclusive"
            ));
        }
    }

    let options = MATCHING_OPTIONS
        .iter()
        .filter(|name| run.plan[name] != baseline.plan[name]);
    let hardware = MATCHING_HARDWARE
        .iter()
        .filter(|name| machine_property(run, name) != machine_property(baseline, name));
    let mut differences: Vec<_> = options.chain(hardware).copied().collect();

    let durability_differs = run.rows_without_faults().any(|row| {
        counterpart(row, baseline)
            .is_some_and(|old| run.durability(row) != baseline.durability(old))
    });
    if durability_differs {
        differences.push("durability");
    }

    if differences.is_empty() {
        return Ok(());
    }
    Err(format!(
        "the runs are not comparable: they differ in {}",
        differences.join(", ")
    ))
}

/// Tabulates the ratio of each metric to its baseline value, and whether it changed significantly.
pub(super) fn section(run: &Run, baseline: &Run) -> Section {
    // A change must exceed the noise of the noisier run.
    let noise_factor = run
        .noise_factor()
        .zip(baseline.noise_factor())
        .map(|(new, old)| new.max(old));

    let mut rows = Vec::new();
    for row in run.rows_without_faults().filter(|row| !row.trial.is_twin) {
        if let Some(old) = counterpart(row, baseline) {
            rows.extend(
                METRICS
                    .iter()
                    .filter_map(|metric| metric.compare(row, old, noise_factor)),
            );
        }
    }

    let headings = [
        text!("baseline-metric"),
        text!("baseline-ratio"),
        Text::EMPTY,
    ];
    Section::new(
        text!("baseline-title"),
        text!("baseline-note"),
        Table::new(headings, rows),
    )
}

/// Returns the row of `baseline` with the same name as `row`. The control and the order expiry
/// trials have no counterpart, because they do not measure performance.
pub(super) fn counterpart<'a>(row: &Row, baseline: &'a Run) -> Option<&'a Row> {
    if row.is_control() || row.trial.pay_window_s.is_some() {
        return None;
    }
    baseline
        .rows_without_faults()
        .find(|old| old.name == row.name)
}

fn machine_property<'a>(run: &'a Run, name: &str) -> Option<&'a str> {
    Some(server::says(run.environment.get("machine")?, name))
}

impl Metric {
    /// Returns a table row for this metric, or `None` if the baseline lacks it.
    fn compare(&self, new: &Row, old: &Row, noise_factor: Option<f64>) -> Option<Vec<Cell>> {
        let old_value = old.metric(self.name)?;
        let ratio = new.metric(self.name).map(|value| value.ratio_to(old_value));

        let change = match ratio {
            // A metric disappears when a trial fails to sell out or requests get no response.
            None => text!("baseline-worse"),
            Some(ratio) => match ratio.significant_difference(noise_factor) {
                None => text!("not-significant"),
                Some(difference) if difference == self.better => text!("baseline-improved"),
                Some(_) => text!("baseline-worse"),
            },
        };
        Some(vec![
            Cell::Text(new.label()),
            Cell::text(self.name),
            Cell::value(ratio),
            Cell::Text(change),
        ])
    }
}
