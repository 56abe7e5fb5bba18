//! The combinations of options that cannot run.

use flashlock_analysis::plan::Plan;
use flashlock_lab::adapter::protocol::Backend;
use flashlock_lab::server::DatabaseKind;
use flashlock_trial::definition::{CONTROL, Deduction, Parameter};

use super::can_run_ordinary;

/// Fails if the options contradict each other.
pub(crate) fn validate(plan: &Plan) -> Result<(), String> {
    let varied = plan.varied_parameter();
    if let Some((both, _)) = plan.conditions.fixed().find(|(it, _)| Some(*it) == varied) {
        return Err(format!("{both} cannot be both fixed and varied"));
    }

    validate_locks(plan)?;
    let is_single_rate = plan.vary.is_none() && plan.rate.is_none();
    if plan.latency_rate > Some(0.0) && !is_single_rate {
        return Err("--latency-rate cannot be combined with --vary or --rate".to_string());
    }

    if plan.conditions.replicated {
        if !plan.is_in_lab() {
            return Err("replicated needs --servers lab, and no --target".to_string());
        }
        validate_standby(plan)?;
    }
    for delay in [Parameter::RttMs, Parameter::HoldMs] {
        if plan.sets(delay) && !plan.is_in_lab() {
            return Err(format!("{delay} needs --servers lab, and no --target"));
        }
    }
    if plan.sets(Parameter::HoldMs) && plan.database == DatabaseKind::Sqlite {
        return Err("hold_ms needs --database postgres, mariadb or mysql".to_string());
    }
    if plan.sets(Parameter::Processes) && plan.target.is_some() {
        return Err("with --target, list one URL per process instead of a number".to_string());
    }
    if !plan.ordinary.is_empty() && !can_run_ordinary(plan) {
        return Err("ordinary transactions need a database server, and no --target".to_string());
    }
    if plan.extra_statements > 0 && !plan.has_ordinary_transactions() {
        return Err("--extra-statements needs designs in --ordinary".to_string());
    }
    if plan.stock < plan.conditions.skus.map_or(0, u32::from) {
        return Err("the stock must have at least one unit per SKU".to_string());
    }
    Ok(())
}

/// Fails if the database cannot wait for a standby.
fn validate_standby(plan: &Plan) -> Result<(), &'static str> {
    match (plan.database, plan.database_durability.as_deref()) {
        (DatabaseKind::Sqlite, _) => Err("replicated needs --database postgres, mariadb or mysql"),
        (DatabaseKind::Postgres, Some("second")) => {
            Err("replicated needs synchronous_commit, which --database-durability second turns off")
        }
        _ => Ok(()),
    }
}

/// Fails if the run cannot measure its locks.
fn validate_locks(plan: &Plan) -> Result<(), &'static str> {
    let has_cluster = (plan.locks.iter()).any(|it| it.backend == Backend::RedisCluster);
    if plan.locks.is_empty() {
        Ok(())
    } else if !plan.is_in_lab() {
        Err("--lock needs --servers lab, and no --target")
    } else if plan.database == DatabaseKind::Sqlite {
        Err("--lock needs --database postgres, mariadb or mysql")
    } else if plan.vary.is_some() {
        Err("--lock cannot be combined with --vary")
    } else if plan.rate.is_some() {
        Err("with --lock, --latency-rate sets the arrival rate instead of --rate")
    } else if plan.processes() < 2 {
        Err("--lock needs at least two processes, because it kills one")
    } else if has_cluster && plan.conditions.rtt_ms != Some(0.0) {
        Err("redis-cluster needs --rtt-ms 0, because its nodes lead clients past the delay")
    } else if plan.lease_ms.is_some() && has_other_locks(plan) {
        Err(
            "--lease-ms applies to the rows of --lock, so the run cannot also have a lock in --strategies \
             or --ordinary; measure ours with --lock LABEL BACKEND 'flashlock adapter'",
        )
    } else {
        Ok(())
    }
}

/// Returns whether a strategy or a design of the run has a lock.
fn has_other_locks(plan: &Plan) -> bool {
    let mut deductions = plan.ordinary.iter().map(|design| design.deduction);
    deductions.any(|deduction| deduction == Deduction::RedisLock)
        || plan
            .subjects()
            .iter()
            .any(|it| *it != CONTROL && it.has_lock())
}
