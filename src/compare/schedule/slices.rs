//! Chooses the slices: short closed loops that measure orders or refusals per second.
//!
//! A lock without a guard has a slice in every tenth block if it also runs with one. In a run of 20 or more
//! fixed blocks, an unbatched lock that also runs batched has one in every second block after the fifth. In
//! such a run, variants and ordinary transactions have a slice in every second block too.

use std::time::Duration;

use flashlock_service::domain::activity::Booking;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{
    CROSS_ZONE_RTT_MS, Conditions, FITTED_RTT_MS, Front, Load, Parameter, Transactions, Trial,
    UNLIMITED_STOCK, Workload,
};
use flashlock_trial::open_files;
use flashlock_trial::ordinary::FLAG_LIFETIME;
use flashlock_trial::stats::{RANKED_BLOCKS_MIN, SLOPE_SAMPLES_MIN};

use super::{Planner, in_leg, shuffled};

/// How long the clients of a slice start new purchases. Short slices keep a block short, so that
/// all its configurations meet the machine in a similar state.
const SLICE_MS: u64 = 100;
/// An ordinary batch of 100 orders takes about 50 ms, and the first of a slice has only one. In the
/// usual slice, that would understate its rate by a quarter.
const BATCH_SLICE_MS: u64 = 400;
/// A secondary configuration runs in one of this many blocks.
const SECONDARY_EVERY: u16 = 10;
/// With at least this many blocks, half of them are enough for the slowest configurations.
const MANY_BLOCKS: u16 = 20;

/// The blocks that also fit the round trips. Some configurations run only in every second block.
const FITTED_BLOCKS: usize = 2 * SLOPE_SAMPLES_MIN - 1;

const REFUSAL_BLOCKS: u16 = 3;
/// Losers who need no database connection of their own take more clients to saturate a design.
const CLIENTS_FACTOR: u16 = 3;
/// The winners whose statements are counted.
const COUNTED_STOCK: u32 = 64;
/// A larger stock would take long to sell.
const FLAG_STOCK_MAX: u32 = 1000;

/// The slices of one leg.
pub(crate) struct Slices {
    pub blocks: Vec<SliceBlock>,
    /// Whether a configuration whose first slice is slow gets fewer than the others.
    pub is_selective: bool,
}

pub(crate) struct SliceBlock {
    pub slices: Vec<Trial>,
    /// The slices with a longer delay. Each runs immediately after that of the same configuration.
    pub fitting: Vec<Trial>,
}

impl Slices {
    /// Returns the slices with which to warm restarted services. They are those of the first block,
    /// because no other block is sure to have every configuration.
    pub(crate) fn warm_ups(&self) -> &[Trial] {
        &self.blocks[0].slices
    }
}

impl Planner {
    pub(super) fn slices_of_leg(&self, has_latency: bool) -> Slices {
        let blocks = (0..self.plan.blocks).map(|block| SliceBlock {
            slices: in_leg(self.slices(block), has_latency),
            fitting: in_leg(self.fitting_slices(block), has_latency),
        });
        Slices {
            blocks: blocks.collect(),
            is_selective: self.plan.is_selective(),
        }
    }

    /// Returns the blocks of slices that measure refusals, if this is the leg of the summary's condition.
    pub(super) fn refusals_of_leg(&self, has_latency: bool) -> Vec<Vec<Trial>> {
        if in_leg(self.refusal_slices(0), has_latency).is_empty() {
            return Vec::new();
        }
        let refusals = |block| {
            let slices = self.refusal_slices(block).into_iter();
            slices
                .map(|slice| refusal(slice, self.plan.stock))
                .collect()
        };
        (0..self.plan.blocks.min(REFUSAL_BLOCKS))
            .map(refusals)
            .collect()
    }

    /// Returns the slices of a block, each in its place in a random order.
    pub(super) fn slices(&self, block: u16) -> Vec<Trial> {
        if !self.plan.has_slices() {
            return Vec::new();
        }
        let mut slices = self.admit(self.to_slices(self.trials(0), block));
        slices.retain(|trial| self.plan.is_selective() || !self.skips(trial, block));
        let delayed = self.delayed(&slices, CROSS_ZONE_RTT_MS);
        [slices, delayed].concat()
    }

    /// Returns the slices of a block that only serve to fit the round trips, and to advise on a
    /// longer delay.
    pub(super) fn fitting_slices(&self, block: u16) -> Vec<Trial> {
        if !self.is_ranked() || usize::from(block) >= FITTED_BLOCKS {
            return Vec::new();
        }
        let mut slices = self.to_slices(self.trials(0), block);
        slices.retain(|trial| !trial.is_twin && (!trial.is_batched() || trial.server().is_none()));
        self.delayed(&slices, FITTED_RTT_MS)
    }

    /// Returns the slices whose configurations also get a slice of refusals: those of the summary's condition.
    pub(super) fn refusal_slices(&self, block: u16) -> Vec<Trial> {
        if !self.needs_refusal_slices() || self.omits_map() {
            return Vec::new();
        }
        let mut slices = self.slices(0);
        slices.retain(|trial| {
            trial.subject.is_main()
                && !trial.is_twin
                && !self.is_secondary(trial)
                && trial.conditions.varied.is_some() == self.adds_cross_zone_rows()
        });
        // A strategy's batch sizes share one rate of refusals, so they can take turns.
        if self.plan.is_selective() && block > 0 {
            let sizes = &self.plan.batch_max;
            let turn = sizes[usize::from(block) % sizes.len()];
            slices.retain(|it| {
                it.transactions() == Transactions::Ordinary
                    || it.booking() == Booking::Async
                    || it.batch_max() == turn
            });
        }
        self.to_slices(slices, block)
    }

    /// Repeats the main `slices` at `rtt_ms`, if the run adds delays of its own.
    fn delayed(&self, slices: &[Trial], rtt_ms: f64) -> Vec<Trial> {
        slices
            .iter()
            .filter(|trial| trial.subject.is_main())
            .filter(|trial| self.adds_cross_zone_rows() && !self.is_secondary(trial))
            .map(|trial| Trial {
                conditions: Conditions {
                    rtt_ms,
                    varied: Some((Parameter::RttMs, rtt_ms)),
                    ..trial.conditions
                },
                ..trial.clone()
            })
            .collect()
    }

    /// Returns the slices of a block in random order, for those of `trials` that have one in it.
    pub(super) fn to_slices(&self, mut trials: Vec<Trial>, block: u16) -> Vec<Trial> {
        trials.retain(|trial| trial.strategy() != StrategyKind::NoLock && !trial.has_checkout());
        trials.retain(|trial| block.is_multiple_of(self.blocks_per_slice(trial)));
        for trial in &mut trials {
            trial.block = block;
            trial.workload = Workload::Slice;
            trial.load.stock = UNLIMITED_STOCK;
            trial.load.lasts_ms = Some(if trial.is_ordinary_batch() {
                BATCH_SLICE_MS
            } else {
                SLICE_MS
            });
        }
        shuffled(trials, self.plan.seed, block)
    }

    /// Returns in one of how many blocks `trial` has a slice.
    fn blocks_per_slice(&self, trial: &Trial) -> u16 {
        if self.is_secondary(trial) || self.repeats_async(trial.booking(), trial.batch_max()) {
            SECONDARY_EVERY
        } else {
            1
        }
    }

    /// Returns whether `trial` skips `block`, in a run whose blocks are fixed.
    ///
    /// An unbatched lock needs several slice lengths to serve each client once. Unless it is the
    /// baseline or nothing is batched, that time is better spent on more blocks, once it has enough
    /// for a ranking.
    fn skips(&self, trial: &Trial, block: u16) -> bool {
        let is_slow = trial.strategy().has_lock()
            && trial.strategy() != self.plan.subjects()[0]
            && trial.batch_max() == 1
            && self.plan.batch_max.len() > 1
            && usize::from(block) >= RANKED_BLOCKS_MIN;
        (is_slow || !trial.subject.is_strategy())
            && self.plan.blocks >= MANY_BLOCKS
            && !block.is_multiple_of(2)
    }
}

/// Gives `slice` a stock that is sold before the clock starts. `stock` is that of the sell-out trials.
fn refusal(slice: Trial, stock: u32) -> Trial {
    let mut duration = Duration::from_millis(slice.load.lasts_ms.unwrap_or_default());
    let mut units = if slice.block == 0 {
        COUNTED_STOCK.min(stock)
    } else {
        1
    };
    // Reloading the winners is part of the flag's cost.
    if slice.front() == Some(Front::Flag) {
        duration += FLAG_LIFETIME;
        units = stock.min(FLAG_STOCK_MAX);
    }
    let clients = if slice.is_batched()
        || slice
            .front()
            .is_some_and(|it| it.facts().losers_need_connection)
    {
        slice.load.crowd
    } else {
        slice.load.crowd.saturating_mul(CLIENTS_FACTOR)
    };
    Trial {
        load: Load {
            crowd: usize::from(clients).min(open_files::requests_max()) as u16,
            stock: units.max(slice.load.skus.into()),
            lasts_ms: Some(duration.as_millis() as u64),
            ..slice.load
        },
        ..slice
    }
}
