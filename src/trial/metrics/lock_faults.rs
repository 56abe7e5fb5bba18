//! The metrics of a lock library whose holder pauses, or whose server loses a node.
//!
//! A trial counts only if its fault was confirmed.

use crate::definition::{Arrivals, Failover, Failure, Load, Trial, UNLIMITED_STOCK, Workload};
use crate::history::History;
use crate::holds::{holds_by_lock, overlaps, overtaking};
use crate::impact::struck;
use crate::journal::Answer::Booked;
use crate::journal::{Call, EventKind};
use crate::metric::Part::{Count, Quantile};
use crate::metric::{Metric, row};

pub const CONFIRMED_FAULTS: &str = "confirmed_faults";
pub const SECOND_HOLDERS: &str = "second_holders";
pub const STALE_TOKENS: &str = "stale_tokens";
pub const OUTAGE_MIN: &str = "outage_min_ms";
pub const OUTAGE_MAX: &str = "outage_max_ms";
pub const NOT_RESUMED: &str = "not_resumed";
pub const SERVED_WITHOUT_RECOVERY: &str = "served_without_recovery_percent";
pub const LAST_FAILURE: &str = "last_failure_ms";

/// The buyers who arrive each second while a node fails. It is low, because several rows share the machine, and
/// their adapters are cold.
pub const BUYERS_PER_S: f64 = 5.0;
/// A sale has resumed once this many consecutive buyers have received an order. Single orders are not enough,
/// because one thread or process can sell while all others are shut out.
const CONSECUTIVE_ORDERS: usize = 20;

pub const METRICS: &[Metric] = &[
    row(CONFIRMED_FAULTS, "Confirmed faults", |history| {
        Count(usize::from(history.confirmation().is_some()))
    }),
    row(SECOND_HOLDERS, "Grants of a held lock", |history| {
        Count(second_holders(history))
    }),
    row(STALE_TOKENS, "Tokens that did not increase", |history| {
        let locks = holds_by_lock(history);
        Count(locks.iter().map(|it| overtaking(it).len()).sum())
    }),
    row(OUTAGE_MIN, "Shortest outage (ms)", |history| {
        Quantile(0.0, Vec::from_iter(outage_ms(history)))
    }),
    row(OUTAGE_MAX, "Longest outage (ms)", |history| {
        Quantile(1.0, Vec::from_iter(outage_ms(history)))
    }),
    row(NOT_RESUMED, "Sales that did not resume", |history| {
        Count(usize::from(outage_ms(history) == Some(f64::INFINITY)))
    }),
    row(
        SERVED_WITHOUT_RECOVERY,
        "Buyers served without recovery (%)",
        |history| {
            Quantile(
                1.0,
                Vec::from_iter(served_without_recovery_percent(history)),
            )
        },
    ),
    row(
        LAST_FAILURE,
        "Time to the last failed buyer (ms)",
        |history| Quantile(1.0, Vec::from_iter(last_failure_ms(history))),
    ),
];

impl Trial {
    /// Returns the trial of `block` in which a node of this row's lock server fails.
    pub fn failover(&self, failover: Failover, block: u16) -> Self {
        let load = Load {
            stock: UNLIMITED_STOCK,
            skus: 1,
            rate: Some(BUYERS_PER_S),
            arrivals: Arrivals::Constant,
            ..self.load
        };
        Self {
            block,
            ..self.under(Workload::Failover(failover), load)
        }
    }
}

/// Returns whether trials with `workload` measure the metric `name` of this module.
pub fn measures(workload: &Workload, name: &str) -> bool {
    match workload {
        Workload::HolderPause => [CONFIRMED_FAULTS, SECOND_HOLDERS].contains(&name),
        _ => workload.fails_node() && METRICS.iter().any(|metric| metric.name == name),
    }
}

/// Only a library's holds are journaled. Under the ordinary Redis lock, an order during the pause shows a second holder.
fn second_holders(history: &History) -> usize {
    if history.trial.subject.is_library() {
        let locks = holds_by_lock(history);
        return locks.iter().map(|it| overlaps(it, |_| true).len()).sum();
    }
    let sold = history.events.iter().find_map(|event| match event.2 {
        EventKind::Landed { sold, .. } => usize::try_from(sold).ok(),
        _ => None,
    });
    sold.unwrap_or_default()
}

/// Returns the times of the fault and of the end of its observation.
fn period(history: &History) -> Option<(u64, u64)> {
    let is_valid = history.is_whole() && history.confirmation().is_some();
    struck(history).filter(|_| is_valid)
}

/// Returns the purchases of the buyers who arrived when the fault at `injected` had had its time to show.
fn later_purchases<'a>(
    history: &History<'a>,
    injected: u64,
) -> impl Iterator<Item = (u64, &'a Call)> {
    let window = Failure::of(history.trial).window();
    let from = injected.saturating_add(window.as_nanos() as u64);
    let calls = history.calls().map(|(_, at, call)| (at, call));
    calls.filter(move |(_, call)| call.due >= from)
}

/// Returns whether the sale has resumed between the fault at `injected` and the time `end`.
pub fn has_resumed(history: &History, injected: u64, end: u64) -> bool {
    let orders =
        later_purchases(history, injected).filter(|(at, call)| call.answer == Booked && *at < end);
    let mut arrivals = Vec::from_iter(orders.map(|(_, call)| call.due));
    arrivals.sort_unstable();
    // Buyers arrive at constant intervals, so a series that misses one is longer by an interval.
    let span_max_ns = (CONSECUTIVE_ORDERS as f64 - 0.5) * 1e9 / BUYERS_PER_S;
    let mut series = arrivals.windows(CONSECUTIVE_ORDERS);
    series.any(|it| ((it[CONSECUTIVE_ORDERS - 1] - it[0]) as f64) < span_max_ns)
}

/// Returns the longest time without an order after the fault. It is infinite if the sale did not resume.
fn outage_ms(history: &History) -> Option<f64> {
    let (injected, end) = period(history)?;
    if !has_resumed(history, injected, end) {
        return Some(f64::INFINITY);
    }
    let orders = history
        .calls()
        .filter(|(_, at, call)| call.answer == Booked && (injected..end).contains(at));
    let mut times = vec![injected];
    times.extend(orders.map(|(_, at, _)| at));
    let gaps_ns = times.windows(2).map(|it| it[1].saturating_sub(it[0]));
    Some(gaps_ns.max()? as f64 / 1e6)
}

/// Returns the share of the later buyers who received an order from a sale that did not resume.
fn served_without_recovery_percent(history: &History) -> Option<f64> {
    let (injected, end) = period(history)?;
    let answers = Vec::from_iter(later_purchases(history, injected).map(|(_, call)| call.answer));
    let served = answers.iter().filter(|it| **it == Booked).count();
    let is_stopped = !answers.is_empty() && !has_resumed(history, injected, end);
    is_stopped.then(|| 100.0 * served as f64 / answers.len() as f64)
}

/// Returns the time from the fault to the arrival of the last buyer who received no order. It exceeds the
/// outage if only some processes or connections have recovered.
fn last_failure_ms(history: &History) -> Option<f64> {
    let (injected, _) = period(history)?;
    let failed = history.calls().filter(|(_, _, call)| call.answer != Booked);
    let last = failed.map(|(_, _, call)| call.due).max();
    Some(last.unwrap_or_default().saturating_sub(injected) as f64 / 1e6)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::Answer::Busy;
    use crate::journal::{Event, EventKind};

    /// Measures a sale whose node is killed in second 20, and which is observed until second 80. Five buyers
    /// arrive per second, and each receives an order if `is_served` accepts its number.
    fn measure(
        metric: fn(&History) -> Option<f64>,
        is_confirmed: bool,
        is_served: fn(u64) -> bool,
    ) -> Option<f64> {
        const INTERVAL: u64 = 200_000_000;
        let event = |at: u64, kind| Event(at * INTERVAL, "test".into(), kind);
        let mut events = vec![event(100, EventKind::Struck), event(400, EventKind::Healed)];
        for number in 0..400 {
            let call = Call {
                due: number * INTERVAL,
                sent: number * INTERVAL,
                user: number.to_string(),
                key: 0,
                answer: if is_served(number) { Booked } else { Busy },
                order: None,
            };
            events.push(event(number, EventKind::Call(call)));
        }
        let confirmation = EventKind::Landed {
            sold: 0,
            waiting: 1,
            oversold: 0,
            is_answer_right: true,
        };
        events.extend(is_confirmed.then(|| event(500, confirmation)));
        let stock = EventKind::Stock {
            total: 9,
            available: 0,
        };
        events.extend([event(500, stock), event(500, EventKind::End)]);
        metric(&History::new(&Trial::default(), &events))
    }

    #[test]
    fn the_order_that_held_the_lock_does_not_end_the_outage() {
        let is_served = |number| !(102..351).contains(&number);
        assert_eq!(measure(outage_ms, true, is_served), Some(50_000.0));
        assert_eq!(measure(outage_ms, false, is_served), None);
        assert_eq!(
            measure(served_without_recovery_percent, true, is_served),
            None
        );
    }

    #[test]
    fn a_sale_has_not_resumed_if_it_stops_late_or_serves_only_some_buyers() {
        let patterns: [fn(u64) -> bool; 3] = [|it| it < 140, |it| it % 2 == 0, |it| it % 10 != 0];
        for (is_served, percent) in std::iter::zip(patterns, [0.0, 50.0, 90.0]) {
            assert_eq!(measure(outage_ms, true, is_served), Some(f64::INFINITY));
            let served = measure(served_without_recovery_percent, true, is_served);
            assert_eq!(served, Some(percent));
        }
    }

    #[test]
    fn failures_can_outlast_the_outage() {
        let is_served = |number| number > 300 || number % 2 == 1;
        assert_eq!(measure(outage_ms, true, is_served), Some(400.0));
        assert_eq!(measure(last_failure_ms, true, is_served), Some(40_000.0));
        assert_eq!(measure(last_failure_ms, true, |it| it > 50), Some(0.0));
    }
}
