//! Chooses the rows whose process is killed, to measure their outage.

use flashlock_analysis::plan::Plan;
use flashlock_lab::server::DatabaseKind;
use flashlock_trial::definition::{Load, Trial, Workload};

use super::{LockTable, Planner};

/// A crash has one buyer at a time, so its warm-up needs only a few connections.
const WARM_UP_CLIENTS: u16 = 4;

impl Planner {
    /// Returns the rows of the steady load, each of which gets processes of its own, as in the table of locks.
    pub(super) fn crashes(&self) -> LockTable {
        let mut table = self.lock_table();
        table.rows.clear();
        if !can_crash(&self.plan) {
            return table;
        }
        let mut slices = self.selected_rows();
        // The fault scenarios of a replicated run measure the outages of the strategies.
        slices.retain(|slice| slice.design().is_some() || !self.plan.conditions.replicated);
        slices.retain(|slice| slice.crash().is_some());
        table.rows.extend(slices.into_iter().map(|slice| Trial {
            workload: Workload::SellOut,
            load: Load {
                stock: self.plan.stock,
                crowd: WARM_UP_CLIENTS,
                lasts_ms: None,
                ..slice.load
            },
            ..slice
        }));
        table
    }
}

/// A crash needs a database server whose row the run can lock, and a process that survives. The table of locks
/// has crashes of its own.
fn can_crash(plan: &Plan) -> bool {
    plan.is_in_lab()
        && plan.database != DatabaseKind::Sqlite
        && plan.processes() > 1
        && plan.vary.is_none()
        && plan.locks.is_empty()
}

#[cfg(test)]
mod tests {
    use super::super::tests::planner;

    #[test]
    fn every_row_with_a_latency_is_killed_where_that_is_possible() {
        for (arguments, count) in [
            ("", 11),
            ("--blocks 1", 11),
            ("--profile standard", 12),
            ("--replicated", 4),
            ("--strategies db-version --ordinary buckets,lua", 2),
            ("--processes 1", 0),
            ("--database sqlite", 0),
            ("--servers config", 0),
            ("--vary skus=1,4", 0),
            ("--rate 100", 0),
            ("--lock a redis true", 0),
        ] {
            assert_eq!(
                planner(arguments).crashes().rows.len(),
                count,
                "{arguments}"
            );
        }
    }
}
