//! The metrics of trials in which some buyers never pay: the cost of each time of deduction.

use crate::history::{History, Order};
use crate::metric::Part::{self, Mean};
use crate::metric::{self, Metric, row};

pub const CHECKOUT: &[Metric] = &[
    row("paid_units", "Units paid for", |history| {
        units(history, |order| order.is_paid())
    }),
    row(
        metric::UNPAID_UNITS,
        "Units held by non-payers",
        |history| units(history, |order| !order.is_paid()),
    ),
    row(
        metric::REFUNDED_BUYERS,
        "Buyers who paid and got nothing",
        refunded_buyers,
    ),
];

fn units(history: &History, select: fn(&Order) -> bool) -> Part {
    let units = history.orders().filter(select).map(|order| order.units);
    Mean(applies(history).then(|| units.sum::<i64>() as f64))
}

fn refunded_buyers(history: &History) -> Part {
    let refunds = history
        .changes()
        .filter(|(_, change)| change.is_refund_due());
    Mean(applies(history).then(|| refunds.count() as f64))
}

fn applies(history: &History) -> bool {
    history.trial.has_checkout() && history.is_whole() && history.is_sold_out()
}
