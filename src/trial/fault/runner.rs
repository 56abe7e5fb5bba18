//! Distributes the cells of a plan over testbeds and runs them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flashlock_document::progress::Progress;
use flashlock_document::text::text;
use flashlock_lab::server::DatabaseKind;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, LabError, version};
use flashlock_platform::facts::Facts;
use futures::future::{LocalBoxFuture, try_join_all};
use futures::{StreamExt, TryStreamExt, stream};

use super::catalogue::outage;
use super::scenario::{CellRunner, setup};
use super::{Cell, FaultPlan, Injection};
use crate::definition::{RunConditions, Variant, servers_of};
use crate::installed::Selection;
use crate::run_directory::{VERSIONS_SECTION, begin, describe, planned_scenarios};

/// The number of testbeds that run concurrently. They spend most of their time waiting for leases.
const TESTBEDS_MAX: usize = 4;

pub(super) struct Job {
    pub cell: Cell,
    pub journal: PathBuf,
}

impl Job {
    fn runs_alone(&self) -> bool {
        self.cell.fault.runs_alone
    }
}

/// Runs the plan in a new lab, and writes the results to `out`, which must be empty or absent.
///
/// A plan that names no scenario or strategy skips the lock servers that are not installed.
pub fn run<'a>(plan: &'a FaultPlan, out: &'a Path) -> LocalBoxFuture<'a, Result<(), LabError>> {
    Box::pin(async move {
        if plan.cells().is_empty() {
            return Err(LabError::other(
                "no scenario matches the selected names and strategies",
            ));
        }

        let mut selection = Selection::new()?;
        let server = plan.database.server();
        let server = server.ok_or(LabError::other("fault scenarios need a database server"))?;
        selection.require(&[server])?;
        for strategy in &plan.strategies {
            selection.require(servers_of(*strategy))?;
        }
        let mut plan = plan.clone();
        if plan.only.is_empty() && plan.strategies.is_empty() {
            plan.strategies = selection.strategies();
        }
        let mut cells = plan.cells();
        if selection.has_skipped(&REDIS) {
            cells.retain(|cell| !cell.variant().is_some_and(Variant::needs_redis));
        }

        begin(out, &plan)?;
        let lab = Lab::new()?;
        let mut environment = selection.environment();
        environment.extend([planned_scenarios(cells.len())]);
        environment.insert(VERSIONS_SECTION, versions(&cells));
        describe(out, &[lab.start(server, &[]).await?], environment).await?;
        let runner = CellRunner::new(
            &lab,
            plan.database,
            RunConditions::default(),
            injection(&plan),
        );
        run_jobs(&runner, jobs(&cells, out)).await
    })
}

/// Runs `cells` in `lab`, and writes one journal per attempt to `out`.
///
/// Every testbed has its own servers, so concurrent faults do not affect each other.
pub fn run_cells<'a>(
    lab: &'a Lab,
    cells: &'a [Cell],
    database: DatabaseKind,
    conditions: RunConditions,
    out: &'a Path,
) -> LocalBoxFuture<'a, Result<(), LabError>> {
    Box::pin(async move {
        let runner = CellRunner::new(lab, database, conditions, Injection::Enabled);
        run_jobs(&runner, jobs(cells, out)).await
    })
}

/// Returns the versions of the servers that `cells` use besides the database. Their settings differ between cells.
fn versions(cells: &[Cell]) -> Facts {
    let mut kinds = BTreeMap::new();
    for cell in cells {
        kinds.extend(servers_of(cell.strategy).iter().map(|it| (it.name, *it)));
        if cell.variant().is_some_and(Variant::needs_redis) {
            kinds.insert(REDIS.name, &REDIS);
        }
    }
    kinds
        .into_iter()
        .filter_map(|(name, kind)| Some((name.to_string(), version::installed(kind)?)))
        .collect()
}

fn injection(plan: &FaultPlan) -> Injection {
    if plan.spare {
        Injection::DryRun
    } else {
        Injection::Enabled
    }
}

fn jobs(cells: &[Cell], out: &Path) -> Vec<Job> {
    let job = |(index, &cell): (usize, &Cell)| Job {
        cell,
        journal: out.join(format!("fault-{index:03}.jsonl")),
    };
    cells.iter().enumerate().map(job).collect()
}

pub(super) async fn run_jobs(runner: &CellRunner<'_>, jobs: Vec<Job>) -> Result<(), LabError> {
    let progress = Progress::start(text!("progress-faults"), jobs.len());
    let mut groups = group_jobs(jobs, runner);
    // Start the largest groups first, so that none of them runs alone at the end.
    groups.sort_by_key(|group| Reverse(group.len()));

    let (alone, together): (Vec<_>, Vec<_>) = groups
        .into_iter()
        .partition(|group| group.iter().any(Job::runs_alone));
    let run = |group: Vec<Job>| {
        let progress = &progress;
        async move {
            run_group(runner.sibling(), &group, progress)
                .await
                .map(drop)
        }
    };
    stream::iter(together)
        .map(run)
        .buffer_unordered(TESTBEDS_MAX)
        .try_collect::<()>()
        .await?;
    for groups in alone.chunks(TESTBEDS_MAX) {
        run_ending_alone(runner, groups, &progress).await?;
    }
    progress.finish();
    Ok(())
}

/// Groups the cells that can run one after another on the same testbed.
fn group_jobs(jobs: Vec<Job>, runner: &CellRunner<'_>) -> Vec<Vec<Job>> {
    let shared_topology = |cell: &Cell| {
        let is_shared = cell.fault.topology.is_none();
        let servers = (
            setup(cell, runner.injection),
            runner.replicates(cell),
            outage::server_options(cell),
        );
        is_shared.then(|| (cell.strategy, cell.variant(), servers))
    };

    let mut groups: Vec<Vec<Job>> = Vec::new();
    for job in jobs {
        let topology = shared_topology(&job.cell);
        let existing = groups
            .iter_mut()
            .find(|group| topology.is_some() && shared_topology(&group[0].cell) == topology);
        match existing {
            Some(group) => group.push(job),
            None => groups.push(vec![job]),
        }
    }
    groups
}

/// Runs `groups` concurrently up to their first job that needs the machine to itself, and then one
/// after another.
async fn run_ending_alone(
    runner: &CellRunner<'_>,
    groups: &[Vec<Job>],
    progress: &Progress,
) -> Result<(), LabError> {
    let mut beginnings = Vec::new();
    let mut endings = Vec::new();
    for jobs in groups {
        let shared = jobs.iter().take_while(|job| !job.runs_alone()).count();
        beginnings.push(run_group(runner.sibling(), &jobs[..shared], progress));
        endings.push(&jobs[shared..]);
    }

    for (runner, jobs) in std::iter::zip(try_join_all(beginnings).await?, endings) {
        run_group(runner, jobs, progress).await?;
    }
    Ok(())
}

/// Runs `jobs` in order, and returns the runner, whose testbed is still running.
async fn run_group<'a>(
    mut runner: CellRunner<'a>,
    jobs: &[Job],
    progress: &Progress,
) -> Result<CellRunner<'a>, LabError> {
    for Job { cell, journal } in jobs {
        runner.run(cell, journal).await?;
        progress.advance();
    }
    Ok(runner)
}
