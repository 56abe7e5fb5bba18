//! The pieces from which scripted checks and exploration build their sequences.

use super::history::Contract;
use super::record::Process::{A, A2, B};
use super::record::{LockOperation, Position};
use super::sequence::steps::{
    acquire, await_return, cancel, contest, extend, is_held, notice, pause, release, require,
    resume, sleep, take,
};
use super::sequence::{ATTEMPT_WAIT_MS, Condition, FaultKind, Op, Step};

/// The wait of an interrupted `acquire`. It leaves the library time to retry.
pub(super) const INTERRUPTED_WAIT_MS: u64 = 1000;
/// The wait of an `acquire` that must not end by its own deadline.
pub(super) const PATIENT_WAIT_MS: u64 = 5000;
/// The time that a process gets to react to a fault or to a cancellation.
pub(super) const REACTION_MS: u64 = 300;
/// The time for commands that a library sends after it has replied.
pub(super) const SETTLE_MS: u64 = 100;

/// What has become of the hold on which an operation acts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumIter)]
pub(super) enum State {
    Valid,
    /// A rival holds the lock.
    Taken,
    /// The server has lost the lock.
    Deleted,
    /// The hold has expired without a release, and another owner in its process holds the lock.
    Abandoned,
    /// A rival has acquired and released the lock.
    Expired,
}

#[derive(Clone, Copy)]
pub(super) struct Patterns(pub Contract);

impl Patterns {
    /// Returns the milliseconds in `count` leases.
    pub(super) fn leases(self, count: f64) -> u64 {
        (self.0.lease_ms as f64 * count) as u64
    }

    /// A acquires the lock, and its hold reaches `state`. In a taken state, B is left frozen.
    pub(super) fn reach(self, state: State) -> Vec<Step> {
        let lose = [take(A), pause(A), take(B)];
        match state {
            State::Valid => vec![take(A)],
            State::Taken => [&lose[..], &self.freeze_rival(), &[resume(A)]].concat(),
            // The library's next renewal finds the lock missing.
            State::Deleted => vec![take(A), Op::Delete.into(), sleep(self.leases(0.5))],
            State::Expired => {
                let released = await_return(B, self.leases(1.0));
                [&lose[..], &[release(B), released, resume(A)]].concat()
            }
            State::Abandoned => [
                self.reach(State::Expired),
                vec![sleep(REACTION_MS), take(A2)],
            ]
            .concat(),
        }
    }

    /// On Redis, pauses B, so that any extension of its keys is the work of another process.
    pub(super) fn freeze_rival(self) -> Vec<Step> {
        if !self.0.backend.is_redis() {
            return Vec::new();
        }
        // An extension moves the expiry by the time that has passed, so some has to pass.
        vec![pause(B), sleep(self.leases(0.125))]
    }

    /// What A has just done must leave B's hold alone.
    pub(super) fn spare_rival(self) -> Vec<Step> {
        vec![
            await_return(A, REACTION_MS),
            sleep(SETTLE_MS),
            require(B, Condition::Excludes),
            contest(self.leases(0.35)),
            resume(B),
        ]
    }

    /// Every hold must last: for two leases if the library renews, and otherwise within its first.
    pub(super) fn keep(self) -> Step {
        let is_renewed = self.0.capabilities.renewal;
        contest(self.leases(if is_renewed { 2.0 } else { 0.5 }))
    }

    /// Returns the steps that make `operation` possible.
    pub(super) fn prepare(self, operation: LockOperation) -> Vec<Step> {
        match operation {
            LockOperation::Acquire | LockOperation::TryOnce => Vec::new(),
            LockOperation::Wait | LockOperation::Timeout | LockOperation::Refusal => vec![take(B)],
            LockOperation::Leave => vec![take(A), acquire(A, INTERRUPTED_WAIT_MS)],
            _ => vec![take(A)],
        }
    }

    /// Returns the step in which A performs `operation`.
    pub(super) fn perform(self, operation: LockOperation, wait_ms: u64) -> Step {
        match operation {
            LockOperation::Acquire | LockOperation::Wait | LockOperation::Reenter => {
                acquire(A, wait_ms)
            }
            LockOperation::Timeout => acquire(A, ATTEMPT_WAIT_MS),
            LockOperation::TryOnce | LockOperation::Refusal => acquire(A, 0),
            LockOperation::Renew => Op::Renew.into(),
            LockOperation::Release | LockOperation::Leave => release(A),
            LockOperation::Extend => extend(A),
            LockOperation::IsHeld => is_held(A),
        }
    }

    /// Starts an operation of A with a fault at one of its commands.
    pub(super) fn interrupt(self, at: Position, kind: FaultKind, wait_ms: u64) -> Vec<Step> {
        let mut steps = self.prepare(at.operation);
        steps.push(self.perform(at.operation, wait_ms).with(kind, at.command));
        if at.operation == LockOperation::Wait {
            steps.push(release(B));
        }
        steps
    }

    /// A command fails or loses its reply, and A keeps running.
    pub(super) fn fail(self, at: Position, kind: FaultKind) -> Vec<Step> {
        let mut steps = self.interrupt(at, kind, INTERRUPTED_WAIT_MS);
        if at.operation == LockOperation::Renew {
            let watch = contest(self.leases(2.0));
            steps.extend([sleep(REACTION_MS), is_held(A), watch, notice(A)]);
        }
        steps
    }

    /// A pauses in the middle of an operation, and continues once B owns the lock. A held request is
    /// then delivered late. A held reply is lost, so that the library's error handling runs.
    pub(super) fn overtake(self, at: Position, kind: FaultKind) -> Vec<Step> {
        let end = match kind {
            FaultKind::LateRequest => Op::Deliver,
            _ => Op::Drop,
        };
        [
            self.interrupt(at, kind, INTERRUPTED_WAIT_MS),
            vec![pause(A), take(B)],
            self.freeze_rival(),
            vec![end.into(), resume(A)],
            self.spare_rival(),
        ]
        .concat()
    }

    /// The lock changes hands while a message of A is briefly delayed. Returns `None` for an operation
    /// that cannot meet a hand-over.
    pub(super) fn race(self, at: Position, kind: FaultKind) -> Option<Vec<Step>> {
        let delayed = self.interrupt(at, kind, PATIENT_WAIT_MS);
        let deliver = || Step::from(Op::Deliver);
        let next_owner = vec![
            acquire(A2, PATIENT_WAIT_MS),
            deliver(),
            await_return(A2, self.leases(0.5)),
            self.keep(),
        ];
        let parts = match at.operation {
            LockOperation::Wait => [
                // This shows how soon the library wakes a waiter.
                vec![take(B), acquire(A, PATIENT_WAIT_MS), release(B), release(A)],
                delayed,
                vec![
                    deliver(),
                    await_return(A, self.leases(0.55)),
                    acquire(B, ATTEMPT_WAIT_MS),
                    release(B),
                ],
            ],
            LockOperation::Renew => [delayed, vec![release(A)], next_owner],
            LockOperation::Release => [delayed, Vec::new(), next_owner],
            _ => return None,
        };
        Some(parts.concat())
    }

    /// A's caller cancels an `acquire` while the reply to one of its commands is on its way.
    pub(super) fn cancel(self, at: Position) -> Vec<Step> {
        let mut steps = self.interrupt(at, FaultKind::LateReply, PATIENT_WAIT_MS);
        steps.extend([cancel(A), await_return(A, REACTION_MS), Op::Deliver.into()]);
        steps
    }
}
