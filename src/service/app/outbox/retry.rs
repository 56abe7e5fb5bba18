//! The retry schedule of events.

use std::time::Duration;

use crate::sink::{Failure, SendError};
use crate::store::{ClaimedEvent, REJECTIONS_MAX};

/// The delay after each rejection but the last, which makes the event a dead letter. They add up to
/// three days.
const AFTER_REJECTION: [Duration; REJECTIONS_MAX - 1] = [
    Duration::from_secs(2),
    Duration::from_secs(10),
    Duration::from_mins(1),
    Duration::from_mins(10),
    Duration::from_hours(1),
    Duration::from_hours(6),
    Duration::from_hours(18),
    Duration::from_hours(24),
    Duration::from_hours(24),
];
/// With jitter, an event is retried within a minute after an outage ends.
const OUTAGE_DELAY_MAX: Duration = Duration::from_secs(50);
/// Jitter only lengthens a delay, so that no retry comes before `Retry-After`.
const JITTER: std::ops::Range<f64> = 1.0..1.2;

/// Returns how long to wait before sending an event again.
pub(super) fn delay(claimed: &ClaimedEvent, error: &SendError) -> Duration {
    let backoff = match error.kind {
        Failure::Rejected => AFTER_REJECTION
            .get(claimed.rejections)
            .copied()
            .unwrap_or_default(),
        Failure::Unreachable | Failure::Overloaded | Failure::RateLimited => {
            Duration::from_secs(1 << claimed.event.attempts.clamp(0, 16)).min(OUTAGE_DELAY_MAX)
        }
    };
    backoff
        .max(error.retry_after.unwrap_or_default())
        .mul_f64(rand::random_range(JITTER))
}
