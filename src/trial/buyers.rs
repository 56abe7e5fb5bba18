//! The load of a trial that sells out its stock, returns some of it, and sells that again.

use std::ops::ControlFlow;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use flashlock_lab::Node;
use flashlock_service::domain::activity::Guard;
use futures::future::{LocalBoxFuture, join};
use futures::{StreamExt, stream};

use crate::definition::{Arrivals, CONTROL, Front, Trial, Workload};
use crate::driver::{Accepted, AcceptedOrders, Buyer, Driver, Schedule, poll_accepted};
use crate::journal::{Answer, Change, EventKind, Phase, now};
use crate::open_files;
use crate::ordinary::FLAG_LIFETIME;
use crate::services::{Counters, SALE_MAX, Sale, Services};

/// The most purchases in flight in an open loop. More would measure the machine's limits instead of
/// the strategy's.
const IN_FLIGHT_MAX: usize = 10_000;
/// One in this many buyers sends two concurrent purchases, with different idempotency keys and to
/// different services.
pub(super) const DUPLICATE_EVERY: usize = 20;
/// How long the load continues after the stock has sold out.
const SOLD_OUT_DURATION: Duration = Duration::from_millis(200);
/// Of each group of this many orders, one is cancelled and one is paid.
const CHANGED_EVERY: usize = 10;
/// In a trial with a checkout, the time from an order to its payment.
pub const CHECKOUT_TIME: Duration = Duration::from_millis(100);

/// In a trial with a checkout, one in this many buyers never pays.
pub const NON_PAYER_EVERY: u32 = 4;

/// The pause between product page requests during the selling phase.
const PAGE_VIEW_INTERVAL: Duration = Duration::from_millis(5);
/// The time limit of a control that has oversold or, with fencing, is in a livelock.
const CONTROL_MAX: Duration = Duration::from_secs(3);
/// The load stops once this multiple of the stock is sold, which bounds the reported oversell.
pub(crate) const RUNAWAY_FACTOR: u32 = 2;
/// A ramp stops once a purchase takes longer than this, wherever the bottleneck is.
const OVERLOAD_LATENCY: Duration = Duration::from_millis(500);

/// The load generator for one trial.
#[derive(Debug)]
pub struct Buyers<'a> {
    /// The services that receive the load.
    pub services: &'a Services,
    /// The activity to buy from, and the journal to record in.
    pub sale: &'a Sale<'a>,
    /// The parameters of the workload.
    pub trial: &'a Trial,
    driver: Driver,
    /// Whether each SKU has been reported sold out since stock was last returned.
    sold_out: Vec<AtomicBool>,
    /// When stock was last returned. Sold-out responses to earlier purchases may be out of date.
    restocked_at: AtomicU64,
    is_overloaded: AtomicBool,
    sold: AtomicU32,
    booked: Mutex<Vec<BookedOrder>>,
}

impl<'a> Buyers<'a> {
    /// Creates a load generator without sending any requests.
    pub fn new(services: &'a Services, sale: &'a Sale<'a>, trial: &'a Trial) -> Self {
        let schedule = match trial.load.rate {
            Some(_) => Schedule::open(
                trial,
                usize::MAX,
                Some(IN_FLIGHT_MAX.min(open_files::requests_max())),
            ),
            None => Schedule::Closed {
                clients: trial.load.crowd.into(),
            },
        };
        Self {
            services,
            sale,
            trial,
            driver: Driver::new(schedule),
            sold_out: (0..trial.load.skus.max(1))
                .map(|_| AtomicBool::new(false))
                .collect(),
            restocked_at: AtomicU64::new(0),
            is_overloaded: AtomicBool::new(false),
            sold: AtomicU32::new(0),
            booked: Mutex::default(),
        }
    }

    /// Runs the workload through each [`Phase`], and records the resource counters of `servers`
    /// between phases.
    ///
    /// If the stock does not sell out, the phases that depend on that are skipped. A whole-flow
    /// trial and one with a checkout skip them too, because their buyers have already paid.
    pub fn sell_out<'b>(&'b self, servers: &'b [&'b Node]) -> LocalBoxFuture<'b, ()> {
        Box::pin(async move {
            self.begin_phase(Phase::Selling, servers).await;
            self.sell_initial_stock().await;

            if self.is_sold_out()
                && self.trial.workload != Workload::WholeFlow
                && !self.trial.has_checkout()
            {
                self.begin_phase(Phase::Refusing, servers).await;
                let started = now();
                self.generate_load(|| elapsed(started) < SOLD_OUT_DURATION)
                    .await;

                self.begin_phase(Phase::Returning, servers).await;
                self.sell_returned_stock().await;
            }

            self.begin_phase(Phase::Over, servers).await;
        })
    }

    async fn begin_phase(&self, phase: Phase, servers: &[&Node]) {
        // Apart from CPU time, the work of the servers is reported only up to a sell-out.
        let counters = match phase {
            Phase::Selling | Phase::Refusing => Counters::All,
            Phase::Returning | Phase::Over => Counters::CpuOnly,
        };
        self.services
            .count(self.sale.journal, servers, counters)
            .await;
        self.sale.journal.add("buyers", EventKind::Phase(phase));
    }

    /// Buys the initial stock while sampling the latency of the product page.
    pub fn sell_initial_stock(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            let started = now();
            let is_done = AtomicBool::new(false);
            let purchases = async {
                self.generate_load(|| {
                    !self.should_stop_selling() && elapsed(started) < self.time_max()
                })
                .await;
                is_done.store(true, Ordering::Relaxed);
            };
            let page_views = async {
                while !is_done.load(Ordering::Relaxed) {
                    self.services.look(self.sale).await;
                    tokio::time::sleep(PAGE_VIEW_INTERVAL).await;
                }
            };
            join(purchases, page_views).await;
        })
    }

    /// The unguarded control gets the time of any other strategy to oversell, however slow its orders are.
    fn time_max(&self) -> Duration {
        let has_oversold = self.sold.load(Ordering::Relaxed) > self.trial.load.stock;
        let is_decided = has_oversold || !self.trial.has_guard(Guard::None);
        match self.trial.load.lasts_ms {
            Some(duration_ms) => Duration::from_millis(duration_ms),
            None if self.trial.strategy() == CONTROL && is_decided => CONTROL_MAX,
            None => SALE_MAX,
        }
    }

    fn should_stop_selling(&self) -> bool {
        // A strategy that has sold twice its stock might never report that it is sold out.
        let is_runaway = !self.trial.deducts_on_payment()
            && self.sold.load(Ordering::Relaxed) >= RUNAWAY_FACTOR * self.trial.load.stock;
        let is_ramp_over = self.trial.load.arrivals == Arrivals::Stairs
            && self.is_overloaded.load(Ordering::Relaxed);
        self.is_sold_out() || is_runaway || is_ramp_over
    }

    /// Cancels and pays for some orders while new buyers compete for the returned units.
    async fn sell_returned_stock(&self) {
        let started = now();
        let is_returned = AtomicBool::new(false);
        let changes = async {
            self.cancel_and_pay().await;
            // Only a sold-out response after this point shows that the returned units were sold.
            self.reset_sold_out();
            is_returned.store(true, Ordering::Relaxed);
        };
        let is_resold = || is_returned.load(Ordering::Relaxed) && self.is_sold_out();
        let purchases = self.generate_load(|| !is_resold() && elapsed(started) < SALE_MAX);
        join(changes, purchases).await;
    }

    /// Buys any units that were returned after [`Self::sell_out`].
    pub fn buy_rest(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            self.reset_sold_out();
            let started = now();
            self.generate_load(|| !self.is_sold_out() && elapsed(started) < SALE_MAX)
                .await;
        })
    }

    fn is_sold_out(&self) -> bool {
        self.sold_out
            .iter()
            .all(|sold_out| sold_out.load(Ordering::Relaxed))
    }

    /// Discards all sold-out responses, including those to purchases that are still in flight.
    fn reset_sold_out(&self) {
        // A sold-out flag may refuse returned units until it expires, so the load outlasts it.
        let stale_ns = match self.trial.front() {
            Some(Front::Flag) => FLAG_LIFETIME.as_nanos() as u64,
            _ => 0,
        };
        self.restocked_at.store(now() + stale_ns, Ordering::Relaxed);
        self.sold_out
            .iter()
            .for_each(|sold_out| sold_out.store(false, Ordering::Relaxed));
    }

    /// Starts purchases while `should_continue` returns true, then waits for all their outcomes.
    async fn generate_load(&self, should_continue: impl Fn() -> bool) {
        let purchases = |accepted: AcceptedOrders| async move {
            self.driver
                .run(should_continue, |buyer| self.buy(buyer, &accepted))
                .await;
        };
        let is_measuring_latency =
            self.trial.load.rate.is_some() && self.trial.load.lasts_ms.is_some();
        let polls_late = is_measuring_latency && self.services.can_poll_late();
        poll_accepted(polls_late, purchases, |order| self.poll_order(order)).await;
    }

    async fn poll_order(&self, accepted: Accepted) {
        if self.services.is_booked(self.sale, &accepted).await {
            self.add_booked(accepted.user, accepted.order).await;
        }
    }

    async fn buy(&self, buyer: Buyer, accepted: &AcceptedOrders) -> ControlFlow<()> {
        let sku = self.choose_sku(buyer.number);
        let purchase = |key| self.purchase(buyer, sku, key, accepted);
        if buyer.number.is_multiple_of(DUPLICATE_EVERY) {
            join(purchase(0), purchase(1)).await;
        } else {
            purchase(0).await;
        }

        if elapsed(buyer.due) > OVERLOAD_LATENCY {
            self.is_overloaded.store(true, Ordering::Relaxed);
        }
        ControlFlow::Continue(())
    }

    /// Assigns SKUs round-robin, skipping those that are sold out unless all are.
    fn choose_sku(&self, buyer: usize) -> usize {
        let count = self.sold_out.len();
        (buyer..buyer + count)
            .map(|sku| sku % count)
            .find(|sku| !self.sold_out[*sku].load(Ordering::Relaxed))
            .unwrap_or(buyer % count)
    }

    async fn purchase(&self, buyer: Buyer, sku: usize, key: u8, accepted: &AcceptedOrders) {
        let Buyer { number, due, .. } = buyer;
        let user = format!("u{number}");
        let via = number + usize::from(key);

        match self
            .services
            .buy_sku(self.sale, via, &user, key, due, sku)
            .await
        {
            (Answer::Booked | Answer::Replayed, Some(order)) => self.add_booked(user, order).await,
            (Answer::Accepted, Some(order)) => accepted.push(Accepted {
                user,
                key,
                due,
                order,
            }),
            (Answer::SoldOut, _) if due >= self.restocked_at.load(Ordering::Relaxed) => {
                self.sold_out[sku].store(true, Ordering::Relaxed);
            }
            _ => {}
        }
    }

    async fn add_booked(&self, user: String, order: String) {
        let number = self.sold.fetch_add(1, Ordering::Relaxed);
        let checks_out = self.trial.has_checkout() && !number.is_multiple_of(NON_PAYER_EVERY);
        if checks_out {
            tokio::time::sleep(CHECKOUT_TIME).await;
        }
        if checks_out || self.trial.workload == Workload::WholeFlow {
            self.services
                .change(self.sale, number as usize, Change::PAYMENT, &user, &order)
                .await;
        }
        self.booked
            .lock()
            .expect("the mutex is not poisoned")
            .push(BookedOrder { user, order });
    }

    async fn cancel_and_pay(&self) {
        let booked = self
            .booked
            .lock()
            .expect("the mutex is not poisoned")
            .clone();
        stream::iter(booked)
            .enumerate()
            .for_each_concurrent(usize::from(self.trial.load.crowd), |(n, order)| {
                self.change_order(n, order)
            })
            .await;
    }

    async fn change_order(&self, n: usize, booked: BookedOrder) {
        let kind = match n % CHANGED_EVERY {
            0 => Change::CANCEL,
            1 => Change::PAYMENT,
            _ => return,
        };
        self.services
            .change(self.sale, n, kind, &booked.user, &booked.order)
            .await;
    }
}

#[derive(Debug, Clone)]
struct BookedOrder {
    user: String,
    order: String,
}

fn elapsed(since: u64) -> Duration {
    Duration::from_nanos(now() - since)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::{Configuration, Load, Subject};
    use crate::record::Record;

    #[test]
    fn the_unguarded_control_is_not_stopped_early_before_it_has_oversold() {
        let services = Services::of(Vec::new()).unwrap();
        for (guard, sold, expected) in [
            (Guard::None, 100, SALE_MAX),
            (Guard::None, 101, CONTROL_MAX),
            (Guard::Fence, 0, CONTROL_MAX),
        ] {
            let record = Record::new(Trial {
                subject: Subject::Strategy(Configuration {
                    guard,
                    ..Configuration::plain(CONTROL)
                }),
                load: Load {
                    stock: 100,
                    ..Load::default()
                },
                ..Trial::default()
            });
            let sale = record.sale();
            let buyers = Buyers::new(&services, &sale, &record.trial);
            buyers.sold.store(sold, Ordering::Relaxed);
            assert_eq!(buyers.time_max(), expected, "{guard}, {sold}");
        }
    }
}
