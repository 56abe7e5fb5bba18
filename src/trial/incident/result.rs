//! Decides from the journals whether each failure reproduced, and whether its fix held.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use flashlock_document::Outcome;
use flashlock_document::text::{Text, text};
use flashlock_platform::facts::Facts;
use flashlock_platform::files::read_json;
use serde::Serialize;

use super::catalogue::{Incident, IncidentPlan, SideEffect, Version};
use super::metric::Metric;
use crate::check::{self, Finding, Verdict};
use crate::definition::Trial;
use crate::stored::StoredJournal;

/// The results of one `incident` command, and the content of its `report.json`.
#[derive(Serialize)]
pub struct Results {
    pub outcome: Outcome,
    pub environment: BTreeMap<String, Facts>,
    pub incidents: Vec<IncidentResult>,
}

#[derive(Serialize)]
pub struct IncidentResult {
    pub name: Incident,
    pub conclusion: Conclusion,
    /// The failure is present in a trial if this metric reaches `threshold`.
    pub symptom: Metric,
    pub threshold: f64,
    /// A trial is `None` if its journal is missing or incomplete.
    pub failure: Option<Measurement>,
    pub fix: Option<Measurement>,
}

/// The results of one trial.
#[derive(Serialize)]
pub struct Measurement {
    pub trial: Trial,
    pub metrics: BTreeMap<Metric, f64>,
    pub checks: BTreeMap<&'static str, Finding>,
    /// Whether no process died, and the injected fault, if any, was confirmed.
    is_valid: bool,
}

/// What a pair of trials shows, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Conclusion {
    ReproducedAndFixed,
    /// The load did not cause the failure, so it says nothing about the fix.
    NotReproduced,
    Inconclusive,
    /// The second trial has the symptom, or violates an invariant.
    FixFailed,
}

impl Results {
    /// Reads the run in `dir`, or returns `None` unless its plan is that of an `incident` command.
    pub fn load(dir: &Path) -> io::Result<Option<Self>> {
        let Ok(plan) = read_json::<IncidentPlan>(&dir.join("plan.json")) else {
            return Ok(None);
        };
        let incidents = plan
            .incidents
            .iter()
            .map(|&incident| IncidentResult::read(incident, dir));
        let incidents = incidents.collect::<io::Result<Vec<_>>>()?;
        let outcome = match incidents.iter().map(|result| result.conclusion).max() {
            Some(Conclusion::ReproducedAndFixed) => Outcome::Held,
            Some(Conclusion::NotReproduced) => Outcome::NotValid,
            Some(Conclusion::Inconclusive) | None => Outcome::Unknown,
            Some(Conclusion::FixFailed) => Outcome::Violated,
        };
        Ok(Some(Self {
            outcome,
            environment: read_json(&dir.join("environment.json"))?,
            incidents,
        }))
    }
}

impl IncidentResult {
    fn read(incident: Incident, dir: &Path) -> io::Result<Self> {
        let spec = incident.spec();
        let failure = Measurement::read(incident, Version::Failure, dir)?;
        let fix = Measurement::read(incident, Version::Fix, dir)?;
        Ok(Self {
            name: incident,
            conclusion: Conclusion::of(incident, failure.as_ref(), fix.as_ref()),
            symptom: spec.symptom,
            threshold: spec.threshold,
            failure,
            fix,
        })
    }

    /// Returns the metrics to report, beginning with the symptom.
    pub fn metrics(&self) -> Vec<Metric> {
        [&[self.symptom], self.name.spec().context].concat()
    }

    /// Returns the value of `metric` before and after the fix.
    pub fn values(&self, metric: Metric) -> [Option<f64>; 2] {
        [&self.failure, &self.fix].map(|trial| trial.as_ref()?.metrics.get(&metric).copied())
    }
}

impl Measurement {
    fn read(incident: Incident, version: Version, dir: &Path) -> io::Result<Option<Self>> {
        let journal = match StoredJournal::read(&incident.journal(version, dir)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            journal => journal?,
        };
        let history = journal.history();
        let spec = incident.spec();
        let has_fault = spec.load.side_effect == Some(SideEffect::RedisPowerLoss);
        let metrics = spec.context.iter().chain([&spec.symptom]);
        Ok(history.is_whole().then(|| Self {
            trial: journal.trial.clone(),
            metrics: metrics
                .filter_map(|&metric| Some((metric, metric.of(&history)?)))
                .collect(),
            checks: check::worst(std::iter::once(&history)),
            is_valid: !history.is_void() && (!has_fault || history.confirmation().is_some()),
        }))
    }

    /// Returns the ids of the invariants with this verdict.
    pub fn invariants(&self, verdict: Verdict) -> Vec<&'static str> {
        let matching = self
            .checks
            .iter()
            .filter(|(_, finding)| finding.verdict == verdict);
        matching.map(|(id, _)| *id).collect()
    }

    /// Returns whether the trial shows the failure, or `None` if it cannot tell.
    fn has_symptom(&self, incident: Incident) -> Option<bool> {
        let spec = incident.spec();
        let has_symptom = *self.metrics.get(&spec.symptom)? >= spec.threshold;
        // A sale that was too slow to sell out may not have reached its failure yet.
        let is_decided = has_symptom || self.invariants(Verdict::Unknown).is_empty();
        (self.is_valid && is_decided).then_some(has_symptom)
    }
}

impl Conclusion {
    fn of(incident: Incident, failure: Option<&Measurement>, fix: Option<&Measurement>) -> Self {
        if fix.is_some_and(|fix| !fix.invariants(Verdict::Violated).is_empty()) {
            return Self::FixFailed;
        }
        match [failure, fix].map(|trial| trial?.has_symptom(incident)) {
            [_, Some(true)] => Self::FixFailed,
            [None, _] | [_, None] => Self::Inconclusive,
            [Some(false), Some(false)] => Self::NotReproduced,
            [Some(true), Some(false)] => Self::ReproducedAndFixed,
        }
    }

    pub fn label(self) -> Text {
        match self {
            Self::ReproducedAndFixed => text!("incident-fixed"),
            Self::NotReproduced => text!("incident-not-reproduced"),
            Self::Inconclusive => text!("verdict-unknown"),
            Self::FixFailed => text!("incident-fix-failed"),
        }
    }
}
