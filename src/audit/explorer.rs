//! Looks for the bugs that need no race, and finds the states in which actions can be raced.
//!
//! This is stateful property-based testing, as in Hypothesis: [`generator`] draws sequences of moves,
//! the ledger checks them, and [`shrink`] reduces one that fails.

mod corpus;
mod generator;
mod pairs;
mod shrink;
mod survey;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use self::generator::{Feature, Generator};
pub(super) use self::survey::Survey;
use super::history::{Header, Observation};
use super::interpreter::{self, Pace};
use super::invariant::{self, Symptom, Violation};
use super::testbed::Testbed;
use super::trial::{Flow, Trial, Walk};

/// The orders that all walks may place on a running deployment.
pub(super) const ORDERS_MAX: usize = 200;
/// One walk rarely places more.
const WALK_ORDERS_MAX: usize = 40;
/// No new search starts after this part of the time or the orders. The rest is for shrinking.
const SEARCH_SHARE: f64 = 0.75;
/// The further runs in which a violation must show again.
const REPEATS_MAX: usize = 3;
const SHRINK_PATIENCE_MIN: Duration = Duration::from_millis(60);

pub(super) struct Explorer<'a> {
    testbed: &'a Testbed,
    header: &'a Header,
    pace: Pace,
    started: Instant,
    budget: Duration,
    /// The orders that were left at the start, if their number is limited.
    orders_at_start: Option<usize>,
    /// What random walks avoid, so that a known bug does not end each of them.
    banned: BTreeSet<Feature>,
    has_seen_server_error: bool,
    has_failed: bool,
    pub observations: Vec<Observation>,
    /// The actions that only the operator's own process accepts, with the other one's response.
    pub one_process_actions: BTreeMap<Flow, String>,
}

impl<'a> Explorer<'a> {
    /// `budget` does not include the waits for wrong books to recover. `deadline` does.
    pub(super) fn new(
        testbed: &'a Testbed,
        header: &'a Header,
        budget: Duration,
        deadline: Instant,
    ) -> Self {
        Self {
            testbed,
            header,
            pace: Pace::new(testbed, deadline),
            started: Instant::now(),
            budget,
            orders_at_start: testbed.orders_left.get(),
            banned: BTreeSet::new(),
            has_seen_server_error: false,
            has_failed: false,
            observations: Vec::new(),
            one_process_actions: BTreeMap::new(),
        }
    }

    pub(super) async fn walk_randomly(&mut self, seed: u64) {
        let mut generator = Generator::new(&self.testbed.file, self.testbed.flows(), seed);
        self.observations
            .iter()
            .for_each(|it| generator.corpus.learn(&it.entries));
        while self.has_room(SEARCH_SHARE)
            && let Some(walk) = generator.next_walk(&self.banned)
        {
            if let Some(observation) = self.test(walk, None).await {
                generator.corpus.learn(&observation.entries);
            }
        }
    }

    /// Returns whether less than `share` of the time and of the orders has been used.
    fn has_room(&self, share: f64) -> bool {
        let orders = self
            .orders_at_start
            .zip(self.testbed.orders_left.get())
            .map_or(0, |(start, left)| start.saturating_sub(left));
        !self.has_failed
            && Instant::now() < self.time_at(share)
            && ((orders + WALK_ORDERS_MAX) as f64) < ORDERS_MAX as f64 * share
    }

    fn time_at(&self, share: f64) -> Instant {
        self.pace
            .deadline
            .min(self.started + self.budget.mul_f64(share))
    }

    /// Runs a walk, and shrinks it if it fails. Returns its observation if the books have added up.
    async fn test(&mut self, walk: Walk, traced_move: Option<usize>) -> Option<Observation> {
        let pace = Pace {
            last_move: self.time_at(SEARCH_SHARE),
            traced_move,
            ..self.pace
        };
        let mut observation = self.run(&walk, pace).await;
        if observation.doubt.is_some() && !observation.is_cut_short {
            observation = self.run(&walk, self.pace).await;
        }
        self.has_failed = observation.doubt.is_some();

        let violation = self.worst(&observation);
        let is_sound = observation.is_decided()
            && violation.is_none_or(|it| it.symptom == Symptom::ServerError);
        let is_known = is_sound && self.has_seen_server_error;
        self.observations.push(observation.clone());
        if let Some(violation) = violation.filter(|_| !is_known && !self.has_failed) {
            self.investigate(&observation, violation).await;
        }
        is_sound.then_some(observation)
    }

    async fn run(&mut self, walk: &Walk, pace: Pace) -> Observation {
        let observation = interpreter::run(
            self.testbed,
            self.header,
            &Trial::of_walk(walk.clone(), None),
            pace,
        )
        .await;
        if observation.doubt.is_some() {
            // A request may still be running. If the restart fails, so does the next run.
            let _restarted = timeout_at(pace.deadline, self.testbed.restart()).await;
        } else if pace.patience == self.pace.patience && self.worst(&observation).is_some() {
            self.started +=
                Duration::from_millis(observation.entries.last().map_or(0, |it| it.settled_ms));
        }
        observation
    }

    fn worst(&self, observation: &Observation) -> Option<Violation> {
        invariant::violations(self.header, observation)
            .into_iter()
            .min()
    }

    /// Shrinks the last observation, and repeats its shortest walk, or else the original one.
    async fn investigate(&mut self, original: &Observation, violation: Violation) {
        let index = self.observations.len() - 1;
        let shortest = self.shrink(original, violation).await;
        let is_shrunk = shortest.trial != original.trial && self.confirm(&shortest).await;
        let example = if is_shrunk {
            self.observations[index].is_shrunk = true;
            self.observations.push(shortest.clone());
            &shortest
        } else {
            self.observations[index].may_shrink_further =
                shortest.may_shrink_further || shortest.trial != original.trial;
            self.confirm(original).await;
            original
        };
        if violation.symptom == Symptom::ServerError {
            self.has_seen_server_error = true;
        } else {
            self.banned.insert(Feature::to_avoid(&example.entries));
        }
    }

    /// Returns whether the violation of `example` shows again, with the full time for recovery.
    async fn confirm(&mut self, example: &Observation) -> bool {
        let Some(walk) = &example.trial.walk else {
            return false;
        };
        for _ in 0..REPEATS_MAX {
            let mut again = self.run(walk, self.pace).await;
            again.may_shrink_further = example.may_shrink_further;
            let is_same = self.worst(&again) == self.worst(example);
            self.observations.push(again);
            if is_same || !self.has_room(1.0) {
                return is_same;
            }
        }
        false
    }

    /// Returns the run of the shortest walk that fails as badly as `original`.
    async fn shrink(&mut self, original: &Observation, violation: Violation) -> Observation {
        let pace = Pace {
            patience: self.short_patience(),
            last_move: self.time_at(1.0),
            ..self.pace
        };
        let is_as_bad = |other: Violation| {
            other.severity <= violation.severity
                && (other.symptom == Symptom::ServerError)
                    == (violation.symptom == Symptom::ServerError)
        };
        let mut best = original.clone();
        let mut tried = BTreeSet::from_iter(original.trial.walk.clone());
        while let Some(candidate) = shrink::candidates(&best)
            .into_iter()
            .find(|it| !tried.contains(it))
        {
            if !self.has_room(1.0) {
                best.may_shrink_further = true;
                break;
            }
            let observation = self.run(&candidate, pace).await;
            let is_simpler = shrink::refusals(&observation) <= shrink::refusals(&best)
                || observation.entries.len() < best.entries.len();
            if self.worst(&observation).is_some_and(is_as_bad)
                && is_simpler
                && !observation.is_cut_short
            {
                best = observation;
            }
            tried.insert(candidate);
        }
        best
    }

    /// Returns twice the longest time that correct books have taken to settle.
    fn short_patience(&self) -> Duration {
        let entries = self.observations.iter().flat_map(|it| &it.entries);
        let waits = entries
            .map(|it| Duration::from_millis(it.settled_ms))
            .filter(|it| *it < self.pace.patience);
        self.pace
            .patience
            .min(SHRINK_PATIENCE_MIN + waits.max().unwrap_or_default() * 2)
    }
}
