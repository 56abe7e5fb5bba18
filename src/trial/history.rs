//! The history of a trial, with the queries that metrics and checks share.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use crate::definition::Trial;
use crate::journal::Answer::{self, Booked, Replayed, SoldOut};
use crate::journal::{
    Call, Cell, Change, Event, EventKind, Evidence, Phase, REST, StockWrite, Suspension,
};

/// The history of one trial: an indexed view of its journal.
#[derive(Debug)]
pub struct History<'a> {
    /// The trial's parameters.
    pub trial: &'a Trial,
    /// The events in journal order. All event indices refer to this slice.
    pub events: &'a [Event],
    /// Each phase and the index of its first event.
    phases: Vec<(Phase, usize)>,
    /// The last attempt of each purchase and its event index, by user and idempotency key.
    finals: HashMap<(&'a str, u8), (usize, &'a Call)>,
}

/// The final state of an order. See [`EventKind::Order`] for the fields.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Order<'a> {
    /// The event index.
    pub at: usize,
    pub id: &'a str,
    pub user: &'a str,
    pub state: &'a str,
    pub is_live: bool,
    pub units: i64,
    pub events: i64,
}

impl Order<'_> {
    pub(super) fn is_paid(&self) -> bool {
        self.state == "PAID"
    }
}

/// A request that deducted one unit.
pub struct Deduction<'a> {
    /// The event index.
    pub event: usize,
    pub sent: u64,
    /// When the response arrived.
    pub at: u64,
    pub order: Option<&'a str>,
}

impl<'a> History<'a> {
    /// Indexes the events of a trial.
    pub fn new(trial: &'a Trial, events: &'a [Event]) -> Self {
        let mut history = Self {
            trial,
            events,
            phases: Vec::new(),
            finals: HashMap::new(),
        };
        let phase = |(at, event): (usize, &Event)| Some((*event.2.try_as_phase_ref()?, at));
        history.phases = events.iter().enumerate().filter_map(phase).collect();
        history.finals = history
            .calls()
            .map(|(at, _, call)| ((call.user.as_str(), call.key), (at, call)))
            .collect();
        history
    }

    /// Returns whether the journal is complete and includes the final stock.
    pub fn is_whole(&self) -> bool {
        matches!(self.events.last(), Some(Event(_, _, EventKind::End))) && self.stock().is_some()
    }

    /// Returns whether the journal declares that it must contain `evidence`.
    pub(crate) fn requires(&self, evidence: Evidence) -> bool {
        self.events
            .iter()
            .any(|Event(_, _, kind)| kind.try_as_required_ref() == Some(&evidence))
    }

    /// Returns whether the journal contains any event of this kind of evidence.
    pub(crate) fn contains(&self, evidence: Evidence) -> bool {
        self.events.iter().any(|Event(_, _, kind)| match evidence {
            Evidence::Gate => matches!(kind, EventKind::Gate { .. }),
            Evidence::StockWrites => matches!(kind, EventKind::Write(_)),
            Evidence::LockEvents => matches!(kind, EventKind::Lock(_)),
        })
    }

    /// Returns whether the final state was read through the API of somebody's deployment.
    pub fn is_remote(&self) -> bool {
        self.events.iter().rev().any(|Event(_, by, _)| by == REST)
    }

    /// Returns the last value of a counter that the observer `by` recorded.
    pub(crate) fn counter(&self, by: &str, name: &str) -> Option<u64> {
        counter_samples(self.events, &[by], name).pop()
    }

    /// Returns whether a process exited unexpectedly, the run was suspended, or no event could be read.
    /// Each of these invalidates the measurements.
    pub fn is_void(&self) -> bool {
        let is_death = |Event(_, _, kind): &Event| matches!(kind, EventKind::Died);
        self.events.is_empty()
            || self.events.iter().any(is_death)
            || self.suspension(Suspension::Void).is_some()
    }

    /// Returns the longest suspension of the run that had the `wanted` effect on the trial.
    pub fn suspension(&self, wanted: Suspension) -> Option<Duration> {
        self.events
            .iter()
            .rev()
            .find_map(|Event(_, _, kind)| match *kind {
                EventKind::Suspended {
                    effect,
                    duration_ms,
                } if effect == wanted => Some(Duration::from_millis(duration_ms)),
                _ => None,
            })
    }

    /// Returns every purchase attempt with its event index and response time.
    pub fn calls(&self) -> impl Iterator<Item = (usize, u64, &'a Call)> + use<'a> {
        let events = self.events.iter().enumerate();
        events.filter_map(|(n, Event(at, _, kind))| Some((n, *at, kind.try_as_call_ref()?)))
    }

    /// Returns the purchase attempts that completed during `phase`, with their response times.
    pub(crate) fn calls_in(&self, phase: Phase) -> impl Iterator<Item = (u64, &'a Call)> + use<'a> {
        let begin = self.phases.iter().position(|(known, _)| *known == phase);
        let from = begin.map_or(self.events.len(), |n| self.phases[n].1);
        let to = begin
            .and_then(|n| self.phases.get(n + 1))
            .map_or(self.events.len(), |(_, at)| *at);
        self.calls()
            .filter(move |(n, _, _)| (from..to).contains(n))
            .map(|(_, at, call)| (at, call))
    }

    /// Returns the last attempt of each purchase with its event index, in no particular order.
    pub(crate) fn finals(&self) -> impl Iterator<Item = (usize, &'a Call)> {
        self.finals.values().copied()
    }

    /// Counts the purchase attempts with this outcome.
    pub(crate) fn answers(&self, answer: Answer) -> usize {
        self.calls()
            .filter(|(_, _, call)| call.answer == answer)
            .count()
    }

    /// Returns whether this is a slice that measures refusals instead of orders.
    pub fn is_refusal_slice(&self) -> bool {
        self.trial.workload.is_slice() && matches!(self.phases.first(), Some((Phase::Refusing, _)))
    }

    /// Returns whether a slice deducted one unit for each order that it acknowledged, and no others
    /// except for requests with an unknown outcome.
    pub(crate) fn is_slice_balanced(&self) -> bool {
        let acknowledged = self
            .finals()
            .filter(|(_, call)| call.order.is_some())
            .count() as i64;
        let possible = acknowledged..=acknowledged + self.answers(Answer::Open) as i64;
        self.stock()
            .is_some_and(|(total, available)| possible.contains(&(total - available)))
    }

    /// Returns the cancellations and expiries with their completion times.
    pub(crate) fn returns(&self) -> impl Iterator<Item = (u64, &'a Change)> {
        self.changes().filter(|(_, change)| {
            !change.is_payment() && !change.is_delivery() && !change.is_refund_due()
        })
    }

    /// Returns the responses that confirm the deduction of a unit: those to purchases or, with
    /// deduction on payment, to payments.
    pub fn deductions(&self) -> impl Iterator<Item = Deduction<'a>> {
        let is_on_payment = self.trial.deducts_on_payment();
        self.events
            .iter()
            .enumerate()
            .filter_map(move |(event, Event(at, _, kind))| {
                let (sent, order) = match kind {
                    EventKind::Call(call) if !is_on_payment && call.answer == Booked => {
                        (call.sent, call.order.as_deref())
                    }
                    EventKind::Change(change)
                        if is_on_payment && change.is_payment() && change.is_done =>
                    {
                        (change.sent, Some(change.order.as_str()))
                    }
                    _ => return None,
                };
                Some(Deduction {
                    event,
                    sent,
                    at: *at,
                    order,
                })
            })
    }

    /// Returns the [`Self::returns`] that release a unit. With deduction on payment there are none,
    /// because only unpaid orders are cancelled or expire.
    pub(super) fn releases(&self) -> impl Iterator<Item = (u64, &'a Change)> {
        self.returns().filter(|_| !self.trial.deducts_on_payment())
    }

    /// Returns the payments, cancellations, expiries and deliveries with their completion times.
    pub(super) fn changes(&self) -> impl Iterator<Item = (u64, &'a Change)> {
        self.events
            .iter()
            .filter_map(|Event(at, _, kind)| Some((*at, kind.try_as_change_ref()?)))
    }

    /// Returns the seconds from the first purchase of the selling phase until `end`.
    pub(super) fn seconds_until(&self, end: u64) -> Option<f64> {
        let start = self
            .calls_in(Phase::Selling)
            .map(|(_, call)| call.due)
            .min()?;
        Some(end.checked_sub(start)? as f64 / 1e9)
    }

    /// Returns the committed stock writes in order, with their event indices.
    pub fn writes(&self) -> impl Iterator<Item = (usize, &'a StockWrite)> + use<'a> {
        self.events
            .iter()
            .enumerate()
            .filter_map(|(n, Event(_, _, kind))| Some((n, kind.try_as_write_ref()?)))
    }

    /// Returns the fault scenario, if the trial ran one.
    pub fn cell(&self) -> Option<&'a Cell> {
        self.events
            .iter()
            .find_map(|Event(_, _, kind)| kind.try_as_cell_ref())
    }

    /// Returns the note that describes the outcome of the fault.
    pub fn fault(&self) -> Option<&'a str> {
        self.events
            .iter()
            .find_map(|Event(_, _, kind)| kind.try_as_fault_ref())
            .map(AsRef::as_ref)
    }

    /// If the fault was confirmed, returns `oversold` and `is_answer_right` of [`EventKind::Landed`].
    pub fn confirmation(&self) -> Option<(i64, bool)> {
        self.events.iter().find_map(|Event(_, _, kind)| match kind {
            EventKind::Landed {
                oversold,
                is_answer_right,
                ..
            } => Some((*oversold, *is_answer_right)),
            _ => None,
        })
    }

    /// Returns the final total and available units, summed over all SKUs.
    pub(crate) fn stock(&self) -> Option<(i64, i64)> {
        let skus = self
            .events
            .iter()
            .filter_map(|Event(_, _, kind)| match kind {
                EventKind::Stock { total, available } => Some((*total, *available)),
                _ => None,
            });
        skus.reduce(|all, sku| (all.0 + sku.0, all.1 + sku.1))
    }

    /// Returns the gate's final available units and its number of reservations without an order.
    pub(crate) fn gate(&self) -> Option<(i64, i64)> {
        self.events.iter().find_map(|Event(_, _, kind)| match kind {
            EventKind::Gate { left, holds } => Some((*left, *holds)),
            _ => None,
        })
    }

    /// Returns the final state of every order.
    pub(crate) fn orders(&self) -> impl Iterator<Item = Order<'a>> + use<'a> {
        self.events
            .iter()
            .enumerate()
            .filter_map(|(at, Event(_, _, kind))| match kind {
                EventKind::Order {
                    id,
                    user,
                    state,
                    is_live,
                    units,
                    events,
                } => Some(Order {
                    at,
                    id,
                    user,
                    state,
                    is_live: *is_live,
                    units: *units,
                    events: *events,
                }),
                _ => None,
            })
    }

    /// Returns whether any request in the selling phase received a sold-out response.
    pub fn is_sold_out(&self) -> bool {
        self.calls_in(Phase::Selling)
            .any(|(_, call)| call.answer == SoldOut)
    }

    /// Returns the start of the first purchase and the time of the last confirmation in the selling
    /// phase, if it sold out.
    fn selling_period(&self) -> Option<(u64, u64)> {
        let is_booked = |(_, call): &(u64, &Call)| matches!(call.answer, Booked | Replayed);
        let start = self
            .calls_in(Phase::Selling)
            .map(|(_, call)| call.due)
            .min()?;
        let end = self
            .calls_in(Phase::Selling)
            .filter(is_booked)
            .map(|(at, _)| at)
            .max()?;
        self.is_sold_out().then_some((start, end))
    }

    /// Returns the time that it took to sell out, or `None` if the stock did not sell out.
    pub(crate) fn selling_s(&self) -> Option<f64> {
        self.selling_period()
            .map(|(start, end)| (end - start) as f64 / 1e9)
    }

    /// Counts the distinct orders that were confirmed in the selling phase.
    pub(crate) fn booked(&self) -> f64 {
        let confirmed = self
            .calls_in(Phase::Selling)
            .filter(|(_, call)| matches!(call.answer, Booked | Replayed));
        confirmed
            .map(|(_, call)| &call.order)
            .collect::<HashSet<_>>()
            .len() as f64
    }

    /// Returns the throughput of sold-out responses after the stock has sold out.
    pub(crate) fn refused_per_s(&self) -> Option<f64> {
        let refused: Vec<_> = self
            .calls_in(Phase::Refusing)
            .filter(|(_, call)| call.answer == SoldOut)
            .collect();
        let start = refused.iter().map(|(_, call)| call.due).min()?;
        let end = refused.iter().map(|(at, _)| *at).max()?;
        Some(refused.len() as f64 / ((end - start) as f64 / 1e9)).filter(|rate| rate.is_normal())
    }

    /// Returns the latency of each purchase in the selling phase, in milliseconds from its
    /// scheduled start to its confirmation.
    ///
    /// Purchases rejected as sold out or duplicate are omitted. Other unconfirmed purchases have
    /// infinite latency.
    pub fn waits(&self) -> Vec<f64> {
        // The order is fixed, so that sums of the waits have the same last digits in every report.
        let mut waits: BTreeMap<(&str, u8), f64> = BTreeMap::new();
        for (at, call) in self.calls_in(Phase::Selling) {
            let wait = waits.entry((&call.user, call.key)).or_insert(f64::INFINITY);
            match call.answer {
                Booked | Replayed => *wait = wait.min((at - call.due) as f64 / 1e6),
                SoldOut | Answer::AlreadyBought => {
                    waits.remove(&(call.user.as_str(), call.key));
                }
                Answer::Accepted | Answer::Busy | Answer::Open | Answer::Unexpected => {}
            }
        }
        waits.into_values().collect()
    }

    /// Returns how many milliseconds behind schedule each purchase was first sent.
    pub(crate) fn late(&self) -> Vec<f64> {
        let mut sent = HashSet::new();
        let first = self
            .calls()
            .filter(|(_, _, call)| sent.insert((&call.user, call.key)));
        first
            .map(|(_, _, call)| call.sent.saturating_sub(call.due) as f64 / 1e6)
            .collect()
    }

    /// Returns the duration of `phase`, if it has completed.
    pub(crate) fn lasts_s(&self, phase: Phase) -> Option<f64> {
        let at = self.phases.iter().position(|(known, _)| *known == phase)?;
        let time = |n: usize| Some(self.events[self.phases.get(n)?.1].0);
        Some(time(at + 1)?.saturating_sub(time(at)?) as f64 / 1e9)
    }

    /// Returns how much the counter `unit` grew during `phase`, summed over the processes in
    /// `names`. An example is `cpu_us` of `redis`.
    ///
    /// Returns `None` if a sample is missing or the sum decreased.
    pub(crate) fn work(&self, phase: Phase, names: &[&str], unit: &str) -> Option<f64> {
        let at = self.phases.iter().position(|(known, _)| *known == phase)?;
        let before = at.checked_sub(1).map_or(0, |before| self.phases[before].1);
        let start = self.phases[at].1;
        let end = self.phases.get(at + 1)?.1;

        // Counters are sampled just before each phase begins.
        let initial = counter_samples(&self.events[before..start], names, unit);
        let last = counter_samples(&self.events[start..end], names, unit);
        if initial.is_empty() || initial.len() != last.len() {
            return None;
        }

        let sum = |samples: Vec<u64>| samples.into_iter().map(u128::from).sum::<u128>();
        let growth = sum(last).checked_sub(sum(initial))?;
        Some(growth as f64)
    }
}

fn counter_samples(events: &[Event], processes: &[&str], counter: &str) -> Vec<u64> {
    events
        .iter()
        .filter_map(|Event(_, by, kind)| match kind {
            EventKind::Work(counters) if processes.contains(&by.as_ref()) => {
                counters.get(counter).copied()
            }
            _ => None,
        })
        .collect()
}
