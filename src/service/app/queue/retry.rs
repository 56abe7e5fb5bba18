//! Computes `Retry-After`. It is advice to a buyer who has been refused, and decides no refusal.

use std::time::Duration;

use tokio::time::Instant;

/// The bounds of `Retry-After`.
pub(crate) const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// A stall can end at any moment, so its buyers stay away no longer than this. The retries that are due at the
/// sell-out are spread over the same time.
const RETRY_SOON: Duration = Duration::from_secs(5);
/// Refused buyers are asked back at this multiple of the rate, because some never return.
const OVERBOOKING: f64 = 2.0;
/// A retry is delayed by at most this multiple of the time that the overload has lasted.
const EXTRAPOLATION_MAX: u32 = 3;

/// Asks the refused buyers of one queue back, one after another.
#[derive(Debug, Default)]
pub(super) struct RetrySchedule(Option<Overload>);

/// A period in which purchases wait noticeably.
#[derive(Debug)]
struct Overload {
    since: Instant,
    ended: Option<Instant>,
    /// The bookings since the last stall.
    bookings: Option<Bookings>,
    last_retry_at: Instant,
}

#[derive(Debug, Clone, Copy)]
struct Bookings {
    first: Instant,
    last: Instant,
    count: u64,
}

impl Bookings {
    fn per_s(self, now: Instant) -> f64 {
        self.count as f64 / (now - self.first).max(RETRY_MIN).as_secs_f64()
    }
}

/// What ends the sale for a refused buyer.
pub(crate) struct Outlook {
    pub sells_out_in: Duration,
    pub closes_in: Duration,
}

impl RetrySchedule {
    /// Records that purchases have waited `since` then.
    pub(crate) fn begin_overload(&mut self, now: Instant, since: Instant) {
        match self.current(now) {
            Some(overload) => overload.ended = None,
            None => {
                self.0 = Some(Overload {
                    since,
                    ended: None,
                    bookings: None,
                    last_retry_at: now,
                })
            }
        }
    }

    pub(crate) fn end_overload(&mut self, now: Instant) {
        if let Some(overload) = &mut self.0 {
            overload.ended.get_or_insert(now);
        }
    }

    pub(crate) fn record_bookings(&mut self, now: Instant, count: usize) {
        if let Some(overload) = self.current(now) {
            let bookings = overload.bookings.get_or_insert(Bookings {
                first: now,
                last: now,
                count: 0,
            });
            bookings.last = now;
            bookings.count += count as u64;
        }
    }

    /// Returns the orders per second during the present overload, or 0 if there are none.
    pub(crate) fn orders_per_s(&mut self, now: Instant) -> f64 {
        let bookings = self.current(now).and_then(|overload| overload.bookings);
        bookings.map_or(0.0, |it| it.per_s(now))
    }

    /// Returns how long a refused buyer should stay away: until the buyers who were refused earlier
    /// have returned, or until the sell-out gives everyone a final response.
    pub(crate) fn schedule(
        &mut self,
        now: Instant,
        outlook: impl FnOnce(f64) -> Outlook,
        jitter: f64,
    ) -> Duration {
        let Some(overload) = self.current(now) else {
            return Duration::ZERO;
        };
        let soon = (now - overload.since).min(RETRY_SOON);
        let observed = overload
            .bookings
            .map_or(Duration::ZERO, |it| now - it.first);
        let rate_per_s = overload.bookings.map_or(1.0, |it| it.per_s(now));

        let limit = (observed * EXTRAPOLATION_MAX).clamp(soon, RETRY_MAX);
        let spacing = Duration::from_secs_f64(1.0 / (OVERBOOKING * rate_per_s));
        let slot = (overload.last_retry_at - now + spacing).min(limit);
        overload.last_retry_at = now + slot;

        let outlook = outlook(rate_per_s);
        let delay = slot.min(outlook.sells_out_in.saturating_add(soon.mul_f64(jitter)));
        // The database may recover, and then needs its buyers back with time left to book them.
        let latest = outlook.closes_in / 2;
        if delay > latest {
            latest.mul_f64(jitter)
        } else {
            delay
        }
    }

    /// An overload outlasts its last waiter, whose refusal is still on its way.
    fn current(&mut self, now: Instant) -> Option<&mut Overload> {
        self.0
            .take_if(|it| it.ended.is_some_and(|ended| now - ended > RETRY_MIN));
        let overload = self.0.as_mut()?;
        overload.bookings.take_if(|it| now - it.last > RETRY_MIN);
        Some(overload)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delays_s(schedule: &mut RetrySchedule, now: Instant, sells_out_in: Duration) -> Vec<u64> {
        let outlook = |_| Outlook {
            sells_out_in,
            closes_in: Duration::MAX,
        };
        Vec::from_iter((0..5000).map(|n| {
            schedule
                .schedule(now, outlook, f64::from(n) / 5000.0)
                .as_secs()
        }))
    }

    #[test]
    fn a_retry_waits_for_the_earlier_ones_or_for_the_sell_out_but_not_for_a_stall() {
        let mut schedule = RetrySchedule::default();
        let mut now = Instant::now();
        schedule.begin_overload(now, now);
        for _ in 0..200 {
            schedule.record_bookings(now, 1);
            now += Duration::from_millis(10);
        }
        let in_order = delays_s(&mut schedule, now, Duration::MAX);
        assert_eq!([0, 200, 1000, 4999].map(|n| in_order[n]), [0, 1, 5, 6]);
        let at_the_sell_out = delays_s(&mut schedule, now, Duration::from_secs(3));
        assert_eq!([0, 4999].map(|n| at_the_sell_out[n]), [3, 4]);

        now += RETRY_MAX;
        assert_eq!(delays_s(&mut schedule, now, Duration::MAX)[4999], 5);
        schedule.end_overload(now);
        assert_eq!(
            delays_s(&mut schedule, now + RETRY_SOON, Duration::MAX)[4999],
            0
        );
    }
}
