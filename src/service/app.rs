//! What the service does: a file for each thing.

mod batch;
mod change;
mod close;
mod events;
mod jobs;
mod limit;
mod look;
mod open_sale;
mod purchase;
mod reconcile;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::{Duration, Instant};

use jiff::{SignedDuration, Timestamp};
use tokio_util::task::TaskTracker;
use uuid::Uuid;

use crate::domain::activity::{Activity, ActivityState, UserId};
use crate::domain::error::Refusal;
use crate::domain::order::{Order, OrderId, OrderState};
use crate::service::config::Servers;
use crate::service::gate;
pub use crate::service::sink::Receiver;
use crate::service::store::{Payment, PaymentOutcome, Store, Watched};
use crate::service::strategy::check_control;
pub(crate) use change::ChangeRequest;
pub use jobs::start as start_jobs;
use open_sale::OpenSale;
pub use purchase::Outcome;
pub use reconcile::Reconciliation;

/// How long a sale is kept ready after its end, for buyers who come late.
const KEEP_OPEN: SignedDuration = SignedDuration::from_hours(1);
/// Without an answer for so long, the service says that it is not ready.
const DATABASE_AWAY: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub struct App {
    pub store: Store,
    pub servers: Servers,
    /// Where events go.
    pub receiver: Option<Receiver>,
    /// What has ended longer ago is deleted.
    pub retention: Duration,
    /// Purchases go on though their buyers leave.
    pub tasks: TaskTracker,
    relay: Option<tokio::sync::Mutex<events::Relay>>,
    open_sales: RwLock<HashMap<Uuid, Arc<OpenSale>>>,
    /// When the database has answered a job last.
    database_seen_at: Mutex<Instant>,
    /// What an operator should see to, by activity.
    alarms: Mutex<BTreeMap<Uuid, String>>,
    /// How activities stood when their stock was last compared with their orders (`None`: that failed), and until when
    /// that is not done again.
    checked: Mutex<HashMap<Uuid, (Option<Watched>, Instant)>>,
    /// How often gates were healed.
    healings: AtomicUsize,
}

impl App {
    pub fn new(
        store: Store,
        servers: Servers,
        receiver: Option<Receiver>,
        retention: Duration,
    ) -> Self {
        Self {
            store,
            servers,
            receiver,
            retention,
            tasks: TaskTracker::new(),
            open_sales: RwLock::default(),
            database_seen_at: Mutex::new(Instant::now()),
            alarms: Mutex::default(),
            checked: Mutex::default(),
            healings: AtomicUsize::default(),
            relay: None,
        }
        .with_relay(&[])
    }

    pub async fn create_activity(&self, activity: Activity) -> Result<Activity, Refusal> {
        let activity = activity.complete()?;
        if activity.is_control() {
            check_control(&self.servers)?;
        }
        activity.strategy.open(&self.servers)?;
        self.store.create_activity(&activity).await?;
        Ok(activity)
    }

    /// Pauses a sale, lets it go on, or closes it for good.
    pub async fn set_state(&self, id: Uuid, state: ActivityState) -> Result<(), Refusal> {
        let (activity, _) = self.store.activity(id).await?;
        if !self.store.set_state(id, state).await? {
            return Err(Refusal::ActivityEnded {
                closes_at: activity.closes_at,
            });
        }
        self.tell_gate(&*self.sale(id).await?).await;
        Ok(())
    }

    /// Moves the end of a sale. `false`: it is over, or closed.
    pub async fn set_closes_at(&self, id: Uuid, closes_at: Timestamp) -> Result<bool, Refusal> {
        let is_moved = self.store.set_closes_at(id, closes_at).await?;
        if is_moved {
            self.tell_gate(&*self.sale(id).await?).await;
        }
        Ok(is_moved)
    }

    /// The database has changed. The gate follows; if it cannot now, a job heals it.
    async fn tell_gate(&self, sale: &OpenSale) {
        if let Some(gate) = &sale.gate
            && let Err(error) = gate::heal(&self.store, gate).await
        {
            tracing::warn!(activity = %gate.activity, %error, "the gate will follow later");
        }
    }

    /// An order as its user may see it; without a user, as an operator may.
    pub async fn order(&self, id: OrderId, user: Option<&UserId>) -> Result<Order, Refusal> {
        let order = match self.store.order(id).await? {
            Some(order) => Some(order),
            None => {
                let sale = self
                    .sale(id.activity)
                    .await
                    .map_err(|refusal| match refusal {
                        Refusal::NotFound { .. } => Refusal::OrderNotFound,
                        refusal => refusal,
                    })?;
                match sale.accepted(id).await? {
                    // It may have been booked in between.
                    None => self.store.order(id).await?,
                    accepted => accepted,
                }
            }
        };
        order
            .filter(|order| user.is_none_or(|user| *user == order.user_id))
            .ok_or(Refusal::OrderNotFound)
    }

    /// Applies a provider's transaction to an order. What the order cannot take is a refund that is due.
    pub async fn pay(
        &self,
        id: OrderId,
        user: Option<&UserId>,
        payment: &Payment,
    ) -> Result<(PaymentOutcome, Order), Refusal> {
        match self.order(id, user).await?.status {
            OrderState::Accepted => Err(Refusal::Busy),
            OrderState::PendingPayment
            | OrderState::Paid
            | OrderState::Closed
            | OrderState::Rejected => self.store.pay(id, payment).await,
        }
    }

    /// Whether the database has answered lately.
    pub fn is_ready(&self) -> bool {
        lock(&self.database_seen_at).elapsed() < DATABASE_AWAY
    }

    /// What an operator should see to.
    pub fn alarms(&self) -> BTreeMap<Uuid, String> {
        let mut alarms: BTreeMap<_, _> = self
            .store
            .unreadable_rows()
            .into_iter()
            .map(|row| (row.activity, row.message))
            .collect();
        alarms.extend(lock(&self.alarms).clone());
        alarms
    }

    /// A sale as this process takes part in it. Most of its terms never change, so they are read once.
    async fn sale(&self, id: Uuid) -> Result<Arc<OpenSale>, Refusal> {
        let known = self
            .open_sales
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(&id)
            .cloned();
        match known {
            Some(sale) => Ok(sale),
            // Boxed: it happens once, and would make the future of every purchase larger.
            None => Box::pin(self.join_sale(id)).await,
        }
    }

    async fn join_sale(&self, id: Uuid) -> Result<Arc<OpenSale>, Refusal> {
        let (activity, _) = self.store.activity(id).await?;
        let sale = Arc::new(OpenSale::new(activity, &self.store, &self.servers)?);
        let mut open_sales = self
            .open_sales
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        let late = Timestamp::now() - KEEP_OPEN;
        open_sales.retain(|_, sale| sale.activity.closes_at > late);
        Ok(Arc::clone(open_sales.entry(id).or_insert(sale)))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
