//! Runs the blocks of slices of one leg.

use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::time::Duration;

use flashlock_document::text::text;
use flashlock_lab::LabError;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{Deduction, Subject, Trial};
use flashlock_trial::record::Record;
use flashlock_trial::stats::RANKED_BLOCKS_MIN;
use tokio::time::Instant;

use super::deployment::{Deployment, journal_file};
use super::leg::Leg;
use super::schedule::{SliceBlock, Slices};
use super::slice;

/// The tables are emptied after this many blocks of slices. Otherwise a longer run would measure a
/// larger database.
const BLOCKS_PER_RESET: u16 = 25;
/// A slice lasts until each client has bought once. If the first takes this long, a quick run does not
/// repeat the ordinary version column, whose retries put it far behind.
const LONG_SLICE: Duration = Duration::from_millis(600);
/// Shorter slices are noisy and cheap, so a quick run gives them more than the minimum of blocks.
const SHORT_SLICE: Duration = Duration::from_millis(250);

pub(super) struct Throughput<'a> {
    pub slices: &'a Slices,
    pub out: &'a Path,
    pub deployment: &'a Deployment,
}

impl Throughput<'_> {
    /// Runs blocks until `share` of the leg's time is spent.
    pub(super) async fn run(&self, leg: &Leg, share: f64) -> Result<(), LabError> {
        let blocks = &self.slices.blocks;
        let blocks_min = if leg.is_strict {
            1
        } else {
            RANKED_BLOCKS_MIN as u16
        };
        let warm_ups = self.slices.warm_ups();
        if warm_ups.is_empty() {
            return Ok(());
        }

        let mut first_slices = HashMap::new();
        let progress = leg.progress(text!("progress-throughput"), blocks.len());
        for (block, trials) in (0u16..).zip(blocks) {
            if block.is_multiple_of(BLOCKS_PER_RESET) {
                self.reset(warm_ups).await?;
            }
            let started = Instant::now();
            self.run_block(leg, block, trials, &mut first_slices)
                .await?;

            let unavoidable = blocks_min.saturating_sub(block + 1);
            progress.advance_within(leg.time_left(share), unavoidable.into());
            if unavoidable == 0 && started.elapsed() > leg.time_left(share) {
                break;
            }
        }
        progress.finish();
        Ok(())
    }

    /// `first_slices` has the time that the first slice of each row took.
    async fn run_block(
        &self,
        leg: &Leg,
        block: u16,
        trials: &SliceBlock,
        first_slices: &mut HashMap<String, Duration>,
    ) -> Result<(), LabError> {
        for (index, trial) in trials.slices.iter().cloned().enumerate() {
            let first = first_slices.get(&trial.name()).copied().unwrap_or_default();
            if self.has_enough(&trial, first) {
                continue;
            }
            let name = format!("slice-{block:03}{}", leg.suffix);
            let (record, took) = self.measure(trial, &name, index).await?;
            let trial = &record.trial;
            first_slices.entry(trial.name()).or_insert(took);

            // The longer delay follows immediately, so that both meet the machine in the same state.
            let delayed = trials.fitting.iter().find(|it| it.way() == trial.way());
            if let Some(delayed) = delayed.filter(|_| !trial.is_twin) {
                self.measure(delayed.clone(), &format!("fit-{block:03}"), index)
                    .await?;
            }
        }
        Ok(())
    }

    fn has_enough(&self, trial: &Trial, first_slice: Duration) -> bool {
        let is_far_behind =
            trial.deduction() == Some(Deduction::Version) && first_slice > LONG_SLICE;
        let is_precise = usize::from(trial.block) >= RANKED_BLOCKS_MIN && first_slice > SHORT_SLICE;
        self.slices.is_selective && (is_far_behind || is_precise)
    }

    /// Runs a slice and writes its journal. Returns its record, and the time that it took.
    async fn measure(
        &self,
        trial: Trial,
        block_name: &str,
        index: usize,
    ) -> Result<(Record, Duration), LabError> {
        let record = slice::run(self.deployment, trial).await?;
        record.write(&journal_file(self.out, block_name, index))?;
        let took = record.started.elapsed();
        Ok((record, took))
    }

    /// Restarts the services on empty tables. Then it opens connections and fills caches, with slices
    /// that are not recorded. A cold connection would prepare its statements while it holds the
    /// stock, and each takes a round trip.
    async fn reset(&self, slices: &[Trial]) -> Result<(), LabError> {
        self.deployment.reset().await?;
        for trial in warm_ups(slices) {
            slice::run(self.deployment, trial).await?;
        }
        Ok(())
    }
}

/// Returns a slice for each configuration of `slices` that has a server or statements of its own.
fn warm_ups(slices: &[Trial]) -> Vec<Trial> {
    let mut trials = slices.to_vec();
    // A batched slice is the quicker way to connect to a lock's server.
    trials.sort_by_key(|trial| !trial.is_batched());

    let mut strategies = HashSet::new();
    let mut statements = HashSet::new();
    trials.retain(|trial| {
        // All locks outside the database protect the same critical section.
        let mut section = trial.clone();
        if let Subject::Strategy(configuration) = &mut section.subject
            && configuration.strategy.has_lock()
            && trial.server().is_some()
        {
            configuration.strategy = StrategyKind::RedisSetNx;
        }
        let is_new_strategy = strategies.insert(trial.strategy());
        statements.insert(section.way()) || is_new_strategy
    });
    for trial in &mut trials {
        trial.conditions.rtt_ms = 0.0;
        trial.conditions.hold_ms = 0.0;
    }
    trials
}
