//! The invariants on stock counts.

use std::collections::HashSet;
use std::ops::RangeInclusive;

use flashlock_document::text::{Text, text};

use super::{Verdict, Violations, abbreviate};
use crate::history::{Deduction, History};
use crate::journal::Answer::{AlreadyBought, Booked, Open, SoldOut};
use crate::journal::{Call, Event, EventKind, Phase};

/// A change in the number of units sold. At equal times, returns sort before sales.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Movement {
    at: u64,
    units: i64,
    /// The event index of a sale. It is unused for returns, which are never evidence.
    event: usize,
}

struct LostUpdate {
    description: Text,
    /// The indices of the overwritten writes, followed by that of the stale write.
    events: Vec<usize>,
}

/// S1: the units sold never exceed the stock, during the sale or at its end.
pub(super) fn oversold(history: &History) -> Result<Violations, Verdict> {
    let (total, _) = history.stock().ok_or(Verdict::Unknown)?;
    let live: Vec<_> = history.orders().filter(|order| order.is_live).collect();
    let sold: i64 = live.iter().map(|order| order.units).sum();

    // An order certainly holds its unit from its confirmation until it expires or its cancellation
    // is sent. That gives a lower bound on the units sold at each moment.
    let mut movements: Vec<_> = history
        .deductions()
        .map(|Deduction { event, at, .. }| Movement {
            at,
            units: 1,
            event,
        })
        .collect();
    movements.extend(history.releases().map(|(_, change)| Movement {
        at: change.sent,
        units: -1,
        event: 0,
    }));
    movements.sort_unstable();

    let mut held = 0;
    let mut held_max = 0;
    let mut evidence = Vec::new();
    for Movement { units, event, .. } in movements {
        held += units;
        if held > total && held > held_max {
            evidence.push(event);
        }
        held_max = held_max.max(held);
    }

    let mut summary = text!("finding-oversold", sold = sold.max(held_max), total = total);
    // If stock writes were recorded, the lost update is better evidence than the responses.
    if let Some(LostUpdate {
        description,
        events,
    }) = first_lost_update(history)
    {
        summary = Text::Clauses(vec![summary, description]);
        evidence = events;
    }
    Ok(Violations {
        count: sold.max(held_max) - total,
        summary,
        events: evidence,
    })
}

/// S2: available and ordered units add up to the total, and the gate agrees with the database.
pub(super) fn stock_mismatch(history: &History) -> Result<Violations, Verdict> {
    let (total, available) = history.stock().ok_or(Verdict::Unknown)?;
    let sold: i64 = history
        .orders()
        .filter(|order| order.is_live)
        .map(|order| order.units)
        .sum();
    let stock = history
        .events
        .iter()
        .position(|Event(_, _, kind)| matches!(kind, EventKind::Stock { .. }));

    let mut mismatched = (total - available - sold).abs();
    let mut summary = text!(
        "finding-stock",
        available = available,
        total = total,
        sold = sold
    );
    if let Some((left, holds)) = history.gate() {
        mismatched += (available - left).abs() + holds;
        let gate = text!("finding-gate", available = left, reserved = holds);
        summary = Text::Clauses(vec![summary, gate]);
    }
    Ok(Violations {
        count: mismatched,
        summary,
        events: stock.into_iter().collect(),
    })
}

/// S7: sold-out responses are accurate.
///
/// No purchase that starts after the first such response succeeds until stock is returned. At the
/// end, the only available units are those returned after the last rejected purchase was sent.
pub(super) fn false_sold_out(history: &History) -> Result<Violations, Verdict> {
    let (_, left) = history.stock().ok_or(Verdict::Unknown)?;
    if history.orders().next().is_none() && history.calls().next().is_some() {
        return Ok(Violations {
            count: left.max(1),
            summary: text!("finding-nothing-sold", available = left),
            events: Vec::new(),
        });
    }

    // A timed trial and a failover never sell out, and with several SKUs one can sell out before the others.
    let trial = history.trial;
    if trial.load.lasts_ms.is_some() || trial.workload.fails_node() || trial.load.skus > 1 {
        return Err(Verdict::NotTried);
    }

    let refused = || {
        history
            .calls()
            .filter(|(_, _, call)| call.answer == SoldOut)
    };
    // Without a sold-out response, the sale was too slow to test this invariant.
    let (refusal, refused_at, first) = refused()
        .min_by_key(|(_, at, _)| *at)
        .ok_or(Verdict::Unknown)?;
    let last = refused()
        .map(|(_, _, call)| call.sent)
        .max()
        .unwrap_or_default();
    let returned_later = history.releases().filter(|(at, _)| *at > last).count() as i64;
    let first_return_at = history
        .releases()
        .map(|(_, change)| change.sent)
        .min()
        .unwrap_or(u64::MAX);

    // An earlier attempt with an indeterminate outcome may already have reserved its unit.
    let purchase_id = |call: &Call| (call.user.clone(), call.key);
    let is_earlier = |call: &Call| call.answer == Open && call.sent <= refused_at;
    let earlier: HashSet<_> = history
        .calls()
        .filter(|(_, _, call)| is_earlier(call))
        .map(|(_, _, call)| purchase_id(call))
        .collect();
    let is_later = |(_, at, call): &(usize, u64, &Call)| {
        call.answer == Booked
            && call.sent > refused_at
            && *at < first_return_at
            && !earlier.contains(&purchase_id(call))
    };
    let mut events: Vec<_> = history
        .calls()
        .filter(is_later)
        .skip(reserved_by_duplicates(history, first.sent..=refused_at) + gate_fallbacks(history))
        .map(|(event, _, _)| event)
        .collect();

    events.extend(payments_after_a_shortage(history));
    let reserved = reserved_by_duplicates(history, last..=u64::MAX) as i64;
    let left = (left - returned_later - reserved).max(0);
    let summary = text!(
        "finding-false-sold-out",
        count = events.len(),
        available = left
    );
    let count = events.len() as i64 + left;
    events.insert(0, refusal);
    Ok(Violations {
        count,
        summary,
        events,
    })
}

/// Counts the purchases in flight during `period` that may have held a reservation, and then lost
/// to their user's other purchase. A gate rightly refuses those units until they are released.
///
/// Neither a version check nor two separate processes book in order of admission.
fn reserved_by_duplicates(history: &History, period: RangeInclusive<u64>) -> usize {
    if !history.trial.has_gate() {
        return 0;
    }
    history
        .calls()
        .filter(|(_, at, call)| {
            call.answer == AlreadyBought && call.due <= *period.end() && at >= period.start()
        })
        .count()
}

/// Counts the purchases that the services sent past a slow gate before any stock was returned. Each
/// may have taken a unit that the gate had already reserved, and so refused to others.
fn gate_fallbacks(history: &History) -> usize {
    [Phase::Selling, Phase::Refusing]
        .into_iter()
        .filter_map(|phase| history.work(phase, &["flashlock"], "flashlock_gate_fallbacks_total"))
        .sum::<f64>() as usize
}

/// Returns the payments that got a unit although an earlier one had been refunded for lack of stock.
fn payments_after_a_shortage(history: &History) -> Vec<usize> {
    let closed: HashSet<_> = history.returns().map(|(_, change)| &change.order).collect();
    let shortage_at = history
        .changes()
        .filter(|(_, change)| change.is_refund_due() && !closed.contains(&change.order))
        .map(|(at, _)| at)
        .min()
        .filter(|_| history.trial.deducts_on_payment());
    history
        .deductions()
        .filter(|deduction| shortage_at.is_some_and(|at| deduction.sent > at))
        .map(|deduction| deduction.event)
        .collect()
}

/// Finds the first write that left more stock than its orders justify, and the earlier writes that
/// it overwrote.
fn first_lost_update(history: &History) -> Option<LostUpdate> {
    let writes: Vec<_> = history.writes().collect();
    let n = writes
        .iter()
        .position(|(_, write)| write.became > write.was + write.moved)?;
    let (at, write) = writes[n];

    let mut lost = write.became - write.was - write.moved;
    let mut overwritten: Vec<_> = writes[..n]
        .iter()
        .rev()
        .take_while(|(_, before)| {
            let is_lost = lost > 0;
            lost += before.moved;
            is_lost
        })
        .collect();
    overwritten.reverse();

    let buyers = abbreviate(overwritten.iter().map(|(_, before)| &before.buyers));
    let summary = text!(
        "finding-lost-update",
        writer = write.buyers.as_str(),
        before = write.was,
        after = write.became,
        buyers = buyers
    );
    Some(LostUpdate {
        description: summary,
        events: overwritten
            .into_iter()
            .map(|(at, _)| *at)
            .chain([at])
            .collect(),
    })
}
