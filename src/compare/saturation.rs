//! Raises the number of clients until a configuration's rate stops rising.

use std::ops::RangeInclusive;

use flashlock_lab::LabError;
use flashlock_trial::definition::{Load, Trial, Workload};
use flashlock_trial::metrics::{self, SATURATION_GAIN_MIN};
use flashlock_trial::record::Record;
use flashlock_trial::{open_files, stats};

use super::deployment::Deployment;
use super::leg::Contender;
use super::slice;

/// Each step has this many times the clients of the one before.
const STEP_FACTOR: u16 = 4;
const CLIENTS_MAX: usize = 4096;
/// A step ends early once its rate has risen. One that ends the search has all its slices, so that a
/// brief disturbance does not pass for a limit.
const SLICES_PER_STEP: RangeInclusive<usize> = 2..=4;
/// This is long enough for each of a thousand clients to buy several times.
const SLICE_MS: u64 = 500;
/// No step is tried at which a client would wait longer than this, because the service would start
/// to refuse requests.
const WAIT_MAX_S: f64 = 2.5;

/// Returns the slices of every step. The contender's own slices are the first step.
pub(super) async fn run(
    deployment: &Deployment,
    contender: &Contender,
) -> Result<Vec<Record>, LabError> {
    let mut records = Vec::new();
    let mut best = contender.rate;
    let mut clients = contender.trial.load.crowd.saturating_mul(STEP_FACTOR);

    let clients_max = CLIENTS_MAX.min(open_files::requests_max());
    while usize::from(clients) <= clients_max && f64::from(clients) / best <= WAIT_MAX_S {
        let step = Trial {
            workload: Workload::SaturationStep,
            load: Load {
                crowd: clients,
                lasts_ms: Some(SLICE_MS),
                ..contender.trial.load
            },
            ..contender.trial.clone()
        };
        // One purchase per client opens the connections. Without batching, that hardly matters.
        if step.is_batched() {
            slice::run(
                deployment,
                Trial {
                    load: Load {
                        lasts_ms: Some(0),
                        ..step.load
                    },
                    ..step.clone()
                },
            )
            .await?;
        }

        let has_risen = |rates: &[f64]| stats::mean(rates) >= best * SATURATION_GAIN_MIN;
        let mut rates = Vec::new();
        for block in 0..*SLICES_PER_STEP.end() {
            if block >= *SLICES_PER_STEP.start() && has_risen(&rates) {
                break;
            }
            let trial = Trial {
                block: block as u16,
                ..step.clone()
            };
            let record = slice::run(deployment, trial).await?;
            rates.extend(record.measure(metrics::intake));
            records.push(record);
        }

        if rates.is_empty() || !has_risen(&rates) {
            break;
        }
        best = stats::mean(&rates);
        clients *= STEP_FACTOR;
    }
    Ok(records)
}
