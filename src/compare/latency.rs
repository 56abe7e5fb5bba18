//! Finds a configuration's capacity with a ramp, then measures latency at a fraction of it.

use flashlock_lab::LabError;
use flashlock_trial::definition::{Arrivals, Load, Trial, UNLIMITED_STOCK, Workload};
use flashlock_trial::metrics::{self, TYPICAL_LOAD_PERCENT};
use flashlock_trial::record::Record;
use flashlock_trial::suspension::repeat_if_suspended;

use super::deployment::Deployment;
use super::leg::Contender;
use super::slice;

/// The longest duration of a ramp.
const RAMP_MAX_MS: u64 = 20_000;
/// The ramp's first rate, as a fraction of closed-loop throughput. A ramp that sustains no step has
/// started too high, and is repeated from the next fraction.
const RAMP_STARTS: [f64; 3] = [0.6, 0.3, 0.1];
/// A p99 needs 10,000 orders. The rest allows for the randomness of arrivals.
const ORDERS: f64 = 10_500.0;
/// The shortest trial still meets the periodic work of the service and the database.
const DURATION_S: std::ops::RangeInclusive<f64> = 5.0..=90.0;

/// Runs a ramp, and returns it with the capacity that it found, if any.
pub(super) async fn ramp(
    deployment: &Deployment,
    contender: &Contender,
) -> Result<(Record, Option<f64>), LabError> {
    let mut starts = RAMP_STARTS.iter().peekable();
    loop {
        let fraction = starts.next().expect("the loop ends with the last start");
        let ramp = Trial {
            workload: Workload::Ramp,
            load: Load {
                arrivals: Arrivals::Stairs,
                stock: UNLIMITED_STOCK,
                lasts_ms: Some(RAMP_MAX_MS),
                rate: Some(contender.rate * fraction),
                ..contender.trial.load
            },
            ..contender.trial.clone()
        };
        let record = repeat_if_suspended(|| deployment.sell(ramp.clone())).await?;
        let capacity = record.measure(metrics::capacity).filter(|rate| *rate > 0.0);
        if capacity.is_some() || starts.peek().is_none() {
            return Ok((record, capacity));
        }
    }
}

/// Runs a steady open loop for long enough to give a p99, on services that have been reset since
/// the ramp overloaded them.
pub(super) async fn steady(
    deployment: &Deployment,
    contender: &Contender,
    capacity: f64,
) -> Result<Record, LabError> {
    slice::warm_up(deployment, &contender.trial).await?;

    let rate = capacity * f64::from(TYPICAL_LOAD_PERCENT) / 100.0;
    let duration_s = (ORDERS / rate).clamp(*DURATION_S.start(), *DURATION_S.end());
    let trial = Trial {
        workload: Workload::Latency {
            percent: TYPICAL_LOAD_PERCENT,
        },
        load: Load {
            lasts_ms: Some((duration_s * 1e3) as u64),
            rate: Some(rate),
            stock: UNLIMITED_STOCK,
            ..contender.trial.load
        },
        ..contender.trial.clone()
    };
    repeat_if_suspended(|| deployment.sell(trial.clone())).await
}
