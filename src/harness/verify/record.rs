//! The contents of `verify.json`: what a run planned, and what its checks observed.

use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;

use crate::domain::activity::Guard;
use crate::harness::run::file_error;
use crate::harness::verify::adapter::protocol::{Backend, Capabilities, Library};
use crate::harness::verify::faults::{Risk, Scenario};

const FILE: &str = "verify.json";

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub backend: Backend,
    pub lease_ms: u64,
    pub library: Library,
    pub only: Vec<String>,
    pub is_finished: bool,
    /// The selected checks that have no result, or lack some.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_run: Vec<Group>,
    /// The defects that do not fail the run, as `DEFECT` or `DEFECT:TRIGGER`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted: Vec<String>,
    /// Whether the adapter reads the time in a way that the harness cannot adjust.
    #[serde(default)]
    pub bypasses_clock: bool,
    pub performance: Option<Performance>,
    pub checks: Vec<CheckResult>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub search: Option<Search>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scenarios: Vec<PlannedScenario>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Performance {
    pub uncontended_per_s: f64,
    pub contended_per_s: f64,
    pub longest_wait_ms: f64,
    /// The median round trip of a request that does not involve the library.
    pub pipe_round_trip_us: f64,
}

/// The extent of the exploration, or of `--replay`. Its verdicts are among the checks.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Search {
    /// Absent in a replay.
    pub seed: Option<u64>,
    pub sequences: usize,
    pub undecided: usize,
    pub reproduction: Option<Reproduction>,
    /// The sequences that failed once, but not when they were repeated alone.
    #[serde(default)]
    pub unrepeated: usize,
    /// The locks that A acquired in the sequences of [`Area::Volume`].
    #[serde(default)]
    pub acquisitions: usize,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub coverage: Vec<Coverage>,
}

/// A kind of sequence that exploration tries. Those before `Pairs` are meant to be tried in full.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Area {
    Faults,
    States,
    Volume,
    Pairs,
    Random,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Coverage {
    pub area: Area,
    pub planned: usize,
    /// The sequences that ran as they were written, and were not inconclusive.
    pub decided: usize,
}

/// How often one sequence failed when it was repeated.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Reproduction {
    pub steps: usize,
    pub runs: usize,
    pub failures: usize,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PlannedScenario {
    pub name: String,
    pub fault: String,
    pub guard: Guard,
    pub risk: Risk,
}

/// Related checks, which `--only` selects together and the summary shows as one row.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::EnumIter, strum::IntoStaticStr,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum Group {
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

/// One experiment on one lock. `docs/verify.md` describes each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "check", rename_all = "kebab-case")]
pub(crate) enum Check {
    Load,
    Contention { owner: Process },
    Crash,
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
pub(crate) enum Replicas {
    Current,
    Stale,
}

/// What happens to a process that is waiting for the lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum WaiterFault {
    Timeout,
    Cancel,
    Pause,
    Kill,
}

/// What has become of the lock that A extends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LockState {
    /// A still holds it.
    Held,
    /// B holds it.
    Taken,
    /// B has held it, and has released it.
    Released,
}

/// One of the commands that a library sends for an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Position {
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
pub(crate) enum LockOperation {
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
}

impl LockOperation {
    pub(super) fn is_supported_by(self, backend: Backend, capabilities: Capabilities) -> bool {
        match self {
            Self::Acquire | Self::Release | Self::Wait => true,
            // The proxy ignores the heartbeats of a session.
            Self::Renew => capabilities.renewal && !backend.has_sessions(),
            Self::Extend => capabilities.extend,
            Self::Reenter | Self::Leave => capabilities.reentrancy,
            Self::TryOnce => capabilities.try_once,
            Self::IsHeld => capabilities.is_held,
        }
    }
}

impl Position {
    pub(super) fn first_commands() -> impl Iterator<Item = Self> {
        LockOperation::iter().map(|operation| Self {
            operation,
            command: 1,
        })
    }
}

/// An adapter process. Faults hit `A`, `B` is the next owner, and `C` tests whether the lock is free.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Process {
    A,
    /// A second owner in the process of A.
    A2,
    B,
    C,
}

impl Process {
    pub(crate) fn is_victim(self) -> bool {
        matches!(self, Self::A | Self::A2)
    }

    /// Returns the position of its adapter among those of a testbed.
    pub(super) fn index(self) -> usize {
        match self {
            Self::A | Self::A2 => 0,
            Self::B => 1,
            Self::C => 2,
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CheckResult {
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
pub(crate) struct Source {
    /// Counted from 1.
    pub line: usize,
    pub part: usize,
}

/// The result of a check, ordered from best to worst.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "verdict", content = "reason", rename_all = "kebab-case")]
pub(crate) enum Finding {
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
pub(crate) enum Limit {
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
pub(crate) enum Defect {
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
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Event {
    /// The time since the check began.
    pub at_ms: f64,
    pub process: Process,
    /// Whether the event concerns a lock other than the one that the check is about.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_other_lock: bool,
    #[serde(flatten)]
    pub action: Action,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub(crate) enum Action {
    Acquired {
        valid_until_ms: f64,
    },
    Refused {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        waited_ms: Option<u64>,
    },
    Releasing,
    Failed {
        error: String,
    },
    Sent {
        command: String,
    },
    RequestHeld {
        command: String,
    },
    ReplyHeld {
        command: String,
    },
    Disconnected,
    Paused,
    Resumed,
    Killed,
    IsHeld {
        held: bool,
    },
    LossReported,
    KeyOutlivedLease {
        key: String,
    },
    KeyWithoutExpiry {
        key: String,
    },
    Waiting,
    Cancelled,
    Extended {
        extended: bool,
    },
    RequestDropped,
    RequestRejected,
    ReplyDelivered,
    Delivered,
    ClockSet {
        offset_s: i64,
    },
    Partitioned {
        servers: Vec<usize>,
    },
    Recovered,
    ReplicationStalled,
    FailedOver,
    Deleted,
    LeaseMeasured {
        lease_s: f64,
    },
}

impl Record {
    /// Returns `None` if `dir` does not hold a run of `flashlock verify`.
    pub(super) fn read(dir: &Path) -> io::Result<Option<Self>> {
        let path = dir.join(FILE);
        if !path.exists() {
            return Ok(None);
        }
        fs::read(&path)
            .and_then(|json| Ok(Some(serde_json::from_slice(&json)?)))
            .map_err(|error| file_error(&path, error))
    }

    /// Returns whether a defect has been found that `--accept` does not name.
    pub(super) fn has_defect(&self) -> bool {
        let mut results = self.checks.iter();
        results.any(|result| result.finding.is_defect() && !self.accepts(result))
    }

    pub(super) fn accepts(&self, result: &CheckResult) -> bool {
        self.accepted.iter().any(|name| result.is_named(name))
    }

    pub(super) fn write(&self, dir: &Path) -> io::Result<()> {
        fs::write(dir.join(FILE), serde_json::to_vec_pretty(self)?)
    }
}

impl From<&Scenario> for PlannedScenario {
    fn from(scenario: &Scenario) -> Self {
        Self {
            name: scenario.name(),
            fault: scenario.fault.name.to_string(),
            guard: scenario.guard,
            risk: scenario.risk,
        }
    }
}

impl Group {
    /// Returns whether these checks make sense on `backend`.
    pub(super) fn applies_to(self, backend: Backend) -> bool {
        match self {
            Self::Interleaving | Self::Abandon => !backend.has_sessions(),
            Self::Quorum => backend == Backend::Redlock,
            Self::Failover => backend.has_replicas(),
            _ => true,
        }
    }

    /// Returns whether an adapter with `capabilities` can run these checks.
    pub(super) fn is_supported_by(self, capabilities: Capabilities) -> bool {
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

impl Finding {
    pub(super) fn is_defect(&self) -> bool {
        matches!(self, Self::Defect(_))
    }
}

impl Check {
    pub(crate) fn group(self) -> Group {
        match self {
            Self::Load => Group::Load,
            Self::Contention { .. } => Group::Contention,
            Self::Crash => Group::Crash,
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

impl Coverage {
    pub(super) fn new(area: Area, planned: usize) -> Self {
        Self {
            area,
            planned,
            decided: 0,
        }
    }
}

impl Search {
    pub(super) fn count(&mut self, area: Area, finding: &Finding) {
        self.sequences += 1;
        if matches!(finding, Finding::Inconclusive(_)) {
            self.undecided += 1;
        } else if !matches!(finding, Finding::Untested(_))
            && let Some(coverage) = self.coverage.iter_mut().find(|it| it.area == area)
        {
            coverage.decided += 1;
        }
    }
}

impl CheckResult {
    pub(super) fn new(check: Check, finding: Finding, lease_ms: u64) -> Self {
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
    pub(super) fn defect_name(&self) -> Option<String> {
        let Finding::Defect(defect) = self.finding else {
            return None;
        };
        let trigger = self.trigger.as_deref();
        let trigger = trigger.unwrap_or(self.check.group().into());
        Some(format!("{defect}:{trigger}"))
    }

    /// Returns whether this is a defect with the given name, which may leave out the trigger.
    pub(super) fn is_named(&self, name: &str) -> bool {
        self.defect_name()
            .is_some_and(|own| own == name || own.split(':').next() == Some(name))
    }

    /// Returns whether A goes on holding the lock, so that others wait for it and not for the fault.
    /// A result without a history is from a release in which A then released it.
    pub(super) fn keeps_lock_after_fault(&self) -> bool {
        let is_renewal = |at: Position| at.operation == LockOperation::Renew;
        self.history.is_some() && matches!(self.check, Check::LostReply(at) if is_renewal(at))
    }

    /// Returns the time from the crash or disconnection of A until another process acquired the lock.
    pub(super) fn stall_ms(&self) -> Option<f64> {
        let mut events = self.timeline.iter();
        let fault =
            events.find(|event| matches!(event.action, Action::Killed | Action::Disconnected))?;
        let grant = events.find(|event| {
            !event.process.is_victim() && matches!(event.action, Action::Acquired { .. })
        })?;
        Some(grant.at_ms - fault.at_ms)
    }

    /// Returns the last error that the library reported.
    pub(super) fn error(&self) -> Option<&str> {
        self.timeline
            .iter()
            .rev()
            .find_map(|event| match &event.action {
                Action::Failed { error } => Some(error.as_str()),
                _ => None,
            })
    }

    pub(super) fn measured_lease_s(&self) -> Option<f64> {
        self.timeline.iter().find_map(|event| match event.action {
            Action::LeaseMeasured { lease_s } => Some(lease_s),
            _ => None,
        })
    }
}
