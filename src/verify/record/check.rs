//! The names of the checks, and of the commands that they interrupt.

use flashlock_lab::adapter::protocol::{Backend, Capabilities};
use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;

use super::event::Process;

/// Related checks, which `--only` selects together and the summary shows as one row.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::EnumIter, strum::IntoStaticStr,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Group {
    Load,
    Contention,
    Crash,
    Renewal,
    StaleHolder,
    StaleRelease,
    LostReply,
    Interleaving,
    FailedRequest,
    LateReply,
    Retake,
    LongWait,
    Waiters,
    Clock,
    Quorum,
    Failover,
    Abandon,
    Reentry,
    Extend,
    Cancel,
    TryOnce,
    RepeatRelease,
    Search,
}

/// One experiment on one lock. `docs/tools/verify-reference.md` describes each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "check", rename_all = "kebab-case")]
pub enum Check {
    Load,
    Contention { owner: Process },
    Crash,
    LateCrash,
    Renewal,
    StaleHolder,
    StaleRelease { owner: Process },
    LostReply(Position),
    PauseBefore(Position),
    PauseAfter(Position),
    DroppedRequest(Position),
    ErrorReply(Position),
    LateReply(Position),
    Retake,
    LongWait,
    Waiter { fault: WaiterFault },
    Deadline(Position),
    Clock,
    Quorum,
    Failover { replicas: Replicas },
    Abandon(Position),
    Reentry,
    Extend { lock: LockState },
    Cancel(Position),
    TryOnce,
    RepeatRelease(Position),
    Search,
}

/// Whether the replicas have received the lock when they are promoted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Replicas {
    Current,
    Stale,
}

/// What happens to a process that is waiting for the lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum WaiterFault {
    Timeout,
    Cancel,
    Pause,
    Kill,
}

/// What has become of the lock that A extends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LockState {
    /// A still holds it.
    Held,
    /// B holds it.
    Taken,
    /// B has held it, and has released it.
    Released,
}

/// One of the commands that a library sends for an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    pub operation: LockOperation,
    /// Counted from 1.
    pub command: usize,
}

#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::Display,
    strum::EnumIter,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum LockOperation {
    Acquire,
    Renew,
    Release,
    Extend,
    /// An `acquire` of a lock that the owner holds.
    Reenter,
    /// The release of an inner hold.
    Leave,
    /// An `acquire` of a lock that another owner holds.
    Wait,
    TryOnce,
    IsHeld,
    /// A wait that ends without the lock.
    Timeout,
    /// A single try of a lock that another owner holds.
    Refusal,
}

impl LockOperation {
    /// Returns whether the call ends without the lock, and so may have to clean up.
    pub(crate) fn is_unsuccessful(self) -> bool {
        matches!(self, Self::Timeout | Self::Refusal)
    }

    pub(crate) fn is_supported_by(self, backend: Backend, capabilities: Capabilities) -> bool {
        match self {
            Self::Acquire | Self::Release | Self::Wait | Self::Timeout => true,
            // The proxy ignores the heartbeats of a session.
            Self::Renew => capabilities.renewal && !backend.has_sessions(),
            Self::Extend => capabilities.extend,
            Self::Reenter | Self::Leave => capabilities.reentrancy,
            Self::TryOnce | Self::Refusal => capabilities.try_once,
            Self::IsHeld => capabilities.is_held,
        }
    }
}

impl Position {
    pub(crate) fn first_commands() -> impl Iterator<Item = Self> {
        LockOperation::iter().map(|operation| Self {
            operation,
            command: 1,
        })
    }
}

impl Group {
    /// Returns whether these checks make sense on `backend`.
    pub(crate) fn applies_to(self, backend: Backend) -> bool {
        match self {
            Self::Interleaving | Self::Abandon => !backend.has_sessions(),
            Self::Quorum => backend == Backend::Redlock,
            Self::Failover => backend.has_replicas(),
            _ => true,
        }
    }

    /// Returns whether an adapter with `capabilities` can run these checks.
    pub(crate) fn is_supported_by(self, capabilities: Capabilities) -> bool {
        match self {
            Self::Renewal => capabilities.renewal,
            Self::Retake => capabilities.is_held || capabilities.loss_notification,
            Self::Abandon => capabilities.renewal && Self::Retake.is_supported_by(capabilities),
            Self::RepeatRelease => capabilities.repeat_release,
            Self::Reentry => capabilities.reentrancy,
            Self::Extend => capabilities.extend,
            Self::Cancel => capabilities.cancel,
            Self::TryOnce => capabilities.try_once,
            _ => true,
        }
    }
}

impl Check {
    pub fn group(self) -> Group {
        match self {
            Self::Load => Group::Load,
            Self::Contention { .. } => Group::Contention,
            Self::Crash | Self::LateCrash => Group::Crash,
            Self::Renewal => Group::Renewal,
            Self::StaleHolder => Group::StaleHolder,
            Self::StaleRelease { .. } => Group::StaleRelease,
            Self::LostReply(_) => Group::LostReply,
            Self::PauseBefore(_) | Self::PauseAfter(_) => Group::Interleaving,
            Self::DroppedRequest(_) | Self::ErrorReply(_) => Group::FailedRequest,
            Self::LateReply(_) => Group::LateReply,
            Self::Retake => Group::Retake,
            Self::LongWait => Group::LongWait,
            Self::Waiter { .. } | Self::Deadline(_) => Group::Waiters,
            Self::Clock => Group::Clock,
            Self::Quorum => Group::Quorum,
            Self::Failover { .. } => Group::Failover,
            Self::Abandon(_) => Group::Abandon,
            Self::RepeatRelease(_) => Group::RepeatRelease,
            Self::Reentry => Group::Reentry,
            Self::Extend { .. } => Group::Extend,
            Self::Cancel(_) => Group::Cancel,
            Self::TryOnce => Group::TryOnce,
            Self::Search => Group::Search,
        }
    }
}
