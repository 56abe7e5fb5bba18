//! The buyers of a trial: they come until it is sold out, and go on coming; then some cancel, and others buy that.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use futures::channel::mpsc::{self, UnboundedSender};
use futures::future::{join, ready};
use futures::{Stream, StreamExt, stream};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::harness::bench::journal::{Answer, Phase, What, now};
use crate::harness::bench::plan::{Arrivals, CONTROL, Trial};
use crate::harness::bench::shop::{SALE_MAX, Sale, Shop};
use crate::harness::lab::Node;

/// Buyers at a rate who may wait at any time. More would be the machine's limit, not the strategy's.
const OPEN_MAX: usize = 10_000;
/// One buyer in so many clicks twice at once, with two keys, at two services.
const TWICE_EVERY: usize = 20;
/// How long buyers go on coming once it is sold out.
const REFUSING: Duration = Duration::from_millis(200);
/// One order in so many is cancelled in the end, and the next one is paid.
const CHANGED_EVERY: usize = 10;
/// Accepted orders that are asked after at a time.
const FOLLOWED_MAX: usize = 8;
/// While it sells, the product page is read so often.
const LOOK_EVERY: Duration = Duration::from_millis(5);
/// Who sells without a lock has oversold by then, or overtakes itself for ever.
const CONTROL_MAX: Duration = Duration::from_secs(3);
/// Who waits longer shows that there are too many buyers, wherever the limit is.
const TOO_LONG: Duration = Duration::from_secs(1);
/// Of stairs, and how much higher each is than the one before.
pub const STAIR: Duration = Duration::from_secs(1);
const STAIR_RISE: f64 = 1.2;

/// Who comes to a sale, and which answers they have had.
#[derive(Debug)]
pub struct Buyers<'a> {
    pub shop: &'a Shop,
    pub sale: &'a Sale<'a>,
    pub trial: &'a Trial,
    came: AtomicUsize,
    /// SKUs of which a buyer was refused, since the last time that anything came back.
    refused: Vec<AtomicBool>,
    /// Who came earlier may be refused for what has come back since.
    refusals_from: AtomicU64,
    is_slow: AtomicBool,
    sold: AtomicU32,
    /// Users and their orders.
    booked: Mutex<Vec<(String, String)>>,
}

impl<'a> Buyers<'a> {
    pub fn new(shop: &'a Shop, sale: &'a Sale<'a>, trial: &'a Trial) -> Self {
        Self {
            shop,
            sale,
            trial,
            came: AtomicUsize::new(0),
            refused: (0..trial.skus.max(1))
                .map(|_| AtomicBool::new(false))
                .collect(),
            refusals_from: AtomicU64::new(0),
            is_slow: AtomicBool::new(false),
            sold: AtomicU32::new(0),
            booked: Mutex::default(),
        }
    }

    /// Sells the stock, measures what a refusal costs, and sells what comes back.
    pub async fn sell_out(&self, servers: &[&Node]) {
        let begin = async |phase| {
            self.shop.count_work(self.sale.journal, servers).await;
            self.sale.journal.add("buyers", What::Phase(phase));
            now()
        };
        let lasts = |begun, time: Duration| Duration::from_nanos(now() - begun) < time;

        let begun = begin(Phase::Selling).await;
        // What has sold twice its stock would sell for ever.
        let is_over =
            || self.is_sold_out() || self.sold.load(Ordering::Relaxed) >= 2 * self.trial.stock;
        let is_too_much =
            || self.trial.arrivals == Arrivals::Stairs && self.is_slow.load(Ordering::Relaxed);
        let sale_max = if self.trial.strategy == CONTROL {
            CONTROL_MAX
        } else {
            SALE_MAX
        };
        let time_max = self.trial.lasts_ms.map_or(sale_max, Duration::from_millis);
        let is_answered = AtomicBool::new(false);
        let sell = async {
            self.come(|| !is_over() && !is_too_much() && lasts(begun, time_max))
                .await;
            is_answered.store(true, Ordering::Relaxed);
        };
        let look = async {
            while !is_answered.load(Ordering::Relaxed) {
                self.shop.look(self.sale).await;
                tokio::time::sleep(LOOK_EVERY).await;
            }
        };
        join(sell, look).await;
        if self.is_sold_out() {
            let begun = begin(Phase::Refusing).await;
            self.come(|| lasts(begun, REFUSING)).await;
            let begun = begin(Phase::Returning).await;
            let are_back = AtomicBool::new(false);
            let change = async {
                self.change_some().await;
                // From here on, who is refused proves that all of it was sold.
                self.forget_refusals();
                are_back.store(true, Ordering::Relaxed);
            };
            let is_sold = || are_back.load(Ordering::Relaxed) && self.is_sold_out();
            join(change, self.come(|| !is_sold() && lasts(begun, SALE_MAX))).await;
        }
        begin(Phase::Over).await;
    }

    /// Sells what has come back since.
    pub async fn buy_rest(&self) {
        self.forget_refusals();
        let begun = now();
        let lasts = || Duration::from_nanos(now() - begun) < SALE_MAX;
        self.come(|| !self.is_sold_out() && lasts()).await;
    }

    fn is_sold_out(&self) -> bool {
        self.refused
            .iter()
            .all(|refused| refused.load(Ordering::Relaxed))
    }

    /// Those of purchases that are under way, too.
    fn forget_refusals(&self) {
        self.refusals_from.store(now(), Ordering::Relaxed);
        self.refused
            .iter()
            .for_each(|refused| refused.store(false, Ordering::Relaxed));
    }

    /// New buyers come while that is so, at the trial's rate or as a crowd in which the next takes the place of who
    /// was answered, and all get their answers.
    async fn come(&self, goes_on: impl Fn() -> bool) {
        let (arrive, at_once) = match self.trial.rate {
            Some(rate) => (
                arrivals(self.trial.arrivals, rate, self.trial.seed).left_stream(),
                OPEN_MAX,
            ),
            None => (
                stream::repeat_with(now).right_stream(),
                self.trial.crowd.into(),
            ),
        };
        let (accepted, orders) = mpsc::unbounded();
        let come = async move {
            let arrive = arrive.take_while(|_| ready(goes_on()));
            arrive
                .for_each_concurrent(at_once, |due| self.buy(due, &accepted))
                .await;
        };
        // A few at a time: a crowd that asks after its orders would be a load of its own.
        let follow = orders.for_each_concurrent(
            FOLLOWED_MAX,
            async |Accepted {
                       user,
                       key,
                       due,
                       order,
                   }| {
                if self
                    .shop
                    .is_booked(self.sale, &user, key, due, &order)
                    .await
                {
                    self.add_booked(user, order);
                }
            },
        );
        join(come, follow).await;
    }

    async fn buy(&self, due: u64, accepted: &UnboundedSender<Accepted>) {
        let n = self.came.fetch_add(1, Ordering::Relaxed);
        let user = format!("u{n}");
        // What is not sold out yet, by turns.
        let skus = (n..n + self.refused.len()).map(|sku| sku % self.refused.len());
        let sku = skus
            .clone()
            .find(|sku| !self.refused[*sku].load(Ordering::Relaxed));
        let sku = sku.unwrap_or(n % self.refused.len());
        let click = async |key: u8| {
            let via = n + usize::from(key);
            match self
                .shop
                .buy_sku(self.sale, via, &user, key, due, sku)
                .await
            {
                (Answer::Booked | Answer::Replayed, Some(order)) => {
                    self.add_booked(user.clone(), order)
                }
                (Answer::Accepted, Some(order)) => {
                    let _open = accepted.unbounded_send(Accepted {
                        user: user.clone(),
                        key,
                        due,
                        order,
                    });
                }
                (Answer::SoldOut, _) if due >= self.refusals_from.load(Ordering::Relaxed) => {
                    self.refused[sku].store(true, Ordering::Relaxed);
                }
                _ => {}
            }
        };
        if n.is_multiple_of(TWICE_EVERY) {
            join(click(0), click(1)).await;
        } else {
            click(0).await;
        }
        if Duration::from_nanos(now() - due) > TOO_LONG {
            self.is_slow.store(true, Ordering::Relaxed);
        }
    }

    fn add_booked(&self, user: String, order: String) {
        self.sold.fetch_add(1, Ordering::Relaxed);
        self.booked
            .lock()
            .expect("nothing panics while it is held")
            .push((user, order));
    }

    async fn change_some(&self) {
        let booked = self
            .booked
            .lock()
            .expect("nothing panics while it is held")
            .clone();
        let change = async |(n, (user, order)): (usize, (String, String))| match n % CHANGED_EVERY {
            0 => {
                self.shop
                    .change(self.sale, n, "cancel", &user, &order)
                    .await
            }
            1 => {
                self.shop
                    .change(self.sale, n, "payments", &user, &order)
                    .await
            }
            _ => {}
        };
        stream::iter(booked)
            .enumerate()
            .for_each_concurrent(usize::from(self.trial.crowd), change)
            .await;
    }
}

/// An order that a gate has let in, and that is not booked yet.
struct Accepted {
    user: String,
    key: u8,
    due: u64,
    order: String,
}

/// How many buyers come each second, so long after the first one.
pub fn rate_at(arrivals: Arrivals, rate: f64, since: Duration) -> f64 {
    let stair = (since.as_nanos() / STAIR.as_nanos()) as i32;
    match arrivals {
        Arrivals::Constant | Arrivals::Poisson => rate,
        Arrivals::Step if stair == 0 => rate / 10.0,
        Arrivals::Step => rate,
        Arrivals::Stairs => rate * STAIR_RISE.powi(stair),
    }
}

/// When buyers want to buy. From a thread of its own, since the runtime's timers are late by a millisecond.
fn arrivals(arrivals: Arrivals, rate: f64, seed: u64) -> impl Stream<Item = u64> {
    let (arrive, arrived) = mpsc::unbounded();
    std::thread::spawn(move || {
        let mut rng = StdRng::seed_from_u64(seed);
        let begun = now();
        let mut due = begun;
        while arrive.unbounded_send(due).is_ok() {
            let apart = if arrivals == Arrivals::Constant {
                1.0
            } else {
                -rng.random::<f64>().ln()
            };
            due +=
                (apart / rate_at(arrivals, rate, Duration::from_nanos(due - begun)) * 1e9) as u64;
            std::thread::sleep(Duration::from_nanos(due.saturating_sub(now())));
        }
    });
    arrived
}
