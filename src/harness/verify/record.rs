//! The contents of `verify.json`: what a run planned, and what its checks observed.

use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::domain::activity::Guard;
use crate::harness::run::file_error;
use crate::harness::verify::adapter::protocol::{Backend, Library};
use crate::harness::verify::faults::{Risk, Scenario};

const FILE: &str = "verify.json";

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub backend: Backend,
    pub lease_ms: u64,
    pub library: Library,
    pub only: Vec<String>,
    pub is_finished: bool,
    pub performance: Option<Performance>,
    pub checks: Vec<CheckResult>,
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

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PlannedScenario {
    pub name: String,
    pub fault: String,
    pub guard: Guard,
    pub risk: Risk,
}

/// Related checks, which `--only` selects together and the summary shows as one row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, strum::EnumIter, strum::IntoStaticStr)]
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
}

/// One of the commands that a library sends for an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Position {
    pub operation: LockOperation,
    /// Counted from 1.
    pub command: usize,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::Display,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub(crate) enum LockOperation {
    Acquire,
    Renew,
    Release,
}

/// An adapter process. Faults hit `A`, `B` is the next owner, and `C` tests whether the lock is free.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Process {
    A,
    B,
    C,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CheckResult {
    #[serde(flatten)]
    pub check: Check,
    #[serde(flatten)]
    pub finding: Finding,
    pub lease_ms: u64,
    pub timeline: Vec<Event>,
}

/// The result of a check, ordered from best to worst.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "verdict", content = "reason", rename_all = "kebab-case")]
pub(crate) enum Finding {
    Pass,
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
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Defect {
    ForeignExtension,
    NeverExpires,
    ForeignRelease,
    Overlap,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Event {
    /// The time since the check began.
    pub at_ms: f64,
    pub process: Process,
    #[serde(flatten)]
    pub action: Action,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub(crate) enum Action {
    Acquired { valid_until_ms: f64 },
    Refused,
    Releasing,
    Failed { error: String },
    Sent { command: String },
    RequestHeld { command: String },
    ReplyHeld { command: String },
    Disconnected,
    Paused,
    Resumed,
    Killed,
    IsHeld { held: bool },
    LossReported,
    KeyOutlivedLease { key: String },
    KeyWithoutExpiry { key: String },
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
        }
    }
}

impl CheckResult {
    /// Returns the time from the crash or disconnection of A until B acquired the lock.
    pub(super) fn stall_ms(&self) -> Option<f64> {
        let mut events = self.timeline.iter();
        let fault =
            events.find(|event| matches!(event.action, Action::Killed | Action::Disconnected))?;
        let grant = events.find(|event| {
            event.process == Process::B && matches!(event.action, Action::Acquired { .. })
        })?;
        Some(grant.at_ms - fault.at_ms)
    }
}
