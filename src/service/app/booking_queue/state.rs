//! The rules of a booking queue, as functions of the current time.

#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::service::app::batch::{QUEUE_MAX, WAIT_MAX};
use crate::service::app::caller::{READ_TIME, START_TIME};

/// The rate is the number of bookings within this time. A window without any is a stall, which says
/// nothing about the rate at which the sale will resume.
const WINDOW: Duration = Duration::from_secs(1);
/// The share of the longest wait that the waiting work may fill. The slots hold the rest, so that
/// a full queue is booked before its deadlines.
const WAITING_SHARE: f64 = 0.8;
/// A spike books slowly for this long, while its connections are opened. Refusals at that rate would
/// take the processor from a sale that is about to keep up, and their retries would keep it slow.
const WARM_UP: Duration = Duration::from_secs(3);
/// Refused buyers are asked back at this multiple of the rate, because some never return.
const OVERBOOKING: f64 = 2.0;
const RETRY_MAX: Duration = Duration::from_secs(30);
/// A retry is delayed by at most this multiple of the time for which the rate has been observed.
const EXTRAPOLATION_MAX: u32 = 4;
/// The retries that are due at the sell-out are spread over at most this time.
const JITTER_MAX: Duration = Duration::from_secs(5);

/// A queue of waiters `W`. It refuses a waiter by dropping it.
#[derive(Debug)]
pub(super) struct State<W> {
    slots_min: usize,
    slots_taken: usize,
    wait_max: Duration,
    /// The waiters and their arrival times, numbered in order of arrival.
    waiting: BTreeMap<u64, (W, Instant)>,
    last_number: u64,
    /// The times of the bookings in the last window.
    bookings: VecDeque<Instant>,
    /// `None` while a slot is free, so that the rate shows the demand and not the capacity.
    saturation: Option<Saturation>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Place {
    Slot,
    /// The waiter has this number.
    Waiting(u64),
    Refused,
}

/// A period in which every slot is taken.
#[derive(Debug)]
struct Saturation {
    since: Instant,
    /// The time from the first booking in this period, or after its latest stall, to the last one.
    booking: Option<Range<Instant>>,
    peak_rate: usize,
    /// How many waiters can have their turn in time. It grows with the rate, but shrinks only when
    /// a waiter times out: refusals lower the rate, and must not cause further refusals.
    capacity: usize,
    last_retry_at: Instant,
}

/// What ends the sale for a refused buyer.
pub(in crate::service::app) struct Outlook {
    pub sells_out_in: Duration,
    pub closes_in: Duration,
}

impl<W> State<W> {
    pub fn new(slots_min: usize, wait_max: Duration) -> Self {
        Self {
            slots_min,
            slots_taken: 0,
            wait_max,
            waiting: BTreeMap::new(),
            last_number: 0,
            bookings: VecDeque::new(),
            saturation: None,
        }
    }

    pub fn wait_max(&self) -> Duration {
        self.wait_max
    }

    /// Places a new purchase. The waiter is kept only if it has to wait.
    pub fn join(&mut self, waiter: W, arrived: Instant, now: Instant) -> Place {
        self.advance_to(now);
        if self.waiting.is_empty() && self.has_free_slot(now - arrived) {
            self.slots_taken += 1;
            return Place::Slot;
        }

        self.saturation.get_or_insert(Saturation {
            since: now,
            booking: None,
            peak_rate: 0,
            capacity: 0,
            last_retry_at: now,
        });
        if self.waiting.len() >= self.waiting_max() {
            return Place::Refused;
        }
        self.last_number += 1;
        self.waiting.insert(self.last_number, (waiter, arrived));
        Place::Waiting(self.last_number)
    }

    /// Refuses a waiter, unless it has had its turn.
    pub fn leave(&mut self, number: u64) {
        self.waiting.remove(&number);
    }

    /// Takes a free slot for the oldest waiter.
    pub fn next_in_line(&mut self, now: Instant) -> Option<W> {
        self.advance_to(now);
        let oldest = self.waiting.values().next();
        if !self.has_free_slot(oldest.map_or(Duration::ZERO, |(_, arrived)| now - *arrived)) {
            return None;
        }
        let Some((_, (waiter, _))) = self.waiting.pop_first() else {
            self.saturation = None;
            return None;
        };
        self.slots_taken += 1;
        Some(waiter)
    }

    pub fn release(&mut self) {
        self.slots_taken -= 1;
    }

    pub fn record_booking(&mut self, now: Instant) {
        self.advance_to(now);
        self.bookings.push_back(now);
        if let Some(saturation) = &mut self.saturation {
            saturation.booking.get_or_insert(now..now).end = now;
        }
    }

    /// Returns how long a refused buyer should stay away: until the buyers who were refused earlier
    /// have had their turn, or until the sell-out gives everyone a final response.
    ///
    /// `outlook` receives this queue's bookings per second. `jitter` is a random number from 0 to 1.
    pub fn schedule_retry(
        &mut self,
        now: Instant,
        outlook: impl FnOnce(f64) -> Outlook,
        jitter: f64,
    ) -> Duration {
        self.advance_to(now);
        let Some(saturation) = &mut self.saturation else {
            return Duration::ZERO;
        };
        let rate_per_s = saturation.peak_rate.max(1) as f64 / WINDOW.as_secs_f64();
        let age = now - saturation.since;

        let limit = match saturation.observed() {
            // A stall can end at any moment.
            observed if observed < WINDOW => age.min(WAIT_MAX),
            observed => (observed * EXTRAPOLATION_MAX).min(RETRY_MAX),
        };
        let spacing = Duration::from_secs_f64(1.0 / (OVERBOOKING * rate_per_s));
        let turn = (saturation.last_retry_at - now + spacing).min(limit);
        saturation.last_retry_at = now + turn;

        let Outlook {
            sells_out_in,
            closes_in,
        } = outlook(rate_per_s);
        let delay = turn.min(sells_out_in.saturating_add(age.min(JITTER_MAX).mul_f64(jitter)));
        // The database may recover, and then needs its buyers back with time left to book them.
        let latest = closes_in / 2;
        if delay > latest {
            latest.mul_f64(jitter)
        } else {
            delay
        }
    }

    /// A purchase that has `waited` long takes a slot only if it would join a batch in time at four fifths
    /// of the rate. Otherwise it would reserve units just to return them, and because it never timed
    /// out as a waiter, the queue would stay too long.
    fn has_free_slot(&self, waited: Duration) -> bool {
        let time_left = (self.wait_max + START_TIME - READ_TIME).saturating_sub(waited);
        let work = self
            .wait_max
            .mul_f64(1.0 - WAITING_SHARE)
            .min(time_left * 4 / 5);
        let windows = work.div_duration_f64(WINDOW);
        let slots = (self.bookings.len() as f64 * windows).round() as usize;
        self.slots_taken < slots.clamp(self.slots_min, QUEUE_MAX / 2)
    }

    /// Until the rate is known, only the queue's size and the longest wait refuse anybody. During the
    /// warm-up, the rate may still rise by a factor that falls from 27 to 1.
    fn waiting_max(&self) -> usize {
        let room = QUEUE_MAX - self.slots_taken;
        let Some(saturation) = self
            .saturation
            .as_ref()
            .filter(|it| it.observed() >= WINDOW)
        else {
            return room;
        };
        let doubt = WARM_UP
            .div_duration_f64(saturation.observed())
            .powi(3)
            .max(1.0);
        room.min((saturation.capacity as f64 * doubt) as usize)
    }

    fn advance_to(&mut self, now: Instant) {
        while self
            .bookings
            .pop_front_if(|at| now - *at > WINDOW)
            .is_some()
        {}
        let Some(saturation) = &mut self.saturation else {
            return;
        };

        while let Some(oldest) = self.waiting.first_entry()
            && now - oldest.get().1 >= self.wait_max
        {
            oldest.remove();
            saturation.capacity = saturation.capacity.saturating_sub(1);
        }

        let rate = self.bookings.len();
        if rate == 0 {
            saturation.booking = None;
        }
        let fitting = rate as f64 * WAITING_SHARE * self.wait_max.div_duration_f64(WINDOW);
        saturation.peak_rate = saturation.peak_rate.max(rate);
        saturation.capacity = saturation.capacity.max(fitting.ceil() as usize);

        while self.waiting.len() > self.waiting_max() {
            self.waiting.pop_last();
        }
    }
}

impl Saturation {
    /// Returns the time for which the rate has been observed.
    fn observed(&self) -> Duration {
        self.booking
            .as_ref()
            .map_or(Duration::ZERO, |booking| booking.end - booking.start)
    }
}
