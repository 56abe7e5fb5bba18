//! Runs the fault scenarios of a finished run again that could not be run, such as on a busy machine.

use std::path::Path;

use flashlock_lab::server::DatabaseKind;
use flashlock_lab::{Lab, LabError};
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
        let plan = read_json(dir, "plan.json")?;
        let environment = read_json(dir, "environment.json")?;
        let version = environment[DatabaseKind::Mariadb.to_string()]["version"].as_str();
        let database = version.map_or(DatabaseKind::Postgres, DatabaseKind::of_mysql_family);
        let mut conditions = RunConditions::deserialize(&plan).map_err(LabError::other)?;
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

        let lab = Lab::new()?;
        run_jobs(
            &CellRunner::new(&lab, database, conditions, injection),
            jobs,
        )
        .await
    })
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

fn read_json(dir: &Path, name: &str) -> Result<Json, LabError> {
    let path = dir.join(name);
    let read = || Ok::<_, std::io::Error>(serde_json::from_slice(&std::fs::read(&path)?)?);
    read().map_err(|error| LabError::other(format!("{}: {error}", path.display())))
}
