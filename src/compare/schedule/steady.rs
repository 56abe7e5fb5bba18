//! Plans the steady load: one arrival rate, at which the latencies of several rows are comparable.

use std::time::Duration;

use flashlock_service::domain::strategy::StrategyKind;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

use super::CompareOptions;
use crate::plan::{Arrivals, Parameter, Subject, Trial, UNLIMITED_STOCK, Variant, Workload};
use crate::stats::RANKED_BLOCKS_MIN;

/// The field of `plan.json` with the value of `--latency-rate`.
pub const LATENCY_RATE_FIELD: &str = "latency_rate";
/// Each row has this many trials of [`STEADY_BUYERS`], which makes 1,000 orders.
pub const STEADY_BLOCKS: u16 = 5;
pub const STEADY_BUYERS: usize = 200;

/// The arrival rates that a run chooses from. The first lets ten rows finish within three minutes.
const RATES: [f64; 4] = [60.0, 40.0, 25.0, 15.0];
/// Libraries are slower than the service's locks, so a run with any starts at this rate.
const LIBRARY_RATE_MAX: f64 = 25.0;
/// Above this share of a row's throughput, its queue would hardly drain.
const UTILIZATION_MAX: f64 = 0.8;

#[derive(clap::Args)]
pub(super) struct SteadyOptions {
    /// Buyers per second at which each row's latency is measured over 1,000 orders, or 0 to skip that
    /// (default: 60, or 25 with --lock, and less if a row is too slow)
    #[arg(long, value_name = "N", value_parser = parse_rate)]
    pub latency_rate: Option<f64>,
}

fn parse_rate(text: &str) -> Result<f64, &'static str> {
    let is_valid = |rate: &f64| *rate == 0.0 || (1.0..=1000.0).contains(rate);
    let rate = text.parse().ok().filter(is_valid);
    rate.ok_or("expected 1 to 1,000 buyers per second, or 0")
}

impl CompareOptions {
    /// Returns whether the run measures latency under a steady load.
    pub fn has_steady_load(&self) -> bool {
        if let Some(rate) = self.latency_rate {
            return rate > 0.0;
        }
        let plan = &self.plan;
        let is_plain = plan.has_slices()
            && usize::from(plan.blocks) >= RANKED_BLOCKS_MIN
            && plan.vary.is_none()
            && self.target.is_none()
            && !self.sets(Parameter::HoldMs);
        let has_time = || {
            let time = self.time_for(self.selected_rows().len());
            !self.is_budget_named || 2 * time.as_secs() <= plan.time_max_s
        };
        !self.locks.is_empty() || (is_plain && has_time())
    }

    /// Returns a slice of each row that gets the steady load, apart from the [`Self::lock_rows`].
    pub fn steady_rows(&self) -> Vec<Trial> {
        if self.has_steady_load() {
            self.selected_rows()
        } else {
            Vec::new()
        }
    }

    /// Returns the part of a named time budget that the steady load takes. It extends the default one.
    pub fn steady_time(&self) -> Duration {
        if self.is_budget_named {
            self.time_for(self.steady_rows().len())
        } else {
            Duration::ZERO
        }
    }

    fn time_for(&self, rows: usize) -> Duration {
        let orders = rows * STEADY_BUYERS * usize::from(STEADY_BLOCKS);
        Duration::from_secs_f64(orders as f64 / self.steady_rate(&[]).max(1.0))
    }

    /// Selects the rows that were named, or else the distributed locks and their usual alternatives.
    fn selected_rows(&self) -> Vec<Trial> {
        let is_selected = |slice: &Trial| match slice.subject() {
            Subject::Strategy(_) => {
                let is_usual = slice.kind().has_lock()
                    || [StrategyKind::DbConditionalUpdate, StrategyKind::RedisLua]
                        .contains(&slice.kind());
                (is_usual || self.has_named_strategies)
                    && !slice.is_batched()
                    && !self.plan.is_secondary(slice)
            }
            Subject::Ordinary(design) => {
                self.is_ordinary_named
                    || [Variant::UpdateLast, Variant::RedisLock].contains(&design)
            }
            Subject::Variant(..) | Subject::Library { .. } => false,
        };
        let mut slices = self.slices(0);
        slices.retain(|slice| {
            let is_summarized = slice.varied.is_some() == self.adds_cross_zone_rows();
            is_summarized && !slice.is_twin && is_selected(slice)
        });
        slices
    }

    /// Returns the arrival rate for rows with these `throughputs`: the named one, or else the highest
    /// that all of them sustain. A row that sustains none of the rates does not slow the others.
    pub fn steady_rate(&self, throughputs: &[f64]) -> f64 {
        let [.., lowest] = RATES;
        let limits = throughputs.iter().map(|it| it * UTILIZATION_MAX);
        let mut limits = Vec::from_iter(limits.filter(|limit| *limit >= lowest));
        limits.extend((!self.locks.is_empty()).then_some(LIBRARY_RATE_MAX));

        let mut rates = RATES.into_iter();
        let highest = rates.find(|rate| limits.iter().all(|limit| rate <= limit));
        self.latency_rate.or(highest).unwrap_or(lowest)
    }

    /// Returns a trial for each of `rows`, in random order. All of them have the same arrival times.
    pub fn steady_trials(&self, mut rows: Vec<Trial>, rate: f64, block: u16) -> Vec<Trial> {
        let seed = self.plan.seed_of(block);
        for row in &mut rows {
            row.block = block;
            row.seed = seed;
            row.stock = UNLIMITED_STOCK;
            row.rate = Some(rate);
            row.arrivals = Arrivals::Poisson;
            row.lasts_ms = Some((STEADY_BUYERS as f64 / rate * 1e3) as u64);
            row.load_percent = Workload::Steady.load_percent();
        }
        rows.shuffle(&mut StdRng::seed_from_u64(seed));
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::options;
    use super::*;

    #[test]
    fn a_default_run_measures_the_locks_and_their_alternatives_within_three_minutes() {
        let options = options("");
        let mut names = Vec::from_iter(options.steady_rows().iter().map(Trial::name));
        names.sort();
        let expected = [
            "db-conditional-update",
            "db-unique-insert + fence",
            "etcd + fence",
            "ordinary redis-lock",
            "ordinary update-last",
            "redis-lua",
            "redis-set-nx + fence",
            "redlock + fence",
            "rslock + fence",
            "zookeeper + fence",
        ];
        assert_eq!(names, expected.map(|name| format!("{name}, rtt_ms 1")));
        assert!(options.time_for(names.len()) < Duration::from_secs(180));
    }

    #[test]
    fn the_options_select_the_rows() {
        for (arguments, count) in [
            ("--replicated", 9),
            ("--strategies db-version --ordinary buckets", 2),
            ("--latency-rate 0", 0),
            ("--blocks 1", 0),
            ("--blocks 1 --latency-rate 100", 10),
            ("--time-max-s 60", 0),
            ("--vary skus=1,4", 0),
            ("--rate 100", 0),
            ("--target http://127.0.0.1:1", 0),
        ] {
            assert_eq!(options(arguments).steady_rows().len(), count, "{arguments}");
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
            assert_eq!(options(arguments).steady_rate(throughputs), rate);
        }
    }
}
