//! Chooses the trials of each stage of a comparison from its options.

use flashlock_lab::server::Product;
use flashlock_service::domain::activity::{Booking, Guard};

use super::{CompareOptions, PROCESSES};
use crate::plan::{
    CONTROL, CROSS_ZONE_RTT_MS, Conditions, FITTED_RTT_MS, Parameter, Servers, Transactions, Trial,
};
use crate::stats::RANKED_BLOCKS_MIN;

/// The stock of the control that accompanies a reader's own sale.
const CONTROL_STOCK: u32 = 100;
/// This many clients always race, whatever `--crowd` is in a run that does not use it.
const CONTROL_CLIENTS_MIN: u16 = 16;
/// A batch has at most the clients of its process. This many times `--crowd` fill the service's two batches, or an
/// ordinary shop's request threads.
const BATCH_CROWDS_PER_PROCESS: usize = 2;

impl CompareOptions {
    /// Returns the trials of the plan, followed by the ordinary transactions unless those are in the
    /// table of locks.
    fn trials(&self, block: u16) -> Vec<Trial> {
        let mut trials = self.plan.trials(block);
        for design in self.ordinary.iter().filter(|_| self.locks.is_empty()) {
            trials.extend(self.plan.ordinary_trials(*design, block));
        }
        self.with_batch_clients(trials)
    }

    pub(super) fn with_batch_clients(&self, mut trials: Vec<Trial>) -> Vec<Trial> {
        for trial in trials
            .iter_mut()
            .filter(|it| it.is_batched() && it.strategy != CONTROL)
        {
            trial.crowd = self.batch_clients(trial);
        }
        trials
    }

    /// A sweep over the clients keeps its values, and somebody's deployment gets no more load than they asked for.
    fn batch_clients(&self, trial: &Trial) -> u16 {
        if self.target.is_some() || (trial.varied.is_some() && self.sets(Parameter::Crowd)) {
            return trial.crowd;
        }
        let processes = trial
            .processes
            .or(self.conditions.processes)
            .map_or(PROCESSES, usize::from);
        let clients = usize::from(trial.crowd) * processes * BATCH_CROWDS_PER_PROCESS;
        u16::try_from(clients)
            .unwrap_or(u16::MAX)
            .min(self.clients_max)
            .max(trial.crowd)
    }

    /// Returns the sell-out trials of a block. A reader's own sale has only the control.
    pub fn sell_outs(&self, block: u16) -> Vec<Trial> {
        let mut trials = self.trials(block);
        if self.own_sale.is_some() {
            trials.retain(|trial| trial.strategy == CONTROL && trial.has_guard(Guard::None));
            for control in &mut trials {
                control.stock = CONTROL_STOCK;
                control.batch_max = 1;
            }
        }
        // In a slow open loop, two purchases seldom meet, and the control would oversell only by chance.
        for control in trials.iter_mut().filter(|it| it.strategy == CONTROL) {
            if control.rate.take().is_some() {
                control.crowd = control.crowd.max(CONTROL_CLIENTS_MIN);
            }
        }
        self.admit(trials)
    }

    /// Returns the slices of a block, each in its place in a random order.
    pub fn slices(&self, block: u16) -> Vec<Trial> {
        if !self.plan.has_slices() {
            return Vec::new();
        }
        let mut slices = self.admit(self.plan.slices(self.trials(0), block));
        slices.retain(|trial| self.is_selective() || !self.plan.skips(trial, block));
        let delayed = self.delayed(&slices, CROSS_ZONE_RTT_MS);
        [slices, delayed].concat()
    }

    /// Returns the slices with which to warm restarted services. They are those of the first block,
    /// because no other block is sure to have every configuration.
    pub fn warm_up_slices(&self) -> Vec<Trial> {
        self.slices(0)
    }

    /// Returns the slices of a block that only serve to fit the round trips, and to advise on a
    /// longer delay.
    pub fn fitting_slices(&self, block: u16) -> Vec<Trial> {
        if !self.plan.has_slices() || usize::from(self.slice_blocks()) < RANKED_BLOCKS_MIN {
            return Vec::new();
        }
        let mut slices = self.plan.slices(self.trials(0), block);
        slices.retain(|trial| !trial.is_twin && (!trial.is_batched() || trial.server().is_none()));
        self.delayed(&slices, FITTED_RTT_MS)
    }

    /// Returns the slices whose configurations also get a slice of refusals: those of the summary's
    /// condition. A sweep and a target take that rate from their sell-out trials.
    pub fn refusal_slices(&self, block: u16) -> Vec<Trial> {
        if self.plan.vary.is_some() || self.target.is_some() {
            return Vec::new();
        }
        let mut slices = self.slices(0);
        slices.retain(|trial| {
            trial.subject().is_main()
                && !trial.is_twin
                && !self.plan.is_secondary(trial)
                && trial.varied.is_some() == self.adds_cross_zone_rows()
        });
        // A strategy's batch sizes share one rate of refusals, so they can take turns.
        if self.is_selective() && block > 0 {
            let sizes = &self.plan.batch_max;
            let turn = sizes[usize::from(block) % sizes.len()];
            slices.retain(|it| {
                it.transactions() == Transactions::Ordinary
                    || it.booking == Booking::Async
                    || it.batch_max == turn
            });
        }
        self.plan.slices(slices, block)
    }

    /// Repeats the main `slices` at `rtt_ms`, if the run adds delays of its own.
    fn delayed(&self, slices: &[Trial], rtt_ms: f64) -> Vec<Trial> {
        slices
            .iter()
            .filter(|trial| trial.subject().is_main())
            .filter(|trial| self.adds_cross_zone_rows() && !self.plan.is_secondary(trial))
            .map(|trial| Trial {
                rtt_ms,
                varied: Some((Parameter::RttMs.to_string(), rtt_ms)),
                ..trial.clone()
            })
            .collect()
    }

    /// Returns one trial of the reader's own sale per candidate, in random order.
    pub fn own_sales(&self) -> Vec<Trial> {
        let Some((sale, rate)) = self.own_sale.as_ref().zip(self.plan.rate) else {
            return Vec::new();
        };
        let buyers = f64::from(sale.buyers);
        let lasts_ms = (buyers / rate * 1e3).ceil();
        let mut trials = self.admit(self.trials(0));
        trials.retain(|trial| {
            trial.transactions() == Transactions::Ordinary || self.ordinary.is_empty()
        });
        trials.retain(|trial| trial.strategy != CONTROL && !trial.is_twin);
        for trial in &mut trials {
            trial.lasts_ms = Some(lasts_ms as u64);
            trial.rate = Some(buyers / lasts_ms * 1e3);
        }
        trials
    }

    pub fn flows(&self) -> Vec<Trial> {
        self.admit(self.plan.flows())
    }

    /// Returns the configurations of the pause and expiry trials.
    pub fn defaults(&self) -> Vec<Trial> {
        self.admit(self.plan.defaults(0))
    }

    /// Returns the conditions of the fault scenarios, which include a delay that the run adds by default.
    pub fn fault_conditions(&self) -> Conditions {
        let is_added = self.adds_cross_zone_rows() && self.plan.has_slices();
        Conditions {
            rtt_ms: self
                .conditions
                .rtt_ms
                .or(is_added.then_some(CROSS_ZONE_RTT_MS)),
            ..self.conditions
        }
    }

    /// A run that names no condition shows what a second availability zone would change.
    pub fn adds_cross_zone_rows(&self) -> bool {
        self.conditions == Conditions::default()
            && self.plan.vary.is_none()
            && self.plan.servers == Servers::Lab
            && self.product != Product::Sqlite
            && self.target.is_none()
    }

    /// Applies the conditions, and leaves out what must not run on somebody's deployment: trials
    /// that are meant to oversell, and trials that pay.
    pub(super) fn admit(&self, mut trials: Vec<Trial>) -> Vec<Trial> {
        if self.target.is_some() {
            trials.retain(|trial| {
                let is_unguarded = trial.kind().has_lock() && trial.has_guard(Guard::None);
                let pays = trial.is_whole_flow || trial.has_checkout();
                trial.strategy != CONTROL && !is_unguarded && !pays
            });
        }
        let trials = trials.into_iter();
        trials.map(|trial| self.conditions.apply(trial)).collect()
    }
}
