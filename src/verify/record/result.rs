//! The result of one check.

use serde::{Deserialize, Serialize};

use super::check::{Check, LockOperation, Position};
use super::event::{Action, Event};

#[derive(Debug, Serialize, Deserialize)]
pub struct CheckResult {
    #[serde(flatten)]
    pub check: Check,
    #[serde(flatten)]
    pub finding: Finding,
    pub lease_ms: u64,
    pub timeline: Vec<Event>,
    /// What an explored sequence did to provoke its defect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger: Option<String>,
    /// The file that holds that sequence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replay: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<Source>,
}

/// Where the history behind a result is stored.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Source {
    /// Counted from 1.
    pub line: usize,
    pub part: usize,
}

/// The result of a check, ordered from best to worst.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "verdict", content = "reason", rename_all = "kebab-case")]
pub enum Finding {
    Pass,
    /// The experiment does not work with this library. That does not prevent a pass.
    Untested(String),
    Limit(Limit),
    Inconclusive(String),
    Defect(Defect),
}

/// Behaviour that users should know about, but that is not a defect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Limit {
    /// The lock outlasts its lease for as long as its holder's process exists.
    BoundToHolder,
    /// `is_held` stays true after another owner has acquired the lock.
    UnawareOfLoss,
    /// The library goes on renewing after a failure, or reports it, but the lease ends first.
    LostAfterOneFailure,
    /// The process exits if a request fails.
    ExitsOnFailure,
    /// A wrong clock breaks the lock, as the library documents.
    NeedsSynchronizedClocks,
    /// The promoted replica lacks the lock, or the holder does not find it in time to renew.
    LostInFailover,
    /// On a cluster, the library cannot renew many locks within so short a lease.
    TooManyLocks,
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
    strum::VariantNames,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Defect {
    ForeignExtension,
    NeverExpires,
    ForeignRelease,
    Overlap,
    RenewalStopped,
    NotReleased,
    Retaken,
    ExpiredGrant,
    SmallQuorum,
    InnerRelease,
    FalseExtension,
    IgnoredWait,
    WrongLease,
    FailsOnHealthyServer,
    MissedRelease,
}

impl Finding {
    pub(crate) fn is_defect(&self) -> bool {
        matches!(self, Self::Defect(_))
    }

    pub(crate) fn is_untested(&self) -> bool {
        matches!(self, Self::Untested(_))
    }
}

impl CheckResult {
    pub fn new(check: Check, finding: Finding, lease_ms: u64) -> Self {
        Self {
            check,
            finding,
            lease_ms,
            timeline: Vec::new(),
            trigger: None,
            replay: None,
            history: None,
        }
    }

    /// Returns `DEFECT:TRIGGER`. The trigger of a scripted check is its name.
    pub(crate) fn defect_name(&self) -> Option<String> {
        let Finding::Defect(defect) = self.finding else {
            return None;
        };
        let trigger = self.trigger.as_deref();
        let trigger = trigger.unwrap_or(self.check.group().into());
        Some(format!("{defect}:{trigger}"))
    }

    /// Returns whether this is a defect with the given name, which may leave out the trigger.
    pub(crate) fn is_named(&self, name: &str) -> bool {
        self.defect_name()
            .is_some_and(|own| own == name || own.split(':').next() == Some(name))
    }

    /// Returns whether A goes on holding the lock, so that others wait for it and not for the fault.
    /// A stored result can lack its history, and A has then released the lock.
    pub(crate) fn keeps_lock_after_fault(&self) -> bool {
        let is_renewal = |at: Position| at.operation == LockOperation::Renew;
        self.history.is_some() && matches!(self.check, Check::LostReply(at) if is_renewal(at))
    }

    /// Returns the time from the crash or disconnection of A until another process acquired the lock.
    pub(crate) fn stall_ms(&self) -> Option<f64> {
        let mut events = self.timeline.iter();
        let fault =
            events.find(|event| matches!(event.action, Action::Killed | Action::Disconnected))?;
        let grant = events.find(|event| {
            !event.process.is_victim() && matches!(event.action, Action::Acquired { .. })
        })?;
        Some(grant.at_ms - fault.at_ms)
    }

    /// Returns the last error that the library reported.
    pub fn error(&self) -> Option<&str> {
        self.timeline
            .iter()
            .rev()
            .find_map(|event| match &event.action {
                Action::Failed { error } => Some(error.as_str()),
                _ => None,
            })
    }

    pub(crate) fn measured_lease_s(&self) -> Option<f64> {
        self.timeline.iter().find_map(|event| match event.action {
            Action::LeaseMeasured { lease_s } => Some(lease_s),
            _ => None,
        })
    }
}
