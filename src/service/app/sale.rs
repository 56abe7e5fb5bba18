//! The state that one process keeps for an activity: its settings, its checkout and its strategy.

mod cache;
mod unservable;
mod writer;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::Duration;

pub(super) use self::unservable::Unservable;
use self::writer::StockWriter;
use super::App;
use super::checkout::{Checkout, Path};
use super::deduplicate::{Database, Precheck};
use super::options::QueueOptions;
use super::outdated::Outdated;
use super::payments::Deductions;
use super::queue::Queue;
use super::rate_limit::RateLimiter;
use super::reads::shared::SharedRead;
use super::reserve::Reserver;
use super::reserve::backlog::Backlog;
use super::reserve::gate_client::GateClient;
use crate::domain::activity::{Activity, Booking, Deduct};
use crate::domain::error::Refusal;
use crate::domain::order::{Change, NewOrder, Order, OrderId};
use crate::domain::outcome::PurchaseOutcome;
use crate::gate::{Gate, OrderStream, shard};
use crate::metric;
use crate::store::{Book, Session, Store};
use crate::strategy::{Applied, Servers, Substitute};
use crate::tally::Recorder;

#[derive(Debug)]
pub(super) struct OpenSale {
    pub activity: Arc<Activity>,
    pub store: Store,
    pub checkout: Arc<Checkout>,
    /// What decides the purchases instead, in a process of the harness.
    pub substitute: Option<Arc<dyn Substitute>>,
    pub gate_client: Option<Arc<GateClient>>,
    /// Present with `deduct: on-payment`.
    pub deductions: Option<Deductions>,
    /// Held while this process books reservations that other processes have abandoned.
    pub orphan_recovery: tokio::sync::Mutex<()>,
    /// The sums of the orders that operators request, to read them and to correct the stock.
    pub books: SharedRead<Vec<Book>>,
    pub checked_books: SharedRead<Vec<Book>>,
    writer: Arc<StockWriter>,
    /// The checks of the cache since the sale has ended and was last used.
    idle_checks: AtomicU8,
}

impl OpenSale {
    pub(crate) fn new(activity: Arc<Activity>, app: &App) -> Result<Self, Refusal> {
        let App { store, servers, .. } = app;
        let recorder = app.recorders.of(&activity);
        let gate_client = open_gate(&activity, store, servers, app.queue_options, &recorder)?;
        let writer = Arc::new(StockWriter {
            activity: Arc::clone(&activity),
            store: store.clone(),
            strategy: activity.strategy.open(servers)?,
            gate: gate_client.as_ref().map(|client| client.gate.clone()),
            recorder,
            outdated: Outdated::default(),
            lacks_lock: AtomicBool::new(false),
        });
        let deductions =
            (activity.deduct == Deduct::OnPayment).then(|| Arc::clone(&writer).start_deducting());
        let substitute = servers.instruments.substitute.clone();

        Ok(Self {
            checkout: Arc::new(open_checkout(app, &writer, gate_client.clone())),
            substitute: substitute.filter(|substitute| substitute.replaces(activity.id)),
            activity,
            store: store.clone(),
            gate_client,
            deductions,
            orphan_recovery: tokio::sync::Mutex::default(),
            books: SharedRead::default(),
            checked_books: SharedRead::default(),
            writer,
            idle_checks: AtomicU8::new(0),
        })
    }

    /// Returns whether the settings are known to have changed, so that the sale has to be loaded again.
    pub(crate) fn is_outdated(&self) -> bool {
        self.writer.outdated.is_set()
    }

    pub(crate) fn mark_outdated(&self) {
        self.writer.outdated.set();
    }

    /// Returns whether the last critical section has not received its lock.
    pub(crate) fn lacks_lock(&self) -> bool {
        self.writer.lacks_lock.load(Ordering::Relaxed)
    }

    pub(crate) fn count_response(&self, outcome: PurchaseOutcome, latency: Duration) {
        self.writer.recorder.count_response(outcome, latency);
        metric::count_purchase(self.activity.strategy, outcome, latency);
    }

    /// Returns the stock reservations in Redis, if the strategy uses them.
    pub(crate) fn gate(&self) -> Option<&Gate> {
        self.gate_client.as_ref().map(|client| &client.gate)
    }

    /// Runs the critical section. Not cancel safe: dropping the future during COMMIT would release
    /// the lock too early. After a `Conflict`, the caller must get the sale again, because it may be outdated.
    pub(crate) async fn apply(&self, change: &Change<'_>) -> Applied {
        self.writer.apply(change).await
    }

    /// Like [`Self::apply`], but books `orders` in `session`.
    pub(crate) async fn book_in(&self, session: &Session<'_>, orders: &[Arc<NewOrder>]) -> Applied {
        self.writer.book_in(session, orders).await
    }

    /// Returns the queue, if the activity has async booking.
    pub(crate) fn backlog(&self) -> Option<&Arc<Backlog>> {
        self.gate_client.as_ref()?.backlog.as_ref()
    }

    /// Returns the order if Redis holds a reservation for it.
    pub(crate) async fn accepted(&self, id: OrderId) -> Result<Option<Order>, Refusal> {
        match &self.gate_client {
            Some(gate) => Ok(gate.accepted(id).await?),
            None => Ok(None),
        }
    }
}

fn open_checkout(app: &App, writer: &Arc<StockWriter>, gate: Option<Arc<GateClient>>) -> Checkout {
    let activity = &writer.activity;
    let database: Arc<dyn Database> = Arc::new(app.store.clone());
    let backlog = gate.as_ref().and_then(|gate| gate.backlog.clone());
    let reserver = gate.clone().map(|gate| gate as Arc<dyn Reserver>);
    let precheck = Precheck::new(
        activity,
        Arc::clone(&database),
        reserver,
        backlog.clone(),
        writer.outdated.clone(),
    );
    let queue = Queue::new(
        activity,
        app.queue_options.queue_wait(),
        Arc::clone(precheck.last_read()),
        database,
        Arc::<StockWriter>::clone(writer),
        app.tasks.clone(),
    );
    Checkout {
        activity: Arc::clone(activity),
        rate_limiter: RateLimiter::new(activity, app.servers.redis.as_ref()),
        precheck,
        replays: Arc::clone(&app.replays),
        queue: Arc::new(queue),
        path: match (gate, backlog) {
            (None, _) => Path::Direct,
            (Some(gate), None) => Path::Gated(gate),
            (Some(gate), Some(backlog)) => Path::Queued(gate, backlog),
        },
        tasks: app.tasks.clone(),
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
            OrderStream::of(&gate),
            replicas,
            store.clone(),
            options,
        ))
    });
    let client = GateClient::new(gate, backlog, method, store.clone(), recorder.clone());
    Ok(Some(Arc::new(client)))
}
