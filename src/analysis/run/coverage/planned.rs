//! Reads from `environment.json` how many fault scenarios a run had planned.

use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::fault::{Cell, FaultPlan};
use flashlock_trial::{MATRIX_SECTION, SCENARIOS_FIELD};

use crate::plan::Origin;
use crate::plan::Servers;
use crate::run::{Row, Run};

/// The faults in the matrix of every run that lacks the number.
const FIRST_FAULTS: &str = "holder_pause long_pause long_work long_work_unrenewed holder_kill \
    reply_drop renewal_fail_once lock_blackhole redis_empty redis_kill_aof_tail redis_failover \
    redis_failover_stale evict script_flush redlock_amnesia redlock_minority redlock_majority \
    node_hang redis_down zk_node_deleted zk_leader_kill clock_step clock_step_minority \
    clock_step_service db_restart db_slow release_before_commit read_before_lock constant_token";

/// Returns how many scenarios the run selected. The matrix may have grown since.
pub(super) fn planned_scenarios(run: &Run) -> usize {
    let matrix = run.environment.get(MATRIX_SECTION);
    let recorded = matrix.and_then(|matrix| matrix.get(SCENARIOS_FIELD)?.parse().ok());
    recorded.unwrap_or_else(|| default_count(run))
}

/// The number can be absent. Such a comparison has scenarios only on the lab's PostgreSQL, and without a sweep.
fn default_count(run: &Run) -> usize {
    if let Origin::Faults(plan) = &run.origin {
        return plan.cells().into_iter().filter(is_in_first_matrix).count();
    }
    let plan = &run.plan;
    if plan.database != DatabaseKind::Postgres
        || plan.servers == Servers::Config
        || plan.vary.is_some()
    {
        return 0;
    }
    let strategies = run.results().iter().map(Row::strategy).collect();
    FaultPlan::holder_pause(strategies).cells().len()
}

fn is_in_first_matrix(cell: &Cell) -> bool {
    let is_other_design = cell.variant().is_some() || cell.strategy == StrategyKind::DbBuckets;
    !is_other_design && FIRST_FAULTS.split(' ').any(|name| name == cell.fault.name)
}
