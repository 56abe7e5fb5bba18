//! The metrics of throughput slices.

use flashlock_lab::server::flashlock::FLASHLOCK;

use crate::definition::Workload;
use crate::history::History;
use crate::journal::Answer::{Accepted, Booked};
use crate::journal::{Event, EventKind, Phase};
use crate::metric::{Metric, Part, row};

pub const FAILED_CALLS: &str = "failed_calls";
pub const LONGEST_WAIT: &str = "longest_wait_ms";

/// What a long slice shows about the buyers who did not get the lock soon.
pub const METRICS: &[Metric] = &[
    row(FAILED_CALLS, "Calls that gave up", |history| {
        let calls = history.calls_in(Phase::Selling);
        let failed = calls.filter(|(_, call)| call.answer.is_retryable());
        if_long(history, || Part::Count(failed.count()))
    }),
    row(LONGEST_WAIT, "Longest wait (ms)", |history| {
        let calls = history.calls_in(Phase::Selling);
        let waits = calls.map(|(at, call)| at.saturating_sub(call.due) as f64 / 1e6);
        if_long(history, || Part::Quantile(1.0, waits.collect()))
    }),
];

fn if_long(history: &History, part: impl FnOnce() -> Part) -> Part {
    match history.trial.workload {
        Workload::LongSlice => part(),
        _ => Part::Mean(None),
    }
}

/// Returns whether the slice `history` measures `metric`. Sell-out trials measure the others.
pub fn measures(history: &History, metric: &Metric) -> bool {
    match metric.name {
        "selling_rate_per_s" | "accepted_per_s" | "buyers_cores" | "harness_cores"
        | "round_trip_ms" | "commit_ms" | FAILED_CALLS | LONGEST_WAIT => true,
        "cpu_us" | "service_cpu_us" | "database_cpu_us" | "lock_server_cpu_us" => history
            .work(Phase::Selling, &[FLASHLOCK.name], "cpu_us")
            .is_some(),
        _ => false,
    }
}

/// Returns the number of orders that reached the database, without those of the warm-up.
pub(super) fn orders(history: &History) -> Option<f64> {
    let (total, available) = history.stock()?;
    let warm_up = history
        .events
        .iter()
        .map_while(|Event(_, _, kind)| kind.try_as_call_ref())
        .filter(|call| call.order.is_some())
        .count();
    Some((total - available - warm_up as i64).max(0) as f64)
}

/// Returns the orders per second until the last response or, if purchases were only accepted, until
/// the stock showed that they were booked.
pub(super) fn throughput(history: &History) -> Option<f64> {
    if history.trial.workload == Workload::LongSlice {
        return saturated_throughput(history);
    }
    let end = if history.answers(Accepted) > 0 {
        history
            .events
            .iter()
            .find_map(|Event(at, _, kind)| matches!(kind, EventKind::Stock { .. }).then_some(*at))
    } else {
        history.calls_in(Phase::Selling).map(|(at, _)| at).max()
    };
    Some(orders(history)? / history.seconds_until(end?)?)
}

/// Returns the orders per second while every client was buying. Afterwards, fewer and fewer clients wait,
/// and a lock that they poll would be idle.
fn saturated_throughput(history: &History) -> Option<f64> {
    let calls = || history.calls_in(Phase::Selling);
    let duration_ns = history.trial.load.lasts_ms? * 1_000_000;
    let end = calls().map(|(_, call)| call.due).min()? + duration_ns;
    let orders = calls().filter(|(at, call)| call.answer == Booked && *at <= end);
    Some(orders.count() as f64 / duration_ns as f64 * 1e9)
}

/// Returns the cores that a CPU counter of this process shows until the last response.
pub(super) fn own_cores(history: &History, counter: &str) -> Option<f64> {
    let end = history.calls_in(Phase::Selling).map(|(at, _)| at).max()?;
    Some(history.work(Phase::Selling, &["buyers"], counter)? / 1e6 / history.seconds_until(end)?)
}

#[cfg(test)]
mod tests {
    use super::super::tests::sale;
    use super::*;
    use crate::definition::{Load, Trial};

    #[test]
    fn the_last_waiters_of_a_long_slice_do_not_lower_its_rate() {
        let trial = Trial {
            workload: Workload::LongSlice,
            load: Load {
                lasts_ms: Some(2000),
                ..Load::default()
            },
            ..Trial::default()
        };
        let events = sale(&[
            (0, 0, 900, Booked),
            (1, 0, 1900, Booked),
            (2, 900, 9000, Booked),
        ]);
        assert_eq!(throughput(&History::new(&trial, &events)), Some(1.0));
    }
}
