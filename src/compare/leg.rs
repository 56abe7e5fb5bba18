//! The part of a comparison that one set of services measures, and what ends it early.

use std::io;
use std::time::Duration;

use flashlock_analysis::run::Row;
use flashlock_document::progress::Progress;
use flashlock_document::text::{Text, text};
use flashlock_lab::LabError;
use flashlock_trial::definition::{Load, Trial, UNLIMITED_STOCK};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::schedule::is_delayed;

/// The clock of a running leg, which has the trials with added latency or those without.
pub(super) struct Leg {
    pub has_latency: bool,
    /// What sets this leg's journals apart from those of the first.
    pub suffix: &'static str,
    pub started: Instant,
    pub budget: Duration,
    /// Whether the budget may skip even the trials that a ranking and a p99 need.
    pub is_strict: bool,
}

/// A configuration under one condition, from whose rate a longer measurement starts.
#[derive(Clone)]
pub(super) struct Contender {
    pub trial: Trial,
    /// Acceptances per second with async booking, or else orders per second.
    pub rate: f64,
}

impl Leg {
    /// Returns those of `rows` that this leg has measured.
    pub(super) fn contenders(&self, rows: Vec<&Row>) -> Vec<Contender> {
        let contender = |row: &Row| {
            Some(Contender {
                trial: Trial {
                    load: Load {
                        stock: UNLIMITED_STOCK,
                        ..row.trial.load
                    },
                    ..row.trial.clone()
                },
                // An open loop has no throughput, so its arrival rate is all that is known.
                rate: row
                    .intake()
                    .map(|it| it.value)
                    .or(row.trial.load.rate)
                    .filter(|rate| *rate > 0.0)?,
            })
        };
        rows.into_iter()
            .filter(|row| is_delayed(&row.trial) == self.has_latency)
            .filter_map(contender)
            .collect()
    }

    /// Returns the time until `share` of the budget is spent.
    pub(super) fn time_left(&self, share: f64) -> Duration {
        self.budget
            .mul_f64(share)
            .saturating_sub(self.started.elapsed())
    }

    pub(super) fn progress(&self, stage: Text, steps: usize) -> Progress {
        if self.suffix.is_empty() {
            Progress::start(stage, steps)
        } else {
            Progress::start(text!("progress-delayed", stage = stage), steps)
        }
    }
}

/// Awaits `step`, or abandons it with [`io::ErrorKind::Interrupted`].
pub(super) async fn unless_interrupted<T>(
    interrupt: &CancellationToken,
    step: impl Future<Output = Result<T, LabError>>,
) -> Result<T, LabError> {
    let result = interrupt.run_until_cancelled(Box::pin(step)).await;
    result.unwrap_or_else(|| Err(io::Error::from(io::ErrorKind::Interrupted).into()))
}
