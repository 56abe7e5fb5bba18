//! The stages that measure a deployment, and the time that each may take.
//!
//! Trials without added latency run first, and then those with it. Each such *leg* has services of
//! its own, and an equal share of the time that is left.

use std::io;
use std::path::Path;
use std::sync::Arc;

use flashlock_analysis::advise::follow_up;
use flashlock_analysis::plan::{Plan, PlanFile};
use flashlock_analysis::run::{self, Run};
use flashlock_document::progress::Progress;
use flashlock_document::text::{Language, Text, text};
use flashlock_lab::LabError;
use flashlock_trial::definition::Trial;
use flashlock_trial::record::Record;
use flashlock_trial::run_directory::write_plan;
use flashlock_trial::services::Limits;
use flashlock_trial::statements::Counting;
use flashlock_trial::suspension::repeat_if_suspended;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::deployment::{Deployment, Site, write_block};
use super::leg::{Leg, unless_interrupted};
use super::locks::Applications;
use super::schedule::{LegTrials, Schedule, Spike};
use super::steady::Steady;
use super::throughput::Throughput;
use super::{flow, latency, preview, refusals, saturation, slice};

/// The share of a leg for sell-out trials and slices, if only refusals and saturation follow.
const THROUGHPUT_SHARE: f64 = 0.8;
/// The same share if latency is measured too.
const THROUGHPUT_SHARE_WITH_LATENCY: f64 = 0.5;
/// The part of that share after which sell-out trials give way to slices.
const SELL_OUT_SHARE: f64 = 0.33;
/// The most runs of a reader's own sale with one candidate.
const OWN_SALE_BLOCKS: u16 = 3;

/// A comparison in progress. Each stage starts the services if they have stopped.
pub(super) struct Comparison<'a> {
    pub plan: Plan,
    pub schedule: Arc<Schedule>,
    pub out: &'a Path,
    pub deployment: Deployment,
    pub interrupt: &'a CancellationToken,
    pub language: Language,
}

impl Comparison<'_> {
    /// Runs every stage that comes before the faults, and returns the rows that await their crash.
    pub(super) async fn measure(&mut self) -> Result<Applications, LabError> {
        let schedule = Arc::clone(&self.schedule);
        let Schedule { budget, legs, .. } = &*schedule;
        let started = Instant::now();
        let mut results = None;
        for (index, trials) in legs.iter().enumerate() {
            self.deployment.reroute(trials.has_latency).await?;
            let leg = Leg {
                has_latency: trials.has_latency,
                suffix: if index == 0 { "" } else { "-delayed" },
                started: Instant::now(),
                budget: budget.saturating_sub(started.elapsed()) / (legs.len() - index) as u32,
                is_strict: schedule.is_budget_strict,
            };
            results = self.run_leg(&leg, trials).await?;
        }
        self.run_own_sale(&schedule.own_sales, started + *budget)
            .await?;

        let mut sales = schedule.spike.sales.clone();
        sales.extend(
            results
                .iter()
                .flat_map(|run| map_checks(&schedule.spike, run)),
        );
        self.run_sales(sales, text!("progress-spike")).await?;

        let last_stages = self.run_locks_and_steady_load(started + schedule.time_max);
        let applications = self.unless_interrupted(last_stages).await?;
        let is_first_leg_delayed = legs.first().is_some_and(|leg| leg.has_latency);
        self.deployment.reroute(is_first_leg_delayed).await?;
        Ok(applications)
    }

    pub(super) fn site(&self) -> Site<'_> {
        Site {
            plan: &self.plan,
            out: self.out,
            deployment: &self.deployment,
        }
    }

    async fn run_locks_and_steady_load(&self, deadline: Instant) -> Result<Applications, LabError> {
        let site = self.site();
        let mut applications = Applications::start(site, &self.schedule.locks).await?;
        applications.measure(&self.schedule.locks).await?;
        if let Some(load) = &self.schedule.steady {
            let results = run::load_in_progress(self.out)?;
            let rows = [load.rows.clone(), applications.rows()].concat();
            preview::print(&results, &rows, self.language);

            let steady = Steady::new(site, load, rows, &results);
            self.record_steady_rate(steady.rate)?;
            steady.run(&mut applications, deadline).await?;
        }
        if !self.schedule.crashes.rows.is_empty() {
            applications = Applications::start(site, &self.schedule.crashes).await?;
        }
        Ok(applications)
    }

    /// Without the rate, a report could not tell which rows were too slow for the steady load.
    fn record_steady_rate(&self, rate: f64) -> io::Result<()> {
        // A target's plan is marked as unfinished, and its rate is always one that the options name.
        if self.plan.target.is_some() {
            return Ok(());
        }
        let plan = Plan {
            steady_rate: Some(rate),
            ..self.plan.clone()
        };
        write_plan(self.out, &PlanFile::of(&plan))
    }

    /// Returns the rates so far, unless no later trial depends on this leg.
    async fn run_leg(&self, leg: &Leg, trials: &LegTrials) -> Result<Option<Run>, LabError> {
        let share = if trials.capacity_blocks > 0 {
            THROUGHPUT_SHARE_WITH_LATENCY
        } else {
            THROUGHPUT_SHARE
        };
        if let Some(slices) = &trials.slices {
            self.run_sell_outs(leg, &trials.sell_outs, share * SELL_OUT_SHARE)
                .await?;
            let throughput = Throughput {
                slices,
                out: self.out,
                deployment: &self.deployment,
            };
            self.unless_interrupted(throughput.run(leg, share)).await?;
            self.unless_interrupted(self.run_refusals(leg, &trials.refusals))
                .await?;
        } else {
            self.run_sell_outs(leg, &trials.sell_outs, share).await?;
        }

        let is_ranked = trials.saturates || trials.capacity_blocks > 0;
        let results = is_ranked
            .then(|| run::load_in_progress(self.out))
            .transpose()?;
        if let Some(results) = results.as_ref().filter(|_| trials.saturates) {
            self.run_saturation(leg, results).await?;
        }

        if let Some(local) = &self.deployment.local
            && !trials.flows.is_empty()
            && !leg.time_left(1.0).is_zero()
        {
            self.deployment.testbed.finish(&[]).await?;
            self.unless_interrupted(flow::run(
                &self.deployment,
                local,
                trials.flows.clone(),
                self.out,
            ))
            .await?;
        }
        if let Some(results) = &results {
            self.run_latency(leg, trials.capacity_blocks, results)
                .await?;
        }
        Ok(results)
    }

    async fn run_sell_outs(
        &self,
        leg: &Leg,
        blocks: &[Vec<Trial>],
        share: f64,
    ) -> Result<(), LabError> {
        if blocks[0].is_empty() {
            return Ok(());
        }
        let progress = leg.progress(
            text!("progress-sell-out"),
            blocks.iter().map(Vec::len).sum(),
        );

        for (block, trials) in blocks.iter().enumerate() {
            let started = Instant::now();
            let mut records = Vec::new();
            let selling = self.unless_interrupted(async {
                self.deployment.testbed.services.revive().await?;
                let _warm_up = self.sell_out(&trials[0]).await?;
                for trial in trials {
                    records.push(self.sell_out(trial).await?);
                    progress.advance_within(leg.time_left(share), trials.len() - records.len());
                }
                Ok(())
            });
            // The trials that have finished are kept even if the block has not.
            let result = selling.await;
            self.end_block(&records, &format!("{block:03}{}", leg.suffix))
                .await?;
            result?;

            if started.elapsed() > leg.time_left(share) {
                break;
            }
        }
        progress.finish();
        Ok(())
    }

    async fn sell_out(&self, trial: &Trial) -> Result<Record, LabError> {
        repeat_if_suspended(|| self.deployment.sell(trial.clone())).await
    }

    async fn run_refusals(&self, leg: &Leg, blocks: &[Vec<Trial>]) -> Result<(), LabError> {
        if blocks.is_empty() {
            return Ok(());
        }
        let progress = leg.progress(text!("progress-refusals"), blocks.len());
        self.deployment.count_statements(Counting::On).await?;

        for (block, trials) in blocks.iter().enumerate() {
            let mut records = Vec::new();
            for trial in trials {
                records.push(refusals::run(&self.deployment, trial).await?);
            }

            write_block(&records, self.out, &format!("refusal-{block:03}"))?;
            progress.advance();
            if leg.is_strict && leg.time_left(1.0).is_zero() {
                break;
            }
        }
        progress.finish();
        self.deployment.count_statements(Counting::Off).await
    }

    async fn run_saturation(&self, leg: &Leg, results: &Run) -> Result<(), LabError> {
        let finalists = leg.contenders(follow_up::finalists(results));
        let mut others = leg.contenders(follow_up::batched(results));
        others.retain(|it| {
            finalists
                .iter()
                .all(|finalist| finalist.trial.name() != it.trial.name())
        });
        let contenders = [finalists.as_slice(), &others].concat();
        if contenders.is_empty() {
            return Ok(());
        }
        let progress = leg.progress(text!("progress-saturation"), contenders.len());
        // The finalists come first, and only a time budget that was named can skip them.
        let required = if leg.is_strict { 0 } else { finalists.len() };

        for (index, contender) in contenders.iter().enumerate() {
            if leg.time_left(1.0).is_zero() && index >= required {
                break;
            }
            let records = self
                .unless_interrupted(saturation::run(&self.deployment, contender))
                .await?;
            write_block(
                &records,
                self.out,
                &format!("saturation-{index:03}{}", leg.suffix),
            )?;
            progress.advance_within(
                leg.time_left(1.0),
                required.saturating_sub(index + 1).max(1),
            );
        }
        progress.finish();
        Ok(())
    }

    async fn run_latency(&self, leg: &Leg, blocks: u16, results: &Run) -> Result<(), LabError> {
        let finalists = leg.contenders(follow_up::finalists(results));
        let is_too_late = leg.is_strict && leg.time_left(1.0).is_zero();
        if blocks == 0 || finalists.is_empty() || is_too_late {
            return Ok(());
        }
        let progress = leg.progress(
            text!("progress-latency"),
            usize::from(blocks) * finalists.len(),
        );

        for block in 0..blocks {
            let started = Instant::now();
            for (index, mut finalist) in finalists.iter().cloned().enumerate() {
                finalist.trial.block = block;
                let name = format!("{block:03}-{index:02}{}", leg.suffix);

                self.deployment.reset().await?;
                let (ramp, capacity) = self
                    .unless_interrupted(latency::ramp(&self.deployment, &finalist))
                    .await?;
                self.end_block(&[ramp], &format!("ramp-{name}")).await?;

                if let Some(capacity) = capacity {
                    self.deployment.reset().await?;
                    let steady = latency::steady(&self.deployment, &finalist, capacity);
                    let record = self.unless_interrupted(steady).await?;
                    self.end_block(&[record], &format!("load-{name}")).await?;
                }
                progress.advance_within(leg.time_left(1.0), finalists.len() - index - 1);
            }
            if started.elapsed() > leg.time_left(1.0) {
                break;
            }
        }
        progress.finish();
        Ok(())
    }

    /// Runs each candidate once, and then repeats an undecided pair until `deadline`.
    async fn run_own_sale(&mut self, sales: &[Trial], deadline: Instant) -> Result<(), LabError> {
        if sales.is_empty() {
            return Ok(());
        }
        self.run_sales(sales.to_vec(), text!("progress-own-sale"))
            .await?;
        let mut pair = follow_up::undecided(&run::load_in_progress(self.out)?);
        for block in (1..OWN_SALE_BLOCKS).take_while(|_| Instant::now() < deadline) {
            pair.reverse();
            for trial in &mut pair {
                trial.block = block;
                trial.seed = trial.seed.wrapping_add(1);
            }
            self.run_sales(pair.clone(), text!("progress-repeating"))
                .await?;
        }
        Ok(())
    }

    /// Runs sales with a fixed number of buyers, each on empty tables and warm services, and with the
    /// limits that it would have in production. They have the latency of the last leg.
    async fn run_sales(&mut self, trials: Vec<Trial>, stage: Text) -> Result<(), LabError> {
        if trials.is_empty() {
            return Ok(());
        }
        let progress = Progress::start(stage, trials.len());
        self.deployment.count_statements(Counting::On).await?;
        self.deployment.set_limits(Limits::On);

        for (index, trial) in trials.into_iter().enumerate() {
            let record = repeat_if_suspended(|| self.run_sale(&trial)).await?;
            let name = match record.trial.block {
                0 => format!("sale-{index:03}"),
                block => format!("sale-repeat-{block}-{index}"),
            };
            self.end_block(&[record], &name).await?;
            progress.advance();
        }
        self.deployment.set_limits(Limits::Off);
        progress.finish();
        self.deployment.count_statements(Counting::Off).await
    }

    async fn run_sale(&self, trial: &Trial) -> Result<Record, LabError> {
        self.deployment.reset().await?;
        self.unless_interrupted(async {
            slice::warm_up(&self.deployment, trial).await?;
            self.deployment.sell(trial.clone()).await
        })
        .await
    }

    /// Reads the final state of `records`, and writes their journals.
    pub(super) async fn end_block(&self, records: &[Record], name: &str) -> Result<(), LabError> {
        self.deployment.testbed.finish(records).await?;
        Ok(write_block(records, self.out, name)?)
    }

    pub(super) async fn unless_interrupted<T>(
        &self,
        step: impl Future<Output = Result<T, LabError>>,
    ) -> Result<T, LabError> {
        unless_interrupted(self.interrupt, step).await
    }
}

/// Returns the sales at the map's boundaries, apart from those of the spike.
fn map_checks(spike: &Spike, results: &Run) -> Vec<Trial> {
    let mut checks: Vec<Trial> = Vec::new();
    for (design, demand) in follow_up::boundaries(results) {
        let mut sales = spike.sales.iter().chain(&checks);
        if !sales.any(|it| it.way() == design.trial.way() && it.demand() == Some(demand)) {
            checks.push(spike.map_check(&design.trial, demand));
        }
    }
    checks.truncate(spike.map_checks_max);
    checks
}
