//! Runs a batch of sequences on a testbed, and records one history of them. It decides no verdict.
//!
//! A batch consists of rounds, which run one after another. The sequences of a round run in lockstep,
//! and share their pauses and waits. All share the ending: each lock must become free, and A must
//! then be able to hold it again.

mod calls;
mod ending;
mod injection;
mod observer;
mod servers;
mod slow_renewals;
mod volume;

use std::cell::Cell;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use flashlock_lab::adapter::{AdapterError, Problem};
use flashlock_lab::proxy::{Proxy, Side};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::sleep;
use uuid::Uuid;

use super::history::{CallId, Contract, Fact, History, Key, LockId, Micros};
use super::model;
use super::patterns::SETTLE_MS;
use super::record::Process::{A, B, C};
use super::record::{Action, Finding, Process};
use super::recorder::Recorder;
use super::sequence::{Name, Op, Sequence, Step};
use super::testbed::{AdapterTestbed, Damage, Stop};

const SETTLE: Duration = Duration::from_millis(SETTLE_MS);
const RETRY_DELAY: Duration = Duration::from_millis(30);

pub(super) struct Run {
    pub history: History,
    /// The number of sequences that have begun. The others could not, because A was gone.
    pub begun: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    Running,
    /// The remaining steps are skipped, but the ending applies.
    Skipping,
    Over,
}

/// A task that awaits the reply to a call.
type Task = JoinHandle<Result<(), AdapterError>>;

struct Execution<'a> {
    testbed: &'a AdapterTestbed<'a>,
    recorder: Recorder,
    contract: Contract,
    /// The state of each part that has begun.
    progress: Vec<Progress>,
    /// The parts on whose behalf the current step runs.
    parts: Range<usize>,
    damage: Damage,

    /// The acquisitions that steps have made and not released, from the oldest to the newest.
    acquisitions: Vec<CallId>,
    /// The unreleased holds of the parts that are over.
    discarded: Vec<CallId>,
    /// The latest call of each owner.
    last_calls: Vec<(Process, CallId)>,
    unfinished: Vec<(Process, Task)>,
    /// Whether a failed release waits for the step that repeats it.
    defers_repetition: bool,
    /// The attempts of C that have not returned.
    probes: Vec<(LockId, Task)>,
    /// C's attempts on the locks of finished rounds. Each returns its lock if that stays taken.
    expiries: JoinSet<Result<Option<LockId>, AdapterError>>,
    volume_locks: Cell<usize>,

    /// The message that a proxy is delaying, and the owner that sent it.
    delayed: Option<(Side, Option<Process>)>,
    paused: Vec<Process>,
    is_victim_gone: bool,
    is_replication_stalled: bool,
    /// When A last met a fault that it survived.
    last_fault: Option<Micros>,
    commands_noted: Micros,
    /// The keys that existed while all locks were free.
    idle_keys: Vec<Key>,
    /// The lock with which C samples the server.
    canary: Uuid,
}

/// Runs `rounds`. Fails only if an adapter violates the protocol, or exits without a fault.
pub(super) async fn run(
    testbed: &mut AdapterTestbed<'_>,
    rounds: &[Vec<&Sequence>],
) -> Result<Run, AdapterError> {
    let count = rounds.iter().map(Vec::len).sum();
    let mut execution = Execution::new(testbed);
    let is_running = Arc::new(());
    let result = async {
        execution.parts = 0..count;
        execution.warm_up(count).await?;
        for process in [A, B, C] {
            let recorder = execution.recorder.clone();
            tokio::spawn(recorder.monitor(process, execution.canary, Arc::downgrade(&is_running)));
        }
        for round in rounds {
            if execution.is_victim_gone || execution.damage == Damage::All {
                break;
            }
            execution.round(round).await?;
        }
        execution.parts = 0..execution.progress.len();
        let ending = execution.end().await;
        execution.absorb(ending)
    };
    match result.await {
        Ok(()) => {}
        Err(Stop::Gap(finding)) => execution.abort(count, finding),
        Err(Stop::Adapter(error)) => match error.problem {
            Problem::Broken(_) | Problem::Exited(_) => return Err(error),
            // Under a fault, it may be the library that hangs.
            Problem::Silent { .. } | Problem::Library { .. } => {
                let _may_hang_too = execution.try_unused_lock().await;
                execution.abort(count, Finding::Inconclusive(error.to_string()));
            }
        },
    }

    execution.parts = 0..execution.progress.len();
    execution.end_defective_parts();
    let run = Run {
        history: execution.recorder.read(History::clone),
        begun: execution.progress.len(),
    };
    execution.leave();
    let damage = execution.damage;
    drop(execution);
    testbed.damage = damage;
    Ok(run)
}

async fn join(task: &mut Task) -> Result<(), AdapterError> {
    task.await.expect("the task neither panics nor is aborted")
}

/// Merges the sequences of a round, which have the same shared steps. Each step comes with the
/// indices of the sequences that it belongs to.
fn interleave<'s>(round: &[&'s Sequence]) -> Vec<(Range<usize>, &'s Step)> {
    let mut rests: Vec<&[Step]> = round.iter().map(|sequence| &sequence.0[..]).collect();
    let mut steps = Vec::new();
    loop {
        let mut shared = None;
        for (index, rest) in rests.iter_mut().enumerate() {
            while let Some(step) = rest.split_off_first() {
                if step.op.is_shared() {
                    shared = Some(step);
                    break;
                }
                steps.push((index..index + 1, step));
            }
        }
        match shared {
            Some(step) => steps.push((0..round.len(), step)),
            None => return steps,
        }
    }
}

impl<'a> Execution<'a> {
    fn new(testbed: &'a AdapterTestbed<'a>) -> Self {
        let recorder = testbed.recorder();
        Self {
            testbed,
            contract: recorder.contract,
            recorder,
            progress: Vec::new(),
            parts: 0..0,
            damage: Damage::None,
            acquisitions: Vec::new(),
            discarded: Vec::new(),
            last_calls: Vec::new(),
            unfinished: Vec::new(),
            defers_repetition: false,
            probes: Vec::new(),
            expiries: JoinSet::new(),
            volume_locks: Cell::new(0),
            delayed: None,
            paused: Vec::new(),
            is_victim_gone: false,
            is_replication_stalled: false,
            last_fault: None,
            commands_noted: 0,
            idle_keys: Vec::new(),
            canary: Uuid::new_v4(),
        }
    }

    async fn round(&mut self, round: &[&Sequence]) -> Result<(), Stop> {
        let first = self.progress.len();
        self.progress.resize(first + round.len(), Progress::Running);
        let mut ops = round.iter().flat_map(|sequence| sequence.ops());
        self.defers_repetition = ops.any(|op| matches!(op, Op::RepeatRelease { .. }));

        for (parts, step) in interleave(round) {
            self.parts = first + parts.start..first + parts.end;
            if self.progress[self.parts.clone()].contains(&Progress::Running) {
                let result = self.step(step).await;
                self.absorb(result)?;
                self.end_defective_parts();
            }
        }

        self.parts = first..self.progress.len();
        let result = self.close_round().await;
        self.absorb(result)
    }

    async fn step(&mut self, step: &Step) -> Result<(), Stop> {
        let op = step.op;
        let needs_victim = op == Op::Renew || op.owner().is_some_and(Process::is_victim);
        if needs_victim && self.is_victim_gone {
            if !step.faults.is_empty() {
                self.note_missed_fault("A was gone before a step with a fault");
            }
            return Ok(());
        }
        if let Some(process) = op.owner().or(needs_victim.then_some(A)) {
            self.resume(process).await?;
        }
        if let Some(owner) = op.owner().filter(|_| !matches!(op, Op::Cancel { .. })) {
            self.await_owner(owner).await?;
        }

        if step.faults.is_empty() {
            self.perform(op).await?;
        } else {
            self.perform_with_faults(step).await?;
        }
        if op.lock().is_some() {
            self.await_briefly(op.owner()).await?;
        }
        self.note_commands();
        // A probe could take a free lock before the resumed process acts on it.
        if matches!(op, Op::Resume { .. }) {
            return Ok(());
        }
        self.probe_held_locks().await
    }

    /// Starts an operation, and returns whether it applies.
    async fn perform(&mut self, op: Op) -> Result<bool, Stop> {
        match op {
            Op::Acquire {
                owner,
                lock,
                wait_ms,
            } => return Ok(self.acquire(owner, self.lock(lock), wait_ms)),
            Op::Release { owner, lock } => return self.release(owner, self.lock(lock)).await,
            Op::Extend { owner, lock } => return Ok(self.extend(owner, self.lock(lock))),
            Op::IsHeld { owner, lock } => return Ok(self.is_held(owner, self.lock(lock))),
            Op::Take { owner, lock } => self.take(owner, self.lock(lock)).await?,
            Op::RepeatRelease { owner, lock } => self.repeat_release(owner, self.lock(lock)),
            Op::Notice { owner, lock } => self.notice(owner, self.lock(lock)).await?,
            Op::Cancel { owner } => self.cancel(owner).await?,
            Op::Await { owner, ms } => self.await_up_to(owner, Duration::from_millis(ms)).await?,
            Op::Require { owner, condition } => self.require(owner, condition).await?,
            Op::Renew => {}
            Op::Deliver => self.deliver().await,
            Op::Drop => self.drop_message().await,
            Op::Reject => self.reject_request().await,
            Op::Pause { process } => self.pause(process).await?,
            Op::Resume { process } => self.resume(process).await?,
            Op::Sleep { ms } => sleep(Duration::from_millis(ms)).await,
            Op::Contest { ms } => self.contest(ms).await?,
            Op::Kill => self.kill_victim().await?,
            Op::Delete => self.delete_locks().await?,
            Op::SetClock { offset_s } => self.set_clock(offset_s)?,
            Op::Partition => self.partition(),
            Op::StallReplication => self.stall_replication().await?,
            Op::FailOver => self.fail_over().await?,
            Op::Churn { owner, names, ms } => self.churn(owner, names, ms).await?,
            Op::HandOver { ms } => self.hand_over(ms).await?,
            Op::HandOverMany { ms } => self.hand_over_many(ms).await?,
            Op::DelayRenewals { names, ms } => self.delay_renewals(names, ms).await?,
            Op::Disconnect { ms } => self.disconnect(ms).await,
        }
        Ok(true)
    }

    fn lock(&self, name: Name) -> LockId {
        LockId {
            part: self.parts.start,
            number: name as usize,
        }
    }

    fn note(&self, process: Process, fact: Fact) {
        self.recorder.note(process, self.parts.clone(), fact);
    }

    fn note_action(&self, process: Process, action: Action) {
        self.note(process, Fact::Action(action));
    }

    fn note_missed_fault(&self, reason: &str) {
        self.note(A, Fact::MissedFault(reason.to_string()));
    }

    /// Records the commands since the last call. A RedLock client may leave out some of the servers.
    fn note_commands(&mut self) {
        let commands = self.testbed.proxies.iter().map(Proxy::take_commands);
        let texts = commands.max_by_key(Vec::len).unwrap_or_default();
        let since = std::mem::replace(&mut self.commands_noted, self.recorder.now());
        self.note(A, Fact::Commands { since, texts });
    }

    fn advance(&mut self, parts: Range<usize>, to: Progress) {
        for progress in &mut self.progress[parts] {
            *progress = to.max(*progress);
        }
    }

    /// Records what ends only the current parts, and returns any other failure.
    fn absorb(&mut self, result: Result<(), Stop>) -> Result<(), Stop> {
        let exit = self.testbed.failure(A).filter(|_| !self.is_victim_gone);
        if let Some(error) = exit {
            // Some libraries raise a failed request where no caller can catch it.
            if !matches!(error.problem, Problem::Exited(_)) || self.last_fault.is_none() {
                return Err(error.into());
            }
            self.note(A, Fact::Exited(error.to_string()));
            self.forget_victim();
            self.advance(self.parts.clone(), Progress::Skipping);
            return Ok(());
        }
        match result {
            Err(Stop::Gap(finding)) => {
                self.note(A, Fact::Gap(finding));
                self.advance(self.parts.clone(), Progress::Skipping);
            }
            result => result?,
        }
        let failure = [B, C].into_iter().find_map(|it| self.testbed.failure(it));
        failure.map_or(Ok(()), |error| Err(error.into()))
    }

    /// Ends every part that has begun. If none has, that is all `count` of them.
    fn abort(&mut self, count: usize, finding: Finding) {
        if self.progress.is_empty() {
            self.progress.resize(count, Progress::Over);
        }
        self.parts = 0..self.progress.len();
        self.note(A, Fact::Gap(finding));
        self.damage = Damage::All;
    }

    /// Further steps would only lengthen the timeline of a defect.
    fn end_defective_parts(&mut self) {
        self.recorder.note_losses();
        for part in self.parts.clone() {
            let conclusion = self.recorder.read(|history| model::check(history, part));
            if conclusion.finding.is_defect() {
                self.advance(part..part + 1, Progress::Over);
                self.damage = self.damage.max(Damage::Victim);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sequence::steps::{extend, pause, release, take};

    #[test]
    fn the_sequences_of_a_round_share_their_pauses() {
        let first = Sequence(vec![take(A), pause(A), release(A)]);
        let second = Sequence(vec![pause(A), extend(A), release(A)]);
        let steps: Vec<_> = interleave(&[&first, &second])
            .into_iter()
            .map(|(parts, step)| (parts, step.clone()))
            .collect();
        let expected = [
            (0..1, take(A)),
            (0..2, pause(A)),
            (0..1, release(A)),
            (1..2, extend(A)),
            (1..2, release(A)),
        ];
        assert_eq!(steps, expected);
    }
}
