//! The clock of journals and histories.

use rustix::time::{ClockId, clock_gettime};

/// Returns the monotonic time in nanoseconds, which all processes on a machine share.
pub fn now() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}
