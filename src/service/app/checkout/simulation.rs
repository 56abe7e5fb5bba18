//! Seeded simulations of the real checkout, in virtual time. `SIMULATION_SEEDS=1000` runs more of them.

mod servers;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use self::servers::{Response, SECOND, Sale, Setup, Strategy};
use crate::app::batch::QUEUE_MAX;
use crate::app::queue::{START_TIME, transactions_max};
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;

/// A larger capacity would only make the simulation slower.
const CAPACITY_MAX: f64 = 250.0;

#[derive(Debug)]
struct Call {
    /// The times of the request and the response, since the first arrival.
    time: Range<Duration>,
    response: Response,
}

impl Setup {
    /// One unbatched sale that books 80 orders per second.
    fn plain() -> Self {
        Self {
            sales: 1,
            blocked: 0,
            pool: 16,
            strategy: Strategy::Database,
            batch_size: 1,
            stock: 1_000_000,
            round_trip: Duration::from_millis(100),
            stall: Range::default(),
            queue_wait: 5 * SECOND,
            closes_after: 3600 * SECOND,
            loses_commits: false,
        }
    }

    /// Returns a setup whose wait is long enough for every sale to get a connection.
    fn random(rng: &mut StdRng) -> Self {
        let sales = *[1, 2, 8, 24, 50, 200].choose(rng).unwrap();
        let strategy = *[Strategy::Database, Strategy::Gate, Strategy::Lock]
            .choose(rng)
            .unwrap();
        loop {
            let setup = Self {
                sales,
                strategy,
                pool: *[4, 8, 16, 32].choose(rng).unwrap(),
                batch_size: *[1, 2, 4, 16, 64].choose(rng).unwrap(),
                round_trip: Duration::from_millis(rng.random_range(5..=150)),
                queue_wait: *[1, 2, 5].choose(rng).unwrap() * SECOND,
                ..Self::plain()
            };
            if setup.capacity() <= CAPACITY_MAX
                && setup.round().max(12 * setup.round_trip) <= setup.queue_wait
            {
                return setup;
            }
        }
    }

    /// Returns the orders per second with full batches.
    fn capacity(&self) -> f64 {
        let per_sale = match self.strategy {
            Strategy::Lock => 1,
            Strategy::Database | Strategy::Gate => transactions_max(self.batch_size),
        };
        (self.pool.min(self.sales * per_sale) * self.batch_size) as f64
            / (2 * self.round_trip).as_secs_f64()
    }

    /// Returns the time in which every sale books one batch.
    fn round(&self) -> Duration {
        2 * self.round_trip * self.sales.div_ceil(self.pool) as u32
    }

    /// Returns the period in which a steady state is measured.
    fn steady(&self) -> Range<Duration> {
        let start = 2 * self.queue_wait + 2 * self.round();
        start..start + 10 * SECOND
    }
}

fn seeds(count: u64) -> impl Iterator<Item = StdRng> {
    let count = std::env::var("SIMULATION_SEEDS").map_or(count, |it| it.parse().unwrap());
    (0..count).map(StdRng::seed_from_u64)
}

/// Sends buyers at random times to `sales` in turn, and checks that only the confirmed ones have an order.
async fn load(sales: &[Arc<Sale>], per_s: f64, duration: Duration, rng: &mut StdRng) -> Vec<Call> {
    let buyers = (per_s * duration.as_secs_f64()) as usize;
    let mut arrivals = Vec::from_iter((0..buyers).map(|_| duration.mul_f64(rng.random())));
    arrivals.sort();

    let started = Instant::now();
    let mut calls = JoinSet::new();
    for (buyer, arrival) in arrivals.into_iter().enumerate() {
        if started.elapsed() < arrival {
            sleep_until(started + arrival).await;
        }
        let sale = Arc::clone(&sales[buyer % sales.len()]);
        calls.spawn(async move {
            let response = sale.buy(buyer).await;
            Call {
                time: arrival..started.elapsed(),
                response,
            }
        });
    }
    let calls = calls.join_all().await;

    sleep(60 * SECOND).await;
    assert_eq!(
        sales.iter().map(|it| it.sold()).sum::<usize>(),
        with(&calls, Response::Booked).count()
    );
    calls
}

fn with(calls: &[Call], response: Response) -> impl Iterator<Item = &Call> {
    calls.iter().filter(move |call| call.response == response)
}

impl Call {
    fn wait(&self) -> Duration {
        self.time.end - self.time.start
    }
}

#[tokio::test(start_paused = true)]
async fn well_below_the_capacity_nobody_is_refused() {
    let crowded_pool = Setup {
        sales: 200,
        batch_size: 8,
        round_trip: SECOND / 25,
        queue_wait: SECOND,
        ..Setup::plain()
    };
    for (seed, mut rng) in seeds(30).enumerate() {
        let setup = if seed == 0 {
            crowded_pool.clone()
        } else {
            Setup::random(&mut rng)
        };
        let steady = setup.steady();
        let calls = load(&setup.start(), setup.capacity() / 3.0, steady.end, &mut rng).await;
        let refused = with(&calls, Response::Refused).filter(|it| steady.contains(&it.time.start));
        assert_eq!(refused.count(), 0, "{setup:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn more_load_never_lowers_the_rate_by_more_than_a_tenth() {
    for mut rng in seeds(10) {
        let setup = Setup::random(&mut rng);
        let steady = setup.steady();
        let mut best = 0;
        for factor in [0.7, 1.0, 2.0, 10.0] {
            let calls = load(
                &setup.start(),
                factor * setup.capacity(),
                steady.end,
                &mut rng,
            )
            .await;
            let booked = with(&calls, Response::Booked)
                .filter(|it| steady.contains(&it.time.end))
                .count();
            assert!(
                10 * booked >= 9 * best,
                "{factor}: {booked} after {best}: {setup:?}"
            );
            best = best.max(booked);
        }
    }
}

/// Each simulated transaction also asserts that it books only purchases whose deadlines are ahead.
#[tokio::test(start_paused = true)]
async fn through_stalls_and_sell_outs_each_purchase_keeps_its_own_deadline() {
    for mut rng in seeds(20) {
        let from = SECOND.mul_f64(rng.random_range(0.0..4.0));
        let setup = Setup {
            stall: from..from + SECOND.mul_f64(rng.random_range(0.0..7.0)),
            stock: *[3, 100, 10_000].choose(&mut rng).unwrap(),
            ..Setup::random(&mut rng)
        };
        let calls = load(
            &setup.start(),
            rng.random_range(0.1..3.0) * setup.capacity(),
            8 * SECOND,
            &mut rng,
        )
        .await;

        // A refusal follows the lookup of a replay, which may take a second.
        let latest = setup.queue_wait + START_TIME + SECOND.mul_f64(1.01);
        let is_in_time = with(&calls, Response::Refused).all(|it| it.wait() <= latest);
        assert!(is_in_time || setup.strategy == Strategy::Lock, "{setup:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_purchase_outlasts_an_older_one_in_its_stalled_batch() {
    let sales = Setup {
        batch_size: 2,
        stall: SECOND..3 * SECOND,
        queue_wait: 2 * SECOND,
        ..Setup::plain()
    }
    .start();
    sales[0].buy(9).await;
    sleep(SECOND - SECOND / 3).await;

    let now = Instant::now();
    let buy = async |buyer, arrived| {
        let order = sales[0].order(buyer);
        let result = sales[0].checkout.buy(&order, arrived).await;
        result.map(drop).map_err(|refusal| refusal.to_string())
    };
    assert_eq!(
        futures::join!(buy(0, now - SECOND), buy(1, now)),
        (Err(BusyCause::SlowDatabase.to_string()), Ok(()))
    );
    assert_eq!(sales[0].sold(), 2);
}

#[tokio::test(start_paused = true)]
async fn four_blocked_sales_and_a_busy_one_do_not_delay_a_quiet_one() {
    for mut rng in seeds(10) {
        let random = Setup::random(&mut rng);
        let setup = Setup {
            sales: 6,
            blocked: rng.random_range(0..=4),
            pool: 16,
            round_trip: random.round_trip / 2,
            ..random
        };
        let sales = setup.start();
        let mut other_rng = StdRng::from_rng(&mut rng);
        let (_, quiet) = futures::join!(
            load(&sales[..5], 1000.0, 8 * SECOND, &mut rng),
            load(&sales[5..], 1.0, 8 * SECOND, &mut other_rng),
        );
        let prompt = with(&quiet, Response::Booked).filter(|it| it.wait() < 15 * setup.round_trip);
        assert_eq!(prompt.count(), 8, "{setup:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_payment_does_not_wait_for_a_batch_of_every_sale() {
    for (blocked, mut rng) in [0, 4].into_iter().zip(seeds(2)) {
        let setup = Setup {
            sales: 200,
            blocked,
            ..Setup::plain()
        };
        let sales = setup.start();
        let payments = async {
            for sale in &sales[..10] {
                sleep(SECOND).await;
                let started = Instant::now();
                sale.pay().await.unwrap();
                assert!(started.elapsed() < setup.round() / 3, "{blocked}");
            }
        };
        futures::join!(
            load(&sales, 3.0 * setup.capacity(), 15 * SECOND, &mut rng),
            payments
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_queue_never_holds_more_than_its_bound() {
    let sales = Setup::plain().start();
    let queue = &sales[0].checkout.queue;
    let entry = |buyer| queue.entry(sales[0].order(buyer), Instant::now());
    let entries = Vec::from_iter((0..2 * QUEUE_MAX).map(entry));

    let mut admitted = 0;
    for entry in &entries {
        if tokio::task::unconstrained(entry.admission()).await.is_ok() {
            admitted += 1;
            assert!(entry.next_batch().now_or_never().is_none());
        }
    }
    assert_eq!(admitted, QUEUE_MAX);
}

#[tokio::test(start_paused = true)]
async fn a_lasting_overload_is_refused_on_arrival() {
    for mut rng in seeds(2) {
        let setup = Setup::plain();
        let calls = load(
            &setup.start(),
            rng.random_range(2.0..10.0) * setup.capacity(),
            40 * SECOND,
            &mut rng,
        )
        .await;
        let refused =
            || with(&calls, Response::Refused).filter(|it| it.time.start > setup.queue_wait);
        let late = refused().filter(|it| it.wait() > SECOND).count();
        assert!(
            10 * late < refused().count(),
            "{late} of {}",
            refused().count()
        );
    }
}

/// Refusals take the processor from the bookings, so a queue must not begin them while its buyers would be served.
#[tokio::test(start_paused = true)]
async fn a_spike_that_fits_into_the_wait_is_not_refused() {
    for mut rng in seeds(3) {
        let setup = Setup::plain();
        let per_s = 2.0 * setup.capacity();
        let calls = load(&setup.start(), per_s, SECOND.mul_f64(4.5), &mut rng).await;
        assert_eq!(with(&calls, Response::Refused).count(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn in_a_lasting_overload_the_wait_settles_at_two_thirds_of_the_longest() {
    for (factor, mut rng) in [1.5, 3.0, 10.0].into_iter().zip(seeds(3)) {
        let setup = Setup::plain();
        let per_s = factor * setup.capacity();
        let calls = load(&setup.start(), per_s, 40 * SECOND, &mut rng).await;
        let late = with(&calls, Response::Booked).filter(|it| it.time.start > 20 * SECOND);
        let waits_s = Vec::from_iter(late.map(|it| it.wait().as_secs_f64()));
        let mean_s = waits_s.iter().sum::<f64>() / waits_s.len() as f64;
        // The booking adds 0.2 s.
        assert!((3.4..3.7).contains(&mean_s), "{factor}: {mean_s}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_buyer_who_waited_in_the_queue_is_asked_back_that_much_sooner() {
    let sales = Setup {
        stock: 1040,
        ..Setup::plain()
    }
    .start();
    let arrived = Instant::now();
    let mut rng = StdRng::seed_from_u64(0);
    let retries_s = async {
        // The sell-out is eight seconds away.
        sleep(5 * SECOND).await;
        let order = sales[0].order(0);
        let retry_s = |arrived| sales[0].checkout.queue.schedule_retry(&order, arrived);
        // These buyers' retries extend beyond the sell-out.
        for _ in 0..2000 {
            retry_s(Instant::now());
        }
        [arrived, Instant::now()].map(|arrived| (0..200).map(|_| retry_s(arrived)).min().unwrap())
    };
    let (_, [waited_s, new_s]) =
        futures::join!(load(&sales, 400.0, 6 * SECOND, &mut rng), retries_s);
    assert!(
        (7..=9).contains(&new_s) && new_s - waited_s == 5,
        "{waited_s}, {new_s}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_long_period_of_short_waits_does_not_admit_a_later_spike() {
    let setup = Setup::plain();
    let sales = setup.start();
    let started = Instant::now();
    let client = async |client: usize| {
        for buyer in (client..3000).step_by(60) {
            sales[0].buy(buyer).await;
        }
    };
    let buy_later = async |number: u32| {
        sleep(30 * SECOND + SECOND * number / 800).await;
        let arrived = started.elapsed();
        let response = sales[0].buy(10_000 + number as usize).await;
        Call {
            time: arrived..started.elapsed(),
            response,
        }
    };
    let (_, spike) = futures::join!(
        join_all((0..60).map(client)),
        join_all((0..3200).map(buy_later))
    );
    // About 1,500 arrive before the queue is full, and it books a third of those.
    let late = with(&spike, Response::Refused).filter(|it| it.wait() > SECOND);
    assert!(late.count() < 1600);
}

#[tokio::test(start_paused = true)]
async fn beyond_the_limit_of_a_slow_sale_nobody_waits() {
    for mut rng in seeds(1) {
        let sales = Setup {
            stock: 200,
            round_trip: SECOND / 5,
            ..Setup::plain()
        }
        .start();
        let calls = load(&sales, 1000.0, 2 * SECOND, &mut rng).await;
        let mut late = calls
            .iter()
            .filter(|it| it.time.start > SECOND.mul_f64(1.9));
        assert!(late.all(|it| it.response == Response::Refused && it.wait() < SECOND.mul_f64(1.3)));
    }
}

#[tokio::test(start_paused = true)]
async fn just_before_the_sell_out_nobody_is_sent_away_by_the_limit() {
    for mut rng in seeds(3) {
        let sales = Setup {
            stock: 110,
            ..Setup::plain()
        }
        .start();
        let calls = load(&sales, 280.0, SECOND.mul_f64(1.7), &mut rng).await;
        assert_eq!(with(&calls, Response::Refused).count(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn clients_whose_wait_fits_are_served_in_order_and_never_refused() {
    let sales = Setup::plain().start();
    let client = async |sale: Arc<Sale>, client: usize| {
        sleep(Duration::from_millis(client as u64)).await;
        for buyer in (client..1500).step_by(300) {
            let before = sale.sold();
            assert_eq!(sale.buy(buyer).await, Response::Booked);
            // Only the purchases of one pre-check, or in concurrent batches, can overtake each other.
            assert!(sale.sold() - before <= 300 + 32, "{buyer} was overtaken");
        }
    };
    JoinSet::from_iter((0..300).map(|number| client(Arc::clone(&sales[0]), number)))
        .join_all()
        .await;
}

#[tokio::test(start_paused = true)]
async fn obedient_buyers_get_the_units_that_there_was_time_to_sell() {
    for mut rng in seeds(15) {
        let from = SECOND * rng.random_range(0..6);
        let setup = Setup {
            stock: rng.random_range(100..1000),
            stall: from..from + SECOND * rng.random_range(0..15),
            queue_wait: Duration::from_millis(rng.random_range(100..=5000)),
            round_trip: Duration::from_millis(rng.random_range(40..160)),
            ..Setup::plain()
        };
        // After the stall and the arrivals, the database has twice the time that the stock needs, and
        // a few seconds for the rounding of `Retry-After`.
        let arrivals = SECOND.mul_f64(rng.random_range(0.0..8.0));
        let needed = SECOND.mul_f64(setup.stock as f64 / setup.capacity());
        let setup = Setup {
            closes_after: arrivals.max(setup.stall.end) + 2 * needed + 3 * SECOND,
            ..setup
        };
        let closes_at = Instant::now() + setup.closes_after;
        let sale = setup.start().remove(0);

        let mut buyers = JoinSet::new();
        for buyer in 0..setup.stock * rng.random_range(1..4) {
            let sale = Arc::clone(&sale);
            let mut rng = StdRng::from_rng(&mut rng);
            buyers.spawn(async move {
                sleep(arrivals.mul_f64(rng.random())).await;
                let mut arrived = Instant::now();
                while let Err(refusal) = sale.try_to_buy(buyer).await
                    && let Some(retry_s) =
                        sale.checkout
                            .retry_after_s(&sale.order(buyer), arrived, &refusal)
                {
                    sleep(Duration::from_secs(retry_s)).await;
                    arrived = Instant::now();
                }
            });
        }
        sleep_until(closes_at).await;
        assert_eq!(sale.sold(), setup.stock, "{setup:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_purchase_whose_caller_has_gone_is_neither_booked_nor_reserved() {
    for strategy in [Strategy::Database, Strategy::Gate, Strategy::Lock] {
        for batch_size in [1, 8, 500] {
            let setup = Setup {
                strategy,
                batch_size,
                stall: SECOND..4 * SECOND,
                ..Setup::plain()
            };
            let sale = setup.start().remove(0);
            sale.buy(0).await;
            sleep(SECOND / 2).await;

            let callers = (1..=600).map(|buyer| timeout(SECOND, sale.buy(buyer)));
            assert!(join_all(callers).await.iter().all(Result::is_err));
            sleep(60 * SECOND).await;

            // The holder of a lock has begun its critical section, which nothing stops.
            let begun = if strategy == Strategy::Lock {
                batch_size
            } else {
                0
            };
            assert!(sale.sold() <= 1 + begun, "{}: {setup:?}", sale.sold());
            assert!(sale.reserved() <= sale.sold(), "{setup:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_names_what_the_purchase_waited_for() {
    let causes = async |setup: Setup| {
        let sales = setup.start();
        let buy = async |buyer: usize| {
            sleep(SECOND / 100 * buyer as u32).await;
            match sales[buyer % sales.len()].try_to_buy(buyer).await {
                Err(Refusal::Busy { cause }) => Some(cause.name()),
                _ => None,
            }
        };
        BTreeSet::from_iter(join_all((0..600).map(buy)).await.into_iter().flatten())
    };
    let blocked = Setup {
        blocked: 1,
        queue_wait: SECOND,
        ..Setup::plain()
    };
    let stalled = Setup {
        stall: SECOND..60 * SECOND,
        ..Setup::plain()
    };
    let small_pool = Setup {
        sales: 8,
        pool: 2,
        queue_wait: SECOND,
        ..Setup::plain()
    };

    assert!(
        causes(Setup {
            strategy: Strategy::Lock,
            ..blocked
        })
        .await
        .contains("lock-wait")
    );
    assert!(
        causes(stalled)
            .await
            .is_superset(&["queue-full", "queue-wait", "slow-database"].into())
    );
    assert!(causes(small_pool).await.contains("connection-wait"));
}

#[tokio::test(start_paused = true)]
async fn a_larger_batch_admits_no_more_purchases_during_a_stall() {
    let admitted = async |batch_size| {
        let sales = Setup {
            batch_size,
            blocked: 1,
            ..Setup::plain()
        }
        .start();
        let buy = async |buyer: usize| {
            sleep(SECOND / 300 * buyer as u32).await;
            let result = sales[0].try_to_buy(buyer).await;
            !matches!(
                result,
                Err(Refusal::Busy {
                    cause: BusyCause::QueueFull
                })
            )
        };
        let buyers = join_all((0..900).map(buy)).await;
        buyers
            .into_iter()
            .filter(|is_admitted| *is_admitted)
            .count()
    };
    let usual = admitted(64).await;
    assert!(usual < 900);
    assert_eq!(admitted(500).await, usual);
}

#[tokio::test(start_paused = true)]
async fn only_batches_that_can_conflict_shrink_near_the_sell_out() {
    // The pre-check lets the buyers through in groups of 512.
    for (strategy, stock, first_orders) in [
        (Strategy::Database, 1_000_000, 512),
        (Strategy::Database, 1000, 2 * 125),
        (Strategy::Database, 300, 2 * 64),
        (Strategy::Lock, 1000, 500),
    ] {
        let setup = Setup {
            strategy,
            stock,
            batch_size: 500,
            ..Setup::plain()
        };
        let mut rng = StdRng::seed_from_u64(0);
        let calls = load(&setup.start(), 1e6, Duration::from_millis(1), &mut rng).await;
        let booked_at = || with(&calls, Response::Booked).map(|it| it.time.end);
        let first = booked_at().min().unwrap();
        let in_first_batches = booked_at().filter(|at| *at < first + setup.round_trip / 2);
        assert_eq!(in_first_batches.count(), first_orders, "{setup:?}");
        assert_eq!(booked_at().count(), stock.min(1000), "{setup:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_purchase_whose_commit_is_in_doubt_receives_no_final_refusal() {
    // The sale ends between the failed commit and the second attempt.
    let sales = Setup {
        batch_size: 2,
        loses_commits: true,
        closes_after: SECOND * 45 / 100,
        ..Setup::plain()
    }
    .start();
    for result in join_all((0..2).map(|buyer| sales[0].try_to_buy(buyer))).await {
        assert!(matches!(result, Err(Refusal::OutcomeUnknown)), "{result:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn batches_grow_while_the_pool_is_busy_and_do_not_expire_after_their_read() {
    for (sales, batch_size, round_trip_ms, buyers_per_s, confirmed_min) in [
        (50, 64, 50, 200.0, 1900),
        (24, 64, 100, 100.0, 950),
        // With two round trips per order, the 16 connections could book 800 of these 2,000 buyers.
        (8, 1, 100, 200.0, 700),
    ] {
        let setup = Setup {
            sales,
            batch_size,
            round_trip: Duration::from_millis(round_trip_ms),
            queue_wait: SECOND,
            ..Setup::plain()
        };
        let mut rng = StdRng::seed_from_u64(0);
        let calls = load(&setup.start(), buyers_per_s, 10 * SECOND, &mut rng).await;
        let confirmed = with(&calls, Response::Booked)
            .filter(|it| it.wait() < 3 * SECOND)
            .count();
        assert!(confirmed >= confirmed_min, "{confirmed}: {setup:?}");
    }
}
