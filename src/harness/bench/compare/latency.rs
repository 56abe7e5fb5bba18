//! Finds a configuration's capacity with a ramp, then measures latency at fractions of it.

use super::deployment::Deployment;
use crate::harness::bench::metrics;
use crate::harness::bench::plan::{Arrivals, Trial, UNLIMITED_STOCK};
use crate::harness::bench::record::Record;
use crate::harness::lab::LabError;

/// The longest duration of a ramp.
const RAMP_MAX_MS: u64 = 20_000;
/// The ramp's first rate, as a fraction of closed-loop throughput. A ramp that sustains no step has
/// started too high, and is repeated from the next fraction.
const RAMP_STARTS: [f64; 3] = [0.6, 0.3, 0.1];

/// An open-loop load at a percentage of a strategy's capacity.
struct Load {
    percent: u8,
    duration_ms: u64,
}
/// The loads at which latency is measured. Recommendations use 70%, so that trial runs longest.
const LOADS: [Load; 4] = [
    Load {
        percent: 25,
        duration_ms: 1000,
    },
    Load {
        percent: 50,
        duration_ms: 1000,
    },
    Load {
        percent: 70,
        duration_ms: 2500,
    },
    Load {
        percent: 90,
        duration_ms: 1000,
    },
];

/// Runs the ramp and the loads of the configuration `base`, given its closed-loop `throughput`.
pub(super) async fn run(
    deployment: &Deployment,
    base: Trial,
    throughput: f64,
) -> Result<Vec<Record>, LabError> {
    let base = Trial {
        stock: UNLIMITED_STOCK,
        ..base
    };

    let mut records = Vec::new();
    let mut capacity = None;
    for fraction in RAMP_STARTS {
        let ramp = Trial {
            arrivals: Arrivals::Stairs,
            lasts_ms: Some(RAMP_MAX_MS),
            rate: Some(throughput * fraction),
            ..base.clone()
        };
        let record = deployment.sell(ramp).await?;
        capacity = record.measure(metrics::capacity).filter(|rate| *rate > 0.0);
        records = vec![record];
        if capacity.is_some() {
            break;
        }
    }

    let Some(capacity) = capacity else {
        return Ok(records);
    };
    for load in LOADS {
        let trial = Trial {
            load_percent: Some(load.percent),
            lasts_ms: Some(load.duration_ms),
            rate: Some(capacity * f64::from(load.percent) / 100.0),
            ..base.clone()
        };
        records.push(deployment.sell(trial).await?);
    }
    Ok(records)
}
