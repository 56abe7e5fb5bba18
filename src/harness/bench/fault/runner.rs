//! Distributes the cells of a plan over testbeds and runs them.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use futures::{StreamExt, TryStreamExt, stream};

use super::scenario::{Injection, give_up};
use super::{Cell, FaultPlan, standalone};
use crate::harness::bench::installed::Selection;
use crate::harness::bench::plan::Variant;
use crate::harness::bench::progress::Progress;
use crate::harness::bench::run_directory::{
    MATRIX_SECTION, SCENARIOS_FIELD, SKIPPED_SECTION, begin, describe_with,
};
use crate::harness::bench::testbed::{FaultTestbed, Setup};
use crate::harness::lab::{Lab, LabError};
use crate::harness::server::postgres::POSTGRES;
use crate::harness::server::redis::REDIS;

/// The number of testbeds that run concurrently. They spend most of their time waiting for leases.
const TESTBEDS_MAX: usize = 4;

/// The most cells per testbed in a dry run. Spreading them over more testbeds saves time.
const DRY_RUN_CELLS_MAX: usize = 6;

/// Cells that run one after another on the same testbed.
struct Group {
    strategy: &'static str,
    variant: Option<Variant>,
    setup: Setup,
    jobs: Vec<Job>,
}

struct Job {
    cell: Cell,
    journal: PathBuf,
}

/// Runs the plan in a new lab and writes the results to `out`, which must be empty or absent.
///
/// A plan that names no scenario or strategy skips the lock servers that are not installed.
pub async fn run(plan: &FaultPlan, out: &Path) -> Result<(), LabError> {
    if plan.cells().is_empty() {
        return Err(
            std::io::Error::other("no scenario matches the selected names and strategies").into(),
        );
    }

    let mut selection = Selection::new()?;
    let plan = &FaultPlan {
        only: plan.only.clone(),
        strategies: if plan.only.is_empty() && plan.strategies.is_empty() {
            selection.strategies()
        } else {
            plan.strategies.clone()
        },
        ..*plan
    };

    begin(out, plan)?;
    let lab = Lab::new()?;
    let mut cells = plan.cells();
    if selection.skipped.contains_key(REDIS.name) {
        cells.retain(|cell| !cell.variant().is_some_and(Variant::needs_redis));
    }
    let planned = [(SCENARIOS_FIELD.to_string(), cells.len().to_string())];
    let environment = [
        (SKIPPED_SECTION, selection.skipped),
        (MATRIX_SECTION, planned.into()),
    ];
    describe_with(out, &[lab.start(&POSTGRES, &[]).await?], environment.into()).await?;
    run_cells(&lab, plan, &cells, out).await
}

/// Runs the plan's cells and writes one journal per cell to `out`.
///
/// Every testbed has its own servers, so concurrent faults do not affect each other.
pub async fn play(lab: &Lab, plan: &FaultPlan, out: &Path) -> Result<(), LabError> {
    run_cells(lab, plan, &plan.cells(), out).await
}

async fn run_cells(
    lab: &Lab,
    plan: &FaultPlan,
    cells: &[Cell],
    out: &Path,
) -> Result<(), LabError> {
    let mut groups = group_cells(plan, cells, out);
    // Start the largest groups first, so that none of them runs alone at the end.
    groups.sort_by_key(|group| Reverse(group.jobs.len()));

    let progress = Progress::start("Fault scenarios", cells.len());
    stream::iter(groups)
        .map(|group| run_group(lab, plan, group, &progress))
        .buffer_unordered(TESTBEDS_MAX)
        .try_collect::<()>()
        .await?;
    progress.finish();
    Ok(())
}

fn group_cells(plan: &FaultPlan, cells: &[Cell], out: &Path) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for (index, &cell) in cells.iter().enumerate() {
        let setup = if plan.spare {
            Setup::Plain
        } else {
            cell.fault.setup
        };
        let journal = out.join(format!("fault-{index:03}.jsonl"));
        let job = Job { cell, journal };

        let existing = groups.iter_mut().find(|group| {
            let has_room = !plan.spare || group.jobs.len() < DRY_RUN_CELLS_MAX;
            let can_share =
                !standalone::includes(&cell) && !standalone::includes(&group.jobs[0].cell);
            let is_alike = group.strategy == cell.strategy && group.variant == cell.variant();
            can_share && group.setup == setup && is_alike && has_room
        });
        match existing {
            Some(group) => group.jobs.push(job),
            None => groups.push(Group {
                strategy: cell.strategy,
                variant: cell.variant(),
                setup,
                jobs: vec![job],
            }),
        }
    }
    groups
}

async fn run_group(
    lab: &Lab,
    plan: &FaultPlan,
    group: Group,
    progress: &Progress,
) -> Result<(), LabError> {
    if let [Job { cell, journal }] = &group.jobs[..]
        && standalone::includes(cell)
    {
        let injection = if plan.spare {
            Injection::DryRun
        } else {
            Injection::Enabled
        };
        standalone::run(lab, cell, injection, journal).await?;
        progress.advance();
        return Ok(());
    }

    let mut testbed =
        match FaultTestbed::open_with(lab, group.strategy, group.variant, group.setup).await {
            Ok(testbed) => testbed,
            Err(error) => {
                // These cells get the verdict "unknown", and the other groups still run.
                for job in &group.jobs {
                    give_up(&job.cell, &error, &job.journal)?;
                    progress.advance();
                }
                return Ok(());
            }
        };

    for Job { cell, journal } in &group.jobs {
        let is_confirmed = testbed.play_to_file(cell, plan.spare, journal).await?;
        // Retry once: on a busy machine, the victim can time out before the fault is in place.
        if !is_confirmed && !plan.spare {
            testbed.play_to_file(cell, plan.spare, journal).await?;
        }
        progress.advance();
    }

    testbed.close().await;
    Ok(())
}
