//! A trial's events, with the views that figures and checks share.

use std::collections::{HashMap, HashSet};

use crate::harness::bench::journal::Answer::{Booked, Replayed, SoldOut};
use crate::harness::bench::journal::{Answer, Call, Cell, Change, Event, Phase, StockWrite, What};
use crate::harness::bench::plan::Trial;

#[derive(Debug)]
pub struct Seen<'a> {
    pub trial: &'a Trial,
    pub events: &'a [Event],
    /// Where each phase begins; its events go on to the next.
    phases: Vec<(Phase, usize)>,
    /// The last answer to each purchase, by user and key, and which event it is.
    finals: HashMap<(&'a str, u8), (usize, &'a Call)>,
}

/// An order as it was found at rest.
#[derive(Debug, Clone, Copy)]
pub struct Order<'a> {
    /// Which event it is.
    pub at: usize,
    pub id: &'a str,
    pub user: &'a str,
    pub state: &'a str,
    pub is_live: bool,
    pub units: i64,
    pub events: i64,
}

impl<'a> Seen<'a> {
    pub fn new(trial: &'a Trial, events: &'a [Event]) -> Self {
        let mut seen = Self {
            trial,
            events,
            phases: Vec::new(),
            finals: HashMap::new(),
        };
        let phase = |(at, event): (usize, &Event)| Some((*event.2.try_as_phase_ref()?, at));
        seen.phases = events.iter().enumerate().filter_map(phase).collect();
        seen.finals = seen
            .calls()
            .map(|(at, _, call)| ((call.user.as_str(), call.key), (at, call)))
            .collect();
        seen
    }

    /// Whether the journal is complete, with the final state of the stock in it.
    pub fn is_whole(&self) -> bool {
        matches!(self.events.last(), Some(Event(_, _, What::End))) && self.stock().is_some()
    }

    /// Whether a server or a service ended by itself: what was measured then says nothing.
    pub fn is_void(&self) -> bool {
        self.events
            .iter()
            .any(|Event(_, _, what)| matches!(what, What::Died))
    }

    /// Each with its place among the events and the time of its answer.
    pub fn calls(&self) -> impl Iterator<Item = (usize, u64, &'a Call)> + use<'a> {
        let events = self.events.iter().enumerate();
        events.filter_map(|(n, Event(at, _, what))| Some((n, *at, what.try_as_call_ref()?)))
    }

    pub fn calls_in(&self, phase: Phase) -> impl Iterator<Item = (u64, &'a Call)> + use<'a> {
        let begin = self.phases.iter().position(|(known, _)| *known == phase);
        let from = begin.map_or(self.events.len(), |n| self.phases[n].1);
        let to = begin
            .and_then(|n| self.phases.get(n + 1))
            .map_or(self.events.len(), |(_, at)| *at);
        self.calls()
            .filter(move |(n, _, _)| (from..to).contains(n))
            .map(|(_, at, call)| (at, call))
    }

    /// The last answer to each purchase.
    pub fn finals(&self) -> impl Iterator<Item = (usize, &'a Call)> {
        self.finals.values().copied()
    }

    pub fn answers(&self, answer: Answer) -> usize {
        self.calls()
            .filter(|(_, _, call)| call.answer == answer)
            .count()
    }

    /// Changes that give a unit back.
    pub fn returns(&self) -> impl Iterator<Item = (u64, &'a Change)> {
        let changes = self
            .events
            .iter()
            .filter_map(|Event(at, _, what)| Some((*at, what.try_as_change_ref()?)));
        changes.filter(|(_, change)| change.kind != "payments")
    }

    /// Committed writes of the stock in their order, each with its place among the events.
    pub fn writes(&self) -> impl Iterator<Item = (usize, &'a StockWrite)> + use<'a> {
        self.events
            .iter()
            .enumerate()
            .filter_map(|(n, Event(_, _, what))| Some((n, what.try_as_write_ref()?)))
    }

    /// The cell of the matrix of faults that this is.
    pub fn cell(&self) -> Option<&'a Cell> {
        self.events
            .iter()
            .find_map(|Event(_, _, what)| what.try_as_cell_ref())
    }

    /// What a witness saw of the fault.
    pub fn fault(&self) -> Option<&'a str> {
        self.events
            .iter()
            .find_map(|Event(_, _, what)| what.try_as_fault_ref())
            .map(AsRef::as_ref)
    }

    /// How much a fault that landed must oversell, and whether the database said to the victim what it had to.
    pub fn landed(&self) -> Option<(i64, bool)> {
        self.events.iter().find_map(|Event(_, _, what)| match what {
            What::Landed {
                oversold,
                is_answer_right,
                ..
            } => Some((*oversold, *is_answer_right)),
            _ => None,
        })
    }

    /// Total and available units of all SKUs, as they were found at rest.
    pub fn stock(&self) -> Option<(i64, i64)> {
        let skus = self
            .events
            .iter()
            .filter_map(|Event(_, _, what)| match what {
                What::Stock { total, available } => Some((*total, *available)),
                _ => None,
            });
        skus.reduce(|all, sku| (all.0 + sku.0, all.1 + sku.1))
    }

    /// What the gate would still admit, and how many it has admitted that are not booked.
    pub fn gate(&self) -> Option<(i64, i64)> {
        self.events.iter().find_map(|Event(_, _, what)| match what {
            What::Gate { left, holds } => Some((*left, *holds)),
            _ => None,
        })
    }

    pub fn orders(&self) -> impl Iterator<Item = Order<'a>> + use<'a> {
        self.events
            .iter()
            .enumerate()
            .filter_map(|(at, Event(_, _, what))| match what {
                What::Order {
                    id,
                    user,
                    state,
                    is_live,
                    units,
                    events,
                } => {
                    let (is_live, units, events) = (*is_live, *units, *events);
                    Some(Order {
                        at,
                        id,
                        user,
                        state,
                        is_live,
                        units,
                        events,
                    })
                }
                _ => None,
            })
    }

    pub fn is_sold_out(&self) -> bool {
        self.calls_in(Phase::Selling)
            .any(|(_, call)| call.answer == SoldOut)
    }

    /// When the first buyer wanted to buy, and when the last unit of the first sale was answered.
    fn selling(&self) -> Option<(u64, u64)> {
        let is_booked = |(_, call): &(u64, &Call)| matches!(call.answer, Booked | Replayed);
        let begun = self
            .calls_in(Phase::Selling)
            .map(|(_, call)| call.due)
            .min()?;
        let ended = self
            .calls_in(Phase::Selling)
            .filter(is_booked)
            .map(|(at, _)| at)
            .max()?;
        Some((begun, ended)).filter(|_| self.is_sold_out())
    }

    /// From the first click until the last unit was sold.
    pub fn selling_s(&self) -> Option<f64> {
        self.selling()
            .map(|(begun, ended)| (ended - begun) as f64 / 1e9)
    }

    /// Orders that were confirmed while it sold.
    pub fn booked(&self) -> f64 {
        let confirmed = self
            .calls_in(Phase::Selling)
            .filter(|(_, call)| matches!(call.answer, Booked | Replayed));
        confirmed
            .map(|(_, call)| &call.order)
            .collect::<HashSet<_>>()
            .len() as f64
    }

    pub fn refused_per_s(&self) -> Option<f64> {
        let refused: Vec<_> = self
            .calls_in(Phase::Refusing)
            .filter(|(_, call)| call.answer == SoldOut)
            .collect();
        let begun = refused.iter().map(|(_, call)| call.due).min()?;
        let ended = refused.iter().map(|(at, _)| *at).max()?;
        Some(refused.len() as f64 / ((ended - begun) as f64 / 1e9)).filter(|rate| rate.is_normal())
    }

    /// How long each buyer waited, from when it was due until an answer had the order. Who never got one waited
    /// without end, unless there was none to have.
    pub fn waits(&self) -> Vec<f64> {
        let mut waits: HashMap<(&str, u8), f64> = HashMap::new();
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

    /// How much later than it was due each purchase was first sent, in milliseconds.
    pub fn late(&self) -> Vec<f64> {
        let mut seen = HashSet::new();
        let first = self
            .calls()
            .filter(|(_, _, call)| seen.insert((&call.user, call.key)));
        first
            .map(|(_, _, call)| (call.sent - call.due) as f64 / 1e6)
            .collect()
    }

    pub fn lasts_s(&self, phase: Phase) -> Option<f64> {
        let at = self.phases.iter().position(|(known, _)| *known == phase)?;
        let time = |n: usize| Some(self.events[self.phases.get(n)?.1].0);
        Some(time(at + 1)?.saturating_sub(time(at)?) as f64 / 1e9)
    }

    /// Work that all of these names did in a phase, such as `cpu_us` of `redis`. `None` if one of them does not say.
    pub fn work(&self, phase: Phase, names: &[&str], unit: &str) -> Option<f64> {
        let at = self.phases.iter().position(|(known, _)| *known == phase)?;
        let before = at.checked_sub(1).map_or(0, |before| self.phases[before].1);
        let (begun, ended) = (self.phases[at].1, self.phases.get(at + 1)?.1);
        let count = |events: &[Event]| {
            let of = |Event(_, by, what): &Event| match what {
                What::Work(work) if names.contains(&by.as_ref()) => work.get(unit).copied(),
                _ => None,
            };
            events
                .iter()
                .filter_map(of)
                .fold((0, 0), |(said, sum), count| (said + 1, sum + count))
        };
        let ((said, from), (say, to)) = (
            count(&self.events[before..begun]),
            count(&self.events[begun..ended]),
        );
        let done = (said > 0 && said == say).then_some(to)?.checked_sub(from)?;
        Some(done as f64)
    }

    /// How many units were sold by then: seconds since the first click, and units.
    pub fn sold_over_time(&self) -> Vec<(f64, f64)> {
        let Some((begun, _)) = self.selling() else {
            return Vec::new();
        };
        let booked = self
            .calls_in(Phase::Selling)
            .filter(|(_, call)| call.answer == Booked);
        let at = booked.map(|(at, _)| (at - begun) as f64 / 1e9);
        at.zip(1..)
            .map(|(s, units)| (s, f64::from(units)))
            .collect()
    }
}
