//! Restores a run from its `report.json`, which is all that is published of it.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use serde::Deserialize;
use serde_json::Value as Json;

use super::files::{file_error, read_json};
use super::row::StoredRow;
use super::{Run, THROUGHPUT, assemble, load};
use crate::harness::server::Facts;

#[derive(Deserialize)]
struct Report {
    plan: Json,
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
    } else if report.is_file() && !crate::harness::bench::run_directory::has_journals(path) {
        load_report(&report)
    } else {
        load(path)
    }
}

fn load_report(path: &Path) -> io::Result<Run> {
    let report: Report = read_json(path)?;
    let Validity {
        a_a_run,
        passes_a_a_check,
    } = report.validity;
    let is_unvouched = a_a_run.is_none() && passes_a_a_check != Some(true);

    let is_remote = report.plan["target"].is_array();
    let groups = [
        report.results,
        report.loads,
        report.ordinary,
        report.spike,
        report.map_checks,
        report.curves,
        report.faults,
    ];
    let rows = groups.into_iter().flatten().chain(a_a_run);
    let rows: Result<Vec<_>, _> = rows.map(|row| row.restore(is_remote)).collect();
    let mut rows = rows.map_err(|error| file_error(path, io::Error::other(error)))?;

    // Reports of earlier releases lack the rates of each block, so only their intervals can show a
    // difference. They must not if the A/A check did not pass.
    if is_unvouched {
        for rate in rows
            .iter_mut()
            .filter_map(|row| row.figures.get_mut(THROUGHPUT))
        {
            rate.interval = None;
        }
    }
    Ok(assemble(report.plan, report.environment, rows))
}
