//! The lease clock, which keeps running while the machine is suspended.
//!
//! On Linux, `Instant` stops during a suspend, so a resumed holder would trust an expired lease.
//! Other systems use `CLOCK_MONOTONIC`, whose behaviour during a suspend varies.

use std::sync::LazyLock;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use tokio::time::Instant;

#[cfg(target_os = "linux")]
const LEASE_CLOCK: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const LEASE_CLOCK: ClockId = ClockId::Monotonic;

/// The same moment on both clocks. `Instant` is read first, so that a delay between the readings
/// makes leases appear to end earlier rather than later.
static START: LazyLock<(Instant, Duration)> = LazyLock::new(|| (Instant::now(), since_boot()));

/// Returns the current lease time. Use [`to_timer`] before comparing it with `Instant::now()`.
pub(crate) fn now() -> Instant {
    let (start, uptime_at_start) = *START;
    start + since_boot().saturating_sub(uptime_at_start)
}

/// Converts a lease time to the clock that `Instant::now()` and Tokio timers use.
pub(crate) fn to_timer(time: Instant) -> Instant {
    let timer_now = Instant::now();
    let suspended = now().saturating_duration_since(timer_now);
    // Truncating to milliseconds discards the time that passed between the two readings.
    time.checked_sub(Duration::from_millis(suspended.as_millis() as u64))
        .unwrap_or(time)
}

fn since_boot() -> Duration {
    let time = clock_gettime(LEASE_CLOCK);
    Duration::new(time.tv_sec.unsigned_abs(), time.tv_nsec as u32)
}
