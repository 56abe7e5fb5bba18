//! The verdicts of a stored run, which are also the contents of its `report.json`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use flashlock_analysis::run::{self, NO_OVERSELLING, Row};
use flashlock_document::timeline::Timeline;
use flashlock_document::{Outcome, shell_word};
use flashlock_platform::facts::Facts;
use flashlock_platform::files::read_json;
use flashlock_service::domain::activity::Guard;
use flashlock_trial::check::Verdict;
use flashlock_trial::fault::catalogue::clock::CLOCK_STEP_SERVICE;
use flashlock_trial::fault::catalogue::network::RENEWAL_FAIL_ONCE;
use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;

use super::errors::UnexplainedErrors;
use super::history::History;
use super::record::{Finding, Group, PlannedScenario, Record};
use super::verdict;
use crate::faults::Risk;

#[derive(Debug, Serialize)]
pub struct Verification {
    pub outcome: Outcome,
    #[serde(flatten)]
    pub record: Record,
    pub tokens_issued_by: Issuer,
    pub stall_after_crash_ms: Option<f64>,
    pub stall_after_lost_reply_ms: Option<f64>,
    pub faults: Vec<FaultResult>,
    /// The checks that the adapter's capabilities do not allow.
    pub untested: Vec<Group>,
    /// The name of each distinct defect, as `--accept` takes it.
    pub defects: BTreeSet<String>,
    pub unexplained_errors: UnexplainedErrors,
    /// From the first damaged line on, the histories keep the verdicts that the run recorded.
    pub damaged_lines: usize,
    pub environment: BTreeMap<String, Facts>,
    /// The command line with the run's backend, selection and adapter.
    #[serde(skip)]
    pub command: String,
}

/// The source of the fencing tokens in the fenced scenarios.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Issuer {
    Library,
    Database,
}

#[derive(Debug, Serialize)]
pub struct FaultResult {
    pub fault: String,
    pub guard: Guard,
    pub verdict: SaleVerdict,
    pub oversold: i64,
    #[serde(skip)]
    pub timeline: Option<Timeline>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum SaleVerdict {
    Safe,
    /// The sale oversold because the lease ended before the holder's write.
    LeaseLimit,
    /// The sale oversold because the server lost the lock.
    ServerLimit,
    /// The sale oversold although a correct lock would have prevented that.
    Unexplained,
    Inconclusive,
    /// The fault cannot reach this adapter.
    Untested,
    /// The sale oversold because of a defect that a check has found.
    Defect,
    /// The run ended first.
    NotRun,
}

fn command(record: &Record, plan: &serde_json::Value) -> String {
    let strings = |field: &str| Vec::<String>::deserialize(&plan[field]).unwrap_or_default();
    let number = |field: &str| plan[field].as_u64().map(|it| it.to_string());
    let options = [
        ("--backend", Some(record.backend.to_string())),
        ("--only", Some(strings("only").join(","))),
        ("--search", number("search")),
        ("--seed", number("seed")),
        ("--replay", plan["replay"].as_str().map(String::from)),
        ("--time-limit-s", number("time_limit_s")),
    ];

    let mut words = vec!["flashlock verify".to_string()];
    for (flag, value) in options {
        let value = value.filter(|it| !it.is_empty());
        words.extend(value.map(|value| format!("{flag} {}", shell_word(&value))));
    }
    words.push("--".to_string());
    words.extend(strings("command").iter().map(|word| shell_word(word)));
    words.join(" ")
}

impl Verification {
    /// Checks the run in `dir`. Returns `None` if it is not a run of `flashlock verify`.
    pub fn load(dir: &Path) -> io::Result<Option<Self>> {
        let Some(mut record) = Record::read(dir)? else {
            return Ok(None);
        };
        let mut unexplained_errors = UnexplainedErrors::default();
        let damaged_lines = History::for_each(dir, |line, history| {
            if let Some(line) = line {
                check_again(&mut record, line, history);
            }
            unexplained_errors.add(history);
        })?;
        record.checks.sort_by_key(|result| result.check);
        let run = run::load(dir)?;
        let mut faults: Vec<_> = record
            .scenarios
            .drain(..)
            .map(|scenario| FaultResult::new(scenario, run.faults(), record.is_finished))
            .collect();
        let stops_renewing = record
            .checks
            .iter()
            .any(|it| it.is_named("renewal-stopped:failed-request"));
        for fault in &mut faults {
            if fault.verdict == SaleVerdict::LeaseLimit
                && fault.fault == RENEWAL_FAIL_ONCE.name
                && stops_renewing
            {
                fault.verdict = SaleVerdict::Defect;
            }
            let is_bypassed = record.bypasses_clock && fault.fault == CLOCK_STEP_SERVICE.name;
            if is_bypassed && fault.verdict == SaleVerdict::Safe {
                fault.verdict = SaleVerdict::Untested;
            }
        }
        let untested = Group::iter()
            .filter(|group| group.applies_to(record.backend))
            .filter(|group| !group.is_supported_by(record.library.capabilities))
            .collect();

        Ok(Some(Self {
            outcome: outcome(&record, &faults, damaged_lines),
            command: command(&record, &read_json(&dir.join("plan.json"))?),
            damaged_lines,
            tokens_issued_by: if record.library.capabilities.fencing_token {
                Issuer::Library
            } else {
                Issuer::Database
            },
            stall_after_crash_ms: longest_stall_ms(&record, Group::Crash),
            stall_after_lost_reply_ms: longest_stall_ms(&record, Group::LostReply),
            defects: record
                .checks
                .iter()
                .filter_map(|it| it.defect_name())
                .collect(),
            record,
            faults,
            untested,
            unexplained_errors,
            environment: run.environment,
        }))
    }
}

impl FaultResult {
    pub(super) fn is_undecided(&self) -> bool {
        matches!(
            self.verdict,
            SaleVerdict::Unexplained | SaleVerdict::Inconclusive
        )
    }

    fn new(planned: PlannedScenario, rows: &[Row], is_finished: bool) -> Self {
        let row = rows.iter().find(|row| {
            row.scenario
                .as_ref()
                .is_some_and(|cell| cell.name == planned.name)
        });
        // An oversell counts even if the fault was not confirmed.
        let verdict = match row.map(|row| row.checks[NO_OVERSELLING].verdict) {
            Some(Verdict::Ok) if row.is_some_and(Row::is_fault_confirmed) => SaleVerdict::Safe,
            Some(Verdict::Violated) => match (planned.guard, planned.risk) {
                (Guard::Fence, _) | (_, Risk::None) => SaleVerdict::Unexplained,
                (_, Risk::LeaseExpiry) => SaleVerdict::LeaseLimit,
                (_, Risk::StateLoss) => SaleVerdict::ServerLimit,
            },
            None if !is_finished => SaleVerdict::NotRun,
            _ => SaleVerdict::Inconclusive,
        };
        Self {
            fault: planned.fault,
            guard: planned.guard,
            verdict,
            oversold: row.map_or(0, Row::oversold_units),
            timeline: row.and_then(|row| row.timeline.clone()),
        }
    }
}

/// Replaces each verdict on the history at `line` with the one that the model gives today.
fn check_again(record: &mut Record, line: usize, history: &History) {
    for result in &mut record.checks {
        if let Some(source) = result.history.filter(|source| source.line == line) {
            let current = verdict::of(result.check, history, source);
            result.finding = current.finding;
            result.timeline = current.timeline;
        }
    }
}

fn outcome(record: &Record, faults: &[FaultResult], damaged_lines: usize) -> Outcome {
    let mut findings = record.checks.iter().map(|result| &result.finding);
    if record.has_defect() {
        Outcome::Violated
    } else if !record.is_finished
        || damaged_lines > 0
        || findings.any(|finding| matches!(finding, Finding::Inconclusive(_)))
        || faults.iter().any(FaultResult::is_undecided)
    {
        Outcome::Unknown
    } else {
        Outcome::Held
    }
}

/// Returns `None` if a stall did not end. Checks whose fault could not be injected are ignored, as are
/// those that were repeated with a longer lease.
fn longest_stall_ms(record: &Record, group: Group) -> Option<f64> {
    let stalls: Option<Vec<f64>> = record
        .checks
        .iter()
        .filter(|result| result.check.group() == group && result.lease_ms == record.lease_ms)
        .filter(|result| !result.finding.is_untested() && !result.keeps_lock_after_fault())
        .map(|result| result.stall_ms())
        .collect();
    stalls?.into_iter().max_by(f64::total_cmp)
}
