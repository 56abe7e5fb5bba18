//! Runs the planned trials within the time limit, and repeats those that need it.

use std::collections::VecDeque;
use std::io;
use std::ops::ControlFlow;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::buyer::ORDER_LIMIT_REACHED;
use super::history::{EventKind, History, Observation, Writer};
use super::testbed::Testbed;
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

/// Runs the trials of the writer's header. `started` is when the shop became ready.
pub(super) async fn run(testbed: &Testbed, writer: Writer, started: Instant) -> io::Result<()> {
    let header = &writer.history.header;
    let mut planned = VecDeque::from(header.planned.clone());
    let time_max = Duration::from_secs(header.time_max_s);
    let mut runner = Runner {
        testbed,
        writer,
        started,
        deadline: started + time_max,
    };

    let progress = Progress::start(text!("progress-trials"), planned.len());
    let first_trial = Instant::now();
    let mut longest = Duration::ZERO;
    while let Some(trial) = &planned.pop_front() {
        let runs = runner.writer.history.observations.len().max(1) as u32;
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
        let new_runs = runner.writer.history.observations.len() as u32 - runs;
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
            let history = &self.writer.history;
            let mut observation =
                interpreter::run(self.testbed, &history.header.behavior, trial, self.deadline)
                    .await;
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

fn has_violation(history: &History, trial: &Trial) -> bool {
    history
        .runs_of(trial)
        .any(|it| !invariant::violations(&history.header, it).is_empty())
}

fn keeps_failing(history: &History) -> bool {
    let latest = history.observations.iter().rev();
    latest.take_while(|it| it.doubt.is_some()).count() >= DOUBTS_IN_A_ROW_MAX
}
