//! Chooses the trials of a comparison, and runs them.
//!
//! [`Arguments`] resolve to a [`Plan`]. [`compare`] narrows that to what can run on this machine, chooses all
//! trials in `schedule`, and hands each stage its own. It writes journals, and knows nothing of reports.
//!
//! Sell-out trials check safety, and slices measure orders per second. Depending on the profile and the options,
//! refusals, saturation, whole-flow trials, latency trials, and the spike or the reader's own sale follow, and then
//! the libraries of `--lock`, the steady load and the crashes. Faults and expiry trials come last, which is how a
//! report knows that a run is complete. Within a stage, all strategies share the same service processes.

mod arguments;
mod command;
mod deployment;
mod expiry;
mod external;
mod flow;
mod latency;
mod leg;
mod locks;
mod pause;
mod preview;
mod refusals;
mod saturation;
mod schedule;
mod selection;
mod slice;
mod stages;
mod steady;
mod tables;
mod throughput;

use std::path::Path;
use std::sync::Arc;

use flashlock_analysis::plan::{Plan, PlanFile, Servers};
use flashlock_document::catalogue;
use flashlock_document::progress::{Progress, announce};
use flashlock_document::text::{Catalogue, Language, text};
use flashlock_lab::LabError;
use flashlock_lab::usage::{INTERFERENCE_PERCENT_MAX, Usage};
use flashlock_service::domain::strategy::Family;
use flashlock_trial::fault;
use flashlock_trial::installed::Selection;
use flashlock_trial::open_files;
use flashlock_trial::run_directory::{
    Environment, REQUIREMENTS_FILE, begin, planned_scenarios, record_in, record_interference,
    write_plan,
};
use futures::future::{LocalBoxFuture, try_join, try_join_all};
use tokio_util::sync::CancellationToken;

pub use self::arguments::{Arguments, InvalidArguments};
pub use self::command::without_defaults;
use self::deployment::{Deployment, journal_file};
use self::leg::unless_interrupted;
use self::schedule::{Schedule, describe_choices};
use self::selection::{fit_to_open_files, select_installed, select_offered};
use self::stages::Comparison;

/// The translations of this crate.
static MESSAGES: Catalogue = catalogue!(["compare.ftl"], Some(&flashlock_analysis::MESSAGES));

/// Runs `plan` and writes one journal per trial to `out`, which must be empty or absent.
///
/// A plan that names no strategies skips the servers that are missing, too old or fail to start. Once
/// `interrupt` is cancelled, this keeps the trials that have finished and fails.
pub fn compare<'a>(
    plan: Plan,
    out: &'a Path,
    language: Language,
    interrupt: &'a CancellationToken,
) -> LocalBoxFuture<'a, Result<(), LabError>> {
    Box::pin(async move {
        if plan.is_in_lab() {
            warn_if_busy().await;
        }
        let mut comparison =
            unless_interrupted(interrupt, start(plan, out, language, interrupt)).await?;

        // Servers that the lab did not start would count as other processes.
        let usage = Usage::start().filter(|_| comparison.plan.servers == Servers::Lab);
        let measured = comparison.measure().await;
        if let Some(remote) = comparison.deployment.testbed.services.remote() {
            match (measured, remote.close_all().await) {
                (Err(error), Err(left_open)) if !error.is_interrupt() => {
                    return Err(LabError::other(format!("{error}; {left_open}")));
                }
                (measured, closed) => closed.and(measured.map(drop))?,
            }
            return Ok(write_plan(out, &PlanFile::of(&comparison.plan))?);
        }
        // A full disk explains any other failure.
        let lab = comparison.deployment.local.as_ref().map(|local| &local.lab);
        let ensure_space = || lab.map_or(Ok(()), |lab| flashlock_lab::ensure_space(&lab.dir));
        ensure_space()?;
        let applications = measured?;
        if let Some(interference) = usage.and_then(Usage::finish) {
            record_interference(out, &interference)?;
        }
        let finished = unless_interrupted(interrupt, async {
            applications.inject_faults(comparison.site()).await?;
            run_last_stage(&comparison).await
        });
        let finished = finished.await;
        ensure_space()?;
        finished
    })
}

/// Says before the run what its report would say minutes later.
async fn warn_if_busy() {
    let usage = Usage::start();
    tokio::time::sleep(std::time::Duration::from_millis(300)).await;
    let percent = usage
        .and_then(Usage::finish)
        .map_or(0, |it| it.other_processes_percent + it.steal_percent);
    if percent > INTERFERENCE_PERCENT_MAX {
        announce(&text!("starting-on-busy-machine", percent = percent));
    }
}

/// Starts as much of `requested` as can run here.
async fn start<'a>(
    mut requested: Plan,
    out: &'a Path,
    language: Language,
    interrupt: &'a CancellationToken,
) -> Result<Comparison<'a>, LabError> {
    open_files::raise_limit();
    fit_to_open_files(&mut requested)?;
    if let Some(target) = requested.target.clone() {
        select_offered(&mut requested, &target).await?;
        return deploy(requested, out, language, Environment::new(), interrupt).await;
    }

    // Each failure rules out one more server, so this loop ends.
    let mut selection = Selection::new()?;
    loop {
        let mut plan = requested.clone();
        select_installed(&mut plan, &mut selection)?;
        let deploying = deploy(plan, out, language, selection.environment(), interrupt);
        match record_in(out, deploying).await {
            Ok(comparison) => return Ok(comparison),
            Err(error) => selection.note_failure(error)?,
        }
    }
}

/// Chooses the trials, describes the run in `out`, and starts its deployment.
async fn deploy<'a>(
    mut plan: Plan,
    out: &'a Path,
    language: Language,
    mut environment: Environment,
    interrupt: &'a CancellationToken,
) -> Result<Comparison<'a>, LabError> {
    describe_choices(&mut plan);
    let schedule = Schedule::new(&plan);
    let faults = schedule.faults.as_ref();
    environment.extend(faults.map(|faults| planned_scenarios(faults.cells.len())));
    environment.insert("machine", open_files::describe());

    let mut plan_file = PlanFile::of(&plan);
    if plan.target.is_some() {
        plan_file.mark_as_running();
    }
    begin(out, &plan_file)?;
    if let Some(sale) = &plan.own_sale {
        std::fs::write(out.join(REQUIREMENTS_FILE), &sale.source)?;
    }

    let progress = Progress::start(text!("progress-starting"), 1);
    let deployment = Deployment::start(&plan, &schedule, out, environment).await?;
    progress.advance();
    progress.finish();
    Ok(Comparison {
        plan,
        schedule: Arc::new(schedule),
        out,
        deployment,
        interrupt,
        language,
    })
}

async fn run_last_stage(comparison: &Comparison<'_>) -> Result<(), LabError> {
    let Comparison {
        plan,
        schedule,
        out,
        deployment,
        ..
    } = comparison;
    // A run of libraries alone has no strategy to pause.
    if schedule.defaults.is_empty() {
        return Ok(());
    }
    if let Some((faults, local)) = schedule.faults.as_ref().zip(deployment.local.as_ref()) {
        // Expiry trials and faults mostly wait, so they can run concurrently.
        let faults = fault::run_cells(
            &local.lab,
            &faults.cells,
            plan.database,
            faults.conditions,
            out,
        );
        try_join(run_expiry_trials(comparison), faults).await?;
        return Ok(());
    }
    run_pauses(comparison).await?;
    run_expiry_trials(comparison).await
}

async fn run_pauses(comparison: &Comparison<'_>) -> Result<(), LabError> {
    let mut trials = comparison.schedule.defaults.clone();
    trials.retain(|trial| trial.strategy().spec().family == Family::Database);
    let progress = Progress::start(text!("progress-pauses"), trials.len());
    comparison.deployment.reset().await?;

    for (index, trial) in trials.into_iter().enumerate() {
        let file = journal_file(comparison.out, "pause", index);
        pause::run(&comparison.deployment.testbed, trial, file).await?;
        progress.advance();
    }
    progress.finish();
    Ok(())
}

/// Runs one expiry trial per strategy, all concurrently.
async fn run_expiry_trials(comparison: &Comparison<'_>) -> Result<(), LabError> {
    comparison.deployment.reset().await?;
    let testbed = &comparison.deployment.testbed;
    let trials = comparison.schedule.defaults.clone().into_iter();
    let records = try_join_all(trials.map(|trial| expiry::run(testbed, trial))).await?;
    comparison.end_block(&records, "unpaid").await
}
