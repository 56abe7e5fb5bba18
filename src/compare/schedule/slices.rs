//! Divides a comparison into sell-out trials, throughput slices and whole-flow trials.

use std::cmp::Reverse;

use flashlock_service::domain::activity::Guard;
use flashlock_service::domain::strategy::{Server, StrategyKind};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

use super::{Parameter, Plan, Profile, Trial, Variant};
use crate::stats::RANKED_BLOCKS_MIN;

/// The stock of a timed trial, which is large enough never to sell out.
pub const UNLIMITED_STOCK: u32 = 1_000_000;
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
/// The stock of a whole-flow trial, which is enough to keep every step busy at the same time.
const FLOW_STOCK: u32 = 500;

/// The number of SKUs over which one lock is compared with a lock per SKU.
const SEVERAL_SKUS: u16 = 8;

impl Plan {
    /// Returns one trial for each variant of the selected strategies. It has the strongest guard,
    /// and the smallest batch size, at which contention matters most.
    pub(super) fn variants(&self, block: u16) -> Vec<Trial> {
        let trial = |variant: Variant| {
            let base = self
                .configurations(variant.strategy(), block)
                .into_iter()
                .max_by_key(|trial| (trial.guard_strength(), Reverse(trial.batch_max)))?;
            Some(Trial {
                variant: Some(variant),
                skus: if variant.has_several_skus() {
                    SEVERAL_SKUS
                } else {
                    1
                },
                ..base
            })
        };
        Variant::of_strategies()
            .filter(|variant| self.includes(*variant))
            .filter_map(trial)
            .collect()
    }

    /// A variant never adds a server to a run. The quick profile has only the lock scopes, and only
    /// in the sweeps that they matter to.
    fn includes(&self, variant: Variant) -> bool {
        let subjects = self.subjects();
        let has_redis = subjects
            .iter()
            .any(|kind| kind.spec().server == Some(Server::Redis));
        let is_swept = variant.has_several_skus()
            && matches!(
                self.varied_parameter(),
                Some(Parameter::Skus | Parameter::HoldMs)
            );
        (self.profile != Profile::Quick || is_swept)
            && subjects.contains(&variant.strategy())
            && (has_redis || !variant.needs_redis())
    }

    /// Returns whether slices measure throughput. An open loop has none to measure, and a sweep
    /// over the stock needs trials that sell out.
    pub fn has_slices(&self) -> bool {
        self.rate.is_none() && self.varied_parameter() != Some(Parameter::Stock)
    }

    /// Returns the number of blocks of sell-out trials.
    pub fn sell_out_blocks(&self) -> u16 {
        if self.has_slices() {
            self.repetitions()
        } else {
            self.blocks
        }
    }

    /// Returns how often the trials run that do not decide the ranking.
    fn repetitions(&self) -> u16 {
        self.blocks.min(match self.profile {
            Profile::Quick => 1,
            Profile::Standard => 3,
            Profile::Thorough => 8,
        })
    }

    /// Returns whether `trial` is an unguarded lock that also runs with a guard. It shows the cost
    /// of the guard, and is never recommended.
    pub(super) fn is_secondary(&self, trial: &Trial) -> bool {
        trial.kind().has_lock()
            && trial.has_guard(Guard::None)
            && self.guards.iter().any(|guard| *guard != trial.guard)
    }

    /// Returns in one of how many blocks `trial` has a slice.
    fn blocks_per_slice(&self, trial: &Trial) -> u16 {
        if self.is_secondary(trial) || self.repeats_async(trial.booking, trial.batch_max) {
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
    pub(super) fn skips(&self, trial: &Trial, block: u16) -> bool {
        let is_slow = trial.kind().has_lock()
            && trial.kind() != self.subjects()[0]
            && trial.batch_max == 1
            && self.batch_max.len() > 1
            && usize::from(block) >= RANKED_BLOCKS_MIN;
        (is_slow || trial.variant.is_some())
            && self.blocks >= MANY_BLOCKS
            && !block.is_multiple_of(2)
    }

    /// Returns the slices of a block in random order, for those of `trials` that have one in it.
    pub(super) fn slices(&self, mut trials: Vec<Trial>, block: u16) -> Vec<Trial> {
        trials.retain(|trial| trial.kind() != StrategyKind::NoLock && !trial.has_checkout());
        trials.retain(|trial| block.is_multiple_of(self.blocks_per_slice(trial)));
        for trial in &mut trials {
            trial.block = block;
            trial.stock = UNLIMITED_STOCK;
            trial.lasts_ms = Some(if trial.is_ordinary_batch() {
                BATCH_SLICE_MS
            } else {
                SLICE_MS
            });
        }
        trials.shuffle(&mut StdRng::seed_from_u64(self.seed_of(block)));
        trials
    }

    /// Returns the whole-flow trials of all blocks. The quick profile has none.
    pub fn flows(&self) -> Vec<Trial> {
        if self.profile == Profile::Quick {
            return Vec::new();
        }
        (0..self.repetitions())
            .flat_map(|block| self.defaults(block))
            .map(|trial| Trial {
                is_whole_flow: true,
                stock: FLOW_STOCK,
                rate: None,
                ..trial
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::plan;
    use super::*;

    #[test]
    fn the_quick_profile_measures_batching_and_async_booking() {
        let plan = plan(&["--strategies=etcd,redis-lua"]).unwrap();
        let mut names: Vec<_> = plan
            .slices(plan.trials(0), 2)
            .iter()
            .map(Trial::name)
            .collect();
        names.sort();
        let expected = [
            "etcd + fence",
            "etcd + fence (again)",
            "etcd + fence, batch 64",
            "redis-lua",
            "redis-lua, batch 64",
            "redis-lua, batch 64, async",
        ];
        assert_eq!(names, expected);
    }

    #[test]
    fn variants_follow_the_profile_the_strategies_and_the_sweep() {
        let variants = |options: &[&str]| -> Vec<_> {
            plan(options)
                .unwrap()
                .variants(0)
                .iter()
                .map(Trial::name)
                .collect()
        };
        assert!(variants(&[]).is_empty());
        assert!(variants(&["--profile=standard", "--strategies=db-version"]).is_empty());
        assert_eq!(
            variants(&["--profile=standard"]).len(),
            Variant::of_strategies().count()
        );
        assert_eq!(
            variants(&["--vary=skus=1,4"]),
            [
                "redis-set-nx+activity-lock + fence",
                "redis-set-nx+sku-locks + fence"
            ]
        );
    }

    #[test]
    fn loads_that_slices_cannot_measure_sell_out_in_every_block() {
        for option in ["--rate=100", "--vary=stock=20,40"] {
            assert_eq!(plan(&[option, "--blocks=7"]).unwrap().sell_out_blocks(), 7);
        }
    }
}
