//! The contents of `verify.json`: what a run planned, and what its checks observed.

mod check;
mod event;
mod result;

use std::path::Path;
use std::{fs, io};

use flashlock_lab::adapter::protocol::{Backend, Library};
use flashlock_platform::files::read_json;
use flashlock_service::domain::activity::Guard;
use serde::{Deserialize, Serialize};

pub(crate) use self::check::{
    Check, Group, LockOperation, LockState, Position, Replicas, WaiterFault,
};
pub(crate) use self::event::{Action, Event, Process};
pub(crate) use self::result::{CheckResult, Defect, Finding, Limit, Source};
use crate::faults::{Risk, Scenario};

const FILE: &str = "verify.json";

#[derive(Debug, Serialize, Deserialize)]
pub struct Record {
    pub backend: Backend,
    pub lease_ms: u64,
    pub library: Library,
    pub only: Vec<String>,
    pub is_finished: bool,
    /// The duration of the run, or 0 if the file lacks it.
    #[serde(default)]
    pub seconds: f64,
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
pub struct Performance {
    pub uncontended_per_s: f64,
    pub contended_per_s: f64,
    pub longest_wait_ms: f64,
    /// The median round trip of a request that does not involve the library.
    pub pipe_round_trip_us: f64,
}

/// The extent of the exploration, or of `--replay`. Its verdicts are among the checks.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Search {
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
pub enum Area {
    Faults,
    States,
    Volume,
    Pairs,
    Random,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Coverage {
    pub area: Area,
    pub planned: usize,
    /// The sequences that ran as they were written, and were not inconclusive.
    pub decided: usize,
}

/// How often one sequence failed when it was repeated.
#[derive(Debug, Serialize, Deserialize)]
pub struct Reproduction {
    pub steps: usize,
    pub runs: usize,
    pub failures: usize,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct PlannedScenario {
    pub name: String,
    pub fault: String,
    pub guard: Guard,
    pub risk: Risk,
}

impl Record {
    /// Returns `None` if `dir` does not hold a run of `flashlock verify`.
    pub(super) fn read(dir: &Path) -> io::Result<Option<Self>> {
        let path = dir.join(FILE);
        if !path.exists() {
            return Ok(None);
        }
        read_json(&path).map(Some)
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
        let part = dir.join(FILE).with_extension("part");
        fs::write(&part, serde_json::to_vec_pretty(self)?)?;
        fs::rename(part, dir.join(FILE))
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
        } else if !finding.is_untested()
            && let Some(coverage) = self.coverage.iter_mut().find(|it| it.area == area)
        {
            coverage.decided += 1;
        }
    }
}
