//! The invariants on orders and on the responses that clients received.

use std::collections::{BTreeSet, HashMap, HashSet};

use flashlock_document::text::text;
use flashlock_service::domain::order::OrderState;

use super::{Verdict, Violations, abbreviate};
use crate::history::{History, Order};
use crate::journal::Answer::{
    Accepted, AlreadyBought, Booked, Busy, Open, Replayed, SoldOut, Unexpected,
};
use crate::journal::{Call, Change};

/// S3: each user has at most one live order.
pub(super) fn duplicate_orders(history: &History) -> Result<Violations, Verdict> {
    let mut orders: HashMap<&str, Vec<usize>> = HashMap::new();
    for order in history.orders().filter(|order| order.is_live) {
        orders.entry(order.user).or_default().push(order.at);
    }
    orders.retain(|_, orders| orders.len() > 1);
    if orders.is_empty() && !history.finals().any(|(_, call)| call.key > 0) {
        return Err(Verdict::NotTried);
    }

    let summary = text!(
        "finding-duplicate-orders",
        users = abbreviate(orders.keys())
    );
    Ok(Violations {
        count: orders.len() as i64,
        summary,
        events: orders.into_values().flatten().collect(),
    })
}

/// S4: every confirmed order exists, with the right user and quantity.
pub(super) fn lost_orders(history: &History) -> Result<Violations, Verdict> {
    let orders: HashMap<_, _> = history.orders().map(|order| (order.id, order)).collect();
    let mut changes: HashMap<&str, Vec<&Change>> = HashMap::new();
    for (_, change) in history
        .changes()
        .filter(|(_, change)| !change.is_delivery())
    {
        changes.entry(&change.order).or_default().push(change);
    }

    let confirmed = history
        .calls()
        .filter(|(_, _, call)| matches!(call.answer, Booked | Replayed));
    let mut lost: Vec<_> = confirmed
        .filter(|(_, _, call)| !has_matching_order(history, call, &orders, &changes))
        .map(|(event, _, call)| (event, call))
        .collect();

    // An "already purchased" response implies an order, although it may have closed since.
    let users: BTreeSet<_> = history.orders().map(|order| order.user).collect();
    lost.extend(
        history.finals().filter(|(_, call)| {
            call.answer == AlreadyBought && !users.contains(call.user.as_str())
        }),
    );

    let summary = text!(
        "finding-lost-orders",
        users = abbreviate(lost.iter().map(|(_, call)| &call.user))
    );
    Ok(Violations {
        count: lost.len() as i64,
        summary,
        events: lost.iter().map(|(event, _)| *event).collect(),
    })
}

/// S5: every live order belongs to a purchase that was confirmed or has an indeterminate outcome.
pub(super) fn phantoms(history: &History) -> Result<Violations, Verdict> {
    // A final "busy" response rules out an order only if no earlier attempt of the purchase was
    // indeterminate.
    let mut confirmed = HashSet::new();
    let mut indeterminate = HashSet::new();
    for (_, _, call) in history.calls() {
        let id = call.order.as_deref().and_then(|id| id.split_once('.'));
        match call.answer {
            Booked | Replayed => {
                confirmed.insert((call.user.as_str(), id.map_or("", |(_, purchase)| purchase)));
            }
            Open => {
                indeterminate.insert((call.user.as_str(), call.key));
            }
            Accepted | SoldOut | AlreadyBought | Busy | Unexpected => {}
        }
    }

    let is_open = |call: &Call| {
        matches!(call.answer, Open | Busy)
            && indeterminate.contains(&(call.user.as_str(), call.key))
    };
    let open: HashSet<_> = history
        .finals()
        .filter(|(_, call)| is_open(call))
        .map(|(_, call)| call.user.as_str())
        .collect();
    let is_phantom = |order: &Order| {
        order.is_live && !confirmed.contains(&(order.user, order.id)) && !open.contains(order.user)
    };
    let phantoms: Vec<_> = history.orders().filter(is_phantom).collect();

    let summary = text!(
        "finding-phantom-orders",
        users = abbreviate(phantoms.iter().map(|order| order.user))
    );
    Ok(Violations {
        count: phantoms.len() as i64,
        summary,
        events: phantoms.iter().map(|order| order.at).collect(),
    })
}

/// S6: each state transition of an order has exactly one event, delivered or in the outbox.
pub(super) fn event_mismatch(history: &History) -> Result<Violations, Verdict> {
    if history.is_remote() {
        return Err(Verdict::NotTried);
    }

    let mut deliveries: HashMap<&str, i64> = HashMap::new();
    for (_, change) in history.changes().filter(|(_, change)| change.is_delivery()) {
        if let Some((_, purchase)) = change.order.split_once('.') {
            *deliveries.entry(purchase).or_default() += 1;
        }
    }

    // A delivered event stays in the outbox until the service has recorded its delivery.
    let has_wrong_count = |order: &Order| {
        let delivered = deliveries.get(order.id).copied().unwrap_or_default();
        let distinct = delivered.max(order.events)..=delivered + order.events;
        !distinct.contains(&transition_count(order))
    };
    let mismatched: Vec<_> = history.orders().filter(has_wrong_count).collect();
    let summary = text!(
        "finding-events",
        users = abbreviate(mismatched.iter().map(|order| order.user))
    );
    Ok(Violations {
        count: mismatched.len() as i64,
        summary,
        events: mismatched.iter().map(|order| order.at).collect(),
    })
}

/// A1: every response conforms to the API contract.
pub(super) fn unexpected_responses(history: &History) -> Result<Violations, Verdict> {
    let answers = history
        .calls()
        .filter(|(_, _, call)| call.answer == Unexpected);
    let events: Vec<_> = answers.map(|(event, _, _)| event).collect();
    Ok(Violations {
        count: events.len() as i64,
        summary: text!("finding-responses", count = events.len()),
        events,
    })
}

/// Returns whether the order that `call` confirmed belongs to its user, and is in the state that its
/// changes explain.
fn has_matching_order(
    history: &History,
    call: &Call,
    orders: &HashMap<&str, Order>,
    changes: &HashMap<&str, Vec<&Change>>,
) -> bool {
    // The API's order id is `activity.purchase`, and the database stores the second part.
    let id = call.order.as_deref().unwrap_or_default();
    let order = id
        .split_once('.')
        .and_then(|(_, purchase)| orders.get(purchase))
        .filter(|order| order.user == call.user);
    let changes = changes.get(id).map_or(&[][..], Vec::as_slice);
    match order {
        Some(order) if history.trial.deducts_on_payment() => matches_payments(order, changes),
        Some(order) if order.is_live => order.units == 1,
        Some(_) => changes
            .iter()
            .any(|change| !change.is_payment() && !change.is_refund_due()),
        None => false,
    }
}

/// With deduction on payment, an order holds a unit only once it is paid, and a payment that finds
/// no stock closes it. A payment that failed may have had either effect, or none.
fn matches_payments(order: &Order, changes: &[&Change]) -> bool {
    let any = |predicate: fn(&Change) -> bool| changes.iter().copied().any(predicate);
    let has_expected_state = if order.is_paid() {
        any(Change::is_payment)
    } else if any(|change| change.is_payment() && change.is_done) {
        false
    } else if order.is_live {
        !any(Change::is_refund_due)
    } else {
        !changes.is_empty()
    };
    has_expected_state && order.units == i64::from(order.is_paid())
}

/// Returns the number of transitions, including its creation, that led to the order's state.
fn transition_count(order: &Order) -> i64 {
    match serde_json::from_value(order.state.into()) {
        Ok(OrderState::PendingPayment | OrderState::Rejected) => 1,
        _ => 2,
    }
}
