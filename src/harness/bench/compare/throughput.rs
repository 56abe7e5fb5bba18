//! Runs the blocks of slices of one leg.

use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

use tokio::time::Instant;

use super::deployment::{Deployment, journal_file};
use super::finalists::Standings;
use super::leg::Leg;
use super::selection::Selection;
use super::slice;
use crate::harness::bench::metrics;
use crate::harness::bench::plan::{CompareOptions, Profile, Trial, Variant};
use crate::harness::bench::record::Record;
use crate::harness::bench::stats::{LOOKS, RANKED_BLOCKS_MIN};
use crate::harness::lab::LabError;
use crate::harness::text::text;

/// The tables are emptied after this many blocks of slices. Otherwise a longer run would measure a
/// larger database.
const BLOCKS_PER_RESET: u16 = 25;
/// A slice lasts until each client has bought once. One that takes this long is bound by round trips,
/// and so precise that a quick run fits it without a second. Nor does it repeat the ordinary version
/// column, whose retries put it far behind.
const LONG_SLICE: Duration = Duration::from_millis(600);
const FITTING_BLOCKS: u16 = 3;

pub(super) struct Throughput<'a> {
    pub options: &'a CompareOptions,
    pub out: &'a Path,
    pub deployment: &'a Deployment,
}

impl Throughput<'_> {
    /// Runs blocks until `share` of the leg's time is spent, or until every contest is decided.
    pub(super) async fn run(&self, leg: &mut Leg, share: f64) -> Result<(), LabError> {
        let options = self.options;
        let blocks = if leg.is_brief {
            RANKED_BLOCKS_MIN as u16
        } else {
            options.slice_blocks()
        };
        let mut selection = options.selection_alpha().map(Selection::new);
        let blocks_min = if options.is_budget_named {
            1
        } else if selection.is_some() {
            // The blocks of the finalists are short, and they decide the recommendations. So a slow
            // machine, on which the first blocks use up the budget, still runs them.
            blocks.min(LOOKS[LOOKS.len() - 1])
        } else {
            RANKED_BLOCKS_MIN as u16
        };
        let mut outclassed = Vec::new();
        leg.standings = Standings::default();
        let mut warm_ups = leg.select(options.warm_up_slices());
        self.reset(&warm_ups).await?;

        self.run_fitting_slices(leg, share).await?;
        let progress = leg.progress(text!("progress-throughput"), blocks.into());
        for block in 0..blocks {
            let is_open = |trial: &Trial| {
                selection.as_ref().is_none_or(|it| it.is_open(trial))
                    && !outclassed.contains(&trial.name())
            };
            let mut slices = leg.select(options.slices(block));
            slices.retain(is_open);
            if slices.is_empty() {
                progress.abandon(&text!("progress-decided"));
                return Ok(());
            }
            if block > 0 && block.is_multiple_of(BLOCKS_PER_RESET) {
                warm_ups.retain(is_open);
                self.reset(&warm_ups).await?;
            }

            let started = Instant::now();
            let name = format!("slice-{block:03}{}", leg.suffix);
            for (index, trial) in slices.into_iter().enumerate() {
                let (record, took) = self.measure(trial, &name, index).await?;
                let trial = &record.trial;
                if !options.plan.repeats_async(trial.booking, trial.batch_max) {
                    leg.standings.note(&record);
                }
                let Some(selection) = &mut selection else {
                    continue;
                };
                if block == 0 && trial.variant == Some(Variant::Version) && took > LONG_SLICE {
                    outclassed.push(trial.name());
                } else if let Some(rate) = record.measure(metrics::intake) {
                    selection.note(trial, rate);
                }
            }
            selection.iter_mut().for_each(|it| it.look(block + 1));

            let unavoidable = blocks_min.saturating_sub(block + 1);
            progress.advance_within(leg.time_left(share), unavoidable.into());
            if unavoidable == 0 && started.elapsed() > leg.time_left(share) {
                break;
            }
        }
        progress.finish();
        Ok(())
    }

    /// Only a time budget that was named can skip these.
    async fn run_fitting_slices(&self, leg: &Leg, share: f64) -> Result<(), LabError> {
        let slices = |block| leg.select(self.options.fitting_slices(block));
        if slices(0).is_empty() {
            return Ok(());
        }
        let count = usize::from(FITTING_BLOCKS) * slices(0).len();
        let progress = leg.progress(text!("progress-round-trips"), count);
        let mut spent: HashMap<String, Duration> = HashMap::new();
        let is_quick = self.options.plan.profile == Profile::Quick;

        for block in 0..FITTING_BLOCKS {
            let name = format!("fit-{block:03}");
            for (index, trial) in slices(block).into_iter().enumerate() {
                if self.options.is_budget_named && leg.time_left(share / 2.0).is_zero() {
                    progress.finish();
                    return Ok(());
                }
                let spent = spent.entry(trial.name()).or_default();
                if !is_quick || *spent < LONG_SLICE {
                    *spent += self.measure(trial, &name, index).await?.1;
                }
                progress.advance();
            }
        }
        progress.finish();
        Ok(())
    }

    /// Runs a slice and writes its journal. Returns its record, and the time that it took.
    async fn measure(
        &self,
        trial: Trial,
        block_name: &str,
        index: usize,
    ) -> Result<(Record, Duration), LabError> {
        let started = Instant::now();
        let record = slice::run(self.deployment, trial).await?;
        record.write(&journal_file(self.out, block_name, index))?;
        Ok((record, started.elapsed()))
    }

    /// Restarts the services on empty tables. Then it opens connections and fills caches, with one
    /// slice for each configuration of `slices`, which is not recorded. A cold connection would
    /// prepare its statements while it holds the stock, and each takes a round trip.
    async fn reset(&self, slices: &[Trial]) -> Result<(), LabError> {
        self.deployment.reset().await?;
        let mut warm = Vec::new();
        for trial in slices {
            if !warm.contains(&trial.way()) {
                warm.push(trial.way());
                let undelayed = Trial {
                    rtt_ms: 0.0,
                    hold_ms: 0.0,
                    ..trial.clone()
                };
                slice::run(self.deployment, undelayed).await?;
            }
        }
        Ok(())
    }
}
