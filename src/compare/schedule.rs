//! Chooses the trials of each stage from the plan, before the first one runs.
//!
//! | Module | Chooses |
//! |---|---|
//! | `configurations` | The strategies with their settings, the variants and the ordinary transactions |
//! | `trials` | The sell-out, whole-flow, pause and expiry trials, and the reader's own sale |
//! | `slices` | The slices that measure orders and refusals per second |
//! | `spike`, `locks`, `steady`, `crashes` | The trials of those stages, some of which depend on earlier results |

mod configurations;
mod crashes;
mod locks;
mod slices;
mod spike;
mod steady;
#[cfg(test)]
mod tests;
mod trials;

use std::time::Duration;

use flashlock_analysis::plan::{Plan, Profile};
use flashlock_lab::server::DatabaseKind;
use flashlock_trial::definition::{CONTROL, CROSS_ZONE_RTT_MS, Parameter, RunConditions, Trial};
use flashlock_trial::fault::catalogue::outage;
use flashlock_trial::fault::{Cell, FaultPlan};
use flashlock_trial::stats::{RANKED_BLOCKS_MIN, bonferroni};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

pub(crate) use self::locks::LockTable;
pub(crate) use self::slices::{SliceBlock, Slices};
pub(crate) use self::spike::Spike;
pub(crate) use self::steady::{STEADY_BLOCKS, STEADY_BUYERS, SteadyLoad};

/// The trials of a comparison, in the order of its stages.
pub(crate) struct Schedule {
    /// The time for the legs and the reader's own sale.
    pub budget: Duration,
    /// The time after which the steady load starts only the blocks that it cannot do without.
    pub time_max: Duration,
    /// Whether the budget may skip even the trials that a ranking and a p99 need.
    pub is_budget_strict: bool,
    pub legs: Vec<LegTrials>,
    /// One trial of the reader's own sale per candidate.
    pub own_sales: Vec<Trial>,
    pub spike: Spike,
    pub locks: LockTable,
    pub steady: Option<SteadyLoad>,
    /// The rows whose process is killed, in a run without a table of locks.
    pub crashes: LockTable,
    /// The configurations of the pause and expiry trials.
    pub defaults: Vec<Trial>,
    /// `None` unless a proxy can hold requests.
    pub faults: Option<Faults>,
}

/// The trials with added latency, or those without.
pub(crate) struct LegTrials {
    pub has_latency: bool,
    /// The sell-out trials of each block.
    pub sell_outs: Vec<Vec<Trial>>,
    /// `None` if the sell-out trials measure throughput instead.
    pub slices: Option<Slices>,
    /// The slices of refusals of each block.
    pub refusals: Vec<Vec<Trial>>,
    /// Whether the finalists and the batched strategies are driven to saturation.
    pub saturates: bool,
    pub flows: Vec<Trial>,
    /// The number of times that the finalists' capacity and latency are measured.
    pub capacity_blocks: u16,
}

/// The fault scenarios with which a comparison ends.
pub(crate) struct Faults {
    pub cells: Vec<Cell>,
    /// These include a delay that the run adds by default.
    pub conditions: RunConditions,
}

impl Schedule {
    pub(crate) fn new(plan: &Plan) -> Self {
        let planner = Planner::new(plan);
        let reserved = planner.spike_time() + planner.steady_time();
        let time_max = Duration::from_secs(plan.time_max_s);
        Self {
            budget: time_max.saturating_sub(reserved),
            time_max,
            is_budget_strict: plan.named.budget,
            legs: planner.legs(),
            own_sales: planner.own_sales(),
            spike: planner.spike(),
            locks: planner.lock_table(),
            steady: planner.steady_load(),
            crashes: planner.crashes(),
            defaults: planner.defaults(),
            faults: planner.faults(),
        }
    }
}

/// Records in `plan` what a report must know about the choice of trials.
pub(crate) fn describe_choices(plan: &mut Plan) {
    let planner = Planner::new(plan);
    plan.significance_level = plan.is_selective().then(|| planner.significance_level());
    plan.interleaves_delays = !planner.fitting_slices(0).is_empty();
    plan.omits_map = planner.omits_map();
    plan.has_default_sentinels = !plan.locks.is_empty();
}

/// Has the rules that choose trials. The same plan always gives the same trials, in the same order.
struct Planner {
    plan: Plan,
}

impl Planner {
    fn new(plan: &Plan) -> Self {
        Self { plan: plan.clone() }
    }

    fn legs(&self) -> Vec<LegTrials> {
        let trials = [self.sell_outs(0), self.slices(0), self.own_sales()].concat();
        [false, true]
            .into_iter()
            .filter(|has_latency| trials.iter().any(|trial| is_delayed(trial) == *has_latency))
            .map(|has_latency| self.leg(has_latency))
            .collect()
    }

    fn leg(&self, has_latency: bool) -> LegTrials {
        let plan = &self.plan;
        // More clients would fill the batches of a run with `--hold-ms` beyond the statement timeouts.
        let saturates = self.is_ranked()
            && plan.profile != Profile::Quick
            && !plan.sets(Parameter::Crowd)
            && !plan.sets(Parameter::HoldMs);
        LegTrials {
            has_latency,
            sell_outs: (0..self.sell_out_blocks())
                .map(|block| in_leg(self.sell_outs(block), has_latency))
                .collect(),
            slices: plan.has_slices().then(|| self.slices_of_leg(has_latency)),
            refusals: self.refusals_of_leg(has_latency),
            saturates,
            flows: in_leg(self.flows(), has_latency),
            capacity_blocks: plan.capacity_blocks,
        }
    }

    /// Returns whether the run has enough blocks of slices for a ranking.
    fn is_ranked(&self) -> bool {
        self.plan.has_slices() && usize::from(self.plan.blocks) >= RANKED_BLOCKS_MIN
    }

    /// Returns whether the run measures 1 and 3 ms as well as loopback, because its options name no condition.
    fn adds_cross_zone_rows(&self) -> bool {
        let plan = &self.plan;
        plan.conditions == RunConditions::default()
            && plan.vary.is_none()
            && plan.database != DatabaseKind::Sqlite
            && plan.is_in_lab()
    }

    /// Returns whether the run has slices of refusals, unless its profile leaves them out. A sweep, a target
    /// and an open loop take that rate from their sell-out trials.
    fn needs_refusal_slices(&self) -> bool {
        self.plan.has_slices() && self.plan.vary.is_none() && self.plan.target.is_none()
    }

    /// A replicated run always measures refusals, because `advise` has the rates of such runs built in.
    fn omits_map(&self) -> bool {
        self.plan.profile == Profile::Quick
            && !self.plan.conditions.replicated
            && self.needs_refusal_slices()
    }

    /// Returns the error rate of each test that compares one configuration with all others.
    fn significance_level(&self) -> f64 {
        let trials = self.strategy_trials(1).into_iter();
        let candidates = trials
            .filter(|it| it.conditions.varied.is_none() && !it.is_twin && it.strategy() != CONTROL);
        bonferroni((candidates.count() + self.plan.lock_row_count()).saturating_sub(1))
    }

    /// Load alone never pauses a lock holder, so only the pause scenarios can show whether a lock is safe.
    /// A replicated comparison of strategies adds the outages.
    fn faults(&self) -> Option<Faults> {
        let plan = &self.plan;
        if !plan.is_in_lab() || plan.database == DatabaseKind::Sqlite {
            return None;
        }
        let mut scenarios = FaultPlan::holder_pause(plan.subjects());
        if plan.conditions.replicated && plan.own_sale.is_none() {
            scenarios.only.extend(outage::names());
        }
        let mut conditions = plan.conditions;
        if self.adds_cross_zone_rows() && plan.has_slices() {
            conditions.rtt_ms = Some(CROSS_ZONE_RTT_MS);
        }
        Some(Faults {
            cells: scenarios.cells(),
            conditions,
        })
    }
}

/// Returns whether `trial` belongs to the leg with added latency.
pub(crate) fn is_delayed(trial: &Trial) -> bool {
    trial.conditions.rtt_ms > 0.0
}

fn in_leg(mut trials: Vec<Trial>, has_latency: bool) -> Vec<Trial> {
    trials.retain(|trial| is_delayed(trial) == has_latency);
    trials
}

/// Returns the seed of `block` in the run with `seed`. Runs with adjacent seeds share none.
fn seed_of(seed: u64, block: u16) -> u64 {
    seed ^ (u64::from(block) << 32)
}

/// Puts `trials` into the random order of `block`.
///
/// A fixed order would confound a strategy with its position, and an alternating order could
/// align with periodic noise on the machine.
fn shuffled(mut trials: Vec<Trial>, seed: u64, block: u16) -> Vec<Trial> {
    trials.shuffle(&mut StdRng::seed_from_u64(seed_of(seed, block)));
    trials
}
