//! The state that one process keeps for an activity: its settings, its strategy and its queues.

use std::sync::Arc;
use std::time::Duration;

use super::admission::GateClient;
use super::backlog::Backlog;
use super::batch::{Batcher, Batchers};
use super::booking_queue::{BookingQueue, Purchase};
use super::limit::Limits;
use super::payments::Deductions;
use super::precheck::{LastRead, Precheck};
use super::queue_options::QueueOptions;
use super::rate_limit::RateLimiter;
use super::shared_read::SharedRead;
use crate::domain::activity::{Activity, Booking, Deduct, LockScope, Sku};
use crate::domain::error::Refusal;
use crate::domain::order::{
    Change, NewOrder, Order, OrderId, OrderState, Payment, SOLD_OUT_REASON,
};
use crate::service::gate::{Gate, Queue};
use crate::service::store::{Book, Store, Workload};
use crate::service::strategy::{Applied, Family, Servers, Strategy};

/// With batching, one transaction inserts its orders while the other commits.
const BATCHED_WORKERS: usize = 2;
const UNBATCHED_WORKERS: usize = 16;

#[derive(Debug)]
enum BookingQueues {
    One(Arc<BookingQueue>),
    /// Only carts with the same SKUs share a batch, so that none waits for a lock it does not need.
    PerLockSet(Batchers<Vec<Sku>, BookingQueue>),
}

#[derive(Debug)]
pub(super) struct OpenSale {
    pub activity: Arc<Activity>,
    pub store: Store,
    pub limits: Arc<Limits>,
    pub rate_limiter: RateLimiter,
    pub precheck: Precheck,
    pub gate_client: Option<Arc<GateClient>>,
    /// Present with `deduct: on-payment`.
    pub deductions: Option<Deductions>,
    bookings: BookingQueues,
    /// Held while this process books reservations that other processes have abandoned.
    pub orphan_recovery: tokio::sync::Mutex<()>,
    /// The sums of the orders that operators request, to read them and to correct the stock.
    pub books: SharedRead<Vec<Book>>,
    pub checked_books: SharedRead<Vec<Book>>,
    writer: Arc<StockWriter>,
}

/// Runs the activity's critical section.
#[derive(Debug)]
struct StockWriter {
    activity: Arc<Activity>,
    store: Store,
    strategy: Arc<dyn Strategy>,
    last_read: Arc<LastRead>,
    queue_wait: Duration,
    gate_client: Option<Arc<GateClient>>,
}

impl OpenSale {
    pub fn new(
        activity: Activity,
        store: &Store,
        servers: &Servers,
        options: QueueOptions,
    ) -> Result<Self, Refusal> {
        let activity = Arc::new(activity);
        let store = store.isolated(Workload::Stock(activity.id));
        let limits = Arc::new(Limits::default());
        let gate_client = open_gate(&activity, &store, servers, options)?;
        let precheck = Precheck::new(
            &activity,
            store.clone(),
            gate_client.clone(),
            Arc::clone(&limits),
        );

        let writer = Arc::new(StockWriter {
            activity: Arc::clone(&activity),
            store: store.clone(),
            strategy: activity.strategy.open(servers)?,
            last_read: Arc::clone(precheck.last_read()),
            queue_wait: options.queue_wait(),
            gate_client: gate_client.clone(),
        });
        let bookings = match activity.lock_scope() {
            LockScope::Activity => {
                BookingQueues::One(Arc::new(Arc::clone(&writer).start_booking()))
            }
            LockScope::Sku => BookingQueues::PerLockSet(Batchers::default()),
        };
        let deductions =
            (activity.deduct == Deduct::OnPayment).then(|| Arc::clone(&writer).start_deducting());

        Ok(Self {
            rate_limiter: RateLimiter::new(&activity, servers.redis.as_ref()),
            activity,
            store,
            limits,
            precheck,
            gate_client,
            deductions,
            bookings,
            orphan_recovery: tokio::sync::Mutex::default(),
            books: SharedRead::default(),
            checked_books: SharedRead::default(),
            writer,
        })
    }

    /// Returns the queue that books `order`.
    pub fn bookings(&self, order: &NewOrder) -> Arc<BookingQueue> {
        match &self.bookings {
            BookingQueues::One(queue) => Arc::clone(queue),
            BookingQueues::PerLockSet(queues) => {
                let skus = order.lines.iter().map(|line| line.sku.clone()).collect();
                queues.get_or_start(skus, || Arc::clone(&self.writer).start_booking())
            }
        }
    }

    /// Returns the stock reservations in Redis, if the strategy uses them.
    pub fn gate(&self) -> Option<&Gate> {
        self.gate_client.as_ref().map(|client| &client.gate)
    }

    /// Runs the critical section. Not cancel safe: dropping the future during COMMIT would release
    /// the lock too early.
    pub async fn apply(&self, change: &Change<'_>) -> Applied {
        self.writer.apply(change).await
    }

    /// Does the same as [`Self::apply`] through another handle to the database.
    pub async fn apply_on(&self, store: &Store, change: &Change<'_>) -> Applied {
        self.writer
            .strategy
            .apply(store, &self.activity, change)
            .await
    }

    /// Returns the queue, if the activity has async booking.
    pub fn backlog(&self) -> Option<&Arc<Backlog>> {
        self.gate_client.as_ref()?.backlog.as_ref()
    }

    /// Returns the order if Redis holds a reservation for it.
    pub async fn accepted(&self, id: OrderId) -> Result<Option<Order>, Refusal> {
        let Some(gate) = self.gate() else {
            return Ok(None);
        };
        let hold = gate.hold(id).await?;
        Ok(hold.map(|hold| {
            hold.order
                .into_order(OrderState::Accepted, hold.admitted_at)
        }))
    }
}

fn open_gate(
    activity: &Activity,
    store: &Store,
    servers: &Servers,
    options: QueueOptions,
) -> Result<Option<Arc<GateClient>>, Refusal> {
    let Some(strategy) = activity.gate_strategy() else {
        return Ok(None);
    };
    let method = strategy.gate_method().ok_or(Refusal::Internal)?;
    let gate = Gate::new(activity.id, servers.redis(strategy)?);
    let backlog = (activity.booking == Booking::Async)
        .then(|| Arc::new(Backlog::new(Queue::of(&gate), store.clone(), options)));
    let client = GateClient::new(gate, backlog, method, store.clone());
    Ok(Some(Arc::new(client)))
}

impl StockWriter {
    async fn apply(&self, change: &Change<'_>) -> Applied {
        self.strategy
            .apply(&self.store, &self.activity, change)
            .await
    }

    fn start_booking(self: Arc<Self>) -> BookingQueue {
        // Each worker has one batch in progress and one ready.
        let slots_min = 2 * UNBATCHED_WORKERS.max(self.workers() * self.batch_size());
        let wait_max = self.queue_wait;
        let batcher =
            Batcher::taking_turns("booking", self.batch_size(), self.workers(), move || {
                let writer = Arc::clone(&self);
                async move {
                    let store = writer.wait_for_turn().await;
                    move |purchases| Arc::clone(&writer).book_batch(store.clone(), purchases)
                }
            });
        BookingQueue::new(batcher, slots_min, wait_max)
    }

    /// Returns the handle through which the next batch is booked.
    async fn wait_for_turn(&self) -> Store {
        match self.activity.strategy.spec().family {
            // Nobody may hold a connection while waiting for a distributed lock.
            Family::Lock | Family::Control => self.store.clone(),
            Family::Database | Family::Gate => self.store.wait_for_turn().await,
        }
    }

    fn start_deducting(self: Arc<Self>) -> Deductions {
        Batcher::new(
            "payment",
            self.batch_size(),
            self.workers(),
            move |payments| Arc::clone(&self).pay_batch(payments),
        )
    }

    fn batch_size(&self) -> usize {
        usize::try_from(self.activity.batch_max).unwrap_or(1).max(1)
    }

    fn workers(&self) -> usize {
        if self.batch_size() > 1 {
            BATCHED_WORKERS
        } else {
            UNBATCHED_WORKERS
        }
    }

    async fn pay_batch(self: Arc<Self>, payments: Vec<(Order, Payment)>) -> Applied {
        let decided = self.apply(&Change::Pay(&payments)).await?;
        let closed = decided.iter().flatten().filter(|order| !order.is_live());
        metrics::counter!("flashlock_orders_closed_total", "reason" => SOLD_OUT_REASON)
            .increment(closed.count() as u64);
        Ok(decided)
    }

    async fn book_batch(self: Arc<Self>, store: Store, purchases: Vec<Purchase>) -> Applied {
        let deadline = purchases.iter().map(|purchase| purchase.deadline).min();
        let orders = Vec::from_iter(purchases.into_iter().map(|purchase| purchase.order));
        // After the sell-out, queued purchases share a fresh pre-check instead of each taking the lock.
        if orders.iter().all(|order| self.last_read.rules_out(order)) {
            return Ok(vec![None; orders.len()]);
        }

        let store = store.with_deadline(deadline);
        let change = Change::Book(&orders);
        let booked = match self.strategy.apply(&store, &self.activity, &change).await {
            // These refusals do not apply to replays in the batch, so each purchase is checked on
            // its own.
            Err(Refusal::Conflict | Refusal::ActivityPaused) => vec![None; orders.len()],
            Err(refusal) if refusal.is_final() => vec![None; orders.len()],
            applied => applied?,
        };
        if let Some(client) = &self.gate_client {
            client.gate.booked(booked.iter().flatten());
        }
        Ok(booked)
    }
}
