//! The state that one process keeps for an activity: its settings, its strategy and its queues.

mod cache;
mod unservable;
mod writer;

use std::sync::Arc;

pub(super) use self::unservable::Unservable;
use self::writer::{BookingLine, StockWriter};
use super::batch::Batchers;
use super::deduplicate::Precheck;
use super::limit::concurrency::Limits;
use super::limit::rate::RateLimiter;
use super::payments::Deductions;
use super::reads::shared::SharedRead;
use super::reserve::backlog::Backlog;
use super::reserve::gate_client::GateClient;
use super::waiting::options::QueueOptions;
use crate::domain::activity::{Activity, Booking, Deduct, LockScope, Sku};
use crate::domain::error::Refusal;
use crate::domain::order::{Change, NewOrder, Order, OrderId, OrderState};
use crate::gate::{Gate, Queue, shard};
use crate::store::{Book, Session, Store};
use crate::strategy::{Applied, Servers};
use crate::tally::Recorder;

#[derive(Debug)]
enum Lines {
    One(Arc<BookingLine>),
    /// Only carts with the same SKUs share a batch, so that none waits for a lock it does not need.
    PerLockSet(Batchers<Vec<Sku>, BookingLine>),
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
    pub recorder: Recorder,
    lines: Lines,
    /// Held while this process books reservations that other processes have abandoned.
    pub orphan_recovery: tokio::sync::Mutex<()>,
    /// The sums of the orders that operators request, to read them and to correct the stock.
    pub books: SharedRead<Vec<Book>>,
    pub checked_books: SharedRead<Vec<Book>>,
    writer: Arc<StockWriter>,
}

impl OpenSale {
    pub(crate) fn new(
        activity: Activity,
        store: &Store,
        servers: &Servers,
        options: QueueOptions,
        recorder: Recorder,
    ) -> Result<Self, Refusal> {
        let activity = Arc::new(activity);
        let store = store.clone();
        let limits = Arc::new(Limits::default());
        let gate_client = open_gate(&activity, &store, servers, options, &recorder)?;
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
            recorder: recorder.clone(),
        });
        let lines = match activity.lock_scope() {
            LockScope::Activity => Lines::One(Arc::new(Arc::clone(&writer).start_booking())),
            LockScope::Sku => Lines::PerLockSet(Batchers::default()),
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
            recorder,
            lines,
            orphan_recovery: tokio::sync::Mutex::default(),
            books: SharedRead::default(),
            checked_books: SharedRead::default(),
            writer,
        })
    }

    /// Returns the line that books `order`.
    pub(crate) fn line(&self, order: &NewOrder) -> Arc<BookingLine> {
        match &self.lines {
            Lines::One(line) => Arc::clone(line),
            Lines::PerLockSet(lines) => {
                let skus = order.lines.iter().map(|line| line.sku.clone()).collect();
                lines.get_or_start(skus, || Arc::clone(&self.writer).start_booking())
            }
        }
    }

    /// Returns the stock reservations in Redis, if the strategy uses them.
    pub(crate) fn gate(&self) -> Option<&Gate> {
        self.gate_client.as_ref().map(|client| &client.gate)
    }

    /// Runs the critical section. Not cancel safe: dropping the future during COMMIT would release
    /// the lock too early.
    pub(crate) async fn apply(&self, change: &Change<'_>) -> Applied {
        self.writer.apply(change).await
    }

    /// Like [`Self::apply`], but books `orders` in `session`.
    pub(crate) async fn book_in(&self, session: &Session<'_>, orders: &[Arc<NewOrder>]) -> Applied {
        self.writer.book(session, orders).await
    }

    /// Returns the queue, if the activity has async booking.
    pub(crate) fn backlog(&self) -> Option<&Arc<Backlog>> {
        self.gate_client.as_ref()?.backlog.as_ref()
    }

    /// Returns the order if Redis holds a reservation for it.
    pub(crate) async fn accepted(&self, id: OrderId) -> Result<Option<Order>, Refusal> {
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
    recorder: &Recorder,
) -> Result<Option<Arc<GateClient>>, Refusal> {
    let Some(strategy) = activity.gate_strategy() else {
        return Ok(None);
    };
    let method = strategy.gate_method().ok_or(Refusal::Internal)?;
    let gate = Gate::new(activity.id, &activity.key_suffix, servers.redis(strategy)?);
    let replicas = servers.replica_set(shard(activity.id))?;
    let backlog = (activity.booking == Booking::Async).then(|| {
        Arc::new(Backlog::new(
            Queue::of(&gate),
            replicas,
            store.clone(),
            options,
        ))
    });
    let client = GateClient::new(gate, backlog, method, store.clone(), recorder.clone());
    Ok(Some(Arc::new(client)))
}
