//! Runs the fault scenarios of a finished run again that could not be run, such as on a busy machine.

use std::path::Path;

use flashlock_lab::server::DatabaseKind;
use flashlock_lab::{Lab, LabError};
use flashlock_platform::files::read_json;
use futures::future::LocalBoxFuture;
use serde::Deserialize;
use serde_json::Value as Json;

use super::runner::{Job, run_jobs};
use super::scenario::CellRunner;
use super::{Injection, matrix};
use crate::definition::RunConditions;
use crate::history::History;
use crate::journal;
use crate::lifecycle::FAILURE_PREFIX;

/// Replaces their journals in `dir`, using the run's database and conditions.
pub fn repeat(dir: &Path) -> LocalBoxFuture<'_, Result<(), LabError>> {
    Box::pin(async move {
        let plan: Json = read_json(&dir.join("plan.json"))?;
        let environment: Json = read_json(&dir.join("environment.json"))?;
        let version = environment[DatabaseKind::Mariadb.to_string()]["version"].as_str();
        let database = version.map_or(DatabaseKind::Postgres, DatabaseKind::of_mysql_family);
        let mut conditions = RunConditions::deserialize(&plan).map_err(LabError::other)?;
        validate(conditions, &dir.join("plan.json"))?;
        let injection = if plan["spare"] == true {
            Injection::DryRun
        } else {
            Injection::Enabled
        };

        let jobs = failed_jobs(dir)?;
        if jobs.is_empty() {
            let message = format!("every fault scenario in {} was run", dir.display());
            return Err(LabError::other(message));
        }
        // The plan lacks the delay that a comparison adds by default.
        conditions.rtt_ms = Some(journal::open(&jobs[0].journal)?.0.conditions.rtt_ms);
        validate(conditions, &jobs[0].journal)?;

        let lab = Lab::new()?;
        run_jobs(
            &CellRunner::new(&lab, database, conditions, injection),
            jobs,
        )
        .await
    })
}

/// Fails unless the command line could have given the `conditions` that were read from `file`.
fn validate(conditions: RunConditions, file: &Path) -> Result<(), LabError> {
    for (parameter, value) in conditions.fixed() {
        let invalid = |error| LabError::other(format!("{}: {error}", file.display()));
        parameter.validate(value).map_err(invalid)?;
    }
    Ok(())
}

fn failed_jobs(dir: &Path) -> Result<Vec<Job>, LabError> {
    let cells: Vec<_> = matrix().collect();

    let mut jobs = Vec::new();
    for journal in journal::files(dir)? {
        let (trial, events) = journal::open(&journal)?;
        let events: Vec<_> = events.take_while(|_| trial.fault().is_some()).collect();
        let history = History::new(&trial, &events);
        let has_failed = history
            .fault()
            .is_some_and(|it| it.starts_with(FAILURE_PREFIX));
        let name = history.cell().filter(|_| has_failed).map(|it| &it.name);
        if let Some(&cell) = name.and_then(|name| cells.iter().find(|it| it.name() == *name)) {
            jobs.push(Job { cell, journal });
        }
    }
    Ok(jobs)
}
