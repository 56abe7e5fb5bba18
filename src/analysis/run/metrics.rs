//! Computes the metrics of a row, each from the trials that measure it.

use std::collections::BTreeMap;

use flashlock_document::Value;
use flashlock_trial::definition::{Trial, Workload};
use flashlock_trial::history::History;
use flashlock_trial::metric;
use flashlock_trial::metrics::{self, Metric, Part, lock_faults, outage, refusal, slice, steady};
use flashlock_trial::stats;

/// The name of the metric for orders per second under closed-loop load.
pub const THROUGHPUT: &str = metric::SELLING_RATE_PER_S;
/// The name of the metric for purchases per second that async booking accepts.
pub(crate) const ACCEPTANCE: &str = metric::ACCEPTED_PER_S;

/// The quantiles that are taken over the buyers of all blocks together.
const POOLED: &[&str] = &[
    steady::P50,
    steady::P99,
    slice::LONGEST_WAIT,
    lock_faults::OUTAGE_MIN,
    lock_faults::OUTAGE_MAX,
    lock_faults::LAST_FAILURE,
    lock_faults::SERVED_WITHOUT_RECOVERY,
];

/// The measurements of one metric, by block.
pub(super) type Samples = BTreeMap<u16, f64>;

#[derive(Default)]
pub(super) struct Metrics {
    pub values: BTreeMap<&'static str, Value>,
    pub samples: BTreeMap<&'static str, Samples>,
}

impl Metrics {
    /// Takes each metric from the `slices` that measure it, or else from the other `trials`.
    pub(super) fn of(trials: &[History], slices: &[History]) -> Self {
        let mut metrics = Self::default();
        for metric in metrics::all().filter(|metric| is_meaningful(metric, trials[0].trial)) {
            let mut sources: Vec<_> = slices
                .iter()
                .filter(|history| history.is_whole() && measures(history, metric))
                .collect();
            if sources.is_empty() {
                sources.extend(trials);
            }
            sources.retain(|history| !history.is_void());
            metrics.add(metric, &sources);
        }
        metrics
    }

    fn add(&mut self, metric: &Metric, sources: &[&History]) {
        let parts: Vec<_> = sources.iter().map(|history| (metric.of)(history)).collect();
        let samples = std::iter::zip(sources, &parts)
            .filter_map(|(history, part)| Some((history.trial.block, sample(part)?)))
            .collect();

        self.samples.insert(metric.name, samples);
        let value = if POOLED.contains(&metric.name) {
            super::value::pool(parts)
        } else {
            super::value::aggregate(parts.into_iter())
        };
        if let Some(value) = value {
            self.values.insert(metric.name, value);
        }
    }
}

fn measures(slice: &History, metric: &Metric) -> bool {
    if slice.is_refusal_slice() {
        refusal::measures(slice, metric)
    } else {
        slice::measures(slice, metric)
    }
}

fn sample(part: &Part) -> Option<f64> {
    match part {
        Part::Mean(mean) => *mean,
        Part::Quantile(q, values) if !values.is_empty() => {
            Some(stats::quantile(values.clone(), *q))
        }
        Part::Quantile(..) | Part::Count(_) => None,
    }
}

/// Returns whether the load of `trial` can measure `metric`.
fn is_meaningful(metric: &Metric, trial: &Trial) -> bool {
    match trial.workload {
        Workload::Steady => return steady::measures(metric),
        Workload::Crash => return metric.name == outage::OUTAGE,
        Workload::HolderPause | Workload::Failover(_) => {
            return lock_faults::measures(&trial.workload, metric.name);
        }
        _ if lock_faults::METRICS.iter().any(|it| it.name == metric.name) => return false,
        _ => {}
    }
    // The buyers' time at the checkout would determine the throughput.
    if trial.has_checkout() && metric.name == THROUGHPUT {
        return false;
    }
    match trial.load.rate {
        // Under open-loop load, throughput only reflects the arrival rate.
        Some(_) => metric.name != THROUGHPUT,
        // Under closed-loop load, coordinated omission would hide stalls from the latencies.
        None => metrics::LATENCY
            .iter()
            .all(|latency| latency.name != metric.name),
    }
}
