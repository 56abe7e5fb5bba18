//! Runs the planned trials within the time limit, and repeats those that need it.
//!
//! A trial must not be blamed for what an earlier one has left behind:
//!
//! - After a fault, every process must sell again. Otherwise the fault gets the finding, and the shop restarts.
//! - A crash or an error that follows earlier faults is repeated on restarted processes (`blame`).
//! - If a job has changed the orders of the saved state, as when they expire, the run is unjudged. The
//!   trial is repeated, like all later ones, from the state before the first purchase.
//! - A finding is confirmed once it has occurred twice at one position.

mod blame;

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use flashlock_document::progress::Progress;
use flashlock_document::text::text;
use flashlock_platform::print_notice;
use tokio::time::{Instant, timeout_at};

use self::blame::Blame;
use super::history::{Entry, EventKind, History, Observation, Writer};
use super::interpreter::Pace;
use super::invariant::ledger;
use super::schedule::Queue;
use super::testbed::Testbed;
use super::trial::Trial;
use super::{critical_section, finding, interpreter, invariant};

/// The run ends after this many inconclusive runs in a row, because the shop no longer works.
const DOUBTS_IN_A_ROW_MAX: usize = 6;
/// The timeline of a stuck consumer only repeats itself after this many events.
const REPEATING_EVENTS_MAX: usize = 100;

struct Runner<'a> {
    testbed: &'a Testbed,
    writer: Writer,
    started: Instant,
    pace: Pace,
    blame: Blame,
    doubts_in_a_row: usize,
    /// Why no further trial can run.
    obstacle: Option<String>,
}

/// Runs the trials of `queue`, after storing the finished `walks`. `started` is when the shop became ready.
pub(super) async fn run(
    testbed: &Testbed,
    writer: Writer,
    walks: Vec<Observation>,
    mut queue: Queue,
    started: Instant,
) -> io::Result<()> {
    let header = &writer.history.header;
    let planned = header.planned.len();
    let pace = Pace::new(testbed, started + Duration::from_secs(header.time_max_s));
    let mut runner = Runner {
        testbed,
        writer,
        started,
        pace,
        blame: Blame::default(),
        doubts_in_a_row: 0,
        obstacle: None,
    };
    for observation in walks {
        runner.store(observation)?;
    }
    if planned == 0 {
        return runner.finish();
    }

    let progress = Progress::start(text!("progress-trials"), planned);
    while let Some(trial) = &queue.pop(runner.remaining()) {
        runner.run_and_repeat(trial).await?;
        if let Some(problem) = &runner.obstacle {
            progress.abandon(&text!("progress-stopped"));
            print_notice(format_args!("The audit cannot continue: {problem}"));
            return Ok(());
        }
        let history = &runner.writer.history;
        let seconds = history.observations.last().map_or(0.0, |it| it.duration_s);
        queue.record(
            trial,
            Duration::from_secs_f64(seconds),
            has_violation(history, trial),
        );
        progress.advance_within(runner.remaining(), 0);
    }
    progress.finish();
    runner.finish()
}

impl Runner<'_> {
    fn remaining(&self) -> Duration {
        self.pace.deadline.saturating_duration_since(Instant::now())
    }

    fn finish(self) -> io::Result<()> {
        let planned = self.writer.history.header.planned.iter();
        let held =
            BTreeSet::from_iter(planned.filter_map(|it| it.position.as_ref()?.command.as_ref()));
        let mut background = self.testbed.traffic.background();
        background.retain(|it| !held.contains(&it.shape));
        let texts = background
            .iter()
            .map(|it| self.testbed.secrets.mask(&it.text));
        self.writer.finish(texts.collect())
    }

    fn can_continue(&self) -> bool {
        self.obstacle.is_none() && !self.remaining().is_zero()
    }

    async fn run_and_repeat(&mut self, trial: &Trial) -> io::Result<()> {
        for run in 1.. {
            let mut observation = self.run_unspoiled(trial).await?;
            self.compare_with_serial_orders(&mut observation).await?;
            let deserves_second_run = !observation.is_decided()
                || critical_section::blocks_rival(&observation) == Some(true);
            self.store(observation)?;
            let repeats = (run == 1 && deserves_second_run)
                || finding::needs_repeat(&self.writer.history, trial);
            if !repeats || !self.can_continue() {
                break;
            }
        }
        Ok(())
    }

    async fn run_once(&mut self, trial: &Trial) -> Observation {
        self.run_and_watch(trial, Duration::ZERO).await
    }

    async fn run_and_watch(&mut self, trial: &Trial, watch: Duration) -> Observation {
        let testbed = self.testbed;
        let pace = Pace { watch, ..self.pace };
        let observation = interpreter::run(testbed, &self.writer.history.header, trial, pace).await;
        if observation.doubt.is_none() || !self.can_continue() {
            self.doubts_in_a_row = 0;
            return observation;
        }

        self.doubts_in_a_row += 1;
        if self.doubts_in_a_row >= DOUBTS_IN_A_ROW_MAX || testbed.orders_left.get() == Some(0) {
            self.obstacle.clone_from(&observation.doubt);
            return observation;
        }
        // A request that is still running, or an open transaction, would spoil the next trial.
        if let Ok(Err(problem)) = timeout_at(self.pace.deadline, testbed.restart()).await {
            self.obstacle = Some(testbed.secrets.mask(&problem));
        }
        observation
    }

    /// Runs the moves of a race in sequence, if it has failed or all of them have succeeded. That shows
    /// whether the failure needs the race, and which results are possible without one.
    async fn compare_with_serial_orders(&mut self, race: &mut Observation) -> io::Result<()> {
        let (Some(walk), Some(entries)) = (
            &race.trial.walk,
            ledger::readings(race).find(|it| it.len() > 1),
        ) else {
            return Ok(());
        };
        let is_comparable = entries.iter().all(|it| {
            it.has_succeeded()
                && !self.testbed.file.changes_total(it.flow)
                && it.taken.buyer <= Some(0)
        });
        if race.doubt.is_some()
            || (!is_comparable
                && invariant::violations(&self.writer.history.header, race).is_empty())
        {
            return Ok(());
        }
        let serial = walk.serial_orders().map(|walk| Trial::of_walk(walk, None));
        for trial in &serial {
            if self.writer.history.runs_of(trial).next().is_none() {
                Box::pin(self.run_and_repeat(trial)).await?;
            }
        }
        let runs: Option<Vec<_>> = serial
            .iter()
            .map(|trial| {
                self.writer
                    .history
                    .runs_of(trial)
                    .find(|it| it.is_decided())
            })
            .collect();
        race.serial_sold = runs
            .filter(|_| is_comparable)
            .and_then(|runs| serial_sold(&runs, entries));
        Ok(())
    }

    /// Masks and stores a run. Only a trial with a violation keeps its commands, which can be thousands.
    fn store(&mut self, mut observation: Observation) -> io::Result<()> {
        if let Some(spoiled) = self.testbed.spoiled_run.take() {
            self.writer.add_spoiled(spoiled)?;
        }
        observation.ended_s = self.started.elapsed().as_secs_f64();
        if invariant::violations(&self.writer.history.header, &observation).is_empty() {
            observation.events.retain(|event| event.command().is_none());
        }
        if let Some(repetition) = &mut observation.repetition {
            repetition.command = self.testbed.secrets.mask(&repetition.command);
            repetition.result = repetition
                .result
                .as_deref()
                .map(|it| self.testbed.secrets.mask(it));
            observation.events.truncate(REPEATING_EVENTS_MAX);
        }
        let mask = |text: &str| self.testbed.secrets.mask(text);
        for event in &mut observation.events {
            let texts = match &mut event.kind {
                EventKind::Command(command) => {
                    command.access.rename(mask);
                    [
                        Some(&mut command.text),
                        command.result.as_mut().map(|it| &mut it.text),
                        command.row.as_mut(),
                    ]
                }
                EventKind::Response { request, .. } => [Some(request), None, None],
                _ => continue,
            };
            for text in texts.into_iter().flatten() {
                *text = mask(text);
            }
        }
        self.writer.add(observation)
    }
}

/// Returns the numbers of sold units that can follow the success of each of the `raced` moves in a serial run.
fn serial_sold(runs: &[&Observation], raced: &[Entry]) -> Option<BTreeSet<i64>> {
    let after_success = |entry: &Entry| {
        let is_success = |it: &&Entry| {
            it.index >= raced[0].index
                && it.taken == entry.taken
                && it.has_succeeded()
                && it.progress == entry.progress
        };
        let later = runs
            .iter()
            .flat_map(|run| run.entries.iter().skip_while(|it| !is_success(it)));
        BTreeSet::from_iter(later.map(Entry::sold))
    };
    raced
        .iter()
        .map(after_success)
        .filter(|it| !it.is_empty())
        .reduce(|a, b| &a & &b)
}

fn has_violation(history: &History, trial: &Trial) -> bool {
    history
        .runs_of(trial)
        .any(|it| !invariant::violations(&history.header, it).is_empty())
}
