//! Chooses the trials of the table of locks.

use std::time::Duration;

use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{Subject, Trial, UNLIMITED_STOCK, Workload};
use flashlock_trial::stats::RANKED_BLOCKS_MIN;

use super::{Planner, shuffled};

/// This is many times the interval at which libraries poll.
const LONG_SLICE_MS: u64 = 3000;
/// The longest warm-up of one adapter. A run with too few blocks for a ranking takes the brief one.
const WARM_UP: Duration = Duration::from_secs(12);
const BRIEF_WARM_UP: Duration = Duration::from_secs(1);
/// The repetitions of each failure of a node, unless the run has fewer blocks.
const FAILOVERS: u16 = 3;

/// The rows of the table of locks, and how to make the slices of those that have not failed.
pub(crate) struct LockTable {
    /// The sell-out trial of each row. A run without `--lock` has none.
    pub rows: Vec<Trial>,
    /// The time for which an adapter may lock separate names before its first trial.
    pub warm_up: Duration,
    pub blocks: u16,
    /// The repetitions of each kind of failover.
    pub failovers: u16,
    /// Whether the first library is the A/A run, because the run has no strategy to repeat.
    repeats_first: bool,
    seed: u64,
}

impl LockTable {
    /// Returns a slice for each of `rows`, in random order.
    pub(crate) fn long_slices(&self, mut rows: Vec<Trial>, block: u16) -> Vec<Trial> {
        let first = rows.iter().find(|row| row.subject.is_library());
        let repeat = first.filter(|_| self.repeats_first);
        rows.extend(repeat.cloned().map(|row| Trial {
            is_twin: true,
            ..row
        }));
        for row in &mut rows {
            row.block = block;
            row.load.stock = UNLIMITED_STOCK;
            row.load.lasts_ms = Some(LONG_SLICE_MS);
            row.workload = Workload::LongSlice;
        }
        shuffled(rows, self.seed, block)
    }
}

impl Planner {
    pub(super) fn lock_table(&self) -> LockTable {
        let plan = &self.plan;
        let blocks = if plan.named.blocks {
            plan.blocks
        } else {
            RANKED_BLOCKS_MIN as u16
        };
        let is_ranked = usize::from(blocks) >= RANKED_BLOCKS_MIN;
        LockTable {
            rows: self.lock_rows(),
            warm_up: if is_ranked { WARM_UP } else { BRIEF_WARM_UP },
            blocks,
            failovers: if plan.conditions.replicated {
                blocks.min(FAILOVERS)
            } else {
                0
            },
            repeats_first: plan.subjects() == [StrategyKind::NoLock],
            seed: plan.seed,
        }
    }

    /// Returns the libraries, and then the ordinary transactions.
    fn lock_rows(&self) -> Vec<Trial> {
        if self.plan.locks.is_empty() {
            return Vec::new();
        }
        let libraries = self.plan.locks.iter().map(|lock| Trial {
            subject: Subject::Library {
                label: lock.label.clone(),
                backend: lock.backend,
            },
            ..self.template(0)
        });
        let designs = self.plan.ordinary.iter();
        let designs = designs.map(|design| self.ordinary_trial(*design, 0));
        self.admit(self.with_batch_clients(libraries.chain(designs).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::planner;
    use super::*;

    const TWO: &str = "--lock a redis true --lock b.2 etcd true";

    #[test]
    fn locks_replace_the_strategies_and_run_beside_two_designs() {
        let planner = planner(TWO);
        assert_eq!(planner.plan.subjects(), [StrategyKind::NoLock]);
        assert!(planner.slices(0).is_empty() && planner.spikes().is_empty());

        let mut slices = planner.lock_table().long_slices(planner.lock_rows(), 0);
        assert!(slices.iter().all(|slice| slice.conditions.rtt_ms == 1.0));
        slices.sort_by_key(Trial::name);
        let rows = Vec::from_iter(
            slices
                .iter()
                .map(|it| format!("{} {}", it.name(), it.load.crowd)),
        );
        let expected = [
            "a 64",
            "a (again) 64",
            "b.2 64",
            "ordinary batch 256",
            "ordinary update-last 64",
        ];
        assert_eq!(rows, expected);
    }

    #[test]
    fn named_strategies_keep_their_trials_and_their_a_a_run() {
        let planner = planner(&format!("{TWO} --strategies etcd --ordinary none"));
        assert!(planner.slices(0).iter().any(|slice| slice.is_twin));
        assert_eq!(
            planner
                .lock_table()
                .long_slices(planner.lock_rows(), 0)
                .len(),
            2
        );
    }
}
