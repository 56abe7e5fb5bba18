//! Collects one process's measurements of a sale in memory.
//!
//! A critical section reports its contention through the functions of this module. They record
//! only within [`Recorder::observe`], so cancellations and jobs leave a sale's results unchanged.

use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use metrics::histogram;

use super::{Responses, Tally};
use crate::domain::outcome::PurchaseOutcome;
use crate::domain::strategy::StrategyKind;
use crate::metric;

tokio::task_local! {
    static OBSERVER: Recorder;
}

/// The measurements of a sale that have not been taken yet. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Recorder(Arc<Mutex<Option<Box<Tally>>>>);

impl Recorder {
    /// Records the response to a purchase.
    pub(crate) fn count_response(&self, outcome: PurchaseOutcome, latency: Duration) {
        let now_ms = process_time_ms();
        let response = Responses {
            status: outcome.status(),
            count: 1,
        };
        self.update(|tally| {
            tally.add_responses(outcome.name().into(), response);
            if let PurchaseOutcome::Busy(cause) = outcome {
                *tally.busy_causes.entry(cause.name().into()).or_default() += 1;
            }
            match outcome {
                PurchaseOutcome::Booked | PurchaseOutcome::Accepted => {
                    tally.winner_latency_us.record(microseconds(latency));
                }
                PurchaseOutcome::Busy(_) | PurchaseOutcome::Refused { .. } => {
                    tally.loser_latency_us.record(microseconds(latency));
                    tally.refusals.add(now_ms, 1);
                }
                PurchaseOutcome::AcceptedAgain
                | PurchaseOutcome::Replayed
                | PurchaseOutcome::Abandoned => {}
            }
        });
    }

    /// Records a critical section with `size` purchases.
    pub(crate) fn count_batch(&self, size: usize) {
        self.update(|tally| tally.batch_size.record(size as u64));
    }

    /// Runs `work`, and records the contention that it reports.
    pub(crate) fn observe<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        OBSERVER.scope(self.clone(), work)
    }

    /// Removes the measurements, if there are any. Their clock is [`process_time_ms`].
    pub(crate) fn take(&self) -> Option<Tally> {
        self.lock().take().map(|tally| *tally)
    }

    /// Returns whether this is the last clone, and has no measurements.
    pub(crate) fn is_unused(&self) -> bool {
        Arc::strong_count(&self.0) == 1 && self.lock().is_none()
    }

    fn update(&self, change: impl FnOnce(&mut Tally)) {
        change(self.lock().get_or_insert_default());
    }

    fn lock(&self) -> MutexGuard<'_, Option<Box<Tally>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the time of a monotonic clock that only this process has.
pub(crate) fn process_time_ms() -> i64 {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed().as_millis() as i64
}

/// Runs an attempt to acquire a lock, and records its duration, whether or not it succeeds.
pub(crate) async fn time_lock_wait<F: Future>(strategy: StrategyKind, acquire: F) -> F::Output {
    let started = Instant::now();
    let acquired = acquire.await;
    let wait = started.elapsed();
    histogram!(metric::LOCK_WAIT_SECONDS, "strategy" => <&str>::from(strategy)).record(wait);
    report(|tally| tally.lock_wait_us.record(microseconds(wait)));
    acquired
}

/// Runs the work that a lock protects, and records its duration.
pub(crate) async fn time_lock_hold<F: Future>(strategy: StrategyKind, work: F) -> F::Output {
    let started = Instant::now();
    let result = work.await;
    let hold = started.elapsed();
    histogram!(metric::LOCK_HOLD_SECONDS, "strategy" => <&str>::from(strategy)).record(hold);
    report(|tally| tally.lock_hold_us.record(microseconds(hold)));
    result
}

/// Records an attempt that wrote nothing because of another writer.
pub(crate) fn count_conflict() {
    report(|tally| tally.conflicts += 1);
}

/// Records that the activity's guard has stopped a holder that had lost its lock.
pub(crate) fn count_rejected_write() {
    report(|tally| tally.rejected_writes += 1);
}

fn report(change: impl FnOnce(&mut Tally)) {
    let _not_observed = OBSERVER.try_with(|recorder| recorder.update(change));
}

fn microseconds(duration: Duration) -> u64 {
    duration.as_micros() as u64
}
