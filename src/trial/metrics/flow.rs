//! The metrics of whole-flow trials, in which buyers pay and events are delivered.

use crate::definition::Workload;
use crate::history::History;
use crate::metric::Part::{Mean, Quantile};
use crate::metric::{self, Metric, row};

pub const FLOW: &[Metric] = &[
    row(metric::PAID_PER_S, "Paid orders/s", |history| {
        Mean(paid_per_s(history))
    }),
    row("delivery_p50_ms", "Event delivery p50 (ms)", |history| {
        Quantile(0.50, delivery_delays_ms(history))
    }),
    row("delivery_p90_ms", "Event delivery p90 (ms)", |history| {
        Quantile(0.90, delivery_delays_ms(history))
    }),
];

/// Returns the paid orders per second, from the first purchase to the last payment.
fn paid_per_s(history: &History) -> Option<f64> {
    if history.trial.workload != Workload::WholeFlow {
        return None;
    }
    let payments = || {
        history
            .changes()
            .filter(|(_, change)| change.is_payment() && change.is_done)
    };
    let end = payments().map(|(at, _)| at).max()?;
    Some(payments().count() as f64 / history.seconds_until(end)?)
}

/// Returns the time from each event to its delivery. It is infinite for one left in the outbox.
fn delivery_delays_ms(history: &History) -> Vec<f64> {
    if history.trial.workload != Workload::WholeFlow {
        return Vec::new();
    }
    let undelivered = history.orders().flat_map(|order| 0..order.events);
    history
        .changes()
        .filter(|(_, change)| change.is_delivery())
        .map(|(at, change)| at.saturating_sub(change.sent) as f64 / 1e6)
        .chain(undelivered.map(|_| f64::INFINITY))
        .collect()
}
