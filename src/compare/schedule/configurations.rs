//! The configurations that a comparison measures, each as its sell-out trial.

use std::cmp::Reverse;

use flashlock_analysis::plan::Profile;
use flashlock_service::domain::activity::{Booking, Guard};
use flashlock_service::domain::strategy::{Feature, Server, StrategyKind};
use flashlock_trial::definition::{
    Conditions, Configuration, Design, Load, Parameter, Subject, Trial, Variant,
};
use strum::IntoEnumIterator;

use super::{Planner, seed_of, shuffled};

/// The control's largest stock. Lost updates would keep it from selling out a larger one.
const CONTROL_STOCK_MAX: u32 = 200;
/// The number of SKUs over which one lock is compared with a lock per SKU.
const SEVERAL_SKUS: u16 = 8;

impl Planner {
    /// Returns the strategies' sell-out trials of a block, including those of a sweep, in random order.
    pub(super) fn strategy_trials(&self, block: u16) -> Vec<Trial> {
        let mut trials: Vec<Trial> = self
            .plan
            .subjects()
            .into_iter()
            .flat_map(|strategy| self.configurations(strategy, block))
            .collect();
        let baseline = trials.iter().find(|trial| !self.is_secondary(trial));
        trials.push(Trial {
            is_twin: true,
            ..baseline.unwrap_or(&trials[0]).clone()
        });

        trials.extend(self.variants(block));

        if let Some(vary) = &self.plan.vary {
            let swept: Vec<_> = trials
                .iter()
                .filter(|trial| trial.strategy() != StrategyKind::NoLock && !trial.has_checkout())
                .flat_map(|trial| vary.sweep(trial))
                .collect();
            trials.extend(swept);
        }

        shuffled(trials, self.plan.seed, block)
    }

    /// Returns a trial for each selected combination of settings that `strategy` supports.
    fn configurations(&self, strategy: StrategyKind, block: u16) -> Vec<Trial> {
        let is_control = strategy == StrategyKind::NoLock;
        let stock = if is_control {
            self.plan.stock.min(CONTROL_STOCK_MAX)
        } else {
            self.plan.stock
        };
        // One batch size is enough to show that the control oversells.
        let batches = if is_control {
            &self.plan.batch_max[..1]
        } else {
            &self.plan.batch_max
        };
        let bookings = if strategy.spec().supports(Feature::AsyncBooking) {
            self.plan.booking.as_slice()
        } else {
            &[Booking::Sync]
        };

        let mut trials = Vec::new();
        for &booking in bookings {
            for &batch_max in batches {
                // The batch size does not apply to async booking, so `quick` runs only one size.
                if self.plan.profile == Profile::Quick && self.repeats_async(booking, batch_max) {
                    continue;
                }
                for guard in self.guards_of(strategy, batch_max, block) {
                    trials.push(Trial {
                        subject: Subject::Strategy(Configuration {
                            guard,
                            booking,
                            batch_max,
                            ..Configuration::plain(strategy)
                        }),
                        load: Load {
                            stock,
                            ..self.template(block).load
                        },
                        ..self.template(block)
                    });
                }
            }
        }
        trials
    }

    /// Returns the guards with which `strategy` runs at `batch_max` in `block`.
    fn guards_of(&self, strategy: StrategyKind, batch_max: u16, block: u16) -> Vec<Guard> {
        let mut guards = self.plan.guards.clone();
        let is_minimal = self.plan.profile == Profile::Quick && !self.plan.named.guards;

        // The control must always run without a guard, or it would not oversell. With fencing, its
        // writers invalidate each other until the sale times out, so that runs at most once.
        let is_plain_control = strategy == StrategyKind::NoLock
            && (block > 0
                || is_minimal
                || self.plan.vary.is_some()
                || !guards.contains(&Guard::None));
        if is_plain_control || !strategy.spec().supports(Feature::LockSettings) {
            return vec![Guard::None];
        }

        // One sell-out trial is enough for a lock that also runs with a guard.
        let is_brief = self.plan.profile == Profile::Quick || self.plan.has_slices();
        let has_smaller_batch = self.plan.batch_max.iter().any(|other| *other < batch_max);
        let is_repeat = block > 0 || (is_minimal && has_smaller_batch);
        if is_brief && is_repeat && guards.iter().any(|guard| *guard != Guard::None) {
            guards.retain(|guard| *guard != Guard::None);
        }
        guards
    }

    /// Returns one trial for each variant of the selected strategies. It has the strongest guard,
    /// and the smallest batch size, at which contention matters most.
    pub(super) fn variants(&self, block: u16) -> Vec<Trial> {
        let trial = |variant: Variant| {
            let base = self
                .configurations(variant.strategy(), block)
                .into_iter()
                .max_by_key(|trial| (trial.guard_strength(), Reverse(trial.batch_max())))?;
            Some(Trial {
                subject: Subject::Variant(base.configuration(), variant),
                load: Load {
                    skus: if variant.has_several_skus() {
                        SEVERAL_SKUS
                    } else {
                        1
                    },
                    ..base.load
                },
                ..base
            })
        };
        Variant::iter()
            .filter(|variant| self.includes(*variant))
            .filter_map(trial)
            .collect()
    }

    /// A variant never adds a server to a run. The quick profile has only the lock scopes, and only
    /// in the sweeps that they matter to.
    fn includes(&self, variant: Variant) -> bool {
        let subjects = self.plan.subjects();
        let has_redis = subjects
            .iter()
            .any(|kind| kind.spec().server == Some(Server::Redis));
        let is_swept = variant.has_several_skus()
            && matches!(
                self.plan.varied_parameter(),
                Some(Parameter::Skus | Parameter::HoldMs)
            );
        (self.plan.profile != Profile::Quick || is_swept)
            && subjects.contains(&variant.strategy())
            && (has_redis || !variant.needs_redis())
    }

    /// Returns the sell-out trials of `design` in a block, including those of a sweep.
    pub(super) fn ordinary_trials(&self, design: Design, block: u16) -> Vec<Trial> {
        let trial = self.ordinary_trial(design, block);
        let swept = self.plan.vary.iter().flat_map(|vary| vary.sweep(&trial));
        swept.chain([trial.clone()]).collect()
    }

    pub(super) fn ordinary_trial(&self, design: Design, block: u16) -> Trial {
        Trial {
            subject: Subject::Ordinary(design),
            ..self.template(block)
        }
    }

    /// Returns one trial per strategy except the control, in random order, for the whole-flow and
    /// expiry trials.
    ///
    /// Each uses the strongest selected guard, the largest batch size, and synchronous booking if
    /// selected. Unless options change them, these are the service's defaults.
    pub(super) fn default_configurations(&self, block: u16) -> Vec<Trial> {
        let subjects = self
            .plan
            .subjects()
            .into_iter()
            .filter(|strategy| *strategy != StrategyKind::NoLock);
        let is_sync = |trial: &Trial| {
            trial.booking() == Booking::Sync || !self.plan.booking.contains(&Booking::Sync)
        };
        let trials: Vec<_> = subjects
            .filter_map(|strategy| {
                self.configurations(strategy, block)
                    .into_iter()
                    .filter(is_sync)
                    .max_by_key(|trial| (trial.guard_strength(), trial.batch_max()))
            })
            .collect();
        shuffled(trials, self.plan.seed, block)
    }

    /// Returns the fields that all trials of a block share.
    pub(super) fn template(&self, block: u16) -> Trial {
        Trial {
            load: Load {
                stock: self.plan.stock,
                skus: 1,
                crowd: self.plan.crowd,
                rate: self.plan.rate,
                arrivals: self.plan.arrivals,
                ..Load::default()
            },
            conditions: Conditions {
                database: self.plan.database,
                ..Conditions::default()
            },
            block,
            seed: seed_of(self.plan.seed, block),
            ..Trial::default()
        }
    }

    /// Returns whether async booking also runs with a larger batch size, which behaves the same.
    pub(super) fn repeats_async(&self, booking: Booking, batch_max: u16) -> bool {
        booking == Booking::Async && self.plan.batch_max.iter().any(|other| *other > batch_max)
    }

    /// Returns whether `trial` is an unguarded lock that also runs with a guard. It shows the cost
    /// of the guard, and is never recommended.
    pub(super) fn is_secondary(&self, trial: &Trial) -> bool {
        trial.strategy().has_lock()
            && trial.has_guard(Guard::None)
            && self.plan.guards.iter().any(|guard| *guard != Guard::None)
    }
}
