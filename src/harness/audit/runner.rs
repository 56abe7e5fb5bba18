//! Runs the planned trials within the time limit, and repeats those that need it.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::ops::ControlFlow;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::history::{Entry, EventKind, History, Observation, Writer};
use super::interpreter::Pace;
use super::invariant::ledger;
use super::testbed::{ORDER_LIMIT_REACHED, Testbed};
use super::trial::Trial;
use super::{critical_section, finding, interpreter, invariant};
use crate::harness::bench::progress::Progress;
use crate::harness::text::text;
use crate::service::logging::print_notice;

/// The run ends after this many inconclusive runs in a row, because the shop no longer works.
const DOUBTS_IN_A_ROW_MAX: usize = 6;
/// A trial starts only if there is time for this many of average length, to confirm what it finds.
const RESERVED_TRIALS: u32 = 3;
/// The timeline of a stuck consumer only repeats itself after this many events.
const REPEATING_EVENTS_MAX: usize = 100;
const SLOW_TRIAL: Duration = Duration::from_secs(5);

struct Runner<'a> {
    testbed: &'a Testbed,
    writer: Writer,
    started: Instant,
    deadline: Instant,
}

/// Runs the trials of the writer's header, after storing the finished `walks`. `started` is when the
/// shop became ready.
pub(super) async fn run(
    testbed: &Testbed,
    writer: Writer,
    walks: Vec<Observation>,
    started: Instant,
) -> io::Result<()> {
    let header = &writer.history.header;
    let mut planned = VecDeque::from(header.planned.clone());
    let time_max = Duration::from_secs(header.time_max_s);
    let mut runner = Runner {
        testbed,
        writer,
        started,
        deadline: started + time_max,
    };

    let earlier_runs = walks.len();
    for mut observation in walks {
        runner.prepare_for_storage(&mut observation);
        runner.writer.add(observation)?;
    }

    if planned.is_empty() {
        return runner.writer.finish();
    }

    let progress = Progress::start(text!("progress-trials"), planned.len());
    let first_trial = Instant::now();
    let mut longest = Duration::ZERO;
    while let Some(trial) = &planned.pop_front() {
        let runs = (runner.writer.history.observations.len() - earlier_runs).max(1) as u32;
        let reserve = (first_trial.elapsed() / runs * RESERVED_TRIALS)
            .max(longest)
            .min(time_max / 4);
        if Instant::now() + reserve >= runner.deadline {
            break;
        }
        let trial_started = Instant::now();
        if let ControlFlow::Break(problem) = runner.run_and_repeat(trial).await? {
            progress.abandon(&text!("progress-stopped"));
            print_notice(format_args!("The audit cannot continue: {problem}"));
            return Ok(());
        }
        let new_runs = (runner.writer.history.observations.len() - earlier_runs) as u32 - runs;
        let duration = trial_started.elapsed() / new_runs.max(1);
        longest = longest.max(duration);
        if duration > SLOW_TRIAL && has_violation(&runner.writer.history, trial) {
            // Its neighbors would take as long, and probably show the same.
            let is_similar =
                |other: &Trial| (other.experiment, other.flow) == (trial.experiment, trial.flow);
            planned.make_contiguous().sort_by_key(is_similar);
        }
        progress.advance_within(runner.deadline.saturating_duration_since(Instant::now()), 0);
    }
    progress.finish();
    runner.writer.finish()
}

impl Runner<'_> {
    /// Breaks with the reason that no further trial can run.
    async fn run_and_repeat(&mut self, trial: &Trial) -> io::Result<ControlFlow<String>> {
        for run in 1.. {
            let mut observation = self.run_once(trial).await;
            self.compare_with_serial_orders(&mut observation).await?;
            self.prepare_for_storage(&mut observation);
            let doubt = observation.doubt.clone();
            let deserves_second_run = !observation.is_decided()
                || critical_section::blocks_rival(&observation) == Some(true);
            self.writer.add(observation)?;
            if Instant::now() >= self.deadline {
                break;
            }

            if let Some(doubt) = doubt {
                if doubt == ORDER_LIMIT_REACHED || keeps_failing(&self.writer.history) {
                    return Ok(ControlFlow::Break(doubt));
                }
                // A request that is still running, or an open transaction, would spoil the next trial.
                if let Ok(Err(problem)) = timeout_at(self.deadline, self.testbed.restart()).await {
                    return Ok(ControlFlow::Break(self.testbed.secrets.mask(&problem)));
                }
            }
            if !(run == 1 && deserves_second_run
                || finding::needs_repeat(&self.writer.history, trial))
            {
                break;
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    async fn run_once(&self, trial: &Trial) -> Observation {
        interpreter::run(
            self.testbed,
            &self.writer.history.header,
            trial,
            Pace::new(self.testbed, self.deadline),
        )
        .await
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
                // A shop that has stopped working also ends the next trial.
                let _is_stopped = Box::pin(self.run_and_repeat(trial)).await?;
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

    /// Masks the timeline. Only a trial with a violation keeps its commands, which can be thousands.
    fn prepare_for_storage(&self, observation: &mut Observation) {
        observation.ended_s = self.started.elapsed().as_secs_f64();
        if invariant::violations(&self.writer.history.header, observation).is_empty() {
            observation
                .events
                .retain(|event| !matches!(event.kind, EventKind::Command { .. }));
        }
        if let Some(repetition) = &mut observation.repetition {
            repetition.command = self.testbed.secrets.mask(&repetition.command);
            repetition.result = repetition
                .result
                .as_deref()
                .map(|it| self.testbed.secrets.mask(it));
            observation.events.truncate(REPEATING_EVENTS_MAX);
        }
        for event in &mut observation.events {
            let texts = match &mut event.kind {
                EventKind::Command {
                    text, result, row, ..
                } => [Some(text), result.as_mut(), row.as_mut()],
                EventKind::Response { request, .. } => [Some(request), None, None],
                _ => continue,
            };
            for text in texts.into_iter().flatten() {
                *text = self.testbed.secrets.mask(text);
            }
        }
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

fn keeps_failing(history: &History) -> bool {
    let latest = history.observations.iter().rev();
    latest.take_while(|it| it.doubt.is_some()).count() >= DOUBTS_IN_A_ROW_MAX
}
