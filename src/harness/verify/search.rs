//! Searches for defects with generated sequences of operations and faults, and shrinks a failure.

mod execution;
mod generator;
mod model;
mod sequence;

use std::cell::{Cell, RefCell};
use std::error::Error;
use std::iter;
use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use tokio::time::Instant;

use self::generator::Generator;
pub(crate) use self::sequence::Sequence;
use super::adapter::AdapterError;
use super::record::{Check, CheckResult, Finding, Record, Reproduction, Search};
use super::slot::{self, Slot, TESTBEDS_MAX};
use super::testbed::{Setup, Site};
use super::{check, trace};
use crate::service::logging::print_notice;

pub(super) const REPLAY_FILE: &str = "replay.json";
const SHRINK_TIME_MAX: Duration = Duration::from_secs(90);
/// The time, beyond that of the search itself, for shrinking and repeating a failure.
pub(super) const EXTRA_TIME: Duration = Duration::from_secs(180);
/// The number of runs from which a reproduction rate is computed.
const REPETITIONS: usize = 5;

/// What `--search` or `--replay` asks for.
pub(super) enum Task {
    Search { seed: u64, duration: Duration },
    Replay(Sequence),
}

/// One run of a sequence, which ends at the step that failed.
struct Trial {
    steps: Sequence,
    result: CheckResult,
}

/// Testbeds that run sequences concurrently.
struct Runner<'a> {
    site: Site<'a>,
    setup: Setup,
    slots: Vec<Slot<'a>>,
}

/// Runs `task`, adds its result to `record`, and writes a sequence that has failed to `out`.
pub(super) async fn run(
    site: Site<'_>,
    task: &Task,
    record: &mut Record,
    out: &Path,
) -> Result<(), Box<dyn Error>> {
    let mut runner = Runner {
        site,
        setup: check::setup(Check::Search, &site.launch.hello),
        slots: iter::repeat_with(Slot::default)
            .take(TESTBEDS_MAX)
            .collect(),
    };
    let mut search = Search::default();
    let (result, failure) = match task {
        Task::Replay(sequence) => {
            let (trial, reproduction) = runner.repeat(sequence).await?;
            search.reproduction = Some(reproduction);
            (trial.result, None)
        }
        Task::Search { seed, duration } => {
            search.seed = Some(*seed);
            runner
                .explore(*seed, *duration, record, &mut search)
                .await?
        }
    };
    if let Some(sequence) = failure {
        sequence.write(&out.join(REPLAY_FILE), record.backend)?;
    }
    record.checks.push(result);
    record.search = Some(search);
    Ok(())
}

impl Runner<'_> {
    /// Returns the result of a search, and the shrunken sequence if one has failed.
    async fn explore(
        &mut self,
        seed: u64,
        duration: Duration,
        record: &Record,
        search: &mut Search,
    ) -> Result<(CheckResult, Option<Sequence>), AdapterError> {
        let mut positions = Vec::new();
        let tracing = slot::attempt(
            self.site,
            &mut self.slots[0],
            Check::Search,
            self.setup,
            async |testbed| {
                positions = trace::positions(testbed).await?;
                Ok(())
            },
        );
        let mut result = tracing.await?;
        if result.finding != Finding::Pass {
            return Ok((result, None));
        }

        print_notice(format_args!(
            "Searching for {duration:?} with --seed {seed}."
        ));
        let deadline = Instant::now() + duration;
        let generator = Generator::new(
            seed,
            record.backend,
            self.setup.lease_ms,
            record.library.capabilities,
            positions,
        );
        let sequences = generator.take_while(|_| Instant::now() < deadline);
        let trials = self.run_until(sequences, Finding::is_defect).await?;
        search.sequences = trials.len();
        search.undecided = trials.iter().filter(|trial| trial.is_undecided()).count();

        match worst(trials) {
            Some(trial) if trial.result.finding.is_defect() => {
                let (trial, reproduction) = self.confirm(trial).await?;
                search.reproduction = Some(reproduction);
                return Ok((trial.result, Some(trial.steps)));
            }
            // A few sequences may meet a library that hangs, or a busy machine.
            Some(trial) if search.undecided * 2 > search.sequences => result = trial.result,
            Some(_) => result.timeline.clear(),
            None => {
                result.finding = Finding::Inconclusive("no sequence had time to run".to_string())
            }
        }
        Ok((result, None))
    }

    /// Shrinks and repeats a failure. It counts as a defect only if it happens again.
    async fn confirm(&mut self, mut failure: Trial) -> Result<(Trial, Reproduction), AdapterError> {
        print_notice(format_args!(
            "A sequence of {} steps failed. Shrinking it.",
            failure.steps.0.len()
        ));
        let deadline = Instant::now() + SHRINK_TIME_MAX;
        let defect = failure.result.finding.clone();
        let mut has_recurred = false;
        loop {
            let candidates = failure.steps.simplifications().into_iter();
            let candidates = candidates.take_while(|_| Instant::now() < deadline);
            let trials = self
                .run_until(candidates, |finding| *finding == defect)
                .await?;
            let failures = trials
                .into_iter()
                .filter(|trial| trial.result.finding == defect);
            let Some(shortest) = failures.min_by_key(|trial| trial.steps.0.len()) else {
                break;
            };
            failure = shortest;
            has_recurred = true;
        }

        let (_, reproduction) = self.repeat(&failure.steps).await?;
        if !has_recurred && reproduction.failures == 0 {
            let reason = "a sequence failed once, but not when it was repeated";
            failure.result.finding = Finding::Inconclusive(reason.to_string());
        }
        Ok((failure, reproduction))
    }

    /// Runs `sequence` several times, and returns its worst run.
    async fn repeat(&mut self, sequence: &Sequence) -> Result<(Trial, Reproduction), AdapterError> {
        let copies = iter::repeat_n(sequence.clone(), REPETITIONS);
        let mut trials = self.run_until(copies, |_| false).await?;
        let reproduction = Reproduction {
            steps: sequence.0.len(),
            runs: trials.len(),
            failures: trials
                .iter()
                .filter(|trial| trial.result.finding.is_defect())
                .count(),
        };
        if trials.iter().filter(|trial| trial.is_undecided()).count() * 2 < trials.len() {
            trials.retain(|trial| !trial.is_undecided());
        }
        Ok((worst(trials).expect("the sequence has run"), reproduction))
    }

    /// Runs `sequences`, but starts none after one whose finding `is_last`.
    async fn run_until(
        &mut self,
        sequences: impl Iterator<Item = Sequence>,
        is_last: impl Fn(&Finding) -> bool,
    ) -> Result<Vec<Trial>, AdapterError> {
        let Self { site, setup, .. } = *self;
        let sequences = RefCell::new(sequences);
        let must_stop = Cell::new(false);
        let next = || sequences.borrow_mut().next().filter(|_| !must_stop.get());
        let work = async |slot: &mut _| {
            let mut trials = Vec::new();
            while let Some(sequence) = next() {
                let started = RefCell::default();
                let experiment =
                    async |testbed: &_| execution::run(testbed, &sequence, &started).await;
                let result = slot::attempt(site, slot, Check::Search, setup, experiment).await?;
                must_stop.set(must_stop.get() || is_last(&result.finding));
                trials.push(Trial {
                    steps: started.take(),
                    result,
                });
            }
            Ok::<_, AdapterError>(trials)
        };
        let trials = try_join_all(self.slots.iter_mut().map(work)).await?;
        Ok(trials.into_iter().flatten().collect())
    }
}

impl Trial {
    fn is_undecided(&self) -> bool {
        matches!(self.result.finding, Finding::Inconclusive(_))
    }
}

fn worst(trials: Vec<Trial>) -> Option<Trial> {
    trials
        .into_iter()
        .max_by(|a, b| a.result.finding.cmp(&b.result.finding))
}
