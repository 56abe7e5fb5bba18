//! Restores a row from `report.json`.

use std::collections::BTreeMap;

use flashlock_document::Value;
use flashlock_trial::check::{Finding, Verdict, checks_of};
use flashlock_trial::definition::Trial;
use flashlock_trial::{journal, metrics};
use serde::Deserialize;

use super::Row;
use crate::plan::PROCESSES;
use crate::run::Group;
use crate::run::fault::Confirmation;
use crate::run::metrics::Samples;
use crate::run::suspension::Suspensions;

/// The fields of a row in `report.json`. Those with a default can be absent.
#[derive(Deserialize)]
pub(in crate::run) struct StoredRow {
    name: String,
    trial: Trial,
    figures: BTreeMap<String, StoredValue>,
    checks: BTreeMap<String, Finding>,
    trials: usize,
    oversold_in: usize,
    sold_out_in: usize,
    void: usize,
    #[serde(default)]
    slices: usize,
    processes: Option<u16>,
    #[serde(default)]
    samples: BTreeMap<String, Samples>,
    landed: Option<(i64, bool)>,
    fault: Option<String>,
    cell: Option<journal::Cell>,
}

/// JSON has `null` in place of an infinite value.
#[derive(Deserialize)]
struct StoredValue {
    value: Option<f64>,
    interval: Option<[f64; 2]>,
}

impl StoredRow {
    pub(in crate::run) fn restore(mut self, is_remote: bool, omitted: Verdict) -> Row {
        let names = || metrics::all().map(|metric| metric.name);
        let figures = names().filter_map(|name| {
            let StoredValue { value, interval } = self.figures.remove(name)?;
            let value = value.unwrap_or(f64::INFINITY);
            Some((name, Value { value, interval }))
        });
        let samples = names().filter_map(|name| Some((name, self.samples.remove(name)?)));
        let checks: BTreeMap<_, _> = checks_of(&self.trial)
            .map(|check| {
                (
                    check.id,
                    self.checks
                        .remove(check.id)
                        .unwrap_or_else(|| without_evidence(omitted)),
                )
            })
            .collect();

        Row {
            figures: figures.collect(),
            samples: samples.collect(),
            descriptions: checks
                .iter()
                .map(|(id, it)| (*id, it.says.as_str().into()))
                .collect(),
            checks,
            trials: self.trials,
            oversold_in: self.oversold_in,
            sold_out_in: self.sold_out_in,
            void: self.void,
            retries: 0,
            group: Group::default(),
            slices: self.slices,
            is_disturbed: self.void > 0,
            suspensions: Suspensions::default(),
            confirmation: self
                .landed
                .map(|(expected_oversold, is_response_expected)| Confirmation {
                    expected_oversold,
                    is_response_expected,
                }),
            fault_note: self.fault,
            scenario: self.cell,
            timeline: None,
            damaged_journals: Vec::new(),
            processes: self
                .processes
                .or(self.trial.conditions.processes)
                .map_or(PROCESSES, usize::from),
            is_remote,
            sales_curve: Vec::new(),
            name: self.name,
            trial: self.trial,
        }
    }
}

fn without_evidence(verdict: Verdict) -> Finding {
    Finding {
        verdict,
        count: 0,
        says: String::new(),
        lines: Vec::new(),
    }
}
