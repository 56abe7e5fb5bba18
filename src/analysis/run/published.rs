//! Restores a run from its `report.json`, which is all that is published of it, or from the extract
//! of the published reports that is built in.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use flashlock_platform::facts::Facts;
use flashlock_platform::files::{file_error, read_json};
use flashlock_trial::check::Verdict;
use serde::Deserialize;

use super::row::StoredRow;
use super::{Origin, Run, THROUGHPUT, assemble, load};
use crate::plan::PlanFile;

/// `docs/results/rates.sh` writes this. It has a report for each published deployment, without the
/// checks that passed.
const BUILT_IN: &str = include_str!("published.json");

#[derive(Deserialize)]
struct Report {
    plan: PlanFile,
    environment: BTreeMap<String, Facts>,
    validity: Validity,
    results: Vec<StoredRow>,
    loads: Vec<StoredRow>,
    curves: Vec<StoredRow>,
    faults: Vec<StoredRow>,
    #[serde(default)]
    ordinary: Vec<StoredRow>,
    #[serde(default)]
    spike: Vec<StoredRow>,
    #[serde(default)]
    map_checks: Vec<StoredRow>,
    #[serde(default)]
    locks: Vec<StoredRow>,
    #[serde(default)]
    latency: Vec<StoredRow>,
    #[serde(default)]
    crashes: Vec<StoredRow>,
    #[serde(default)]
    pauses: Vec<StoredRow>,
    #[serde(default)]
    failovers: Vec<StoredRow>,
}

#[derive(Deserialize)]
struct Validity {
    a_a_run: Option<StoredRow>,
    passes_a_a_check: Option<bool>,
}

/// Reads a run directory, a `report.json`, or a directory that has only that file.
pub(crate) fn load_run_or_report(path: &Path) -> io::Result<Run> {
    let report = path.join("report.json");
    if path.is_file() {
        load_report(path)
    } else if report.is_file() && !flashlock_trial::run_directory::has_journals(path) {
        load_report(&report)
    } else {
        load(path)
    }
}

/// Returns the published runs. The first is on a single PostgreSQL.
pub(crate) fn load_built_in() -> io::Result<Vec<Run>> {
    load_extract(BUILT_IN)
}

/// Reads runs in the format of the built-in rates.
pub(crate) fn load_extract(json: &str) -> io::Result<Vec<Run>> {
    let reports: Vec<Report> = serde_json::from_str(json)?;
    reports
        .into_iter()
        .map(|report| {
            Ok(Run {
                origin: Origin::BuiltIn,
                ..restore(report, Verdict::Ok)?
            })
        })
        .collect()
}

impl Run {
    pub(crate) fn is_built_in(&self) -> bool {
        matches!(self.origin, Origin::BuiltIn)
    }
}

fn load_report(path: &Path) -> io::Result<Run> {
    restore(read_json(path)?, Verdict::Unknown).map_err(|error| file_error(path, error))
}

/// `omitted` is the verdict of a check that the report leaves out.
fn restore(report: Report, omitted: Verdict) -> io::Result<Run> {
    let Validity {
        a_a_run,
        passes_a_a_check,
    } = report.validity;
    let is_unvouched = a_a_run.is_none() && passes_a_a_check != Some(true);

    let is_remote = report.plan.plan()?.target.is_some();
    let groups = [
        report.results,
        report.loads,
        report.ordinary,
        report.spike,
        report.map_checks,
        report.locks,
        report.latency,
        report.crashes,
        report.pauses,
        report.failovers,
        report.curves,
        report.faults,
    ];
    let rows = groups.into_iter().flatten().chain(a_a_run);
    let mut rows: Vec<_> = rows.map(|row| row.restore(is_remote, omitted)).collect();
    // The A/A run of a library is in `loads` too.
    if let [others @ .., last] = &rows[..]
        && last.trial.is_twin
        && others.iter().any(|it| it.name == last.name)
    {
        rows.pop();
    }

    // A report can lack the rates of each block, and then only its intervals can show a
    // difference. They must not if the A/A check did not pass.
    if is_unvouched {
        for rate in rows
            .iter_mut()
            .filter_map(|row| row.figures.get_mut(THROUGHPUT))
        {
            rate.interval = None;
        }
    }
    assemble(report.plan, report.environment, rows)
}
