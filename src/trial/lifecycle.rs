//! The lifecycle of a trial: start a topology, run the load, inject and confirm, settle, and read
//! everything. The checks then judge its journal.
//!
//! [`Scenario::run`] takes one trial through these steps, with a timeout and retries. A comparison
//! and the demo run many trials between [`Testbed::start`] and [`Testbed::finish`], which are the
//! same first and last steps.

use std::path::PathBuf;
use std::time::Duration;
use std::{io, slice};

use flashlock_lab::{LabError, READY_TIMEOUT};
use tokio::time::timeout;

use crate::definition::Trial;
use crate::journal::{Cell, Event, EventKind, Journal, Suspension, now};
use crate::record::Record;
use crate::suspension::Watch;
use crate::testbed::Testbed;

/// The observer of what the harness itself does. Stored journals contain this name.
pub const HARNESS: &str = "stage";
/// The start of the note in the journal of a scenario that could not be run.
pub const FAILURE_PREFIX: &str = "could not run: ";
/// The time limit for starting or repairing a testbed. It leaves a server time to report why it
/// did not start.
const START_TIMEOUT: Duration = READY_TIMEOUT.saturating_add(Duration::from_secs(60));
/// Scenarios share a busy machine, and their times are measured in seconds.
const SUSPENSION_MAX: Duration = Duration::from_secs(1);

/// One trial with a testbed to itself.
pub struct Scenario {
    pub trial: Trial,
    /// The name and expected outcome, if the trial is a cell of a fault matrix.
    pub prediction: Option<Cell>,
    /// How often to try until the fault is confirmed. On a busy machine, a fault can miss.
    pub attempts_max: u32,
    /// The time limit of one attempt, once its testbed is ready.
    pub timeout: Duration,
    /// The journal of the last attempt. Those of earlier attempts are written beside it.
    pub file: PathBuf,
}

/// The steps in which scenarios differ.
#[expect(async_fn_in_trait, reason = "no caller needs the futures to be `Send`")]
pub trait Experiment {
    /// Starts a testbed, or repairs the one that an earlier attempt has used.
    async fn prepare(&mut self) -> Result<Testbed, LabError>;

    /// Runs the load on the open activity. If it injects a fault, returns what was observed of it.
    async fn run(&mut self, record: &Record) -> Result<Option<Observation>, LabError>;
}

/// An observation of a fault that does not rely on the process under test.
pub struct Observation {
    /// The state of the fault's target before the injection.
    pub before: String,
    /// The same state during the fault.
    pub after: String,
    /// `None` if the fault missed the requests that it was meant to hit.
    pub effect: Option<Effect>,
    /// A description of the outcome, for the report.
    pub note: String,
    at: u64,
}

/// What a fault did to the load. See [`EventKind::Landed`] for the fields.
#[derive(Default)]
pub struct Effect {
    pub sold: i64,
    pub waiting: i64,
    pub oversold: i64,
    pub is_unexpected: bool,
}

/// How an attempt ended.
pub enum Ending {
    /// The journal is complete, and the fault, if any, was confirmed.
    Conclusive,
    /// The journal is complete, but the fault was not confirmed.
    Unconfirmed,
    /// The journal lacks the final state, so its verdicts are unknown.
    Failed(LabError),
}

impl Scenario {
    /// Runs attempts until one is conclusive and was not suspended, and returns how the last one ended.
    ///
    /// Every complete journal is kept, because a violation counts even without a confirmed fault.
    pub async fn run(&self, experiment: &mut impl Experiment) -> io::Result<Ending> {
        let mut number = 1;
        loop {
            let record = self.begin();
            let attempt = self.attempt(experiment, &record).await;
            let ending = attempt.unwrap_or_else(|error| {
                record_failure(&record.journal, &error);
                Ending::Failed(error)
            });

            let is_final = matches!(ending, Ending::Conclusive) && !record.was_suspended();
            if number >= self.attempts_max || is_final {
                record.write(&self.file)?;
                return Ok(ending);
            }
            if !matches!(ending, Ending::Failed(_)) {
                // Its violations count even without a confirmed fault. This name sorts before that of the
                // last attempt.
                record.write(&self.file.with_extension(format!("attempt-{number}.jsonl")))?;
            }
            number += 1;
        }
    }

    fn begin(&self) -> Record {
        let record = Record::new(self.trial.clone());
        if let Some(prediction) = self.prediction.clone() {
            record.journal.add(HARNESS, EventKind::Cell(prediction));
        }
        record
    }

    async fn attempt(
        &self,
        experiment: &mut impl Experiment,
        record: &Record,
    ) -> Result<Ending, LabError> {
        let testbed = within(START_TIMEOUT, experiment.prepare()).await?;
        let steps = async {
            testbed.open(record).await?;
            let ending = match experiment.run(record).await? {
                Some(observation) => observation.record(&record.journal),
                None => Ending::Conclusive,
            };
            testbed.finish(slice::from_ref(record)).await?;
            Ok(ending)
        };

        let watch = Watch::start()?;
        let ending = within(self.timeout, steps).await;
        if let Some(duration) = watch.finish(SUSPENSION_MAX) {
            record.journal.add_suspension(Suspension::Void, duration);
        }
        ending
    }
}

impl Observation {
    /// Returns an observation, made now, of a fault that has not hit the load yet.
    pub fn new(before: &str, after: &str) -> Self {
        Self {
            before: before.trim().to_string(),
            after: after.trim().to_string(),
            effect: None,
            note: String::new(),
            at: now(),
        }
    }

    /// Journals the observation. It confirms the fault if the target changed and the load was hit.
    fn record(self, journal: &Journal) -> Ending {
        let add = |by: &'static str, kind| journal.add_event(Event(self.at, by.into(), kind));

        let effect = self.effect.as_ref().filter(|_| self.before != self.after);
        if let Some(effect) = effect {
            let confirmation = EventKind::Landed {
                sold: effect.sold,
                waiting: effect.waiting,
                oversold: effect.oversold,
                is_answer_right: !effect.is_unexpected,
            };
            add(HARNESS, confirmation);
        }
        if !self.note.is_empty() {
            add(HARNESS, EventKind::Fault(self.note.clone().into()));
        }
        let change = format!("{} → {}", self.before, self.after);
        add("witness", EventKind::Fault(change.into()));

        effect.map_or(Ending::Unconfirmed, |_| Ending::Conclusive)
    }
}

impl Ending {
    /// Returns the error of a failed attempt.
    pub fn into_result(self) -> Result<(), LabError> {
        match self {
            Self::Conclusive | Self::Unconfirmed => Ok(()),
            Self::Failed(error) => Err(error),
        }
    }
}

/// Notes why a trial has no final state.
pub fn record_failure(journal: &Journal, error: &LabError) {
    let note = format!("{FAILURE_PREFIX}{error}");
    journal.add(HARNESS, EventKind::Fault(note.into()));
}

async fn within<T>(
    limit: Duration,
    step: impl Future<Output = Result<T, LabError>>,
) -> Result<T, LabError> {
    let timed_out = |_elapsed| LabError::other(format!("timed out after {limit:?}"));
    timeout(limit, Box::pin(step)).await.map_err(timed_out)?
}
