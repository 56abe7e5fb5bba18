//! The ranges of the numbers in a journal. No trial leaves them, so a number outside shows damage.
//!
//! Metrics and checks rely on these bounds when they allocate, loop, add and subtract.

use super::{Call, Event, EventKind, LockStep, Step, StockWrite};
use crate::definition::Trial;

/// A sale keeps a latency for each buyer. `compare` schedules at most half as many.
const BUYERS_MAX: usize = 2_000_000;
/// One day.
const LASTS_MS_MAX: u64 = 24 * 60 * 60 * 1000;
/// This bounds every rate, delay and value of a sweep.
const SETTING_MAX: f64 = 1e12;
/// The monotonic clock reaches this after 146 years.
const TIME_NS_MAX: u64 = 1 << 62;
/// A sum over all lines of a journal cannot overflow with this bound on each count of units.
const UNITS_MAX: u64 = 1 << 32;
/// An order has one event for each change of its state.
const ORDER_EVENTS_MAX: i64 = 100;

/// Sets each number of `trial` that is out of its range to zero, and returns whether there was none.
pub(super) fn enforce(trial: &mut Trial) -> bool {
    let original = trial.clone();
    let conditions = &mut trial.conditions;
    let settings = [&mut conditions.rtt_ms, &mut conditions.hold_ms]
        .into_iter()
        .chain(conditions.varied.as_mut().map(|(_, value)| value))
        .chain(&mut trial.load.rate);
    for setting in settings.filter(|it| !(0.0..=SETTING_MAX).contains(&**it)) {
        *setting = 0.0;
    }

    let has_too_many_buyers = trial.workload.is_sale() && trial.buyers() > Some(BUYERS_MAX);
    if has_too_many_buyers || trial.load.lasts_ms > Some(LASTS_MS_MAX) {
        trial.load.lasts_ms = Some(0);
    }
    *trial == original
}

/// Returns whether every number of an event is in its range.
pub(super) fn contain(Event(at, _, kind): &Event) -> bool {
    let are_units = |counts: &[i64]| counts.iter().all(|it| it.unsigned_abs() <= UNITS_MAX);
    let is_content_in_range = match *kind {
        EventKind::Call(Call { due, sent, .. }) => due.max(sent) <= *at,
        EventKind::Look { sent } => sent <= *at,
        // The database's clock gives the start of some changes, which can therefore follow their end.
        EventKind::Change(ref change) => change.sent <= TIME_NS_MAX,
        EventKind::Lock(LockStep {
            step: Step::Called { answer_by },
            ..
        }) => answer_by <= TIME_NS_MAX,
        EventKind::Write(StockWrite {
            was, became, moved, ..
        }) => are_units(&[was, became, moved]),
        EventKind::Landed { sold, oversold, .. } => are_units(&[sold, oversold]),
        EventKind::Stock { total, available } => are_units(&[total, available]),
        EventKind::Gate { left, holds } => are_units(&[left, holds]),
        EventKind::Order { units, events, .. } => {
            are_units(&[units]) && (0..=ORDER_EVENTS_MAX).contains(&events)
        }
        // Counters and the ends of leases can have any value.
        EventKind::Phase(_)
        | EventKind::Lock(_)
        | EventKind::Work(_)
        | EventKind::Required(_)
        | EventKind::Suspended { .. }
        | EventKind::Died
        | EventKind::Cell(_)
        | EventKind::Struck
        | EventKind::Healed
        | EventKind::Fault(_)
        | EventKind::End => true,
    };
    *at <= TIME_NS_MAX && is_content_in_range
}
