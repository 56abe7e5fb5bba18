//! What every sale promises, judged from a trial's events. Nothing here waits or asks.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use serde::Serialize;

use crate::harness::bench::holds::{holds, overtaking};
use crate::harness::bench::journal::Answer::{
    Accepted, AlreadyBought, Booked, Busy, Open, Replayed, SoldOut, Unexpected,
};
use crate::harness::bench::journal::{Call, Event, LockStep, Step, What};
use crate::harness::bench::seen::{Order, Seen};

#[derive(Debug)]
pub struct Check {
    pub id: &'static str,
    pub promise: &'static str,
    judge: fn(&Seen) -> Result<Broken, Verdict>,
}

/// From the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Ok,
    /// Nothing happened that could have broken it.
    NotTried,
    /// What would decide it is missing.
    Unknown,
    Violated,
}

#[derive(Debug, Clone, Serialize)]
pub struct Finding {
    pub verdict: Verdict,
    /// How many things break it.
    pub count: i64,
    pub says: String,
    /// The events that show it, as lines of the trial's file; a few, if there are many.
    pub lines: Vec<usize>,
}

/// How many things break a promise, in which way, and which events show it.
struct Broken(i64, String, Vec<usize>);

#[rustfmt::skip]
pub const CHECKS: &[Check] = &[
    Check { id: "S1", promise: "no more is sold than there was",         judge: oversold },
    Check { id: "S2", promise: "stock and orders agree",                 judge: off_the_books },
    Check { id: "S3", promise: "one live order per user",                judge: doubled },
    Check { id: "S4", promise: "an order that was confirmed is there",   judge: lost },
    Check { id: "S5", promise: "who was refused, or never asked, has none", judge: phantoms },
    Check { id: "S6", promise: "one event for each change of an order",  judge: events_off },
    Check { id: "S7", promise: "sold out means sold out",                judge: withheld },
    Check { id: "L3", promise: "a later holder has a higher token",      judge: misordered },
    Check { id: "L4", promise: "no write after one with a newer token",  judge: overtaken },
    Check { id: "L7", promise: "who asks for a lock is answered in time", judge: overdue },
    Check { id: "A1", promise: "every answer is in the contract",        judge: outside_contract },
];

/// A busy machine may wake a process so much later than it should.
const LATE_MAX_NS: u64 = 1_000_000_000;

/// More would not be read.
const SHOWN_MAX: usize = 6;

impl Check {
    pub fn judge(&self, seen: &Seen) -> Finding {
        let none = |verdict, says: &str| Finding {
            verdict,
            count: 0,
            says: says.to_string(),
            lines: Vec::new(),
        };
        if !seen.is_whole() {
            return none(Verdict::Unknown, "the journal is not complete");
        }
        match (self.judge)(seen) {
            Err(verdict) => none(verdict, ""),
            Ok(Broken(..=0, says, _)) => none(Verdict::Ok, &says),
            Ok(Broken(count, says, mut events)) => {
                events.truncate(SHOWN_MAX);
                // The first line of the file is the trial, and lines are counted from 1.
                let lines = events.iter().map(|event| event + 2).collect();
                Finding {
                    verdict: Verdict::Violated,
                    count,
                    says,
                    lines,
                }
            }
        }
    }
}

fn oversold(seen: &Seen) -> Result<Broken, Verdict> {
    let (total, _) = seen.stock().ok_or(Verdict::Unknown)?;
    let live: Vec<_> = seen.orders().filter(|order| order.is_live).collect();
    let sold: i64 = live.iter().map(|order| order.units).sum();
    // An order keeps its unit for sure from its answer until its buyer asks to cancel it, or it expires.
    let booked = seen.calls().filter(|(_, _, call)| call.answer == Booked);
    let mut moves: Vec<(u64, i64, usize)> = booked.map(|(n, at, _)| (at, 1, n)).collect();
    moves.extend(seen.returns().map(|(_, change)| (change.sent, -1, 0)));
    moves.sort_unstable();
    let (mut held, mut held_max, mut beyond) = (0, 0, Vec::new());
    for (_, units, event) in moves {
        held += units;
        if held > total && held > held_max {
            beyond.push(event);
        }
        held_max = held_max.max(held);
    }
    let mut says = format!("{} units were sold at once, of {total}", sold.max(held_max));
    // Where the writes of the stock were seen, one that had not seen those before it says more.
    if let Some((why, writes)) = overwritten(seen) {
        says = format!("{says}: {why}");
        beyond = writes;
    }
    Ok(Broken(sold.max(held_max) - total, says, beyond))
}

/// The first write that left more than it should have, with those that it did not see.
fn overwritten(seen: &Seen) -> Option<(String, Vec<usize>)> {
    let writes: Vec<_> = seen.writes().collect();
    let n = writes
        .iter()
        .position(|(_, write)| write.became > write.was + write.moved)?;
    let (at, write) = writes[n];
    let mut lost = write.became - write.was - write.moved;
    let mut unseen: Vec<_> = writes[..n]
        .iter()
        .rev()
        .take_while(|(_, before)| {
            let is_lost = lost > 0;
            lost += before.moved;
            is_lost
        })
        .collect();
    unseen.reverse();
    let buyers = some_of(unseen.iter().map(|(_, before)| &before.buyers));
    let says = format!(
        "{} left {} where {} were left, as if {buyers} had not bought",
        write.buyers, write.became, write.was
    );
    Some((
        says,
        unseen.into_iter().map(|(at, _)| *at).chain([at]).collect(),
    ))
}

fn misordered(seen: &Seen) -> Result<Broken, Verdict> {
    let holds = holds(seen);
    if holds.iter().all(|hold| hold.token.is_none()) {
        return Err(Verdict::NotTried);
    }
    let late = overtaking(&holds);
    let is_late = |Event(at, _, what): &Event| {
        matches!(what, What::Lock(_)) && late.iter().any(|hold| hold.granted == *at)
    };
    let says = format!(
        "{} holders had no higher token than one before them",
        late.len()
    );
    Ok(Broken(
        late.len() as i64,
        says,
        (0..seen.events.len())
            .filter(|n| is_late(&seen.events[*n]))
            .collect(),
    ))
}

/// L4, by the order in which the store accepted its writes.
fn overtaken(seen: &Seen) -> Result<Broken, Verdict> {
    let mut highest: Option<([i64; 2], usize)> = None;
    let (mut count, mut events) = (0, Vec::new());
    for (at, write) in seen.writes() {
        match highest {
            Some((fence, earlier)) if write.fence < fence => {
                count += 1;
                events.extend([earlier, at]);
            }
            _ => highest = Some((write.fence, at)),
        }
    }
    if highest.is_none_or(|(fence, _)| fence == [0, 0]) {
        return Err(Verdict::NotTried);
    }
    Ok(Broken(
        count,
        format!("{count} writes had an older token than one before them"),
        events,
    ))
}

/// L7. A call without an answer is late if its process has written something after the deadline: who was killed owes none.
fn overdue(seen: &Seen) -> Result<Broken, Verdict> {
    let (mut calls, mut returned, mut last) = (Vec::new(), HashMap::new(), HashMap::new());
    for (n, Event(at, by, what)) in seen.events.iter().enumerate() {
        let What::Lock(LockStep { owner, step, .. }) = what else {
            continue;
        };
        last.insert(by, *at);
        match step {
            Step::Called { answer_by } => calls.push((n, by, owner, answer_by + LATE_MAX_NS)),
            Step::Returned => drop(returned.insert(owner, *at)),
            Step::Asked
            | Step::Granted { .. }
            | Step::Renewed { .. }
            | Step::Lost
            | Step::Released => {}
        }
    }
    if calls.is_empty() {
        return Err(Verdict::NotTried);
    }
    calls.retain(|(_, by, owner, due)| returned.get(owner).unwrap_or(&last[by]) > due);
    let says = format!("{} had no answer by their deadline", calls.len());
    Ok(Broken(
        calls.len() as i64,
        says,
        calls.into_iter().map(|(n, ..)| n).collect(),
    ))
}

fn off_the_books(seen: &Seen) -> Result<Broken, Verdict> {
    let (total, available) = seen.stock().ok_or(Verdict::Unknown)?;
    let sold: i64 = seen
        .orders()
        .filter(|order| order.is_live)
        .map(|order| order.units)
        .sum();
    let stock = seen
        .events
        .iter()
        .position(|Event(_, _, what)| matches!(what, What::Stock { .. }));
    let mut off = (total - available - sold).abs();
    let mut says = format!("{available} of {total} are left, and live orders have {sold}");
    if let Some((left, holds)) = seen.gate() {
        off += (available - left).abs() + holds;
        says += &format!("; the gate has {left} left, and {holds} that are not booked");
    }
    Ok(Broken(off, says, stock.into_iter().collect()))
}

fn doubled(seen: &Seen) -> Result<Broken, Verdict> {
    let mut orders: HashMap<&str, Vec<usize>> = HashMap::new();
    for order in seen.orders().filter(|order| order.is_live) {
        orders.entry(order.user).or_default().push(order.at);
    }
    orders.retain(|_, orders| orders.len() > 1);
    if orders.is_empty() && !seen.finals().any(|(_, call)| call.key > 0) {
        return Err(Verdict::NotTried);
    }
    let says = format!("{} have several live orders", some_of(orders.keys()));
    Ok(Broken(
        orders.len() as i64,
        says,
        orders.into_values().flatten().collect(),
    ))
}

fn lost(seen: &Seen) -> Result<Broken, Verdict> {
    let orders: HashMap<_, _> = seen.orders().map(|order| (order.id, order)).collect();
    let returned: BTreeSet<_> = seen
        .returns()
        .map(|(_, change)| change.order.as_str())
        .collect();
    let is_there = |call: &Call| {
        // An order is answered as `activity.purchase`, and stored by its purchase.
        let id = call.order.as_deref().unwrap_or_default();
        let order = id
            .split_once('.')
            .and_then(|(_, purchase)| orders.get(purchase));
        let is_right =
            |order: &&Order| order.user == call.user && (order.is_live || returned.contains(id));
        order
            .filter(is_right)
            .is_some_and(|order| !order.is_live || order.units == 1)
    };
    let confirmed = seen
        .calls()
        .filter(|(_, _, call)| matches!(call.answer, Booked | Replayed));
    let mut lost: Vec<_> = confirmed
        .filter(|(_, _, call)| !is_there(call))
        .map(|(event, _, call)| (event, call))
        .collect();
    // Who has bought before has an order, even if it has ended since.
    let users: BTreeSet<_> = seen.orders().map(|order| order.user).collect();
    lost.extend(
        seen.finals().filter(|(_, call)| {
            call.answer == AlreadyBought && !users.contains(call.user.as_str())
        }),
    );
    let says = format!(
        "{} were answered with an order that is not there, not theirs, or not what they asked for",
        some_of(lost.iter().map(|(_, call)| &call.user))
    );
    Ok(Broken(
        lost.len() as i64,
        says,
        lost.iter().map(|(event, _)| *event).collect(),
    ))
}

fn phantoms(seen: &Seen) -> Result<Broken, Verdict> {
    // Orders that were confirmed, and users with a purchase that got no answer: it may have been booked.
    // "Busy" says that it was not, unless an answer before it was lost.
    let (mut known, mut lost) = (HashSet::new(), HashSet::new());
    for (_, _, call) in seen.calls() {
        let id = call.order.as_deref().and_then(|id| id.split_once('.'));
        match call.answer {
            Booked | Replayed => {
                known.insert((call.user.as_str(), id.map_or("", |(_, purchase)| purchase)));
            }
            Open => drop(lost.insert((call.user.as_str(), call.key))),
            Accepted | SoldOut | AlreadyBought | Busy | Unexpected => {}
        }
    }
    let is_open = |call: &Call| {
        matches!(call.answer, Open | Busy) && lost.contains(&(call.user.as_str(), call.key))
    };
    let open: HashSet<_> = seen
        .finals()
        .filter(|(_, call)| is_open(call))
        .map(|(_, call)| call.user.as_str())
        .collect();
    let is_phantom = |order: &Order| {
        order.is_live && !known.contains(&(order.user, order.id)) && !open.contains(order.user)
    };
    let phantoms: Vec<_> = seen.orders().filter(is_phantom).collect();
    let says = format!(
        "{} have an order all the same",
        some_of(phantoms.iter().map(|order| order.user))
    );
    Ok(Broken(
        phantoms.len() as i64,
        says,
        phantoms.iter().map(|order| order.at).collect(),
    ))
}

fn events_off(seen: &Seen) -> Result<Broken, Verdict> {
    let is_off = |order: &Order| {
        let changes = match order.state {
            "PENDING_PAYMENT" | "REJECTED" => 1,
            _ => 2,
        };
        order.events != changes
    };
    let off: Vec<_> = seen.orders().filter(is_off).collect();
    let says = format!(
        "orders of {} have more or fewer",
        some_of(off.iter().map(|order| order.user))
    );
    Ok(Broken(
        off.len() as i64,
        says,
        off.iter().map(|order| order.at).collect(),
    ))
}

/// Who is refused while nothing comes back can get nothing, and nor can those who come later. In the end, when
/// what came back was sold and a buyer was refused again, nothing may be left but what has come back since.
fn withheld(seen: &Seen) -> Result<Broken, Verdict> {
    let (_, left) = seen.stock().ok_or(Verdict::Unknown)?;
    if seen.orders().next().is_none() && seen.calls().next().is_some() {
        return Ok(Broken(
            left.max(1),
            format!("nothing was sold, and {left} are left"),
            Vec::new(),
        ));
    }
    // There was more than anybody wanted, or one SKU was sold out and another was not.
    if seen.trial.lasts_ms.is_some() || seen.trial.skus > 1 {
        return Err(Verdict::NotTried);
    }
    let refused = || seen.calls().filter(|(_, _, call)| call.answer == SoldOut);
    // No buyer was refused: the sale was slow, not wrong.
    let (refusal, refused_at, _) = refused()
        .min_by_key(|(_, at, _)| *at)
        .ok_or(Verdict::Unknown)?;
    let last = refused()
        .map(|(_, _, call)| call.sent)
        .max()
        .unwrap_or_default();
    let back = seen.returns().filter(|(at, _)| *at > last).count() as i64;
    let back_at = seen
        .returns()
        .map(|(_, change)| change.sent)
        .min()
        .unwrap_or(u64::MAX);
    // Who came before and got no answer may have had the unit all the time.
    let came = |call: &Call| (call.user.clone(), call.key);
    let is_earlier = |call: &Call| call.answer == Open && call.sent <= refused_at;
    let earlier: HashSet<_> = seen
        .calls()
        .filter(|(_, _, call)| is_earlier(call))
        .map(|(_, _, call)| came(call))
        .collect();
    let is_later = |(_, at, call): &(usize, u64, &Call)| {
        call.answer == Booked
            && call.sent > refused_at
            && *at < back_at
            && !earlier.contains(&came(call))
    };
    let mut events: Vec<_> = seen
        .calls()
        .filter(is_later)
        .map(|(event, _, _)| event)
        .collect();
    let left = (left - back).max(0);
    let says = format!(
        "{} got one though they came after a refusal, and {left} are left",
        events.len()
    );
    let count = events.len() as i64 + left;
    events.insert(0, refusal);
    Ok(Broken(count, says, events))
}

fn outside_contract(seen: &Seen) -> Result<Broken, Verdict> {
    let answers = seen
        .calls()
        .filter(|(_, _, call)| call.answer == Unexpected);
    let events: Vec<_> = answers.map(|(event, _, _)| event).collect();
    Ok(Broken(
        events.len() as i64,
        format!("{} answers are not", events.len()),
        events,
    ))
}

/// The first names, and how many more there are.
fn some_of(names: impl IntoIterator<Item = impl ToString>) -> String {
    let names: Vec<_> = names.into_iter().map(|name| name.to_string()).collect();
    let more = names.len().saturating_sub(SHOWN_MAX);
    let shown = names[..names.len() - more].join(", ");
    if more > 0 {
        format!("{shown} and {more} more")
    } else {
        shown
    }
}

/// The worst of what several trials say, check by check.
pub fn worst<'a>(trials: impl Iterator<Item = &'a Seen<'a>>) -> BTreeMap<&'static str, Finding> {
    let mut worst: BTreeMap<&'static str, Finding> = BTreeMap::new();
    for seen in trials {
        for check in CHECKS {
            let finding = check.judge(seen);
            let is_worse =
                |known: &Finding| (finding.verdict, finding.count) > (known.verdict, known.count);
            if worst.get(check.id).is_none_or(is_worse) {
                worst.insert(check.id, finding);
            }
        }
    }
    worst
}
