//! Plans the steady load: one arrival rate, at which the latencies of several rows are comparable.

use std::time::Duration;

use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{Arrivals, Parameter, Subject, Trial, UNLIMITED_STOCK, Workload};

use super::{Planner, seed_of, shuffled};
use crate::arguments::QUICK_DESIGNS;

/// Each row has this many trials of [`STEADY_BUYERS`], which makes 1,000 orders.
pub(crate) const STEADY_BLOCKS: u16 = 5;
/// The blocks that a default run has even if they exceed its time budget.
const BRIEF_BLOCKS: u16 = 3;
pub(crate) const STEADY_BUYERS: usize = 200;

/// The arrival rates that a run chooses from. At the first, a row takes 17 s.
const RATES: [f64; 4] = [60.0, 40.0, 25.0, 15.0];
/// Libraries are slower than the service's locks, so a run with any starts at this rate.
const LIBRARY_RATE_MAX: f64 = 25.0;
/// Above this share of a row's throughput, its queue would hardly drain.
const UTILIZATION_MAX: f64 = 0.8;

/// The service's rows that get the steady load, and how to make the trials of any row.
pub(crate) struct SteadyLoad {
    pub rows: Vec<Trial>,
    pub rate: SteadyRate,
    /// The blocks that run whatever the time.
    pub blocks_min: u16,
    seed: u64,
}

/// The arrival rate of the steady load, in buyers per second.
#[derive(Clone, Copy)]
pub(crate) enum SteadyRate {
    Named(f64),
    /// The highest of [`RATES`] that every row sustains, up to this one.
    AtMost(f64),
}

impl SteadyLoad {
    /// Returns a trial for each of `rows`, in random order. All of them have the same arrival times.
    pub(crate) fn trials(&self, mut rows: Vec<Trial>, rate: f64, block: u16) -> Vec<Trial> {
        let seed = seed_of(self.seed, block);
        for row in &mut rows {
            row.block = block;
            row.seed = seed;
            row.load.stock = UNLIMITED_STOCK;
            row.load.rate = Some(rate);
            row.load.arrivals = Arrivals::Poisson;
            row.load.lasts_ms = Some((STEADY_BUYERS as f64 / rate * 1e3) as u64);
            row.workload = Workload::Steady;
        }
        shuffled(rows, self.seed, block)
    }
}

impl SteadyRate {
    /// Returns the rate for rows with these `throughputs`. A row that sustains none of the rates does not
    /// slow the others.
    pub(crate) fn for_throughputs(self, throughputs: &[f64]) -> f64 {
        let rate_max = match self {
            Self::Named(rate) => return rate,
            Self::AtMost(rate) => rate,
        };
        let [.., lowest] = RATES;
        let limits = throughputs.iter().map(|it| it * UTILIZATION_MAX);
        let limit = limits
            .filter(|limit| *limit >= lowest)
            .fold(rate_max, f64::min);
        RATES
            .into_iter()
            .find(|rate| *rate <= limit)
            .unwrap_or(lowest)
    }
}

impl Planner {
    pub(super) fn steady_load(&self) -> Option<SteadyLoad> {
        self.has_steady_load().then(|| SteadyLoad {
            rows: self.selected_rows(),
            rate: self.steady_rate(),
            blocks_min: if self.has_brief_steady_load() {
                BRIEF_BLOCKS
            } else {
                STEADY_BLOCKS
            },
            seed: self.plan.seed,
        })
    }

    /// Returns whether the last blocks yield to the time budget, which keeps a first run within five minutes.
    fn has_brief_steady_load(&self) -> bool {
        let plan = &self.plan;
        self.omits_map()
            && plan.is_selective()
            && plan.locks.is_empty()
            && !plan.named.strategies
            && plan.latency_rate.is_none()
    }

    fn steady_rate(&self) -> SteadyRate {
        match self.plan.latency_rate {
            Some(rate) => SteadyRate::Named(rate),
            None if self.plan.locks.is_empty() => SteadyRate::AtMost(RATES[0]),
            None => SteadyRate::AtMost(LIBRARY_RATE_MAX),
        }
    }

    /// Returns whether the run measures latency under a steady load.
    fn has_steady_load(&self) -> bool {
        if let Some(rate) = self.plan.latency_rate {
            return rate > 0.0;
        }
        let plan = &self.plan;
        let is_plain = self.is_ranked()
            && plan.vary.is_none()
            && self.plan.target.is_none()
            && !self.plan.sets(Parameter::HoldMs);
        let has_time = || {
            let time = self.time_for(self.selected_rows().len());
            !self.plan.named.budget || 2 * time.as_secs() <= plan.time_max_s
        };
        !self.plan.locks.is_empty() || (is_plain && has_time())
    }

    /// Returns a slice of each row that gets the steady load, apart from those in the table of locks.
    fn steady_rows(&self) -> Vec<Trial> {
        if self.has_steady_load() {
            self.selected_rows()
        } else {
            Vec::new()
        }
    }

    /// Returns the part of the time budget that the steady load takes, unless it extends the budget.
    pub(super) fn steady_time(&self) -> Duration {
        if self.plan.named.budget || self.has_brief_steady_load() {
            self.time_for(self.steady_rows().len())
        } else {
            Duration::ZERO
        }
    }

    fn time_for(&self, rows: usize) -> Duration {
        let orders = rows * STEADY_BUYERS * usize::from(STEADY_BLOCKS);
        Duration::from_secs_f64(orders as f64 / self.steady_rate().for_throughputs(&[]).max(1.0))
    }

    /// Selects the rows that were named, or else the distributed locks and their usual alternatives.
    pub(super) fn selected_rows(&self) -> Vec<Trial> {
        let is_selected = |slice: &Trial| match slice.subject {
            Subject::Strategy(_) => {
                let is_usual = slice.strategy().has_lock()
                    || [StrategyKind::DbConditionalUpdate, StrategyKind::RedisLua]
                        .contains(&slice.strategy());
                (is_usual || self.plan.named.strategies)
                    && !slice.is_batched()
                    && !self.is_secondary(slice)
            }
            Subject::Ordinary(design) => {
                self.plan.named.ordinary || QUICK_DESIGNS.contains(&design)
            }
            Subject::Variant(..) | Subject::Library { .. } => false,
        };
        let mut slices = self.slices(0);
        slices.retain(|slice| {
            let is_summarized = slice.conditions.varied.is_some() == self.adds_cross_zone_rows();
            is_summarized && !slice.is_twin && is_selected(slice)
        });
        slices
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::planner;
    use super::*;

    #[test]
    fn a_default_run_measures_the_locks_and_their_alternatives() {
        let planner = planner("");
        let mut names = Vec::from_iter(planner.steady_rows().iter().map(Trial::name));
        names.sort();
        let expected = [
            "db-conditional-update",
            "db-unique-insert + fence",
            "etcd + fence",
            "ordinary batch",
            "ordinary redis-lock",
            "ordinary unit-rows",
            "ordinary update-last",
            "redis-lua",
            "redis-set-nx + fence",
            "redlock + fence",
            "zookeeper + fence",
        ];
        assert_eq!(names, expected);
        assert_eq!(planner.steady_time().as_secs(), 183);
    }

    #[test]
    fn the_options_select_the_rows() {
        for (arguments, count) in [
            ("--replicated", 12),
            ("--profile standard", 12),
            ("--strategies db-version --ordinary buckets", 2),
            ("--latency-rate 0", 0),
            ("--blocks 1", 0),
            ("--blocks 1 --latency-rate 100", 11),
            ("--time-max-s 60", 0),
            ("--vary skus=1,4", 0),
            ("--rate 100", 0),
            ("--target http://127.0.0.1:1", 0),
        ] {
            assert_eq!(planner(arguments).steady_rows().len(), count, "{arguments}");
        }
    }

    #[test]
    fn the_rate_is_the_highest_that_every_row_sustains() {
        for (arguments, throughputs, rate) in [
            ("", &[500.0, 90.0][..], 60.0),
            ("", &[500.0, 70.0], 40.0),
            ("", &[500.0, 20.0], 15.0),
            ("", &[500.0, 2.0], 60.0),
            ("--lock a redis x", &[500.0], 25.0),
            ("--lock a redis x", &[30.0], 15.0),
            ("--latency-rate 100", &[20.0], 100.0),
        ] {
            assert_eq!(
                planner(arguments)
                    .steady_rate()
                    .for_throughputs(throughputs),
                rate
            );
        }
    }
}
