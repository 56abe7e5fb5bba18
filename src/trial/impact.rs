//! Metrics for the impact of a fault on a sale.

use std::collections::HashSet;

use crate::history::History;
use crate::journal::Answer::{Accepted, Booked, Open, Replayed};
use crate::journal::{Event, EventKind, Phase};
use crate::metric::Part::{Count, Mean};
use crate::metric::{self, Metric, row};

const FENCE_REJECTIONS: &str = "flashlock_fence_refusals_total";

/// Throughput during a fault, recovery time, and the fault's lasting effects.
pub(crate) const IMPACT: &[Metric] = &[
    row(
        metric::SELLING_RATE_DURING,
        "Orders/s during the fault",
        |history| Mean(throughput_during_fault(history)),
    ),
    row(metric::RECOVERY_MS, "Time to next order (ms)", |history| {
        Mean(recovery_ms(history))
    }),
    row(
        metric::REFUSED_BY_FENCE,
        "Writes rejected by fencing",
        |history| Count(refused_by_fence(history)),
    ),
    row(metric::UNANSWERED, "Unknown outcomes", |history| {
        Count(unanswered(history))
    }),
    row(metric::UNSOLD, "Unsold units", |history| {
        Count(unsold(history))
    }),
    row(
        metric::LOST_ACCEPTANCES,
        "Accepted orders lost",
        |history| Count(lost_acceptances(history)),
    ),
];

/// Returns the times at which the fault was injected and ended.
pub fn struck(history: &History) -> Option<(u64, u64)> {
    let at = |predicate: fn(&EventKind) -> bool| {
        history
            .events
            .iter()
            .find_map(|Event(at, _, kind)| predicate(kind).then_some(*at))
    };
    Some((
        at(|kind| matches!(kind, EventKind::Struck))?,
        at(|kind| matches!(kind, EventKind::Healed))?,
    ))
}

/// Returns the orders per second from the injection to the last order during the fault.
fn throughput_during_fault(history: &History) -> Option<f64> {
    let (injected, ended) = struck(history)?;
    let is_during = |at: &u64| (injected..ended).contains(at);
    let booked = history
        .calls()
        .filter(|(_, _, call)| call.answer == Booked)
        .map(|(_, at, _)| at)
        .filter(is_during);
    let (count, last) = booked.fold((0, injected + 1), |(count, last), at| {
        (count + 1, last.max(at))
    });
    Some(f64::from(count) / ((last - injected) as f64 / 1e9)).filter(|rate| rate.is_finite())
}

/// Returns the time from the injection to the next confirmed order.
fn recovery_ms(history: &History) -> Option<f64> {
    let (injected, _) = struck(history)?;
    let confirmed = history
        .calls()
        .filter(|(_, at, call)| *at > injected && matches!(call.answer, Booked | Replayed));
    confirmed
        .map(|(_, at, _)| (at - injected) as f64 / 1e6)
        .min_by(f64::total_cmp)
}

/// Counts the stock writes that were rejected because of a stale fencing token.
fn refused_by_fence(history: &History) -> usize {
    if history.trial.fault().is_none() {
        return [Phase::Selling, Phase::Refusing, Phase::Returning]
            .into_iter()
            .filter_map(|phase| history.work(phase, &["flashlock"], FENCE_REJECTIONS))
            .sum::<f64>() as usize;
    }

    fence_rejections_by_process(history).iter().sum::<u64>() as usize
}

/// Returns how many stock writes fencing rejected in each process that survived a fault scenario.
/// A scenario starts fresh processes and samples their counters once, at the end.
pub fn fence_rejections_by_process(history: &History) -> Vec<u64> {
    history
        .events
        .iter()
        .filter(|Event(_, by, _)| by == "stage")
        .filter_map(|Event(_, _, kind)| kind.try_as_work_ref()?.get(FENCE_REJECTIONS))
        .copied()
        .collect()
}

/// Counts the purchases whose last attempt had an indeterminate outcome.
fn unanswered(history: &History) -> usize {
    history
        .finals()
        .filter(|(_, call)| call.answer == Open)
        .count()
}

/// Counts the orders of a fault scenario that received 202 and never reached the database.
fn lost_acceptances(history: &History) -> usize {
    if history.trial.fault().is_none() || history.stock().is_none() {
        return 0;
    }
    let stored: HashSet<&str> = history.orders().map(|order| order.id).collect();
    let accepted: HashSet<&str> = history
        .calls()
        .filter(|(_, _, call)| call.answer == Accepted)
        .filter_map(|(_, _, call)| Some(call.order.as_deref()?.split_once('.')?.1))
        .collect();
    accepted.difference(&stored).count()
}

fn unsold(history: &History) -> usize {
    history
        .stock()
        .map_or(0, |(_, left)| usize::try_from(left).unwrap_or_default())
}
