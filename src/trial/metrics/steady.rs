//! The metrics of the steady load. A row pools the buyers of its blocks.

use std::collections::HashMap;

use crate::definition::Workload;
use crate::history::History;
use crate::journal::Answer::Booked;
use crate::journal::Phase;
use crate::metric::Part::{self, Count, Mean, Quantile};
use crate::metric::{Metric, row};

pub const P50: &str = "steady_p50_ms";
pub const P99: &str = "steady_p99_ms";
pub const BUYERS: &str = "steady_buyers";
pub const FAILED_BUYERS: &str = "steady_failed_buyers";
pub const SERVED: &str = "steady_served_percent";

pub const METRICS: &[Metric] = &[
    row(P50, "p50 (ms)", |history| {
        of_latencies(history, |all| Quantile(0.50, all))
    }),
    row(P99, "p99 (ms)", |history| {
        of_latencies(history, |all| Quantile(0.99, all))
    }),
    row(BUYERS, "Buyers", |history| {
        of_latencies(history, |all| Count(all.len()))
    }),
    row(FAILED_BUYERS, "Buyers with a failed call", |history| {
        of_latencies(history, |all| {
            Count(all.iter().filter(|ms| ms.is_infinite()).count())
        })
    }),
    row(SERVED, "Served by the last arrival (%)", |history| {
        Mean(served_percent(history))
    }),
];

/// Returns whether `metric` is reported for a steady load.
pub fn measures(metric: &Metric) -> bool {
    METRICS.iter().any(|own| own.name == metric.name)
        || [
            "offered_per_s",
            "late_p50_ms",
            "late_p99_ms",
            "buyers_cores",
        ]
        .contains(&metric.name)
}

fn of_latencies(history: &History, part: fn(Vec<f64>) -> Part) -> Part {
    match history.trial.workload {
        Workload::Steady => part(latencies_ms(history)),
        _ => Mean(None),
    }
}

/// Returns each buyer's time from the scheduled start to the order. It is infinite if the first call
/// failed, so that a lock cannot improve its latency by giving up.
fn latencies_ms(history: &History) -> Vec<f64> {
    let mut latencies = HashMap::new();
    for (at, call) in history.calls_in(Phase::Selling) {
        latencies.entry(&call.user).or_insert(match call.answer {
            Booked => at.saturating_sub(call.due) as f64 / 1e6,
            _ => f64::INFINITY,
        });
    }
    latencies.into_values().collect()
}

/// Returns the share of buyers who had their order when the last one arrived. A growing queue lowers it.
fn served_percent(history: &History) -> Option<f64> {
    if history.trial.workload != Workload::Steady {
        return None;
    }
    let calls = || history.calls_in(Phase::Selling);
    let last_arrival = calls().map(|(_, call)| call.due).max()?;
    let served = calls().filter(|(at, call)| call.answer == Booked && *at <= last_arrival);
    Some(100.0 * served.count() as f64 / latencies_ms(history).len() as f64)
}

#[cfg(test)]
mod tests {
    use super::super::tests::sale;
    use super::*;
    use crate::definition::{Load, Trial};
    use crate::journal::Answer::Busy;

    #[test]
    fn a_buyer_whose_call_failed_is_the_slowest_even_after_a_quick_retry() {
        let trial = Trial {
            workload: Workload::Steady,
            load: Load {
                rate: Some(25.0),
                lasts_ms: Some(8000),
                ..Load::default()
            },
            ..Trial::default()
        };
        let events = sale(&[
            (0, 0, 10, Booked),
            (1, 20, 21, Busy),
            (1, 20, 45, Booked),
            (2, 30, 930, Booked),
            (3, 50, 940, Booked),
        ]);
        let history = History::new(&trial, &events);
        let mut latencies = latencies_ms(&history);
        latencies.sort_by(f64::total_cmp);
        assert_eq!(latencies, [10.0, 890.0, 900.0, f64::INFINITY]);
        assert_eq!(served_percent(&history), Some(50.0));
    }
}
