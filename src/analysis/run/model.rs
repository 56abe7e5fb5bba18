//! The time per order as a function of network latency: `fixed + round trips × RTT`.
//!
//! The line goes through the results at the delay closest to 1 ms, and at 3 ms or else on loopback.
//! Any other delay that the run measured tests it.

use std::collections::HashMap;

use flashlock_document::Value;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{CROSS_ZONE_RTT_MS, FITTED_RTT_MS, Parameter};
use flashlock_trial::metrics::ROUND_TRIP;
use flashlock_trial::stats::{self, SLOPE_SAMPLES_MIN};

use super::{Condition, Group, Row, Run};

/// The name of the metric for the slope of the line.
const ROUND_TRIPS: &str = "round_trips_per_order";

/// A smaller slope is noise on a strategy that holds nothing during a round trip. Extrapolation
/// would magnify it.
const ROUND_TRIPS_MIN: f64 = 0.5;

#[derive(Debug, Clone, Copy)]
pub struct Model {
    /// The round trips that an order adds to the time for which others must wait.
    pub round_trips: f64,
    /// Whether the line is known to hold beyond the delays that it was fitted to.
    pub gives_estimates: bool,
    /// Whether the slope comes from enough blocks that each measured both delays.
    is_interleaved: bool,
    /// The shorter added delay, and the time per order there.
    delay_ms: f64,
    order_ms: f64,
    /// The longer added delay, if the slope was fitted between two.
    far_ms: Option<f64>,
    /// The time per order on loopback.
    fixed_ms: f64,
}

impl Model {
    /// Returns the slope, if it was measured well enough to be printed as a number of round trips.
    pub(crate) fn reliable_round_trips(self) -> Option<f64> {
        (self.is_interleaved && self.gives_estimates).then_some(self.round_trips)
    }

    /// Returns the orders per second with `rtt_ms` added to each round trip.
    pub(crate) fn rate_at(self, rtt_ms: f64) -> f64 {
        if rtt_ms < self.delay_ms {
            let share = rtt_ms / self.delay_ms;
            return 1e3 / (self.fixed_ms + (self.order_ms - self.fixed_ms) * share);
        }
        let slope = if self.round_trips < ROUND_TRIPS_MIN && self.far_ms.is_none() {
            0.0
        } else {
            self.round_trips
        };
        1e3 / (self.order_ms + slope * (rtt_ms - self.delay_ms))
    }

    /// Returns the relative error of the line at a delay that `row` measured, unless the line was
    /// fitted to it.
    pub fn error(self, row: &Row) -> Option<f64> {
        let rtt_ms = Condition::of(row).value_of(Parameter::RttMs)?;
        let is_test = rtt_ms != self.delay_ms && Some(rtt_ms) != self.far_ms && rtt_ms > 0.0;
        is_test.then_some(self.rate_at(rtt_ms) / row.throughput()?.value - 1.0)
    }
}

impl Run {
    /// Fits the model of `row`'s configuration, if it is unbatched and ran at two delays.
    pub fn model(&self, row: &Row) -> Option<Model> {
        let distance = |ms: &f64| (ms - CROSS_ZONE_RTT_MS).abs();
        let delay_ms = self
            .conditions()
            .into_iter()
            .filter_map(Condition::rtt_ms)
            .filter(|ms| *ms > 0.0)
            .min_by(|a, b| distance(a).total_cmp(&distance(b)))?;
        let at = |ms| self.at(row, Condition(Some((Parameter::RttMs, ms))));
        let far_ms = Some(FITTED_RTT_MS).filter(|ms| *ms >= 2.0 * delay_ms && at(*ms).is_some());

        let base = self
            .at(row, Condition::BASE)
            .filter(|row| !row.is_batched())?;
        let near = at(delay_ms)?;
        // A sweep has all its delays in each block. Loopback has services and blocks of its own.
        let shares_blocks = self.plan.vary.is_some() || self.plan.interleaves_delays;
        let pairs = far_ms
            .and_then(at)
            .filter(|_| shares_blocks)
            .map(|far| paired_growth_ms(near, far));
        let pairs = pairs.filter(|pairs| pairs.len() >= SLOPE_SAMPLES_MIN);
        let is_interleaved = pairs.is_some();
        let round_trips = match far_ms {
            Some(far_ms) => slope(near, at(far_ms)?, far_ms - delay_ms, pairs)?,
            None => slope(base, near, delay_ms, None)?,
        };
        round_trips.is_finite().then_some(Model {
            round_trips: round_trips.max(0.0),
            // WATCH takes turns in Redis, which only becomes the limit at longer delays, and the
            // random backoff of rslock matters less as they grow.
            gives_estimates: base.is_serial()
                && !matches!(
                    base.strategy(),
                    StrategyKind::RedisWatch | StrategyKind::Rslock
                ),
            is_interleaved,
            delay_ms,
            order_ms: order_ms(near)?,
            far_ms,
            fixed_ms: order_ms(base)?,
        })
    }

    /// Adds [`ROUND_TRIPS`] to the metrics of each result and ordinary transaction that has a model.
    pub(super) fn add_round_trips(&mut self) {
        let counts: HashMap<_, _> = self
            .choices()
            .chain(self.ordinary())
            .filter_map(|row| Some((row.name.clone(), self.model(row)?.round_trips)))
            .collect();
        let rows = self.rows.iter_mut();
        for row in rows.filter(|row| matches!(row.group, Group::Results | Group::Loads)) {
            if let Some(count) = counts.get(&row.name) {
                row.figures
                    .insert(ROUND_TRIPS, Value::without_interval(*count));
            }
        }
    }
}

/// Returns the time per order that each millisecond adds, between two delays that are `added_ms` apart.
/// It uses the median of `pairs` if there are any, which one disturbed slice does not move.
fn slope(near: &Row, far: &Row, added_ms: f64, pairs: Option<Vec<f64>>) -> Option<f64> {
    // The proxy may add somewhat more than it is asked to.
    let measured = far
        .figure(ROUND_TRIP.name)
        .zip(near.figure(ROUND_TRIP.name));
    let added_ms = measured.map_or(added_ms, |(far, near)| (far - near).max(added_ms));
    let growth_ms = match pairs {
        Some(pairs) => stats::quantile(pairs, 0.5),
        None => order_ms(far)? - order_ms(near)?,
    };
    Some(growth_ms / added_ms)
}

/// Returns how much longer an order took in `far`, for each block that has both rows.
fn paired_growth_ms(near: &Row, far: &Row) -> Vec<f64> {
    let blocks = far.rates().into_iter().flatten();
    blocks
        .filter_map(|(block, rate)| Some(1e3 / rate - 1e3 / near.rates()?.get(block)?))
        .collect()
}

fn order_ms(row: &Row) -> Option<f64> {
    Some(1e3 / row.throughput()?.value)
}
