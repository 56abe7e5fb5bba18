//! Traces a crash or an error back to the fault of an earlier trial, whose effect has come late.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::Runner;
use crate::health;
use crate::history::{Observation, Role};
use crate::invariant::{self, Symptom};
use crate::trial::{Experiment, Trial};

const SUSPECTS_MAX: usize = 4;
/// The bounds of the time for which the shop is watched after a repeated fault.
const WATCH_MIN: Duration = Duration::from_secs(2);
const WATCH_MAX: Duration = Duration::from_secs(15);

#[derive(Default)]
pub(super) struct Blame {
    /// The faults that running processes may have met, and when their trials started.
    faults: Vec<(Trial, Instant)>,
    /// The symptoms whose cause has been sought, and whether it was an earlier fault.
    is_late_effect: BTreeMap<Symptom, bool>,
}

impl Runner<'_> {
    /// Runs `trial`. A breakdown counts against it, unless it passes after a restart and an earlier fault breaks
    /// the shop again.
    pub(super) async fn run_unspoiled(&mut self, trial: &Trial) -> io::Result<Observation> {
        if self
            .testbed
            .deployment
            .iter()
            .all(|it| it.faulted.borrow().is_empty())
        {
            self.blame.faults.clear();
        }
        let mut started = Instant::now();
        let mut observation = self.run_once(trial).await;
        if let Some(symptom) = self
            .breakdown(&observation)
            .filter(|it| self.may_be_late_effect(trial, *it))
        {
            observation = self.repeat_after_repair(observation, symptom).await?;
            started = Instant::now() - Duration::from_secs_f64(observation.duration_s);
        }
        self.blame.faults.extend(
            trial
                .experiment
                .is_failure()
                .then(|| (trial.clone(), started)),
        );
        Ok(observation)
    }

    /// A symptom that the shop is known to show immediately is not worth a restart.
    fn may_be_late_effect(&self, trial: &Trial, symptom: Symptom) -> bool {
        let is_usual = self.writer.history.observations.iter().any(|it| {
            it.trial.experiment.is_failure() == trial.experiment.is_failure()
                && !it.follows_faults
                && self.breakdown(it) == Some(symptom)
        });
        !self.blame.faults.is_empty()
            && self.can_continue()
            && (!is_usual || self.blame.is_late_effect.get(&symptom) == Some(&true))
    }

    /// Returns the second run. Stores `first` unless an earlier fault explains it.
    async fn repeat_after_repair(
        &mut self,
        mut first: Observation,
        symptom: Symptom,
    ) -> io::Result<Observation> {
        let suspects = self.take_suspects(symptom);
        self.repair().await;
        let second = self.run_once(&first.trial).await;

        first.follows_faults = self.breakdown(&second) != Some(symptom);
        if first.follows_faults && !self.blame.is_late_effect.contains_key(&symptom) {
            // The second run may have left a fault of its own.
            self.repair().await;
            let is_found = self.find_cause(suspects).await?;
            self.blame.is_late_effect.insert(symptom, is_found);
        }
        // No fault excuses an oversell.
        let has_oversold = self.symptoms(&first).any(|it| it == Symptom::Oversold);
        if has_oversold || !(first.follows_faults && self.blame.is_late_effect[&symptom]) {
            self.store(first)?;
        } else if invariant::of_books(&self.writer.history.header, &first).is_some() {
            first.doubt = Some("an earlier fault had broken the shop".to_string());
            self.writer.add_spoiled(first)?;
        }
        Ok(second)
    }

    /// Returns the likeliest faults, each with the time that its effect would have taken. A process may exit
    /// after a timeout, while a broken connection fails as soon as it is used.
    fn take_suspects(&mut self, symptom: Symptom) -> Vec<(Trial, Duration)> {
        let behavior = &self.writer.history.header.behavior;
        let mut faults = std::mem::take(&mut self.blame.faults);
        let now = Instant::now();
        faults.sort_by_key(|(trial, at)| {
            let closes_connection = trial.experiment == Experiment::LostReply
                || behavior
                    .site_of(trial)
                    .is_some_and(|it| matches!(it.role, Role::Commit | Role::Publish));
            (
                (now - *at).max(WATCH_MAX),
                trial.experiment.restarts_process(),
                !closes_connection,
            )
        });
        let watch_max = if symptom == Symptom::Crash {
            WATCH_MAX
        } else {
            WATCH_MIN
        };
        faults
            .into_iter()
            .take(SUSPECTS_MAX)
            .map(|(trial, at)| (trial, watch_max.min(now - at + WATCH_MIN)))
            .collect()
    }

    /// Returns whether one of `suspects` breaks the shop, and stores two runs of that one.
    async fn find_cause(&mut self, suspects: Vec<(Trial, Duration)>) -> io::Result<bool> {
        for (suspect, watch) in suspects {
            if !self.can_continue() {
                break;
            }
            let observation = self.run_and_watch(&suspect, watch).await;
            if self.breakdown(&observation).is_some() {
                self.store(observation)?;
                let confirmation = self.run_and_watch(&suspect, watch).await;
                return self.store(confirmation).map(|()| true);
            }
        }
        Ok(false)
    }

    async fn repair(&self) {
        let repair = health::repair(self.testbed, &self.writer.history.header.behavior);
        let _next_run_fails_too = timeout_at(self.pace.deadline, repair).await;
    }

    fn symptoms(&self, observation: &Observation) -> impl Iterator<Item = Symptom> {
        invariant::violations(&self.writer.history.header, observation)
            .into_iter()
            .map(|it| it.symptom)
    }

    fn breakdown(&self, observation: &Observation) -> Option<Symptom> {
        self.symptoms(observation).find(|it| {
            matches!(
                it,
                Symptom::Crash | Symptom::ServerError | Symptom::NoRecovery
            )
        })
    }
}
