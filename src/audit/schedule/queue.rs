//! Chooses the next trial by its likelihood of a new finding per second.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::experiment::places::Priority;
use crate::trial::{Experiment, Flow, Trial};

/// A trial starts only if there is time for this many of average length, to confirm what it finds.
const RESERVED_RUNS: u32 = 3;
/// The neighbors of a trial with a violation probably show the same one, so it counts as this many tries.
const TRIES_PER_VIOLATION: u32 = 4;

pub(crate) struct Planned {
    pub trial: Trial,
    pub priority: Priority,
}

pub(crate) struct Queue {
    waiting: Vec<Planned>,
    efforts: BTreeMap<Experiment, Effort>,
    reserve_max: Duration,
}

/// What one experiment has cost so far.
#[derive(Default)]
struct Effort {
    trials: u32,
    /// Each try makes a new finding in the same flow less likely.
    tries: BTreeMap<Flow, u32>,
    total: Duration,
    longest: Duration,
}

impl From<Trial> for Planned {
    fn from(trial: Trial) -> Self {
        Self {
            trial,
            priority: Priority::default(),
        }
    }
}

impl Queue {
    pub(crate) fn new(waiting: Vec<Planned>, time_max: Duration) -> Self {
        Self {
            waiting,
            efforts: BTreeMap::new(),
            reserve_max: time_max / 4,
        }
    }

    /// Removes the next trial that fits into the `remaining` time. Each experiment runs once before any
    /// runs twice, and those that restart a process are the last to start.
    pub(crate) fn pop(&mut self, remaining: Duration) -> Option<Trial> {
        let fitting = self
            .waiting
            .iter()
            .enumerate()
            .filter(|(_, it)| self.reserve(it.trial.experiment) < remaining);
        let (index, _) = fitting.min_by_key(|(_, it)| {
            let experiment = it.trial.experiment;
            let effort = self.efforts.get(&experiment);
            let likelihood = experiment.definition().weight * it.priority.weight();
            let cost = effort.map(|effort| {
                (effort.mean() * (effort.tries_like(&it.trial) + 1)).div_f64(likelihood)
            });
            (cost, experiment.restarts_process())
        })?;
        Some(self.waiting.remove(index).trial)
    }

    /// Notes that one run of a trial has taken `duration`.
    pub(crate) fn record(&mut self, trial: &Trial, duration: Duration, has_violation: bool) {
        let effort = self.efforts.entry(trial.experiment).or_default();
        effort.trials += 1;
        *effort.tries.entry(trial.flow).or_default() += if has_violation {
            TRIES_PER_VIOLATION
        } else {
            1
        };
        effort.total += duration;
        effort.longest = effort.longest.max(duration);
    }

    fn reserve(&self, experiment: Experiment) -> Duration {
        let reserve = |it: &Effort| it.longest.max(it.mean() * RESERVED_RUNS);
        let own = self.efforts.get(&experiment).map(reserve);
        own.or_else(|| self.efforts.values().map(reserve).min())
            .unwrap_or_default()
            .min(self.reserve_max)
    }
}

impl Effort {
    /// Actions are many and restarts are slow, so the flows of each share one count.
    fn tries_like(&self, trial: &Trial) -> u32 {
        if trial.experiment == Experiment::Actions || trial.experiment.restarts_process() {
            self.tries.values().sum()
        } else {
            self.tries.get(&trial.flow).copied().unwrap_or(0)
        }
    }

    fn mean(&self) -> Duration {
        self.total / self.trials
    }
}

#[cfg(test)]
mod tests {
    use super::Experiment::{DoubleClick, Interleaving, Kill};
    use super::*;

    /// Returns the order of 30 trials of each experiment, of which a kill takes 34 s and any other 1 s.
    fn order(time_max_s: u64) -> Vec<Experiment> {
        let trials = [Kill, Interleaving, DoubleClick]
            .repeat(30)
            .into_iter()
            .map(|it| Trial::new(it, Flow::Purchase, None).into());
        let mut remaining = Duration::from_secs(time_max_s);
        let mut queue = Queue::new(trials.collect(), remaining);
        let mut order = Vec::new();
        while let Some(trial @ Trial { experiment, .. }) = queue.pop(remaining) {
            let duration = Duration::from_secs(if experiment == Kill { 34 } else { 1 });
            queue.record(&trial, duration, false);
            remaining = remaining.saturating_sub(duration);
            order.push(experiment);
        }
        order
    }

    #[test]
    fn each_experiment_runs_once_and_further_slow_restarts_come_last() {
        let order = order(9000);
        assert_eq!(order[..3], [Interleaving, DoubleClick, Kill]);
        assert_eq!(order[61..], [Kill; 29]);
    }

    #[test]
    fn quick_trials_use_the_time_that_is_too_short_for_a_slow_one() {
        assert_eq!(order(80).len(), 1 + (80 - 34 - 3));
    }
}
