//! Seeded sales with stalls, closing times, and callers who time out, retry and obey `Retry-After`.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

/// All times are in ticks.
const TICK: Duration = Duration::from_millis(20);
const SECOND: u32 = 50;
const SLOTS_MIN: usize = 32;

#[derive(Debug)]
struct Scenario {
    buyers: usize,
    units: usize,
    arrivals: Range<u32>,
    orders_per_tick: f64,
    /// The database books at this share of its rate during the slowdown.
    slow_share: f64,
    slowdown: Range<u32>,
    closes_at: u32,
    wait_max: u32,
    timeout: u32,
    attempts_max: u32,
}

#[derive(Debug, Clone, Default)]
struct Buyer {
    attempts: u32,
    has_order: bool,
    is_confirmed: bool,
}

/// A request whose caller still waits for the response.
#[derive(Clone, Copy)]
struct Call {
    buyer: usize,
    sent_at: u32,
    /// Its number in the queue, until it has a slot.
    place: Option<u64>,
}

#[derive(Clone, Copy)]
struct Request {
    id: u32,
    buyer: usize,
}

struct Simulation<'a> {
    scenario: &'a Scenario,
    rng: StdRng,
    state: State<Request>,
    started: Instant,
    tick: u32,
    buyers: Vec<Buyer>,
    due: BTreeMap<u32, Vec<usize>>,
    calls: BTreeMap<u32, Call>,
    last_id: u32,
    last_admitted: u32,
    in_progress: VecDeque<Request>,
    /// The part of the next order that the database has done.
    work: f64,
    sold: usize,
}

impl Scenario {
    /// After the slowdown and the arrivals, the database has twice the time that the stock needs, and
    /// a few seconds for the rounding of `Retry-After`.
    fn random(rng: &mut StdRng) -> Self {
        let orders_per_tick = rng.random_range(1.0..4.0);
        let units = rng.random_range(100..1000);
        let arrivals = 0..rng.random_range(1..8 * SECOND);
        let slow_from = rng.random_range(0..2) * rng.random_range(0..6 * SECOND);
        let slowdown = slow_from..slow_from + rng.random_range(0..15 * SECOND);
        let needed = (units as f64 / orders_per_tick) as u32;
        Self {
            buyers: units * rng.random_range(1..4),
            units,
            closes_at: arrivals.end.max(slowdown.end) + 2 * needed + 3 * SECOND,
            arrivals,
            orders_per_tick,
            slow_share: [0.0, 0.02, 0.2][rng.random_range(0..3)],
            slowdown,
            wait_max: rng.random_range(SECOND / 10..=5 * SECOND),
            timeout: rng.random_range(2 * SECOND..12 * SECOND),
            attempts_max: u32::MAX,
        }
    }

    fn run(&self, mut rng: StdRng) -> Simulation<'_> {
        let mut due: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for buyer in 0..self.buyers {
            due.entry(rng.random_range(self.arrivals.clone()))
                .or_default()
                .push(buyer);
        }
        let mut sale = Simulation {
            scenario: self,
            rng,
            state: State::new(SLOTS_MIN, TICK * self.wait_max),
            started: Instant::now(),
            tick: 0,
            buyers: vec![Buyer::default(); self.buyers],
            due,
            calls: BTreeMap::new(),
            last_id: 0,
            last_admitted: 0,
            in_progress: VecDeque::new(),
            work: 0.0,
            sold: 0,
        };
        while sale.tick < self.closes_at {
            for buyer in sale.due.remove(&sale.tick).unwrap_or_default() {
                sale.send(buyer);
            }
            sale.book();
            sale.end_calls();
            sale.tick += 1;
        }
        sale
    }
}

impl Simulation<'_> {
    fn now(&self) -> Instant {
        self.started + TICK * self.tick
    }

    fn is_decided(&self, buyer: usize) -> bool {
        self.buyers[buyer].has_order || self.sold == self.scenario.units
    }

    fn send(&mut self, buyer: usize) {
        self.buyers[buyer].attempts += 1;
        if self.is_decided(buyer) {
            return self.respond(buyer);
        }
        self.last_id += 1;
        let request = Request {
            id: self.last_id,
            buyer,
        };
        let place = match self.state.join(request, self.now(), self.now()) {
            Place::Refused => return self.refuse(buyer),
            Place::Waiting(number) => Some(number),
            Place::Slot => None,
        };
        self.calls.insert(
            request.id,
            Call {
                buyer,
                sent_at: self.tick,
                place,
            },
        );
        if place.is_none() {
            self.admit(request);
        }
    }

    fn admit(&mut self, request: Request) {
        assert!(request.id > self.last_admitted, "a request was overtaken");
        self.last_admitted = request.id;
        let call = self
            .calls
            .get_mut(&request.id)
            .expect("the caller has not gone");
        assert!(self.tick - call.sent_at < self.scenario.wait_max);
        call.place = None;
        self.in_progress.push_back(request);
    }

    fn book(&mut self) {
        let scenario = self.scenario;
        let share = if scenario.slowdown.contains(&self.tick) {
            scenario.slow_share
        } else {
            1.0
        };
        self.work = self.work.fract() + scenario.orders_per_tick * share;
        loop {
            while let Some(request) = self.state.next_in_line(self.now()) {
                self.admit(request);
            }
            let Some(Request { id, buyer }) = self.in_progress.pop_front_if(|_| self.work >= 1.0)
            else {
                return;
            };
            if !self.is_decided(buyer) {
                self.work -= 1.0;
                self.sold += 1;
                self.buyers[buyer].has_order = true;
                self.state.record_booking(self.now());
            }
            self.state.release();
            if self.calls.remove(&id).is_some() {
                self.respond(buyer);
            }
        }
    }

    /// Ends the calls that the queue has refused, which are at either end of it, or that have timed out.
    fn end_calls(&mut self) {
        let waiting = &self.state.waiting;
        let kept = waiting.keys().next().copied()..=waiting.keys().next_back().copied();
        let is_refused = |call: &Call| call.place.is_some() && !kept.contains(&call.place);
        let has_ended = |_: &u32, call: &mut Call| {
            is_refused(call) || self.tick - call.sent_at >= self.scenario.timeout
        };
        for (_, call) in Vec::from_iter(self.calls.extract_if(.., has_ended)) {
            if is_refused(&call) {
                self.refuse(call.buyer);
                continue;
            }
            if let Some(number) = call.place {
                self.state.leave(number);
            }
            self.retry(call.buyer, 1);
        }
    }

    fn respond(&mut self, buyer: usize) {
        self.buyers[buyer].is_confirmed = self.buyers[buyer].has_order;
    }

    fn refuse(&mut self, buyer: usize) {
        let left = (self.scenario.units - self.sold) as f64;
        let remaining = self.scenario.closes_at - self.tick;
        let outlook = |rate_per_s| Outlook {
            sells_out_in: Duration::from_secs_f64(left / rate_per_s),
            closes_in: TICK * remaining,
        };
        let delay = self
            .state
            .schedule_retry(self.now(), outlook, self.rng.random());
        let delay = SECOND * (delay.as_secs_f64().ceil() as u32).max(1);
        assert!(
            delay <= remaining.max(SECOND),
            "a retry is due after the closing time"
        );
        self.retry(buyer, delay);
    }

    fn retry(&mut self, buyer: usize, delay: u32) {
        if self.buyers[buyer].attempts < self.scenario.attempts_max {
            self.due.entry(self.tick + delay).or_default().push(buyer);
        }
    }
}

#[test]
fn obedient_buyers_get_the_units_that_there_was_time_to_sell() {
    for seed in 0..100 {
        let mut rng = StdRng::seed_from_u64(seed);
        let scenario = Scenario::random(&mut rng);
        let sale = scenario.run(rng);
        assert_eq!(sale.sold, scenario.units, "seed {seed}: {scenario:?}");
        let has_recovered = sale.state.slots_taken == 0 && sale.state.saturation.is_none();
        assert!(has_recovered, "seed {seed}: {scenario:?}");
    }
}

#[test]
fn with_the_advised_wait_impatient_callers_learn_of_every_order() {
    for timeout_s in 3..=7 {
        let scenario = Scenario {
            buyers: 3000,
            units: 3000,
            arrivals: 0..30 * SECOND,
            orders_per_tick: 1.0,
            slow_share: 1.0,
            slowdown: 0..0,
            closes_at: 120 * SECOND,
            wait_max: (timeout_s - 2) * SECOND,
            timeout: timeout_s * SECOND,
            attempts_max: 3,
        };
        let sale = scenario.run(StdRng::seed_from_u64(timeout_s.into()));
        assert!(
            sale.sold >= 1500,
            "the database was idle while buyers arrived"
        );
        assert_eq!(
            sale.buyers
                .iter()
                .filter(|buyer| buyer.is_confirmed)
                .count(),
            sale.sold
        );
    }
}
