//! Measures the latency of several rows at one arrival rate.
//!
//! The rows take turns, because rows that run together delay each other on a small machine.

use flashlock_analysis::run::{self, THROUGHPUT};
use flashlock_document::progress::Progress;
use flashlock_document::text::text;
use flashlock_lab::LabError;
use flashlock_trial::definition::Trial;

use super::deployment::{Site, journal_file};
use super::locks::Applications;
use super::schedule::{STEADY_BLOCKS, SteadyLoad};
use super::slice;

pub(super) async fn run(
    site: Site<'_>,
    load: &SteadyLoad,
    applications: &mut Applications,
) -> Result<(), LabError> {
    let Site {
        out, deployment, ..
    } = site;
    let service_rows = &load.rows;
    let rows = [service_rows.clone(), applications.rows()].concat();
    if rows.is_empty() {
        return Ok(());
    }
    let rate = load.rate.for_throughputs(&throughputs(site, &rows)?);
    let stage = text!("progress-steady", rate = rate);
    let progress = Progress::start(stage, usize::from(STEADY_BLOCKS) * rows.len());

    if !service_rows.is_empty() {
        deployment.reset().await?;
    }
    for row in service_rows {
        slice::warm_up(deployment, row).await?;
    }
    for block in 0..STEADY_BLOCKS {
        let trials = load.trials(rows.clone(), rate, block);
        for (index, trial) in trials.into_iter().enumerate() {
            let file = journal_file(out, &format!("steady-{block:03}"), index);
            if service_rows.iter().any(|row| row.way() == trial.way()) {
                slice::run(deployment, trial).await?.write(&file)?;
            } else {
                applications.run_slice(trial, &file).await?;
            }
            progress.advance();
        }
    }
    progress.finish();
    Ok(())
}

/// Returns the orders per second that the run has measured for `rows`.
fn throughputs(site: Site<'_>, rows: &[Trial]) -> Result<Vec<f64>, LabError> {
    let names = Vec::from_iter(rows.iter().map(Trial::name));
    let results = run::load_in_progress(site.out)?;
    let measured = results.rows_without_faults();
    let measured = measured.filter(|row| names.contains(&row.name));
    Ok(measured.filter_map(|row| row.figure(THROUGHPUT)).collect())
}
