//! Sequences of lock operations and faults. Scripted checks and exploration share this language.

mod replay;
pub(super) mod steps;

use std::iter;

use serde::{Deserialize, Serialize};

use super::record::Process;

/// The wait of one attempt. It is short, so that the start of a granted lease is known closely.
pub(super) const ATTEMPT_WAIT_MS: u64 = 100;
pub(super) const FAULTS_MAX: usize = 2;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Sequence(pub Vec<Step>);

/// An action, and the faults that hit its commands, one after another.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Step {
    #[serde(flatten)]
    pub op: Op,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
}

/// An operation that does not apply when its turn comes, such as a release after a refusal, is
/// skipped. So any step can be removed from a sequence. `docs/tools/verify-reference.md` describes each.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "kebab-case")]
pub(crate) enum Op {
    Acquire {
        owner: Process,
        lock: Name,
        wait_ms: u64,
    },
    /// Retries an `acquire` until it succeeds.
    Take {
        owner: Process,
        lock: Name,
    },
    Release {
        owner: Process,
        lock: Name,
    },
    /// Repeats the owner's failed release, which otherwise happens immediately.
    RepeatRelease {
        owner: Process,
        lock: Name,
    },
    Extend {
        owner: Process,
        lock: Name,
    },
    IsHeld {
        owner: Process,
        lock: Name,
    },
    /// Asks about a hold that has been lost, until the library admits the loss.
    Notice {
        owner: Process,
        lock: Name,
    },
    /// Cancels the owner's unfinished `acquire`.
    Cancel {
        owner: Process,
    },
    /// Waits until the owner's call returns, but for no longer than `ms`.
    Await {
        owner: Process,
        ms: u64,
    },
    /// Ends the sequence without a pass unless the condition holds.
    Require {
        owner: Process,
        condition: Condition,
    },
    /// Waits for the next command of A, which is a renewal if its owners are idle.
    Renew,
    /// Delivers the delayed message.
    Deliver,
    /// Drops the delayed message, and closes its connection.
    Drop,
    /// Has the server answer the delayed request with an error.
    Reject,
    /// Pauses a process until it is resumed, or until the next operation of one of its owners.
    Pause {
        #[serde(default = "victim")]
        process: Process,
    },
    Resume {
        #[serde(default = "victim")]
        process: Process,
    },
    Sleep {
        ms: u64,
    },
    /// C waits for every lock that is held.
    Contest {
        ms: u64,
    },
    Kill,
    /// Deletes every lock from the server, as an eviction does.
    Delete,
    SetClock {
        offset_s: i64,
    },
    /// Lets A and B reach only disjoint minorities of the servers.
    Partition,
    StallReplication,
    FailOver,
    /// The owner acquires and releases up to `names` other locks, within `ms`.
    Churn {
        owner: Process,
        names: usize,
        ms: u64,
    },
    /// Several owners in the process of A pass the first lock on for `ms`. The last one keeps it.
    HandOver {
        ms: u64,
    },
    /// For `ms`, owners in the process of A pass on new locks, and keep each for over a lease.
    HandOverMany {
        ms: u64,
    },
    /// For `ms`, the replies to A's renewals are a little late. During each delay, other owners in
    /// its process release up to `names` locks.
    DelayRenewals {
        names: usize,
        ms: u64,
    },
    /// Closes all connections of A, and keeps closing its new ones for `ms`.
    Disconnect {
        ms: u64,
    },
}

fn victim() -> Process {
    Process::A
}

/// What a check needs to have happened, for its experiment to mean anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Condition {
    /// If the owner holds the first lock, C is refused it.
    Excludes,
    /// The owner's last call has not returned.
    IsWaiting,
    HasReturned,
    /// The owner's last call succeeded, as it must with the capabilities that the adapter declares.
    HasSucceeded,
    /// The owner's last call succeeded, which a correct library need not have allowed.
    WasServed,
    /// The process reads the clock that the harness can set.
    ReadsClock,
    /// A command has reached one of the two minorities.
    ReachedMinority,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Name {
    First,
    Second,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Fault {
    pub kind: FaultKind,
    /// Counted from 1, from the start of the operation or from its previous fault.
    pub command: usize,
    /// Whether the fault spares all servers but the first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub on_one_server: bool,
}

/// A delay lasts until the owner's next operation, or until the next fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FaultKind {
    DroppedRequest,
    ErrorReply,
    LostReply,
    LateRequest,
    LateReply,
}

impl Name {
    /// The number of a lock that A has never used, which it holds after a fault.
    pub(super) const UNUSED: usize = 2;
    /// The number of the lock that shows whether B's renewals work.
    pub(super) const CONTROL: usize = 3;
    /// The first number of the many locks that a volume step uses.
    pub(super) const VOLUME: usize = 4;

    /// Returns whether timelines show the lock with this number even if it works.
    pub(super) fn is_named(number: usize) -> bool {
        number < Self::CONTROL
    }
}

impl FaultKind {
    pub(super) fn is_delay(self) -> bool {
        matches!(self, Self::LateRequest | Self::LateReply)
    }

    fn trigger(self) -> &'static str {
        match self {
            Self::DroppedRequest | Self::ErrorReply => "failed-request",
            Self::LostReply => "lost-reply",
            Self::LateRequest => "late-request",
            Self::LateReply => "late-reply",
        }
    }
}

impl Op {
    /// Returns the owner that makes a call in this step.
    pub(super) fn owner(self) -> Option<Process> {
        match self {
            Self::Cancel { owner } | Self::Churn { owner, .. } => Some(owner),
            Self::HandOver { .. } | Self::HandOverMany { .. } | Self::DelayRenewals { .. } => {
                Some(Process::A)
            }
            _ => self.target().map(|(owner, _)| owner),
        }
    }

    pub(super) fn lock(self) -> Option<Name> {
        self.target().map(|(_, lock)| lock)
    }

    fn target(self) -> Option<(Process, Name)> {
        match self {
            Self::Acquire { owner, lock, .. }
            | Self::Take { owner, lock }
            | Self::Release { owner, lock }
            | Self::RepeatRelease { owner, lock }
            | Self::Extend { owner, lock }
            | Self::IsHeld { owner, lock }
            | Self::Notice { owner, lock } => Some((owner, lock)),
            _ => None,
        }
    }

    /// Returns whether the step acts on all locks alike, so that several sequences can share it.
    pub(super) fn is_shared(self) -> bool {
        matches!(
            self,
            Self::Pause { .. }
                | Self::Resume { .. }
                | Self::Sleep { .. }
                | Self::Contest { .. }
                | Self::Delete
        )
    }

    /// Returns whether the step leaves the testbed unfit for other sequences, or needs all its time.
    pub(super) fn is_solitary(self) -> bool {
        matches!(
            self,
            Self::Kill
                | Self::SetClock { .. }
                | Self::Partition
                | Self::StallReplication
                | Self::FailOver
                | Self::Churn { .. }
                | Self::HandOver { .. }
                | Self::HandOverMany { .. }
                | Self::DelayRenewals { .. }
                | Self::Disconnect { .. }
        )
    }

    /// Returns the longest time that the step is meant to take, apart from waiting for a lock.
    pub(super) fn duration_ms(self) -> u64 {
        match self {
            Self::Sleep { ms }
            | Self::Contest { ms }
            | Self::Await { ms, .. }
            | Self::Churn { ms, .. }
            | Self::HandOver { ms }
            | Self::HandOverMany { ms }
            | Self::DelayRenewals { ms, .. }
            | Self::Disconnect { ms } => ms,
            _ => 0,
        }
    }

    fn trigger(self) -> Option<&'static str> {
        match self {
            Self::Pause {
                process: Process::A,
            } => Some("pause"),
            Self::Delete => Some("deletion"),
            Self::Extend { .. } => Some("extend"),
            Self::Churn { .. } => Some("churn"),
            Self::HandOver { .. } | Self::HandOverMany { .. } => Some("hand-over"),
            Self::DelayRenewals { .. } => Some("slow-renewals"),
            Self::Disconnect { .. } => Some("disconnect"),
            _ => None,
        }
    }
}

impl From<Op> for Step {
    fn from(op: Op) -> Self {
        Self {
            op,
            faults: Vec::new(),
        }
    }
}

impl Sequence {
    pub(super) fn ops(&self) -> impl Iterator<Item = Op> {
        self.0.iter().map(|step| step.op)
    }

    pub(super) fn fault_count(&self) -> usize {
        self.0.iter().map(|step| step.faults.len()).sum()
    }

    /// Returns the second half of the name of a defect that this sequence shows.
    pub(super) fn trigger(&self) -> String {
        match &self.triggers()[..] {
            [] => "no-fault".to_string(),
            triggers => triggers.join("+"),
        }
    }

    /// Returns the unusual things that the sequence does.
    pub(super) fn triggers(&self) -> Vec<&'static str> {
        // The delay only gives a cancellation time to arrive.
        if self.ops().any(|op| matches!(op, Op::Cancel { .. })) {
            return vec!["cancel"];
        }
        let faults = self.0.iter().flat_map(|step| &step.faults);
        let mut triggers: Vec<_> = faults.map(|fault| fault.kind.trigger()).collect();
        triggers.extend(self.ops().filter_map(Op::trigger));
        triggers.extend(self.has_reentry().then_some("reentry"));
        triggers.sort_unstable();
        triggers.dedup();
        triggers
    }

    fn has_reentry(&self) -> bool {
        let mut held = Vec::new();
        self.ops().any(|op| match op {
            Op::Acquire { owner, lock, .. } | Op::Take { owner, lock } if owner.is_victim() => {
                let is_held = held.contains(&(owner, lock));
                held.push((owner, lock));
                is_held
            }
            Op::Release { owner, lock } => {
                held.retain(|hold| *hold != (owner, lock));
                false
            }
            _ => false,
        })
    }

    /// Returns the sequences that lack some part of this one, the shortest first.
    pub(super) fn simplifications(&self) -> Vec<Self> {
        let without = |is_removed: &dyn Fn(usize, Op) -> bool| {
            let steps = self.0.iter().enumerate();
            let kept = steps.filter(|(n, step)| !is_removed(*n, step.op));
            Self(kept.map(|(_, step)| step.clone()).collect())
        };
        let mut simpler = Vec::new();
        for lock in [Name::First, Name::Second] {
            simpler.push(without(&|_, op| op.lock() == Some(lock)));
        }
        for owner in [Process::A, Process::A2, Process::B] {
            simpler.push(without(&|_, op| op.owner() == Some(owner)));
        }
        for (index, step) in self.0.iter().enumerate() {
            simpler.push(without(&|n, _| n == index));
            for fault in 0..step.faults.len() {
                let mut sequence = self.clone();
                sequence.0[index].faults.remove(fault);
                simpler.push(sequence);
            }
        }

        simpler.sort_by_key(|sequence| sequence.0.len());
        let mut distinct: Vec<Self> = Vec::new();
        for sequence in simpler {
            let mut known = distinct.iter().chain(iter::once(self));
            if !known.any(|known| *known == sequence) && !sequence.0.is_empty() {
                distinct.push(sequence);
            }
        }
        distinct
    }
}
