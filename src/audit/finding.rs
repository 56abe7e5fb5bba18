//! Groups the violations of all trials by their cause.

mod sequential;

use std::collections::{BTreeMap, BTreeSet};

use super::history::{Effect, EventKind, History, Observation, Rival};
use super::invariant::{self, Severity, Symptom, Violation};
use super::trial::{Experiment, Flow, Position, Trial};

/// A violation is confirmed once one trial has shown it this many times.
const OCCURRENCES_MIN: usize = 2;
const MISSES_MAX: usize = 3;

#[derive(Debug)]
pub(super) struct Finding<'a> {
    pub violation: Violation,
    /// A run of the trial that has shown the violation most often.
    pub example: &'a Observation,
    /// The runs of that trial, and how many of them have shown it.
    pub runs: usize,
    pub occurrences: usize,
    /// The positions of the example's flow at which it was seen.
    pub window: BTreeSet<&'a Position>,
    /// Whether its fault strikes a consumer, whose code is not that of the request.
    fails_consumer: bool,
    /// Every experiment in which it was seen.
    pub experiments: BTreeSet<Experiment>,
    /// The findings that it explains, by their symptom and experiment.
    pub explained: BTreeSet<(Symptom, Experiment)>,
}

impl Finding<'_> {
    pub(super) fn is_confirmed(&self) -> bool {
        self.occurrences >= OCCURRENCES_MIN
    }

    pub(super) fn trial(&self) -> &Trial {
        &self.example.trial
    }

    /// Returns whether it occurs while A is between two requests.
    pub(super) fn spans_requests(&self) -> bool {
        self.window.iter().any(|it| it.command.is_none())
    }

    /// Returns whether `other`, which is no more serious, is another sign of the same cause.
    fn explains(&self, other: &Self) -> bool {
        let ours = self.violation.symptom;
        let theirs = other.violation.symptom;
        if self.trial().experiment == Experiment::Walk {
            return sequential::explains(self, other);
        }
        // A bug that needs no race also shows in every race of the same flow.
        if self.trial().experiment == Experiment::Sequence {
            let flows = [
                Flow::Purchase,
                other.trial().flow,
                other.trial().rival_flow(),
            ];
            let is_related = ours.resembles(theirs)
                || (ours == Symptom::FailedStep && theirs == Symptom::ServerError);
            return is_related && flows.contains(&self.trial().flow);
        }
        if !(ours.concerns_stock() && theirs.concerns_stock()) {
            return ours == theirs;
        }
        // A check in an earlier request does not explain a counter that a race within one request corrupts.
        let is_within_request = !other.window.is_empty() && !other.spans_requests();
        if ours != theirs && self.spans_requests() && is_within_request {
            return false;
        }

        let our_experiment = self.trial().experiment;
        let their_experiment = other.trial().experiment;
        let is_same_flow = self.trial().flow == other.trial().flow;
        match (our_experiment.is_failure(), their_experiment.is_failure()) {
            (true, true) => {
                is_same_flow
                    && self.fails_consumer == other.fails_consumer
                    && (ours == theirs || !self.window.is_disjoint(&other.window))
            }
            _ if their_experiment == Experiment::Walk => false,
            (false, false) if [our_experiment, their_experiment].contains(&Experiment::Actions) => {
                is_same_flow || self.trial().flow == other.trial().rival_flow()
            }
            (false, false) if our_experiment == their_experiment => true,
            (false, false) => {
                let are_purchases = is_same_flow && self.trial().flow == Flow::Purchase;
                are_purchases
                    && (their_experiment == Experiment::Rush
                        || !self.window.is_disjoint(&other.window))
            }
            _ => false,
        }
    }
}

/// Returns one finding for each cause, with the most serious first.
pub(super) fn all(history: &History) -> Vec<Finding<'_>> {
    let mut candidates = by_experiment(history);
    // A held buyer shows more than a rush does.
    candidates.sort_by_key(|it| {
        let experiment = it.trial().experiment;
        (
            !it.is_confirmed(),
            it.violation.severity,
            experiment != Experiment::Walk,
            it.example.entries.len() * usize::from(experiment == Experiment::Walk),
            experiment != Experiment::Sequence,
            // The held action is to blame if its rival has run from start to end.
            (experiment == Experiment::Actions).then(|| !has_rival_finished(it.example)),
            experiment == Experiment::Rush,
            it.violation.symptom,
            experiment,
        )
    });

    let mut findings: Vec<Finding> = Vec::new();
    for candidate in candidates {
        let mut causes = findings
            .iter_mut()
            .filter(|it| it.violation.severity <= candidate.violation.severity);
        match causes.find(|finding| finding.explains(&candidate)) {
            Some(finding) => {
                finding
                    .explained
                    .insert((candidate.violation.symptom, candidate.trial().experiment));
                finding.experiments.extend(candidate.experiments);
            }
            None => findings.push(candidate),
        }
    }
    findings
}

/// Returns whether `trial` should run again, because it has shown something that is not confirmed.
pub(super) fn needs_repeat(history: &History, trial: &Trial) -> bool {
    // A few runs that have missed the position do not count.
    let misses = history.runs_of(trial).filter(|it| !it.is_reached).count();
    let runs = history.runs_of(trial).count() - misses.min(MISSES_MAX);
    let violations: BTreeSet<_> = history
        .runs_of(trial)
        .flat_map(|it| invariant::violations(&history.header, it))
        .collect();
    if violations.is_empty() {
        return false;
    }

    let findings = all(history);
    violations.into_iter().any(|violation| {
        let runs_max = match (violation.severity, &trial.position) {
            (Severity::Warning, _) => 2,
            (_, Some(_)) => 4,
            _ if trial.experiment == Experiment::Walk => 4,
            // Simultaneous requests meet only by chance.
            (_, None) => 12,
        };
        let is_confirmed = findings.iter().any(|it| {
            let is_same_symptom = it.violation.symptom == violation.symptom
                || (it.violation.symptom.concerns_stock()
                    && violation.symptom.concerns_stock()
                    && !it.spans_requests());
            it.is_confirmed()
                && is_same_symptom
                && it.violation.severity <= violation.severity
                && it.experiments.contains(&trial.experiment)
                && (it.trial().flow == trial.flow
                    || it.trial().walk.is_some()
                    || !violation.symptom.concerns_stock())
        });
        // Another symptom of the same experiment may have another cause.
        let stands_alone = findings
            .iter()
            .any(|it| !it.is_confirmed() && it.violation == violation && it.trial() == trial);
        (!is_confirmed || stands_alone) && runs < runs_max
    })
}

/// Returns one finding for each violation of each experiment and flow, and of each walk.
fn by_experiment(history: &History) -> Vec<Finding<'_>> {
    let mut groups: BTreeMap<_, Vec<&Observation>> = BTreeMap::new();
    for observation in history.observations.iter().filter(|it| !it.is_shrunk) {
        let Trial {
            experiment, flow, ..
        } = observation.trial;
        let fails_consumer = history.header.behavior.fails_consumer(&observation.trial);
        for violation in invariant::violations(&history.header, observation) {
            groups
                .entry((
                    violation,
                    experiment,
                    fails_consumer,
                    (flow, &observation.trial.walk),
                ))
                .or_default()
                .push(observation);
        }
    }

    let findings =
        groups
            .into_iter()
            .filter_map(|((violation, experiment, fails_consumer, _), seen)| {
                let occurrences =
                    |trial: &Trial| seen.iter().filter(|it| it.trial == *trial).count();
                let example = *seen.iter().rev().max_by_key(|it| {
                    let count = occurrences(&it.trial);
                    (
                        count >= OCCURRENCES_MIN,
                        !is_incidental(it),
                        it.trial.walk.is_some() && has_rival_finished(it),
                        count,
                    )
                })?;
                let has_exact_run = !seen.iter().all(|it| is_incidental(it));
                Some(Finding {
                    violation,
                    example,
                    fails_consumer,
                    runs: history.runs_of(&example.trial).count(),
                    occurrences: occurrences(&example.trial),
                    window: seen
                        .iter()
                        .filter(|it| !(has_exact_run && is_incidental(it)))
                        .filter_map(|it| it.trial.position.as_ref())
                        .collect(),
                    experiments: [experiment].into(),
                    explained: BTreeSet::new(),
                })
            });
    findings.collect()
}

fn has_rival_finished(observation: &Observation) -> bool {
    matches!(observation.rival, Some(Rival::Finished(_)))
}

/// Returns whether B waited for A's named lock during the hold. The two then met by chance after A's
/// release, so the position says nothing about the cause.
fn is_incidental(observation: &Observation) -> bool {
    let events = &observation.events;
    let waits_at = events.iter().position(|it| it.kind == EventKind::Blocked);
    let last_effect = events[..waits_at.unwrap_or(0)]
        .iter()
        .rev()
        .find_map(|event| event.command().filter(|it| it.touches_books))
        .map(|it| it.effect);
    last_effect == Some(Effect::Lock)
}
