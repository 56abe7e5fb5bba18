//! The clock of a lease. It goes on while the machine sleeps; `Instant` stands still on Linux, and a holder
//! that wakes up would believe in a lease that ended long ago.

use std::sync::LazyLock;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use tokio::time::Instant;

#[cfg(target_os = "linux")]
const BOOT: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const BOOT: ClockId = ClockId::Monotonic;

/// One moment on both clocks. In this order: if something comes in between, a lease seems to end earlier, not later.
static START: LazyLock<(Instant, Duration)> = LazyLock::new(|| (Instant::now(), since_boot()));

/// Comparable with other results of this function only.
pub(crate) fn now() -> Instant {
    let (start, booted) = *START;
    start + since_boot().saturating_sub(booted)
}

/// The same moment for `Instant`, and for timers.
pub(crate) fn awake(time: Instant) -> Instant {
    let awake = Instant::now();
    let slept = now().saturating_duration_since(awake);
    // Without what passes between the two readings.
    time.checked_sub(Duration::from_millis(slept.as_millis() as u64))
        .unwrap_or(time)
}

fn since_boot() -> Duration {
    let time = clock_gettime(BOOT);
    Duration::new(time.tv_sec.unsigned_abs(), time.tv_nsec as u32)
}
