//! The metrics of a steady sale that a fault interrupts.

use std::collections::HashSet;
use std::time::Duration;

use crate::definition::{Failure, Trial, Workload};
use crate::history::History;
use crate::impact::struck;
use crate::journal::Answer::{Booked, SoldOut};
use crate::journal::{Event, EventKind};
use crate::metric::Part::Mean;
use crate::metric::{Metric, row};

pub const LONGEST_GAP: &str = "longest_gap_ms";
pub const OUTAGE: &str = "outage_ms";
pub const FAILED_BUYERS: &str = "failed_buyers_percent";

/// How long a steady sale runs before its fault.
pub const LEAD_IN: Duration = Duration::from_secs(2);
pub(crate) const PROCESS_FREEZE_NAME: &str = "process_freeze";
pub(crate) const NODE_FREEZE_NAME: &str = "node_freeze";

impl Failure {
    /// Returns the failure in the trial of an outage, whose `fault` starts with the fault's name.
    pub fn of(trial: &Trial) -> Self {
        if let Workload::Failover(failover) = trial.workload {
            return failover.failure;
        }
        match trial.fault().and_then(|it| it.split(' ').next()) {
            Some(PROCESS_FREEZE_NAME | NODE_FREEZE_NAME) => Self::Frozen,
            _ => Self::Killed,
        }
    }

    /// Returns the time after the fault whose buyers [`FAILED_BUYERS`] counts. It is the same for
    /// every strategy, so that shares are comparable.
    pub fn window(self) -> Duration {
        Duration::from_secs(match self {
            Self::Killed => 10,
            Self::Frozen => 15,
        })
    }
}

pub const METRICS: &[Metric] = &[
    row(LONGEST_GAP, "Longest gap between orders (ms)", |history| {
        Mean(longest_gap_ms(history))
    }),
    row(FAILED_BUYERS, "First requests that failed (%)", |history| {
        Mean(failed_buyers_percent(history))
    }),
    row(OUTAGE, "Outage after a crash (ms)", |history| {
        Mean(outage_ms(history))
    }),
];

/// Returns the longest time without an order from a crash to the sell-out. It is infinite if the sale
/// did not get that far.
fn outage_ms(history: &History) -> Option<f64> {
    let mut events = history.events.iter();
    let Event(killed, ..) = events.find(|it| matches!(it.2, EventKind::Struck))?;
    if history.trial.workload != Workload::Crash || !history.is_whole() {
        return None;
    }
    if history.answers(SoldOut) == 0 {
        return Some(f64::INFINITY);
    }
    let orders = history
        .calls()
        .filter(|(_, at, call)| at > killed && call.order.is_some());
    let times = Vec::from_iter([*killed].into_iter().chain(orders.map(|(_, at, _)| at)));
    let longest_ns = times
        .windows(2)
        .map(|it| it[1].saturating_sub(it[0]))
        .max()?;
    Some(longest_ns as f64 / 1e6)
}

/// Returns the times of the injection and of the end of the load. Only an open loop has them, because
/// the other scenarios leave gaps of their own.
fn period(history: &History) -> Option<(u64, u64)> {
    history.trial.load.rate.and_then(|_| struck(history))
}

/// Returns the times of the new orders before `end`. A replay is not one.
fn order_times(history: &History, end: u64) -> Vec<u64> {
    history
        .calls()
        .filter(|(_, at, call)| call.answer == Booked && *at < end)
        .map(|(_, at, _)| at)
        .collect()
}

/// Returns the longest time without a new order that ends after the injection. If sales never
/// resume, it ends with the last response.
fn longest_gap_ms(history: &History) -> Option<f64> {
    let (injected, end) = period(history)?;
    let responses = history.calls().map(|(_, at, _)| at);
    let mut times = order_times(history, end);
    times.extend(responses.filter(|at| *at < end).max());

    let gaps = times.windows(2).filter(|pair| pair[1] > injected);
    let longest_ns = gaps.map(|pair| pair[1].saturating_sub(pair[0])).max()?;
    Some(longest_ns as f64 / 1e6)
}

/// Returns the share of buyers who had to retry, among those who were waiting at the injection or
/// arrived within [`Failure::window`] after it.
fn failed_buyers_percent(history: &History) -> Option<f64> {
    let (injected, end) = period(history)?;
    let window = Failure::of(history.trial).window();
    let window_end = end.min(injected + window.as_nanos() as u64);
    let mut users = HashSet::new();
    let answers: Vec<_> = history
        .calls()
        .filter(|(_, at, call)| users.insert(&call.user) && *at > injected && call.due < window_end)
        .map(|(_, _, call)| call.answer)
        .collect();

    let failed = answers.iter().filter(|it| it.is_retryable()).count();
    (!answers.is_empty()).then(|| 100.0 * failed as f64 / answers.len() as f64)
}

/// Returns the second of each new order, on a clock that shows [`LEAD_IN`] at the injection.
pub fn sales_s(history: &History) -> Option<Vec<f64>> {
    let (injected, end) = period(history)?;
    let start = injected.saturating_sub(LEAD_IN.as_nanos() as u64);
    let times = order_times(history, end).into_iter();
    let since_start = times.filter_map(|at| at.checked_sub(start));
    Some(since_start.map(|ns| ns as f64 / 1e9).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::Load;
    use crate::journal::Answer::{self, Busy, Open, Replayed};
    use crate::journal::Call;

    /// Measures a sale whose fault lasts from second 20 to 40. Each response has the second at which
    /// its buyer arrived, which also names the buyer, and its own second.
    fn measure(
        metric: fn(&History) -> Option<f64>,
        responses: &[(u64, u64, Answer)],
    ) -> Option<f64> {
        const SECOND: u64 = 1_000_000_000;
        let event = |at: u64, kind| Event(at * SECOND, "test".into(), kind);
        let mut events = vec![event(20, EventKind::Struck), event(40, EventKind::Healed)];
        for &(due, at, answer) in responses {
            let call = Call {
                due: due * SECOND,
                sent: due * SECOND,
                user: due.to_string(),
                key: 0,
                answer,
                order: None,
            };
            events.push(event(at, EventKind::Call(call)));
        }
        let trial = Trial {
            load: Load {
                rate: Some(1.0),
                ..Load::default()
            },
            ..Trial::default()
        };
        metric(&History::new(&trial, &events))
    }

    #[test]
    fn neither_an_order_in_flight_nor_a_replay_hides_an_outage() {
        let responses = [
            (1, 1, Booked),
            (18, 19, Booked),
            (19, 21, Booked),
            (20, 24, Replayed),
            (22, 28, Booked),
            (60, 60, Booked),
        ];
        assert_eq!(measure(longest_gap_ms, &responses), Some(7000.0));
    }

    #[test]
    fn an_outage_without_an_end_lasts_as_long_as_the_load() {
        let responses = [(19, 19, Booked), (21, 39, Busy)];
        assert_eq!(measure(longest_gap_ms, &responses), Some(20_000.0));
    }

    #[test]
    fn only_the_first_request_of_each_buyer_in_the_window_counts() {
        let responses = [
            (18, 18, Busy),
            (19, 21, Open),
            (18, 22, Booked),
            (19, 22, Busy),
            (23, 23, Booked),
            (31, 31, Busy),
        ];
        assert_eq!(measure(failed_buyers_percent, &responses), Some(50.0));
    }
}
