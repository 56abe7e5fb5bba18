//! The application layer: purchases, payments, changes to activities, and background jobs.
//!
//! A purchase enters at `purchase`, and `checkout` takes it through `rate_limit`, `deduplicate`, its sale's `queue`
//! and `reserve`. The later stages of a sale are `deduct` (for async booking), `outbox`, `payments`, `restock` and
//! `reconcile`. `settings` changes a sale's strategy, and `results` reports how it has performed.

mod batch;
mod checkout;
mod deduct;
mod deduplicate;
mod durability;
mod jobs;
mod options;
mod outbox;
mod outdated;
mod payments;
mod purchase;
mod queue;
mod rate_limit;
mod reads;
mod reconcile;
mod refusal;
mod rehearsal;
mod reserve;
mod restock;
mod results;
mod sale;
mod settings;
mod stalls;
mod timer;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::{Duration, Instant};

pub(crate) use jobs::start_jobs;
pub(crate) use options::QueueOptions;
pub(crate) use reads::ActivitySnapshot;
pub(crate) use reads::traffic::Traffic;
pub(crate) use reconcile::Reconciliation;
pub(crate) use reconcile::oversell::Oversold;
pub(crate) use restock::change::ChangeRequest;
pub(crate) use results::report::Performance;
use sale::OpenSale;
pub(crate) use settings::SettingsRequest;
use tokio_util::task::TaskTracker;
use uuid::Uuid;

use crate::domain::activity::{Activity, ActivityState, Booking, UserId};
use crate::domain::error::Refusal;
use crate::domain::order::{Order, OrderId, OrderState};
use crate::gate;
use crate::store::{Payment, PaymentOutcome, Store, StoreError};
use crate::strategy::Servers;

/// The service is not ready when the database has not responded for this long.
const READINESS_TIMEOUT: Duration = Duration::from_secs(5);

/// The end of the alarms about a server that a sale can do without.
const CHANGE_STRATEGY: &str = "change the activity's strategy in the console, or send \
    PATCH /v1/activities/{id} with {\"strategy\": \"db-conditional-update\"}";

/// The operations of the service, independent of HTTP.
#[derive(Debug)]
pub struct App {
    pub store: Store,
    pub servers: Servers,
    /// How long ended activities are kept. With `None`, nothing is deleted.
    pub retention: Option<Duration>,
    /// The tasks that a graceful shutdown waits for.
    pub tasks: TaskTracker,
    pub(crate) reads: reads::Reads,
    payments: payments::Payments,
    replays: Arc<deduplicate::Replays>,
    relay: Option<tokio::sync::Mutex<outbox::Relay>>,
    open_sales: RwLock<HashMap<Uuid, Arc<OpenSale>>>,
    /// When the database last passed its health check.
    database_seen_at: Mutex<Instant>,
    /// Whether the process is about to shut down, and still serves requests.
    is_draining: AtomicBool,
    stalls: stalls::Stalls,
    /// The reason why each failing gate could not be reconciled.
    gate_alarms: Mutex<BTreeMap<Uuid, String>>,
    /// The settings that can lose confirmed data, by the activity that they put at risk.
    risk_alarms: Mutex<BTreeMap<Uuid, String>>,
    sales_with_lost_orders: Mutex<Vec<Uuid>>,
    unservable: sale::Unservable,
    /// The rehearsals among the activities that the jobs maintain.
    watched_rehearsals: Mutex<HashSet<Uuid>>,
    failed_expiries: Mutex<BTreeMap<Uuid, restock::close::FailedExpiry>>,
    audits: Mutex<HashMap<Uuid, reconcile::AuditState>>,
    oversell_sums: reconcile::oversell::Sums,
    /// Counts the runs of the gate reconciliation job.
    gate_runs: AtomicUsize,
    queue_options: QueueOptions,
    /// This process's name in the queues' consumer groups, or `None` if it does not consume.
    consumer_name: Option<String>,
    /// The current activities with async booking.
    queued_sales: Mutex<Vec<Arc<OpenSale>>>,
    recorders: results::Recorders,
    result_writer: tokio::sync::Mutex<results::Writer>,
    result_readers: results::Readers,
}

impl App {
    /// Creates the service. [`start_jobs`] starts its background work.
    pub fn new(store: Store, servers: Servers, retention: Option<Duration>) -> Self {
        let relay = servers.sink.clone().map(outbox::Relay::new);
        Self {
            reads: reads::Reads::new(store.clone()),
            payments: payments::Payments::new(store.clone()),
            replays: Arc::new(deduplicate::Replays::new(Arc::new(store.clone()))),
            store,
            servers,
            retention,
            tasks: TaskTracker::new(),
            open_sales: RwLock::default(),
            database_seen_at: Mutex::new(Instant::now()),
            is_draining: AtomicBool::new(false),
            stalls: stalls::Stalls::default(),
            gate_alarms: Mutex::default(),
            risk_alarms: Mutex::default(),
            sales_with_lost_orders: Mutex::default(),
            unservable: sale::Unservable::default(),
            watched_rehearsals: Mutex::default(),
            failed_expiries: Mutex::default(),
            audits: Mutex::default(),
            oversell_sums: reconcile::oversell::Sums::default(),
            gate_runs: AtomicUsize::default(),
            queue_options: QueueOptions::default(),
            consumer_name: Some(Uuid::now_v7().to_string()),
            queued_sales: Mutex::default(),
            recorders: results::Recorders::default(),
            result_writer: tokio::sync::Mutex::default(),
            result_readers: results::Readers::default(),
            relay: relay.map(tokio::sync::Mutex::new),
        }
    }

    /// Configures the queues. Without jobs, other processes have to book accepted orders.
    pub(crate) fn with_queues(mut self, options: QueueOptions, without_jobs: bool) -> Self {
        self.queue_options = options;
        self.consumer_name.take_if(|_| without_jobs);
        self
    }

    /// Validates and stores a new activity, and returns it with its defaults filled in.
    pub async fn create_activity(&self, activity: Activity) -> Result<Activity, Refusal> {
        let activity = activity.complete()?;
        self.check_configured(&activity)?;
        self.check_durable(&activity).await?;
        self.store.create_activity(&activity).await?;
        self.evict_sale(activity.id);

        // An async activity sells only through its gate.
        if activity.booking == Booking::Async
            && let Ok(sale) = self.sale(activity.id).await
        {
            self.refresh_gate(&sale).await;
        }
        Ok(activity)
    }

    /// Pauses, resumes or permanently closes an activity.
    pub async fn set_state(&self, id: Uuid, state: ActivityState) -> Result<(), Refusal> {
        let (activity, _) = self.store.activity(id).await?;
        if !self.store.set_state(id, state).await? {
            return Err(Refusal::ActivityEnded {
                closes_at: activity.closes_at,
            });
        }
        if let Ok(sale) = self.current_sale(id).await {
            self.refresh_gate(&sale).await;
        }
        Ok(())
    }

    /// Propagates a change in the database to Redis. If this fails, the background job does it.
    async fn refresh_gate(&self, sale: &OpenSale) {
        let Some(gate) = sale.gate() else {
            return;
        };
        let refresh = async {
            gate::reconcile_one(&self.store, gate).await?;
            if let Some(backlog) = sale.backlog() {
                let closes_at = self.store.stock(gate.activity).await?.closes_at;
                backlog.queue.close_at(closes_at).await?;
            }
            Ok::<_, Refusal>(())
        };
        if let Err(error) = refresh.await {
            tracing::warn!(activity = %gate.activity, %error, "the gate will be updated later");
        }
    }

    /// Returns an order from the database or from its reservation. If `user` is given, another
    /// user's order is not found.
    pub async fn order(&self, id: OrderId, user: Option<&UserId>) -> Result<Order, Refusal> {
        let order = match self.reads.order(id).await? {
            Some(order) => Some(order),
            None => match self.accepted_order(id).await {
                // The order may have been booked between the two reads.
                Ok(None) => self.reads.order(id).await?,
                Err(Refusal::NotFound { .. }) => None,
                accepted => accepted?,
            },
        };
        order
            .filter(|order| user.is_none_or(|user| *user == order.user_id))
            .ok_or(Refusal::OrderNotFound)
    }

    /// Returns the order if Redis holds a reservation for it, even in a period that this process has not loaded.
    async fn accepted_order(&self, id: OrderId) -> Result<Option<Order>, Refusal> {
        let loaded = self.sale(id.activity).await?;
        let accepted = loaded.accepted(id).await;
        if !matches!(accepted, Ok(Some(_))) {
            let current = self.current_sale(id.activity).await?;
            if current.activity.period != loaded.activity.period {
                return current.accepted(id).await;
            }
        }
        accepted
    }

    /// Records a payment once. If the order is no longer payable, the payment becomes a due refund.
    pub async fn pay(
        &self,
        id: OrderId,
        user: Option<&UserId>,
        payment: &Payment,
    ) -> Result<(PaymentOutcome, Order), Refusal> {
        let order = self.order(id, user).await?;
        if order.status == OrderState::Accepted {
            return Err(self.why_unbooked(id).await.into());
        }
        let mut has_reloaded = false;
        // A process that cannot run an activity's strategy still takes payments that move no stock.
        while order.status == OrderState::PendingPayment
            && let Ok(sale) = self.sale(id.activity).await
            && let Some(deductions) = &sale.deductions
        {
            let paid = self
                .payments
                .pay_and_deduct(deductions, order.clone(), payment);
            match paid.await {
                Err(StoreError::Conflict) if sale.is_outdated() && !has_reloaded => {
                    has_reloaded = true
                }
                paid => return Ok(paid?),
            }
        }
        Ok(self.payments.pay(id, payment).await?)
    }

    /// Returns whether the database has responded recently.
    pub(crate) fn is_ready(&self) -> bool {
        lock(&self.database_seen_at).elapsed() < READINESS_TIMEOUT
    }

    /// Asks load balancers, through `/readyz`, to send no more requests.
    pub(crate) fn start_draining(&self) {
        self.is_draining.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Relaxed)
    }

    /// Returns the problems that need an operator's attention, by activity. Those of no single
    /// activity have the nil id.
    pub fn alarms(&self) -> BTreeMap<Uuid, String> {
        let mut alarms: BTreeMap<_, _> = self
            .store
            .unreadable_rows()
            .into_iter()
            .map(|row| (row.activity, row.message))
            .collect();
        alarms.extend(lock(&self.gate_alarms).clone());

        let stalls = self.stalls.current().into_iter().map(|stall| {
            let alarm = format!(
                "the job \"{}\" makes no progress: {}",
                stall.job, stall.cause
            );
            (stall.activity, alarm)
        });
        let database = [self.store.write_alarm(), self.store.connector().alarm()];
        let database = database.into_iter().flatten();
        let stalls = stalls.chain(database.map(|alarm| (Uuid::nil(), alarm)));
        let others = [
            self.stuck_order_alarms(),
            self.durability_alarms(),
            self.unservable_alarms(),
            self.lock_server_alarms(),
        ]
        .concat();
        for (activity, alarm) in others.into_iter().chain(stalls) {
            alarms
                .entry(activity)
                .and_modify(|earlier| *earlier = format!("{earlier}; {alarm}"))
                .or_insert(alarm);
        }
        alarms.retain(|activity, _| !self.is_rehearsal(*activity));
        alarms
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
