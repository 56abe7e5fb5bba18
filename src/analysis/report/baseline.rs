//! Compares a run with an earlier one (`--against`).
//!
//! Blocks of separate runs cannot be paired, and the machine's speed drifts between runs by more
//! than either run's intervals show. The median change of all configurations estimates that drift,
//! and each configuration is tested against it with Welch's t-test and a Bonferroni correction.

use std::collections::HashSet;

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Section, Table, Value};
use flashlock_trial::definition::{Subject, Workload};
use flashlock_trial::metric;
use flashlock_trial::metrics::{outage, steady};
use flashlock_trial::stats::{self, LogMean};

use crate::run::{Difference, Row, Run, THROUGHPUT};

/// The largest factor that is attributed to drift. Without a bound, a regression in code that all
/// strategies share would pass as drift.
const DRIFT_MAX: f64 = 1.1;
/// With fewer strategies, a change in one of them would move the median and pass as drift.
const DRIFT_STRATEGIES_MIN: usize = 3;

/// A row of this run and the same row of the baseline.
struct Pair<'a> {
    new: &'a Row,
    old: &'a Row,
}

/// A metric that is compared, and the direction in which it improves.
struct Metric {
    name: &'static str,
    better: Difference,
}

const METRICS: &[Metric] = &[
    Metric {
        name: THROUGHPUT,
        better: Difference::Higher,
    },
    Metric {
        name: metric::CAPACITY_PER_S,
        better: Difference::Higher,
    },
    Metric {
        name: metric::PAID_PER_S,
        better: Difference::Higher,
    },
    Metric {
        name: metric::ANSWERS_PER_S_AFTER,
        better: Difference::Higher,
    },
    Metric {
        name: metric::BOOKED_P50_MS,
        better: Difference::Lower,
    },
    Metric {
        name: steady::P50,
        better: Difference::Lower,
    },
    Metric {
        name: steady::P99,
        better: Difference::Lower,
    },
    Metric {
        name: outage::OUTAGE,
        better: Difference::Lower,
    },
    Metric {
        name: metric::CPU_US,
        better: Difference::Lower,
    },
];

/// Tabulates the ratio of each metric to its baseline value, and whether it changed significantly.
pub(super) fn section(run: &Run, baseline: &Run) -> Section {
    let pairs: Vec<_> = run
        .rows_without_faults()
        .filter(|row| !row.trial.is_twin && !row.trial.workload.checks_model())
        .filter_map(|new| {
            Some(Pair {
                new,
                old: counterpart(new, baseline)?,
            })
        })
        .collect();
    let tests = METRICS
        .iter()
        .flat_map(|metric| pairs.iter().filter_map(|pair| pair.estimate(metric.name)));
    let alpha = stats::bonferroni(tests.count());

    let strategies: HashSet<_> = pairs.iter().map(Pair::implementation).collect();
    let mut rows = Vec::new();
    for metric in METRICS {
        let drift = median_ratio(&pairs, metric.name)
            .filter(|_| strategies.len() >= DRIFT_STRATEGIES_MIN)
            .map_or(1.0, bounded);
        rows.extend(
            pairs
                .iter()
                .filter_map(|pair| metric.compare(pair, drift, alpha)),
        );
    }

    let mut note = vec![text!("baseline-note")];
    if let Some(median) = median_ratio(&pairs, THROUGHPUT) {
        note.push(text!("baseline-median", ratio = format!("{median:.2}")));
        if median != bounded(median) {
            note.push(text!("baseline-shifted"));
        }
    }
    if run
        .rows_without_faults()
        .any(|row| has_other_clients(row, baseline))
    {
        note.push(text!("baseline-other-clients"));
    }

    if run.loads().iter().any(|row| has_other_rate(row, baseline)) {
        note.push(text!("steady-other-rate"));
    }

    note.extend(skipped_latencies(run, baseline));

    let headings = [
        text!("baseline-metric"),
        text!("baseline-ratio"),
        Text::EMPTY,
    ];
    Section::new(
        text!("baseline-title"),
        Text::Sentences(note),
        Table::new(headings, rows),
    )
}

/// Names the rows whose latency only one of the runs has, because they were too slow for its steady load in the other.
fn skipped_latencies(run: &Run, baseline: &Run) -> Option<Text> {
    let skipped_only_in = |run: &Run, other: &Run| {
        let rows = run.skipped_steady_loads();
        let rows = rows.filter(|row| other.with_workload(row, Workload::Steady).is_some());
        Vec::from_iter(rows.map(Row::configuration_label))
    };
    let rows = [
        skipped_only_in(run, baseline),
        skipped_only_in(baseline, run),
    ]
    .concat();
    (!rows.is_empty()).then(|| text!("against-skipped-latency", rows = Text::List(rows)))
}

/// Returns the row of `baseline` with the same name as `row`. The control and the order expiry
/// trials have no counterpart, because they do not measure performance, and neither has a step
/// towards saturation, because its slices are too few to compare.
pub(super) fn counterpart<'a>(row: &Row, baseline: &'a Run) -> Option<&'a Row> {
    if row.is_control()
        || matches!(
            row.trial.workload,
            Workload::Expiry { .. } | Workload::SaturationStep
        )
    {
        return None;
    }
    baseline
        .rows_without_faults()
        .find(|old| old.name == row.name)
        .filter(|_| !has_other_clients(row, baseline) && !has_other_rate(row, baseline))
}

/// Returns whether `baseline` ran the steady load of `row` at another rate, on which latency depends.
pub(super) fn has_other_rate(row: &Row, baseline: &Run) -> bool {
    let differs = |old: &Row| old.name == row.name && old.trial.load.rate != row.trial.load.rate;
    row.trial.workload == Workload::Steady && baseline.loads().iter().any(differs)
}

/// Returns whether `baseline` ran the closed loop of `row` with another number of clients. The two rates
/// then say nothing about a change in speed.
pub(super) fn has_other_clients(row: &Row, baseline: &Run) -> bool {
    let differs = |old: &Row| old.name == row.name && old.trial.load.crowd != row.trial.load.crowd;
    row.trial.load.rate.is_none()
        && row.trial.is_batched()
        && baseline.rows_without_faults().any(differs)
}

fn median_ratio(pairs: &[Pair], metric: &str) -> Option<f64> {
    let ratios: Vec<_> = pairs.iter().filter_map(|pair| pair.ratio(metric)).collect();
    (!ratios.is_empty()).then(|| stats::quantile(ratios, 0.5))
}

/// Limits a ratio to what drift can explain.
fn bounded(ratio: f64) -> f64 {
    ratio.clamp(1.0 / DRIFT_MAX, DRIFT_MAX)
}

impl Pair<'_> {
    /// Names the code that the rows measure: a library, or else a strategy.
    fn implementation(&self) -> &str {
        match &self.new.trial.subject {
            Subject::Library { label, .. } => label,
            _ => self.new.trial.strategy().into(),
        }
    }

    fn ratio(&self, metric: &str) -> Option<f64> {
        Some(self.new.figure(metric)? / self.old.figure(metric)?)
    }

    /// Returns the ratio with its sampling error, if both runs measured `metric` repeatedly.
    fn estimate(&self, metric: &str) -> Option<LogMean> {
        let mean = |row: &Row| LogMean::of_series(&row.samples(metric));
        Some(mean(self.new)?.ratio_to(mean(self.old)?))
    }
}

impl Metric {
    /// Returns a table row for this metric, or `None` if the baseline lacks it.
    fn compare(&self, pair: &Pair, drift: f64, alpha: f64) -> Option<Vec<Cell>> {
        pair.old.metric(self.name)?;
        let interval = pair
            .estimate(self.name)
            .and_then(|ratio| ratio.interval(alpha));
        let ratio = pair.ratio(self.name);

        let change = match (ratio, interval) {
            // A metric disappears when a trial fails to sell out or requests get no response.
            (None, _) => text!("baseline-worse"),
            (Some(_), None) => text!("ranking-too-few-blocks"),
            (Some(ratio), Some(interval)) => {
                match Difference::of(interval, drift).filter(|it| {
                    ratio != bounded(ratio) && Difference::of(interval, 1.0) == Some(*it)
                }) {
                    None if Difference::of(interval, 1.0).is_some() => text!("baseline-drift"),
                    None => text!("not-significant"),
                    Some(difference) if difference == self.better => text!("baseline-improved"),
                    Some(_) => text!("baseline-worse"),
                }
            }
        };
        Some(vec![
            Cell::Text(pair.new.label()),
            Cell::text(self.name),
            Cell::value(ratio.map(|value| Value { value, interval })),
            Cell::Text(change),
        ])
    }
}
