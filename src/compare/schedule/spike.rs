//! Plans the spike: one oversubscribed sale for each finalist, with and without Redis in front.

use std::time::Duration;

use flashlock_analysis::plan::Profile;
use flashlock_service::domain::activity::Booking;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{
    Arrivals, CROSS_ZONE_RTT_MS, Front, Load, Parameter, Purpose, Trial, Workload,
};
use flashlock_trial::queueing::{ARRIVALS_S, Demand};

use super::Planner;

/// The winners fit into the request threads of an ordinary shop, so they block no loser there.
const STOCK_MAX: u32 = 100;
/// Buyers arrive faster than an ordinary transaction books one row at 1 ms. At twice this rate, two
/// shared cores saturate, and the answer would describe the machine instead of the designs.
const BUYERS_PER_UNIT: u32 = 50;
const MAP_CHECKS_MAX: usize = 4;
/// The usual time of one sale, including the restart of the services and their warm-up.
const TIME_PER_SALE: Duration = Duration::from_secs(8);

/// The service's conditional update, with and without its gate.
const STRATEGIES: [StrategyKind; 2] = [StrategyKind::RedisLua, StrategyKind::DbConditionalUpdate];

/// The sales of the spike, and how to make those that check the map.
pub(crate) struct Spike {
    pub sales: Vec<Trial>,
    pub map_checks_max: usize,
    /// Whether the sales have the delay that a run without conditions adds.
    adds_delay: bool,
}

impl Spike {
    /// Returns the sale that checks `design` in the map's cell for `demand`.
    pub(crate) fn map_check(&self, design: &Trial, demand: Demand) -> Trial {
        Trial {
            workload: Workload::Sale(Purpose::MapCheck),
            load: Load {
                stock: demand.units as u32,
                rate: Some(demand.buyers_per_s),
                ..spike_sale(design, self.adds_delay).load
            },
            block: 0,
            ..spike_sale(design, self.adds_delay)
        }
    }
}

impl Planner {
    pub(super) fn spike(&self) -> Spike {
        Spike {
            sales: self.spikes(),
            map_checks_max: self.map_checks_max(),
            adds_delay: self.adds_cross_zone_rows(),
        }
    }

    /// Returns the sales of the spike, under the condition of the summary. There are none if they
    /// would take more than half of the time budget.
    pub(super) fn spikes(&self) -> Vec<Trial> {
        let plan = &self.plan;
        if !self.is_ranked()
            || plan.profile == Profile::Quick
            || plan.vary.is_some()
            || self.plan.target.is_some()
            || self.plan.sets(Parameter::HoldMs)
        {
            return Vec::new();
        }

        let mut finalists = self.sell_outs(0);
        let batch_max = plan.batch_max.iter().copied().max();
        finalists.retain(|trial| is_finalist(trial, batch_max));
        let has_rival = |trial: &&Trial| {
            finalists.iter().any(|other| {
                other.transactions() == trial.transactions() && other.server() != trial.server()
            })
        };
        let sales: Vec<_> = finalists
            .iter()
            .filter(has_rival)
            .map(|trial| spike_sale(trial, self.adds_cross_zone_rows()))
            .collect();
        if 2 * time_for(sales.len()).as_secs() > plan.time_max_s {
            return Vec::new();
        }
        sales
    }

    /// Returns the part of the time budget that is reserved for the spike and the checks of the map.
    pub(super) fn spike_time(&self) -> Duration {
        time_for(self.spikes().len() + self.map_checks_max())
    }

    /// Returns how many sales may check the map. A run with a smaller spike, or with too little time,
    /// has none.
    fn map_checks_max(&self) -> usize {
        let spikes = self.spikes().len();
        let has_time = 2 * time_for(spikes + MAP_CHECKS_MAX).as_secs() <= self.plan.time_max_s;
        if spikes > 0 && has_time && self.plan.stock >= STOCK_MAX {
            MAP_CHECKS_MAX
        } else {
            0
        }
    }
}

fn spike_sale(finalist: &Trial, adds_delay: bool) -> Trial {
    let stock = finalist.load.stock.min(STOCK_MAX);
    let mut trial = Trial {
        workload: Workload::Sale(Purpose::Spike),
        load: Load {
            stock,
            skus: finalist.load.skus.min(stock as u16),
            rate: Some(f64::from(stock * BUYERS_PER_UNIT) / ARRIVALS_S),
            arrivals: Arrivals::Poisson,
            lasts_ms: Some((ARRIVALS_S * 1e3) as u64),
            ..finalist.load
        },
        ..finalist.clone()
    };
    if adds_delay {
        trial.conditions.rtt_ms = CROSS_ZONE_RTT_MS;
        trial.conditions.varied = Some((Parameter::RttMs, CROSS_ZONE_RTT_MS));
    }
    trial
}

/// `batch_max` is the largest batch size of the run.
fn is_finalist(trial: &Trial, batch_max: Option<u16>) -> bool {
    match trial.design() {
        Some(design) => design.is_recipe() && trial.front() != Some(Front::None),
        None => {
            trial.subject.is_strategy()
                && STRATEGIES.contains(&trial.strategy())
                && trial.is_batched()
                && Some(trial.batch_max()) == batch_max
                && trial.booking() == Booking::Sync
                && !trial.is_twin
        }
    }
}

fn time_for(sales: usize) -> Duration {
    TIME_PER_SALE * sales as u32
}
