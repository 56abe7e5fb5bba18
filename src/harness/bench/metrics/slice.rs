//! The metrics of throughput slices.

use crate::harness::bench::history::History;
use crate::harness::bench::journal::Answer::Accepted;
use crate::harness::bench::journal::{Event, EventKind, Phase};
use crate::harness::bench::metric::Metric;
use crate::harness::server::flashlock::FLASHLOCK;

/// Returns whether the slice `history` measures `metric`. Sell-out trials measure the others.
pub(crate) fn measures(history: &History, metric: &Metric) -> bool {
    match metric.name {
        "selling_rate_per_s" | "accepted_per_s" | "buyers_cores" | "harness_cores"
        | "round_trip_ms" | "commit_ms" => true,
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

/// Returns the cores that a CPU counter of this process shows until the last response.
pub(super) fn own_cores(history: &History, counter: &str) -> Option<f64> {
    let end = history.calls_in(Phase::Selling).map(|(at, _)| at).max()?;
    Some(history.work(Phase::Selling, &["buyers"], counter)? / 1e6 / history.seconds_until(end)?)
}
