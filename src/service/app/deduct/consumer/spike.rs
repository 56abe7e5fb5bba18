//! Makes a consumer pause while its process is busy accepting orders, so that buyers get the CPU.

use std::num::NonZero;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::time::sleep;

/// The sum of all pauses until the queue is next empty. No order is delayed by more.
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The time over which the rate of acceptance is measured, and the length of one pause.
const INTERVAL: Duration = Duration::from_millis(20);
/// At this rate, accepting and booking together take most of a core.
const SPIKE_PER_CORE_AND_S: f64 = 2_500.0;

static CORES: LazyLock<usize> =
    LazyLock::new(|| std::thread::available_parallelism().map_or(1, NonZero::get));

/// Watches the number of orders that this process has accepted.
pub(super) struct SpikeWatch<'a> {
    accepted: &'a AtomicU64,
    last_count: u64,
    counted_at: Instant,
    paused: Duration,
}

impl<'a> SpikeWatch<'a> {
    pub(crate) fn new(accepted: &'a AtomicU64) -> Self {
        Self {
            accepted,
            last_count: accepted.load(Ordering::Relaxed),
            counted_at: Instant::now(),
            paused: Duration::ZERO,
        }
    }

    /// Waits until there is no spike, or until [`PAUSE_MAX`] is used up.
    pub(crate) async fn pause(&mut self) {
        while self.should_pause(Instant::now()) {
            let started = Instant::now();
            sleep(INTERVAL).await;
            self.paused += started.elapsed();
        }
    }

    fn should_pause(&mut self, now: Instant) -> bool {
        let elapsed = now - self.counted_at;
        if elapsed < INTERVAL || self.paused + INTERVAL > PAUSE_MAX {
            return false;
        }
        let count = self.accepted.load(Ordering::Relaxed);
        let rate_per_s = count.saturating_sub(self.last_count) as f64 / elapsed.as_secs_f64();
        self.last_count = count;
        self.counted_at = now;
        rate_per_s >= SPIKE_PER_CORE_AND_S * *CORES as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_consumer_pauses_only_during_a_spike_and_within_its_limit() {
        let accepted = AtomicU64::new(0);
        let mut watch = SpikeWatch::new(&accepted);
        let should_pause_after = |watch: &mut SpikeWatch, orders_per_core: u64| {
            accepted.fetch_add(orders_per_core * *CORES as u64, Ordering::Relaxed);
            watch.should_pause(watch.counted_at + Duration::from_secs(1))
        };

        assert!(!should_pause_after(&mut watch, 2_000));
        assert!(should_pause_after(&mut watch, 3_000));
        assert!(!should_pause_after(&mut watch, 0));
        watch.paused = PAUSE_MAX;
        assert!(!should_pause_after(&mut watch, 3_000));
    }
}
