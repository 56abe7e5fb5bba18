//! Runs the stages of a comparison.
//!
//! Sell-out trials check safety, and slices measure throughput. Depending on the profile, capacity
//! and whole-flow trials follow. Faults and expiry trials come last, which is how a report knows
//! that a run is complete. Within a stage, all strategies share the same service processes.

mod capacity;
mod deployment;
mod expiry;
mod external;
mod flow;
mod pause;
mod slice;
mod tables;

use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

use futures::future::{try_join, try_join_all};
use tokio::time::Instant;

use self::deployment::{Deployment, journal_file, write_block};
use crate::domain::strategy::Family;
use crate::harness::bench::fault::{self, FaultPlan};
use crate::harness::bench::installed::Selection;
use crate::harness::bench::plan::{Database, Plan, Product, Servers};
use crate::harness::bench::progress::Progress;
use crate::harness::bench::record::Record;
use crate::harness::bench::run_directory::planned_scenarios;
use crate::harness::bench::{metrics, stats};
use crate::harness::lab::{Lab, LabError};

pub(crate) use self::pause::PAUSE_UNDER_LOAD;
pub use crate::harness::bench::run_directory::{begin, describe};
pub use crate::harness::bench::testbed::replace_ip;

/// The share of the time budget after which throughput measurements give way to capacity trials.
const THROUGHPUT_SHARE: f64 = 0.67;
/// The share of the throughput's budget after which sell-out trials give way to slices.
const SELL_OUT_SHARE: f64 = 0.33;
/// The tables are emptied after this many blocks of slices. Otherwise a longer run would measure a
/// larger database.
const BLOCKS_PER_RESET: u16 = 25;

/// Runs the plan and writes one journal per trial to `out`, which must be empty or absent.
///
/// A plan that names no strategies skips the servers that are not installed.
pub async fn compare(plan: &Plan, out: &Path) -> Result<(), LabError> {
    compare_on(plan, plan.database.into(), out).await
}

/// Like [`compare`], on a particular product of the plan's database family.
pub(crate) async fn compare_on(plan: &Plan, product: Product, out: &Path) -> Result<(), LabError> {
    let mut selection = Selection::new()?;
    let product = match plan.servers {
        Servers::Lab => selection.database(product),
        Servers::Config => product,
    };
    let plan = &selection.plan(plan);
    // Without PostgreSQL, the default plan has fallen back to another family.
    let product = if product.family() == plan.database {
        product
    } else {
        plan.database.into()
    };
    begin(out, plan)?;
    let lab = Lab::new()?;

    // Load alone never pauses a lock holder, so it cannot show whether a lock is safe.
    let can_hold_requests =
        plan.database != Database::Sqlite && plan.vary.is_none() && plan.servers == Servers::Lab;
    let faults = can_hold_requests.then(|| FaultPlan::holder_pause(plan.subjects()));
    let mut environment = selection.environment();
    environment.extend(faults.iter().map(|it| planned_scenarios(it.cells().len())));

    let progress = Progress::start("Starting servers", 1);
    let deployment = Deployment::start(&lab, plan, product, out, environment).await?;
    progress.advance();
    progress.finish();

    let mut comparison = Comparison {
        plan,
        out,
        deployment,
        rates: HashMap::new(),
        started: Instant::now(),
    };
    let share = if plan.capacity_blocks > 0 {
        THROUGHPUT_SHARE
    } else {
        1.0
    };
    if plan.has_slices() {
        comparison.run_sell_outs(share * SELL_OUT_SHARE).await?;
        comparison.run_slices(share).await?;
    } else {
        comparison.run_sell_outs(share).await?;
    }

    let flows = plan.flows();
    if !flows.is_empty() && comparison.has_time() {
        flow::run(&lab, &comparison.deployment, flows, out).await?;
    }
    if plan.capacity_blocks > 0 && comparison.has_time() {
        comparison.run_capacity_trials().await?;
    }

    if let Some(faults) = faults {
        // Expiry trials and faults mostly wait, so they can run concurrently.
        try_join(
            comparison.run_expiry_trials(),
            fault::play_on(&lab, &faults, product, out),
        )
        .await?;
        Ok(())
    } else {
        comparison.run_pauses().await?;
        comparison.run_expiry_trials().await
    }
}

/// The state of a comparison in progress. Each stage starts the services and leaves them stopped.
struct Comparison<'a> {
    plan: &'a Plan,
    out: &'a Path,
    deployment: Deployment,
    /// The measurements so far in orders per second, by trial name.
    rates: HashMap<String, Vec<f64>>,
    started: Instant,
}

impl Comparison<'_> {
    async fn run_sell_outs(&mut self, share: f64) -> Result<(), LabError> {
        let blocks = 0..self.plan.sell_out_blocks();
        let steps = blocks.clone().map(|block| self.plan.trials(block).len());
        let progress = Progress::start("Sell-out trials", steps.sum());

        for block in blocks {
            let started = Instant::now();
            let trials = self.plan.trials(block);
            self.deployment.testbed.services.revive().await?;
            let _warm_up = self.deployment.sell(trials[0].clone()).await?;

            let mut records = Vec::new();
            for trial in trials {
                let record = self.deployment.sell(trial).await?;
                self.note_rate(&record);
                records.push(record);
                progress.advance_within(self.time_left(share));
            }
            self.end_block(&records, &format!("{block:03}")).await?;
            if started.elapsed() > self.time_left(share) {
                break;
            }
        }
        progress.finish();
        Ok(())
    }

    async fn run_slices(&mut self, share: f64) -> Result<(), LabError> {
        let progress = Progress::start("Throughput blocks", self.plan.blocks.into());
        self.rates.clear();

        for block in 0..self.plan.blocks {
            if block.is_multiple_of(BLOCKS_PER_RESET) {
                self.deployment.reset().await?;
                self.warm_up().await?;
            }

            let started = Instant::now();
            for (index, trial) in self.plan.slices(block).into_iter().enumerate() {
                let record = slice::run(&self.deployment, trial).await?;
                self.note_rate(&record);
                let name = format!("slice-{block:03}");
                record.write(&journal_file(self.out, &name, index))?;
            }
            progress.advance_within(self.time_left(share));
            if started.elapsed() > self.time_left(share) {
                break;
            }
        }
        self.deployment.testbed.finish(&[]).await?;
        progress.finish();
        Ok(())
    }

    /// Opens connections and fills caches with slices that are not recorded.
    async fn warm_up(&self) -> Result<(), LabError> {
        for trial in self.plan.slices(1) {
            if trial.varied.is_none() {
                slice::run(&self.deployment, trial).await?;
            }
        }
        Ok(())
    }

    async fn run_capacity_trials(&self) -> Result<(), LabError> {
        let steps = usize::from(self.plan.capacity_blocks) * self.plan.defaults(0).len();
        let progress = Progress::start("Capacity, latency", steps);

        for block in 0..self.plan.capacity_blocks {
            let started = Instant::now();
            for trial in self.plan.defaults(block) {
                if let Some(rates) = self.rates.get(&trial.name()) {
                    let name = format!("load-{block:03}-{}", trial.strategy);
                    self.deployment.reset().await?;
                    let records =
                        capacity::run(&self.deployment, trial, stats::mean(rates)).await?;
                    self.end_block(&records, &name).await?;
                }
                progress.advance();
            }
            if started.elapsed() > self.time_left(1.0) {
                break;
            }
        }
        progress.finish();
        Ok(())
    }

    async fn run_pauses(&self) -> Result<(), LabError> {
        let mut trials = self.plan.defaults(0);
        trials.retain(|trial| trial.kind().spec().family == Family::Database);
        let progress = Progress::start("Process pauses", trials.len());
        self.deployment.reset().await?;

        for (index, trial) in trials.into_iter().enumerate() {
            let file = journal_file(self.out, "pause", index);
            pause::run(&self.deployment.testbed, trial, file).await?;
            progress.advance();
        }
        progress.finish();
        Ok(())
    }

    /// Runs one expiry trial per strategy, all concurrently.
    async fn run_expiry_trials(&self) -> Result<(), LabError> {
        self.deployment.reset().await?;
        let testbed = &self.deployment.testbed;
        let trials = self.plan.defaults(0).into_iter();
        let records = try_join_all(trials.map(|trial| expiry::run(testbed, trial))).await?;
        self.end_block(&records, "unpaid").await
    }

    async fn end_block(&self, records: &[Record], name: &str) -> Result<(), LabError> {
        self.deployment.testbed.finish(records).await?;
        Ok(write_block(records, self.out, name)?)
    }

    fn note_rate(&mut self, record: &Record) {
        if let Some(rate) = record
            .measure(metrics::throughput)
            .filter(|rate| *rate > 0.0)
        {
            self.rates
                .entry(record.trial.name())
                .or_default()
                .push(rate);
        }
    }

    fn has_time(&self) -> bool {
        !self.time_left(1.0).is_zero()
    }

    /// Returns the time until `share` of the budget is spent.
    fn time_left(&self, share: f64) -> Duration {
        Duration::from_secs((self.plan.time_max_s as f64 * share) as u64)
            .saturating_sub(self.started.elapsed())
    }
}
