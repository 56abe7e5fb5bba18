//! The figures of a fault: what it cost while it lasted, and what was left of it.

use crate::harness::bench::figure::Part::{Count, Mean};
use crate::harness::bench::figure::{Figure, row};
use crate::harness::bench::journal::Answer::{Booked, Open, Replayed};
use crate::harness::bench::journal::{Event, Phase, What};
use crate::harness::bench::seen::Seen;

const REFUSALS: &str = "flashlock_fence_refusals_total";

#[rustfmt::skip]
pub const IMPACT: &[Figure] = &[
    row("selling_rate_during", "orders/s meanwhile",       |s| Mean(selling_rate_during(s))),
    row("recovery_ms",         "ms until the next order", |s| Mean(recovery_ms(s))),
    row("refused_by_fence",    "writes refused by the fence", |s| Count(refused_by_fence(s))),
    row("unanswered",          "purchases without an answer", |s| Count(unanswered(s))),
    row("unsold",              "units left",               |s| Count(unsold(s))),
];

/// When it struck, and when it was put right.
pub fn struck(seen: &Seen) -> Option<(u64, u64)> {
    let at = |is_it: fn(&What) -> bool| {
        seen.events
            .iter()
            .find_map(|Event(at, _, what)| is_it(what).then_some(*at))
    };
    Some((
        at(|what| matches!(what, What::Struck))?,
        at(|what| matches!(what, What::Healed))?,
    ))
}

/// Orders a second from the strike on, until the last that was booked before it was put right.
fn selling_rate_during(seen: &Seen) -> Option<f64> {
    let (struck, healed) = struck(seen)?;
    let is_during = |at: &u64| (struck..healed).contains(at);
    let booked = seen
        .calls()
        .filter(|(_, _, call)| call.answer == Booked)
        .map(|(_, at, _)| at)
        .filter(is_during);
    let (count, last) = booked.fold((0, struck + 1), |(count, last), at| {
        (count + 1, last.max(at))
    });
    Some(f64::from(count) / ((last - struck) as f64 / 1e9)).filter(|rate| rate.is_finite())
}

/// From the strike until the next answer with an order.
fn recovery_ms(seen: &Seen) -> Option<f64> {
    let (struck, _) = struck(seen)?;
    let confirmed = seen
        .calls()
        .filter(|(_, at, call)| *at > struck && matches!(call.answer, Booked | Replayed));
    confirmed
        .map(|(_, at, _)| (at - struck) as f64 / 1e6)
        .min_by(f64::total_cmp)
}

/// Of writes whose holder had lost its lock.
fn refused_by_fence(seen: &Seen) -> usize {
    let while_it_sold = [Phase::Selling, Phase::Refusing, Phase::Returning].into_iter();
    let counted = while_it_sold
        .filter_map(|phase| seen.work(phase, &["flashlock"], REFUSALS))
        .sum::<f64>();
    // The services of a fault are counted once, when all is over.
    let of_stage = seen
        .events
        .iter()
        .filter_map(|Event(_, by, what)| match what {
            What::Work(work) if by == "stage" => work.get(REFUSALS),
            _ => None,
        });
    if seen.trial.fault.is_some() {
        of_stage.sum::<u64>() as usize
    } else {
        counted as usize
    }
}

/// Purchases whose last answer leaves open whether they were booked. The rows of the database tell.
fn unanswered(seen: &Seen) -> usize {
    seen.finals()
        .filter(|(_, call)| call.answer == Open)
        .count()
}

fn unsold(seen: &Seen) -> usize {
    seen.stock()
        .map_or(0, |(_, left)| usize::try_from(left).unwrap_or_default())
}
