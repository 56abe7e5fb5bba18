//! Chooses the trials that sell a limited stock, and fits all trials to the run's conditions.

use flashlock_analysis::plan::{PROCESSES, Profile};
use flashlock_service::domain::activity::Guard;
use flashlock_trial::definition::{
    CONTROL, Load, Parameter, Purpose, Transactions, Trial, Workload,
};
use flashlock_trial::slice::held_orders_max;

use super::Planner;

/// The stock of the control that accompanies a reader's own sale.
const CONTROL_STOCK: u32 = 100;
/// This many clients always race, whatever `--crowd` is in a run that does not use it.
const CONTROL_CLIENTS_MIN: u16 = 16;
/// A batch has at most the clients of its process. This many times `--crowd` fill the service's two batches, or an
/// ordinary shop's request threads.
const BATCH_CROWDS_PER_PROCESS: usize = 2;
/// The stock of a whole-flow trial, which is enough to keep every step busy at the same time.
const FLOW_STOCK: u32 = 500;

impl Planner {
    /// Returns the strategies' trials, followed by the ordinary transactions unless those are in the
    /// table of locks.
    pub(super) fn trials(&self, block: u16) -> Vec<Trial> {
        let mut trials = self.strategy_trials(block);
        for design in self
            .plan
            .ordinary
            .iter()
            .filter(|_| self.plan.locks.is_empty())
        {
            trials.extend(self.ordinary_trials(*design, block));
        }
        self.with_batch_clients(trials)
    }

    pub(super) fn with_batch_clients(&self, mut trials: Vec<Trial>) -> Vec<Trial> {
        for trial in trials
            .iter_mut()
            .filter(|it| it.is_batched() && it.strategy() != CONTROL)
        {
            trial.load.crowd = self.batch_clients(trial);
        }
        trials
    }

    /// A sweep over the clients keeps its values, and somebody's deployment gets no more load than they asked for.
    fn batch_clients(&self, trial: &Trial) -> u16 {
        if self.plan.target.is_some()
            || (trial.conditions.varied.is_some() && self.plan.sets(Parameter::Crowd))
        {
            return trial.load.crowd;
        }
        let processes = trial
            .conditions
            .processes
            .or(self.plan.conditions.processes)
            .map_or(PROCESSES, usize::from);
        let clients = usize::from(trial.load.crowd) * processes * BATCH_CROWDS_PER_PROCESS;
        let clients = clients
            .min(self.plan.clients_max.into())
            .max(trial.load.crowd.into());
        let hold_ms = (self.plan.conditions.hold_ms).unwrap_or(trial.conditions.hold_ms);
        clients.min(held_orders_max(hold_ms).max(processes)) as u16
    }

    /// Returns the sell-out trials of a block. A reader's own sale has only the control.
    pub(super) fn sell_outs(&self, block: u16) -> Vec<Trial> {
        let mut trials = self.trials(block);
        if self.plan.own_sale.is_some() {
            trials.retain(|trial| trial.strategy() == CONTROL && trial.has_guard(Guard::None));
            for control in &mut trials {
                control.load.stock = CONTROL_STOCK;
                control.subject = control.subject.with_batch_max(1);
            }
        }
        // In a slow open loop, two purchases seldom meet, and the control would oversell only by chance.
        for control in trials.iter_mut().filter(|it| it.strategy() == CONTROL) {
            if control.load.rate.take().is_some() {
                control.load.crowd = control.load.crowd.max(CONTROL_CLIENTS_MIN);
            }
        }
        self.admit(trials)
    }

    /// Returns the number of blocks of sell-out trials.
    pub(super) fn sell_out_blocks(&self) -> u16 {
        if self.plan.has_slices() {
            self.repetitions()
        } else {
            self.plan.blocks
        }
    }

    /// Returns how often the trials run that do not decide the ranking.
    fn repetitions(&self) -> u16 {
        self.plan.blocks.min(match self.plan.profile {
            Profile::Quick => 1,
            Profile::Standard => 3,
            Profile::Thorough => 8,
        })
    }

    /// Returns one trial of the reader's own sale per candidate, in random order.
    pub(super) fn own_sales(&self) -> Vec<Trial> {
        let Some((sale, rate)) = self.plan.own_sale.as_ref().zip(self.plan.rate) else {
            return Vec::new();
        };
        let buyers = f64::from(sale.requirements.scheduled_buyers());
        let lasts_ms = (buyers / rate * 1e3).ceil();
        let mut trials = self.admit(self.trials(0));
        trials.retain(|trial| {
            trial.transactions() == Transactions::Ordinary || self.plan.ordinary.is_empty()
        });
        trials.retain(|trial| trial.strategy() != CONTROL && !trial.is_twin);
        for trial in &mut trials {
            trial.workload = Workload::Sale(Purpose::Own);
            trial.load.lasts_ms = Some(lasts_ms as u64);
            trial.load.rate = Some(buyers / lasts_ms * 1e3);
        }
        trials
    }

    /// Returns the whole-flow trials of all blocks. The quick profile has none.
    pub(super) fn flows(&self) -> Vec<Trial> {
        if self.plan.profile == Profile::Quick {
            return Vec::new();
        }
        let flows = (0..self.repetitions())
            .flat_map(|block| self.default_configurations(block))
            .map(|trial| Trial {
                workload: Workload::WholeFlow,
                load: Load {
                    stock: FLOW_STOCK,
                    rate: None,
                    ..trial.load
                },
                ..trial
            });
        self.admit(flows.collect())
    }

    /// Returns the configurations of the pause and expiry trials.
    pub(super) fn defaults(&self) -> Vec<Trial> {
        self.admit(self.default_configurations(0))
    }

    /// Applies the conditions, and leaves out what must not run on somebody's deployment: trials
    /// that are meant to oversell, and trials that pay.
    pub(super) fn admit(&self, mut trials: Vec<Trial>) -> Vec<Trial> {
        if self.plan.target.is_some() {
            trials.retain(|trial| {
                let is_unguarded = trial.strategy().has_lock() && trial.has_guard(Guard::None);
                let pays = trial.workload == Workload::WholeFlow || trial.has_checkout();
                trial.strategy() != CONTROL && !is_unguarded && !pays
            });
        }
        let trials = trials.into_iter();
        trials
            .map(|trial| self.plan.conditions.apply(trial))
            .collect()
    }
}
