//! Runs a comparison.
//!
//! Sell-out trials check safety, slices measure orders and refusals per second, and the finalists are
//! driven to saturation. Depending on the options, whole-flow trials, latency trials, and the spike or the
//! reader's own sale follow, and then the libraries of `--lock` and the steady load. Faults and expiry trials come last, which is how a report knows that a
//! run is complete. Within a stage, all strategies share the same service processes.

mod deployment;
mod expiry;
mod external;
mod flow;
mod latency;
mod leg;
mod locks;
mod pause;
mod probe;
mod refusals;
mod saturation;
mod slice;
mod stages;
mod steady;
mod tables;
mod throughput;

use std::path::Path;

use flashlock_document::catalogue;
use flashlock_document::progress::{Progress, announce};
use flashlock_document::text::Catalogue;
use flashlock_document::text::text;
use flashlock_lab::LabError;
use flashlock_lab::server::Database;
use flashlock_lab::usage::{INTERFERENCE_PERCENT_MAX, Usage};
use flashlock_service::domain::activity::Guard;
use flashlock_service::domain::strategy::{Family, StrategyKind};
use flashlock_trial::fault::catalogue::outage;
use flashlock_trial::fault::{self, FaultPlan};
use flashlock_trial::installed::Selection;
use flashlock_trial::open_files;
use flashlock_trial::plan::{CompareOptions, Parameter, Plan, Servers, Target};
use flashlock_trial::remote::Remote;
use flashlock_trial::run_directory::{
    Environment, REQUIREMENTS_FILE, RUNNING_FIELD, planned_scenarios, record_in,
    record_interference, write_plan,
};
pub use flashlock_trial::run_directory::{begin, describe};
pub use flashlock_trial::testbed::replace_ip;
use futures::future::{try_join, try_join_all};
use tokio_util::sync::CancellationToken;

use self::deployment::{Deployment, journal_file, required_servers};
use self::leg::unless_interrupted;
use self::stages::Comparison;

/// The translations of this crate.
static MESSAGES: Catalogue = catalogue!(["compare.ftl"], Some(&flashlock_analysis::MESSAGES));

/// Runs the plan and writes one journal per trial to `out`, which must be empty or absent.
///
/// A plan that names no strategies skips the servers that are missing, too old or fail to start.
pub async fn compare(plan: &Plan, out: &Path) -> Result<(), LabError> {
    let options = CompareOptions::new(plan.clone());
    record_in(out, compare_with(options, out, &CancellationToken::new())).await
}

/// Like [`compare`], with all options of the command. Once `interrupt` is cancelled, it keeps the
/// trials that have finished and fails.
pub async fn compare_with(
    options: CompareOptions,
    out: &Path,
    interrupt: &CancellationToken,
) -> Result<(), LabError> {
    options.validate().map_err(LabError::other)?;
    if options.plan.servers == Servers::Lab && options.target.is_none() {
        warn_if_busy().await;
    }
    let (options, deployment) = unless_interrupted(interrupt, start(options, out)).await?;
    let faults = faults(&options);

    let mut comparison = Comparison {
        options: &options,
        out,
        deployment,
        interrupt,
    };
    // Servers that the lab did not start would count as other processes.
    let usage = Usage::start().filter(|_| options.plan.servers == Servers::Lab);
    let measured = comparison.measure().await;
    if let Some(remote) = comparison.deployment.testbed.services.remote() {
        match (measured, remote.close_all().await) {
            (Err(error), Err(left_open)) if !error.is_interrupt() => {
                return Err(LabError::other(format!("{error}; {left_open}")));
            }
            (measured, closed) => closed.and(measured.map(drop))?,
        }
        return Ok(write_plan(out, &options.to_json())?);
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
        applications.crash().await?;
        run_last_stage(&comparison, faults).await
    });
    let finished = finished.await;
    ensure_space()?;
    finished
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

/// Starts as much of `requested` as can run here, and returns the options of that part.
async fn start(
    mut requested: CompareOptions,
    out: &Path,
) -> Result<(CompareOptions, Deployment), LabError> {
    requested.separate_replicas();
    open_files::raise_limit();
    fit_to_open_files(&mut requested)?;
    if let Some(target) = requested.target.clone() {
        select_offered(&mut requested, &target).await?;
        let deployment = deploy(&requested, out, Environment::new()).await?;
        return Ok((requested, deployment));
    }

    // Each failure rules out one more server, so this loop ends.
    let mut selection = Selection::new()?;
    loop {
        let mut options = requested.clone();
        select_installed(&mut options, &mut selection)?;
        match record_in(out, deploy(&options, out, selection.environment())).await {
            Ok(deployment) => return Ok((options, deployment)),
            Err(error) => selection.note_failure(error)?,
        }
    }
}

/// Lowers the clients to the limit of open files. Fails if that would change the values of a sweep.
fn fit_to_open_files(options: &mut CompareOptions) -> Result<(), LabError> {
    options.clients_max = u16::try_from(open_files::connections_max()).unwrap_or(u16::MAX);
    let plan = &mut options.plan;
    let clients_max = u16::try_from(open_files::requests_max()).unwrap_or(u16::MAX);
    plan.crowd = plan.crowd.min(clients_max);

    let mut values = plan.vary.iter().flat_map(|vary| &vary.values);
    if plan.varied_parameter() == Some(Parameter::Crowd)
        && values.any(|it| *it > clients_max.into())
    {
        return Err(LabError::other(format!(
            "the limit of {} open files allows {clients_max} clients: raise it, or lower --vary",
            open_files::limit()
        )));
    }
    Ok(())
}

/// Describes the run in `out`, and starts its deployment.
async fn deploy(
    options: &CompareOptions,
    out: &Path,
    mut environment: Environment,
) -> Result<Deployment, LabError> {
    environment.extend(faults(options).map(|it| planned_scenarios(it.cells().len())));
    environment.insert("machine", open_files::describe());

    let mut plan = options.to_json();
    if options.target.is_some() {
        plan[RUNNING_FIELD] = true.into();
    }
    begin(out, &plan)?;
    if let Some(sale) = &options.own_sale {
        std::fs::write(out.join(REQUIREMENTS_FILE), &sale.source)?;
    }

    let progress = Progress::start(text!("progress-starting"), 1);
    let deployment = Deployment::start(options, out, environment).await?;
    progress.advance();
    progress.finish();
    Ok(deployment)
}

/// Limits `options` to the usable servers. Fails if the user has named one that is not.
fn select_installed(
    options: &mut CompareOptions,
    selection: &mut Selection,
) -> Result<(), LabError> {
    if options.plan.servers == Servers::Lab {
        options.product = selection.database(options.product);
        if options.is_product_named {
            selection.require(options.product.server().as_slice())?;
        }
    }
    let has_candidates = options.own_sale.is_some() && options.plan.servers == Servers::Lab;
    if has_candidates && !options.has_named_strategies {
        selection.retain_runnable(&mut options.plan.strategies)?;
    } else if options.plan.servers == Servers::Lab {
        selection.narrow(&mut options.product, &mut options.plan.strategies);
    }
    options.plan.database = options.product.family();
    options.retain_default_ordinary();
    if options.plan.servers == Servers::Lab {
        selection.require(&required_servers(options))?;
    }
    options.validate().map_err(LabError::other)
}

/// Limits `options` to the safe configurations that the target offers.
async fn select_offered(options: &mut CompareOptions, target: &Target) -> Result<(), LabError> {
    let mut offered = Remote::new(target)?.strategies().await?;
    offered.retain(|strategy| *strategy != StrategyKind::NoLock);

    let plan = &mut options.plan;
    if options.own_sale.is_some() {
        plan.strategies
            .retain(|strategy| offered.contains(strategy));
    } else if plan.strategies.is_empty() {
        plan.strategies.clone_from(&offered);
    }
    if plan.strategies.is_empty() || !plan.strategies.iter().all(|it| offered.contains(it)) {
        let names: Vec<&str> = offered.iter().map(Into::into).collect();
        let message = format!(
            "the target can be compared with these strategies only: {}",
            names.join(", ")
        );
        return Err(LabError::other(message));
    }

    plan.guards
        .retain(|guard| *guard != Guard::None.to_string());
    if plan.guards.is_empty() {
        return Err(LabError::other(
            "a lock on a target needs a guard, or it could oversell",
        ));
    }
    Ok(())
}

/// Returns the pause scenarios, if a proxy can hold requests. Load alone never pauses a lock holder,
/// so it cannot show whether a lock is safe. A replicated comparison of strategies adds the outages.
fn faults(options: &CompareOptions) -> Option<FaultPlan> {
    let plan = &options.plan;
    let is_lab = plan.servers == Servers::Lab && options.target.is_none();
    let mut faults = FaultPlan::holder_pause(plan.subjects());
    if options.conditions.replicated && options.own_sale.is_none() {
        faults.only.extend(outage::names());
    }
    (is_lab && plan.database != Database::Sqlite).then_some(faults)
}

async fn run_last_stage(
    comparison: &Comparison<'_>,
    faults: Option<FaultPlan>,
) -> Result<(), LabError> {
    let Comparison {
        options,
        out,
        deployment,
        ..
    } = comparison;
    // A run of libraries alone has no strategy to pause.
    if options.defaults().is_empty() {
        return Ok(());
    }
    if let Some((faults, local)) = faults.zip(deployment.local.as_ref()) {
        // Expiry trials and faults mostly wait, so they can run concurrently.
        let cells = faults.cells();
        let faults = fault::run_cells(
            &local.lab,
            &cells,
            options.product,
            options.fault_conditions(),
            out,
        );
        try_join(run_expiry_trials(comparison), faults).await?;
        return Ok(());
    }
    run_pauses(comparison).await?;
    run_expiry_trials(comparison).await
}

async fn run_pauses(comparison: &Comparison<'_>) -> Result<(), LabError> {
    let mut trials = comparison.options.defaults();
    trials.retain(|trial| trial.kind().spec().family == Family::Database);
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
    let trials = comparison.options.defaults().into_iter();
    let records = try_join_all(trials.map(|trial| expiry::run(testbed, trial))).await?;
    comparison.end_block(&records, "unpaid").await
}
