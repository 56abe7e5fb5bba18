//! The rules of a booking queue, as functions of the current time.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::service::app::batch::{QUEUE_MAX, WAIT_MAX};

/// The rate is the number of bookings within this time.
pub(super) const WINDOW: Duration = Duration::from_secs(1);
/// The work that may wait for a slot, in windows. The margin to [`WAIT_MAX`] lets the rate fall
/// without failing the purchases that have already waited.
const WAITING_WINDOWS: usize = 4;
/// A spike books slowly for this long, while its connections are opened. Refusals at that rate would
/// take the processor from a sale that is about to keep up, and their retries would keep it slow.
const WARM_UP: Duration = Duration::from_secs(3);
/// The waiting work, in windows, that proves an overload even during the warm-up.
const HOPELESS_WINDOWS: usize = 30;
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
    /// The waiters and their arrival times.
    waiting: VecDeque<(W, Instant)>,
    /// The times of the bookings in the last window.
    bookings: VecDeque<Instant>,
    /// The highest rate since the slots ran out. A stall does not show how fast the sale will resume.
    peak_rate: usize,
    /// How many waiters can have their turn in time. It grows with the rate, but shrinks only when
    /// a waiter times out: refusals lower the rate, and must not cause further refusals.
    capacity: usize,
    load: Load,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Place {
    Slot,
    Waiting,
    Refused,
}

#[derive(Debug)]
enum Load {
    /// A slot is free, so the rate shows the demand and not the capacity.
    Light,
    /// Every slot is taken, but all waiters may still have their turn in time.
    Queuing { since: Instant },
    /// The queue has overflowed, and is kept within its capacity until it drains.
    Shedding {
        since: Instant,
        last_retry_at: Instant,
    },
}

impl<W> State<W> {
    pub fn new(slots_min: usize) -> Self {
        Self {
            slots_min,
            slots_taken: 0,
            waiting: VecDeque::new(),
            bookings: VecDeque::new(),
            peak_rate: 0,
            capacity: 0,
            load: Load::Light,
        }
    }

    /// Places a new purchase. The waiter is kept only if it has to wait.
    pub fn join(&mut self, waiter: W, now: Instant) -> Place {
        self.advance_to(now);
        if self.waiting.is_empty() && self.has_free_slot() {
            self.slots_taken += 1;
            return Place::Slot;
        }

        if let Load::Light = self.load {
            self.load = Load::Queuing { since: now };
            self.peak_rate = 0;
            self.capacity = 0;
        }
        if self.waiting.len() >= self.waiting_max() {
            return Place::Refused;
        }
        self.waiting.push_back((waiter, now));
        Place::Waiting
    }

    /// Takes a free slot for the oldest waiter.
    pub fn next_in_line(&mut self, now: Instant) -> Option<W> {
        self.advance_to(now);
        if !self.has_free_slot() {
            return None;
        }
        let Some((waiter, _)) = self.waiting.pop_front() else {
            self.load = Load::Light;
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
    }

    /// Returns how long a refused buyer should stay away: until the buyers who were refused earlier
    /// have had their turn, or until the sell-out gives everyone a final response.
    pub fn schedule_retry(
        &mut self,
        now: Instant,
        sells_out_in: impl FnOnce(f64) -> Duration,
    ) -> Duration {
        self.advance_to(now);
        // Another limit may have refused the buyer before this queue overflowed.
        self.start_shedding(now);
        let Load::Shedding {
            since,
            last_retry_at,
        } = &mut self.load
        else {
            return Duration::ZERO;
        };
        let rate_per_s = self.peak_rate.max(1) as f64 / WINDOW.as_secs_f64();
        let age = now - *since;

        let limit = if self.bookings.is_empty() {
            // A stall can end at any moment.
            age.min(WAIT_MAX)
        } else {
            (age * EXTRAPOLATION_MAX).min(RETRY_MAX)
        };
        let spacing = Duration::from_secs_f64(1.0 / (OVERBOOKING * rate_per_s));
        let turn = (*last_retry_at - now + spacing).min(limit);
        *last_retry_at = now + turn;

        let jitter = age.min(JITTER_MAX).mul_f64(rand::random());
        turn.min(sells_out_in(rate_per_s).saturating_add(jitter))
    }

    fn has_free_slot(&self) -> bool {
        self.slots_taken < self.bookings.len().clamp(self.slots_min, QUEUE_MAX / 2)
    }

    fn waiting_max(&self) -> usize {
        let room = QUEUE_MAX - self.slots_taken;
        match self.load {
            Load::Light | Load::Queuing { .. } => room,
            Load::Shedding { .. } if self.bookings.is_empty() => 0,
            Load::Shedding { .. } => room.min(self.capacity),
        }
    }

    fn advance_to(&mut self, now: Instant) {
        while self
            .bookings
            .pop_front_if(|at| now - *at > WINDOW)
            .is_some()
        {}
        while self
            .waiting
            .pop_front_if(|(_, at)| now - *at >= WAIT_MAX)
            .is_some()
        {
            self.capacity = self.capacity.saturating_sub(1);
        }

        let rate = self.bookings.len();
        self.peak_rate = self.peak_rate.max(rate);
        self.capacity = self.capacity.max(WAITING_WINDOWS * rate);

        if let Load::Queuing { since } = self.load {
            let is_hopeless = self.waiting.len() >= HOPELESS_WINDOWS * rate;
            let is_full = now - since >= WARM_UP && self.waiting.len() >= self.capacity;
            if is_hopeless || is_full {
                self.start_shedding(now);
            }
        }
    }

    /// Refuses the latest arrivals, unless the rate is still unknown.
    fn start_shedding(&mut self, now: Instant) {
        if let Load::Queuing { since } = self.load
            && now - since >= WINDOW
        {
            self.load = Load::Shedding {
                since,
                last_retry_at: now,
            };
            self.waiting.truncate(self.capacity);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEVER: fn(f64) -> Duration = |_| Duration::MAX;

    /// A queue with 10 slots whose waiters are numbered in order of arrival.
    struct Simulation {
        state: State<u32>,
        now: Instant,
        arrivals: u32,
        admitted: Vec<u32>,
    }

    impl Simulation {
        fn after_a_burst(buyers: u32) -> Self {
            let mut simulation = Self {
                state: State::new(10),
                now: Instant::now(),
                arrivals: 0,
                admitted: Vec::new(),
            };
            for _ in 0..buyers {
                simulation.arrive();
            }
            simulation
        }

        fn arrive(&mut self) -> Place {
            self.arrivals += 1;
            let place = self.state.join(self.arrivals, self.now);
            if place == Place::Slot {
                self.admitted.push(self.arrivals);
            }
            place
        }

        /// Books up to `orders`, at 100 per second.
        fn book(&mut self, orders: u32) {
            for _ in 0..orders {
                self.now += Duration::from_micros(10_001);
                if self.state.slots_taken > 0 {
                    self.state.record_booking(self.now);
                    self.state.release();
                }
                while let Some(waiter) = self.state.next_in_line(self.now) {
                    self.admitted.push(waiter);
                }
            }
        }

        fn retries(&mut self, buyers: u32, sells_out_in: fn(f64) -> Duration) -> Vec<Duration> {
            (0..buyers)
                .map(|_| self.state.schedule_retry(self.now, sells_out_in))
                .collect()
        }
    }

    #[test]
    fn a_burst_that_fits_is_served_whole_and_in_order() {
        let mut sale = Simulation::after_a_burst(450);
        sale.book(450);
        assert_eq!(sale.admitted, Vec::from_iter(1..=450));
    }

    #[test]
    fn a_slow_start_refuses_nobody() {
        let mut sale = Simulation::after_a_burst(400);
        for _ in 0..30 {
            sale.now += Duration::from_millis(40);
            sale.book(1);
        }
        sale.book(370);
        assert_eq!(sale.admitted, Vec::from_iter(1..=400));
    }

    #[test]
    fn a_moderate_overload_is_shed_after_the_warm_up() {
        let mut sale = Simulation::after_a_burst(1000);
        sale.book(299);
        assert_eq!(sale.state.waiting.len(), 601);
        sale.book(1);
        assert_eq!(sale.state.waiting.len(), 399);
    }

    #[test]
    fn the_tail_of_a_larger_burst_is_refused_as_soon_as_the_rate_is_known() {
        let mut sale = Simulation::after_a_burst(5000);
        sale.book(100);
        assert_eq!(
            (sale.state.slots_taken, sale.state.waiting.len()),
            (100, 394)
        );
        sale.book(1000);
        assert_eq!(sale.admitted, Vec::from_iter(1..=594));
    }

    #[test]
    fn a_saturated_queue_admits_one_purchase_for_each_booking() {
        let mut sale = Simulation::after_a_burst(5000);
        sale.book(100);
        while sale.arrive() == Place::Waiting {}
        for _ in 0..1000 {
            sale.book(1);
            assert_eq!(
                [sale.arrive(), sale.arrive()],
                [Place::Waiting, Place::Refused]
            );
        }
    }

    #[test]
    fn the_queue_shrinks_with_a_lasting_slowdown_but_not_with_a_dip() {
        let mut sale = Simulation::after_a_burst(5000);
        sale.book(100);
        for (orders, waiting) in [(100, 400), (1000, 200)] {
            for _ in 0..orders {
                sale.now += Duration::from_millis(10);
                sale.book(1);
                while sale.arrive() == Place::Waiting {}
            }
            assert_eq!(sale.state.waiting.len(), waiting);
        }
    }

    #[test]
    fn waiters_outlast_a_short_stall_but_not_their_deadline() {
        let mut sale = Simulation::after_a_burst(400);
        sale.book(100);
        for (stall_s, waiting) in [(2, 200), (2, 0)] {
            sale.now += Duration::from_secs(stall_s);
            assert_eq!(sale.arrive(), Place::Refused);
            assert_eq!(sale.state.waiting.len(), waiting);
        }
    }

    #[test]
    fn a_queue_that_has_drained_measures_its_rate_again() {
        let mut sale = Simulation::after_a_burst(5000);
        sale.book(1000);
        assert!((0..QUEUE_MAX).all(|_| sale.arrive() != Place::Refused));
        assert_eq!(sale.arrive(), Place::Refused);
        assert_eq!(sale.retries(1, NEVER), [Duration::ZERO]);
    }

    #[test]
    fn a_retry_waits_for_the_earlier_ones_or_for_the_sell_out() {
        let mut sale = Simulation::after_a_burst(5000);
        sale.book(200);
        let retries = sale.retries(5000, NEVER);
        assert_eq!(
            [0, 200, 1000, 4999].map(|buyer| retries[buyer].as_secs()),
            [0, 1, 5, 8]
        );

        let retries = sale.retries(100, |_| Duration::from_secs(3));
        assert!(
            retries
                .iter()
                .all(|delay| (3..=5).contains(&delay.as_secs()))
        );
    }
}
