//! The metrics by which an incident's two trials are compared.

use std::collections::HashSet;

use flashlock_document::text::{Text, text};
use serde::Serialize;

use crate::history::History;
use crate::journal::{Answer, Event, EventKind, Phase};
use crate::stats;

/// The observer that records page views, and a note for each page that never loaded.
pub(super) const VISITOR: &str = "visitor";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Metric {
    OversoldUnits,
    PageP50Ms,
    AttemptsPerOrder,
    Timeouts,
    Refusals,
    Orders,
    /// Orders in the database of which no client has learned.
    UnconfirmedOrders,
    OrdersPerS,
}

impl Metric {
    pub fn label(self) -> Text {
        match self {
            Self::OversoldUnits => text!("incident-oversold"),
            Self::PageP50Ms => text!("incident-page"),
            Self::AttemptsPerOrder => text!("incident-attempts"),
            Self::Timeouts => text!("incident-timeouts"),
            Self::Refusals => text!("incident-refusals"),
            Self::Orders => text!("incident-orders"),
            Self::UnconfirmedOrders => text!("incident-unconfirmed"),
            Self::OrdersPerS => text!("incident-rate"),
        }
    }

    pub(super) fn of(self, history: &History) -> Option<f64> {
        let orders = history.orders().count() as f64;
        Some(match self {
            Self::OversoldUnits => {
                let (total, _) = history.stock()?;
                let sold: i64 = history.orders().map(|order| order.units).sum();
                (sold - total).max(0) as f64
            }
            Self::PageP50Ms => median_page_load_ms(history)?,
            Self::AttemptsPerOrder => history.calls().count() as f64 / orders.max(1.0),
            Self::Timeouts => history.answers(Answer::Open) as f64,
            Self::Refusals => history.answers(Answer::Busy) as f64,
            Self::Orders => orders,
            Self::UnconfirmedOrders => unconfirmed_orders(history) as f64,
            Self::OrdersPerS => orders / history.lasts_s(Phase::Selling)?,
        })
    }
}

fn median_page_load_ms(history: &History) -> Option<f64> {
    let load_ms = |Event(at, by, kind): &Event| match kind {
        EventKind::Look { sent } => Some(at.saturating_sub(*sent) as f64 / 1e6),
        EventKind::Fault(_) if by == VISITOR => Some(f64::INFINITY),
        _ => None,
    };
    let samples: Vec<_> = history.events.iter().filter_map(load_ms).collect();
    (!samples.is_empty()).then(|| stats::quantile(samples, 0.5))
}

fn unconfirmed_orders(history: &History) -> usize {
    let confirmed: HashSet<_> = history
        .calls()
        .filter(|(_, _, call)| matches!(call.answer, Answer::Booked | Answer::Replayed))
        .map(|(_, _, call)| call.user.as_str())
        .collect();
    history
        .orders()
        .filter(|order| !confirmed.contains(order.user))
        .count()
}
