//! The verdicts of a stored run, which are also the contents of its `report.json`.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use serde::Serialize;
use strum::IntoEnumIterator;

use super::record::{Finding, Group, PlannedScenario, Record};
use crate::domain::activity::Guard;
use crate::harness::bench::check::Verdict;
use crate::harness::bench::fault::catalogue::clock::CLOCK_STEP_SERVICE;
use crate::harness::run::timeline::Timeline;
use crate::harness::run::{self, NO_OVERSELLING, Outcome, Row};
use crate::harness::server::Facts;
use crate::harness::verify::faults::Risk;

#[derive(Debug, Serialize)]
pub(crate) struct Verification {
    pub outcome: Outcome,
    #[serde(flatten)]
    pub record: Record,
    pub tokens_issued_by: Issuer,
    pub stall_after_crash_ms: Option<f64>,
    pub stall_after_lost_reply_ms: Option<f64>,
    pub faults: Vec<FaultResult>,
    /// The checks that the adapter's capabilities do not allow.
    pub untested: Vec<Group>,
    pub environment: BTreeMap<String, Facts>,
}

/// The source of the fencing tokens in the fenced scenarios.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Issuer {
    Library,
    Database,
}

#[derive(Debug, Serialize)]
pub(crate) struct FaultResult {
    pub fault: String,
    pub guard: Guard,
    pub verdict: SaleVerdict,
    pub oversold: i64,
    #[serde(skip)]
    pub timeline: Option<Timeline>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum SaleVerdict {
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
}

impl Verification {
    /// Checks the run in `dir`. Returns `None` if it is not a run of `flashlock verify`.
    pub(crate) fn load(dir: &Path) -> io::Result<Option<Self>> {
        let Some(mut record) = Record::read(dir)? else {
            return Ok(None);
        };
        record.checks.sort_by_key(|result| result.check);
        let run = run::load(dir)?;
        let mut faults: Vec<_> = record
            .scenarios
            .drain(..)
            .map(|scenario| FaultResult::new(scenario, &run.faults))
            .collect();
        for fault in &mut faults {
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
            outcome: outcome(&record, &faults),
            tokens_issued_by: if record.library.capabilities.fencing_token {
                Issuer::Library
            } else {
                Issuer::Database
            },
            stall_after_crash_ms: longest_stall_ms(&record, Group::Crash),
            stall_after_lost_reply_ms: longest_stall_ms(&record, Group::LostReply),
            record,
            faults,
            untested,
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

    fn new(planned: PlannedScenario, rows: &[Row]) -> Self {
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

fn outcome(record: &Record, faults: &[FaultResult]) -> Outcome {
    match record.checks.iter().map(|result| &result.finding).max() {
        Some(Finding::Defect(_)) => Outcome::Violated,
        Some(Finding::Inconclusive(_)) => Outcome::Unknown,
        _ if !record.is_finished || faults.iter().any(FaultResult::is_undecided) => {
            Outcome::Unknown
        }
        _ => Outcome::Held,
    }
}

/// Returns `None` if a stall did not end. Checks that were repeated with a longer lease are ignored.
fn longest_stall_ms(record: &Record, group: Group) -> Option<f64> {
    let stalls: Option<Vec<f64>> = record
        .checks
        .iter()
        .filter(|result| result.check.group() == group && result.lease_ms == record.lease_ms)
        .map(|result| result.stall_ms())
        .collect();
    stalls?.into_iter().max_by(f64::total_cmp)
}
