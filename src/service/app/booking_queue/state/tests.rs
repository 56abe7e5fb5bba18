//! The rules of the queue, one at a time.

use super::*;

const NEVER: Duration = Duration::MAX;

/// A queue with 10 slots whose waiters are numbered in order of arrival.
struct Sale {
    state: State<u32>,
    now: Instant,
    arrivals: u32,
    admitted: Vec<u32>,
}

impl Sale {
    fn after_a_burst(buyers: u32) -> Self {
        let mut sale = Self {
            state: State::new(10, WAIT_MAX),
            now: Instant::now(),
            arrivals: 0,
            admitted: Vec::new(),
        };
        for _ in 0..buyers {
            sale.arrive();
        }
        sale
    }

    /// Returns a full queue, whose buyers have long arrived at twice its rate.
    fn saturated() -> Self {
        let mut sale = Self::after_a_burst(0);
        for _ in 0..2000 {
            sale.book(1);
            sale.arrive();
            sale.arrive();
        }
        sale
    }

    fn arrive(&mut self) -> Place {
        self.arrivals += 1;
        let place = self.state.join(self.arrivals, self.now, self.now);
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

    fn retries(&mut self, buyers: u32, sells_out_in: Duration) -> Vec<Duration> {
        let outlook = |_| Outlook {
            sells_out_in,
            closes_in: NEVER,
        };
        (0..buyers)
            .map(|buyer| {
                self.state
                    .schedule_retry(self.now, outlook, f64::from(buyer) / f64::from(buyers))
            })
            .collect()
    }
}

#[test]
fn a_burst_that_fits_is_served_whole_and_in_order() {
    let mut sale = Sale::after_a_burst(450);
    sale.book(450);
    assert_eq!(sale.admitted, Vec::from_iter(1..=450));
}

#[test]
fn a_slow_start_refuses_nobody() {
    let mut sale = Sale::after_a_burst(400);
    for _ in 0..30 {
        sale.now += Duration::from_millis(40);
        sale.book(1);
    }
    sale.book(370);
    assert_eq!(sale.admitted, Vec::from_iter(1..=400));
}

#[test]
fn a_moderate_overload_is_shed_after_the_warm_up() {
    let mut sale = Sale::after_a_burst(1000);
    sale.book(250);
    assert_eq!(sale.state.waiting.len(), 650);
    sale.book(51);
    assert_eq!(sale.state.waiting.len(), 399);
}

#[test]
fn the_tail_of_a_hopeless_burst_is_refused_during_the_warm_up() {
    let mut sale = Sale::after_a_burst(5000);
    sale.book(201);
    assert!(sale.state.waiting.len() <= 1350);
    sale.book(1000);
    // Only 525 can join a batch in time.
    assert_eq!(sale.admitted, Vec::from_iter(1..=520));
}

#[test]
fn a_slow_first_commit_refuses_nobody() {
    for commit_ms in [1200, 2900, 3500] {
        let mut sale = Sale::after_a_burst(150);
        sale.now += Duration::from_millis(commit_ms);
        // Another limit refuses a buyer meanwhile.
        sale.retries(1, NEVER);
        sale.book(150);
        assert_eq!(sale.admitted, Vec::from_iter(1..=150));
    }
}

#[test]
fn a_waiter_who_leaves_makes_room_and_is_never_admitted() {
    let mut sale = Sale::saturated();
    sale.book(1);
    let Place::Waiting(number) = sale.arrive() else {
        panic!("a booking makes room")
    };
    sale.state.leave(number);
    sale.arrive();
    sale.book(1000);
    assert!(sale.admitted.contains(&sale.arrivals));
    assert!(!sale.admitted.contains(&(sale.arrivals - 1)));
}

#[test]
fn a_saturated_queue_admits_one_purchase_for_each_booking() {
    let mut sale = Sale::saturated();
    for _ in 0..1000 {
        sale.book(1);
        assert!(matches!(
            [sale.arrive(), sale.arrive()],
            [Place::Waiting(_), Place::Refused]
        ));
    }
}

#[test]
fn the_queue_shrinks_with_a_lasting_slowdown_but_not_with_a_dip() {
    let mut sale = Sale::saturated();
    for (orders, waiting) in [(40, 400), (1000, 200)] {
        for _ in 0..orders {
            sale.now += Duration::from_millis(10);
            sale.book(1);
            while sale.arrive() != Place::Refused {}
        }
        assert_eq!(sale.state.waiting.len(), waiting);
    }
}

#[test]
fn after_a_slowdown_a_purchase_with_a_slot_still_meets_its_deadline() {
    for slower_ms in [1, 2, 3, 5] {
        let mut sale = Sale::saturated();
        let mut arrivals = BTreeMap::new();
        for _ in 0..2000 {
            let next = sale.admitted[sale.admitted.len() - sale.state.slots_taken];
            if let Some(arrived) = arrivals.get(&next) {
                assert!(
                    sale.now - *arrived < WAIT_MAX + START_TIME - READ_TIME,
                    "{slower_ms}"
                );
            }
            sale.now += Duration::from_millis(slower_ms);
            sale.book(1);
            while sale.arrive() != Place::Refused {
                arrivals.insert(sale.arrivals, sale.now);
            }
        }
    }
}

#[test]
fn waiters_outlast_a_short_stall_but_not_their_deadline() {
    let mut sale = Sale::after_a_burst(400);
    sale.book(100);
    for (stall_s, waiting) in [(2, 200), (2, 0)] {
        sale.now += Duration::from_secs(stall_s);
        assert_eq!(sale.state.next_in_line(sale.now), None);
        assert_eq!(sale.state.waiting.len(), waiting);
    }
}

#[test]
fn the_wait_counts_from_the_arrival_of_the_purchase() {
    let mut sale = Sale::after_a_burst(10);
    sale.state.join(11, sale.now, sale.now + WAIT_MAX / 2);
    sale.state.release();
    assert_eq!(sale.state.next_in_line(sale.now + WAIT_MAX), None);
}

#[test]
fn a_queue_that_has_drained_measures_its_rate_again() {
    let mut sale = Sale::after_a_burst(5000);
    sale.book(1000);
    assert!((0..QUEUE_MAX).all(|_| sale.arrive() != Place::Refused));
    assert_eq!(sale.arrive(), Place::Refused);
    assert_eq!(sale.retries(1, NEVER), [Duration::ZERO]);
}

#[test]
fn a_retry_waits_for_the_earlier_ones_or_for_the_sell_out() {
    let mut sale = Sale::after_a_burst(5000);
    sale.book(200);
    let retries = sale.retries(5000, NEVER);
    assert_eq!(
        [0, 200, 1000, 4999].map(|buyer| retries[buyer].as_secs()),
        [0, 1, 5, 7]
    );

    let retries = sale.retries(100, Duration::from_secs(3));
    assert!(
        retries
            .iter()
            .all(|delay| (3..=5).contains(&delay.as_secs()))
    );
}
