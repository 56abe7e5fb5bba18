//! A sale as this process takes part in it: its terms, what it is sold through, and where its purchases queue.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::time::timeout;

use super::batch::Batcher;
use super::limit::Limits;
use super::look::{Finding, Looker};
use crate::domain::activity::{Activity, Sku};
use crate::domain::error::Refusal;
use crate::domain::order::{Change, NewOrder, Order};
use crate::service::config::Servers;
use crate::service::gate::{self, Admission, Admit, Gate};
use crate::service::store::{Stock, Store, Workload};
use crate::service::strategy::Strategy;

/// Purchases that share one look, or one call of the gate.
const SHARED_MAX: usize = 512;
/// A look that found the sale open is trusted for so long.
const TRUST: Duration = Duration::from_secs(1);
/// A gate that does not answer so soon is left out for a while: the database sells alone.
const GATE_WAIT: Duration = Duration::from_millis(100);
const GATE_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct OpenSale {
    pub activity: Arc<Activity>,
    pub store: Store,
    pub strategy: Arc<dyn Strategy>,
    pub gate: Option<Gate>,
    bookings: Batcher<Arc<NewOrder>, Option<Order>>,
    /// Answers, too, whether the gate held the purchase before the database was read.
    looks: Batcher<Arc<NewOrder>, (Finding, bool)>,
    admissions: Option<Batcher<Arc<NewOrder>, Admission>>,
    pub limits: Arc<Limits>,
    /// Until when purchases may be tried without a look.
    trusted_until: Arc<Deadline>,
    gate_away_until: Arc<Deadline>,
    /// The expiry job skips the activity until then, after a failure.
    pub expiry_backoff: Deadline,
    /// Held while this process books what others have left behind.
    pub orphans: tokio::sync::Mutex<()>,
}

/// A moment that is moved on, or back.
#[derive(Debug)]
pub struct Deadline(Mutex<Instant>);

impl OpenSale {
    pub fn new(activity: Activity, store: &Store, servers: &Servers) -> Result<Self, Refusal> {
        let activity = Arc::new(activity);
        let store = &store.isolated(Workload::Stock(activity.id));
        let strategy = activity.strategy.open(servers)?;
        let admit = activity.strategy.admit();
        let gate = match admit {
            Some(_) => Some(Gate::new(activity.id, servers.redis(activity.strategy)?)),
            None => None,
        };
        // Two at once: one inserts while the other commits.
        let (size, calls) = match usize::try_from(activity.batch_max) {
            Ok(size @ 2..) => (size, 2),
            Ok(_) | Err(_) => (1, 16),
        };
        let through = (
            Arc::clone(&activity),
            store.clone(),
            Arc::clone(&strategy),
            gate.clone(),
        );
        let bookings = Batcher::new("booking", size, calls, move |orders| {
            book(through.clone(), orders)
        });

        let (limits, trusted_until) = (Arc::new(Limits::default()), Arc::new(Deadline::past()));
        let looker = Arc::new(tokio::sync::Mutex::new(Looker::new(activity.id)));
        let gate_away_until = Arc::new(Deadline::past());
        let through = (
            store.clone(),
            Arc::clone(&limits),
            Arc::clone(&trusted_until),
        );
        let holds = (gate.clone(), Arc::clone(&gate_away_until));
        let looks = Batcher::new("look", SHARED_MAX, 1, move |orders: Vec<_>| {
            let (looker, (store, limits, trusted_until)) = (Arc::clone(&looker), through.clone());
            let (gate, gate_away_until) = holds.clone();
            async move {
                let mut held = Vec::new();
                // Before the database is read: what is not held any more is found there.
                if let Some(gate) = gate.filter(|_| gate_away_until.is_over()) {
                    match timeout(GATE_WAIT, gate.are_held(&orders)).await {
                        Ok(Ok(answers)) => held = answers,
                        Ok(Err(_)) | Err(_) => gate_away_until.set(GATE_PAUSE),
                    }
                }
                let (stock, findings) = looker.lock().await.look_up(&store, &orders).await?;
                limits.resize(&stock);
                trusted_until.set(trust(&stock));
                Ok(findings
                    .into_iter()
                    .zip(held.into_iter().chain(std::iter::repeat(false)))
                    .collect())
            }
        });
        let admissions = admit.zip(gate.clone()).map(|(admit, gate)| {
            let store = store.clone();
            Batcher::new("admission", SHARED_MAX, 2, move |orders: Vec<_>| {
                let (gate, store) = (gate.clone(), store.clone());
                async move { ask_gate(admit, &gate, &store, &orders).await }
            })
        });
        Ok(Self {
            activity,
            store: store.clone(),
            strategy,
            gate,
            bookings,
            looks,
            admissions,
            limits,
            trusted_until,
            gate_away_until,
            expiry_backoff: Deadline::past(),
            orphans: tokio::sync::Mutex::default(),
        })
    }

    /// What can be said without asking a server.
    pub fn check(&self, order: &NewOrder) -> Result<(), Refusal> {
        let is_sold = |sku: &Sku| self.activity.skus.iter().any(|line| line.sku == *sku);
        if let Some(line) = order.lines.iter().find(|line| !is_sold(&line.sku)) {
            return Err(Refusal::invalid(format!(
                "lines: this activity does not sell {}",
                line.sku
            )));
        }
        let max = self.activity.units_per_user_max;
        if order.units() > max {
            return Err(Refusal::invalid(format!(
                "lines: the total quantity must not exceed units_per_user_max ({max})"
            )));
        }
        if self.activity.limits {
            self.limits.check_user(&order.user)
        } else {
            Ok(())
        }
    }

    /// Whether a look has found it open within the last second. While it refuses, a look costs less than a try.
    pub fn is_trusted(&self) -> bool {
        !self.trusted_until.is_over()
    }

    pub async fn look_up(&self, order: &Arc<NewOrder>) -> Finding {
        self.look(order).await?.0
    }

    /// The same before a purchase is tried. One that the gate holds since an earlier request has to come to its end:
    /// refused now, it could still be booked when units come back.
    pub async fn look_first(&self, order: &Arc<NewOrder>) -> Finding {
        match self.look(order).await? {
            (Err(Refusal::SoldOut { .. }), true) => Ok(None),
            (found, _) => found,
        }
    }

    async fn look(&self, order: &Arc<NewOrder>) -> Result<(Finding, bool), Refusal> {
        let found = self.looks.submit(Arc::clone(order)).await?;
        if found.0.is_err() {
            self.trusted_until.set(Duration::ZERO);
        }
        Ok(found)
    }

    /// `Unknown` where there is no gate, and while it is away: the database sells alone.
    pub async fn admit(&self, order: &Arc<NewOrder>) -> Admission {
        let Some(gate) = self
            .admissions
            .as_ref()
            .filter(|_| self.gate_away_until.is_over())
        else {
            return Admission::Unknown;
        };
        let admission = timeout(GATE_WAIT, gate.submit(Arc::clone(order))).await;
        admission.ok().and_then(Result::ok).unwrap_or_else(|| {
            self.gate_away_until.set(GATE_PAUSE);
            Admission::Unknown
        })
    }

    /// In a task of its own at the callers: who leaves during COMMIT must not let go of a lock while it is on its way.
    pub async fn apply(&self, change: &Change<'_>) -> Result<Vec<Option<Order>>, Refusal> {
        self.strategy
            .apply(&self.store, &self.activity, change)
            .await
    }

    /// `None`: it was not written; look why.
    pub async fn try_to_book(&self, order: &Arc<NewOrder>) -> Result<Option<Order>, Refusal> {
        self.bookings.submit(Arc::clone(order)).await
    }
}

/// One critical section for all.
async fn book(
    (activity, store, strategy, gate): (Arc<Activity>, Store, Arc<dyn Strategy>, Option<Gate>),
    orders: Vec<Arc<NewOrder>>,
) -> Result<Vec<Option<Order>>, Refusal> {
    let booked = match strategy
        .apply(&store, &activity, &Change::Book(&orders))
        .await
    {
        // One of them may have an order already: each is looked at.
        Err(refusal) if refusal.is_final() => return Ok(vec![None; orders.len()]),
        Err(Refusal::Conflict | Refusal::ActivityPaused) => return Ok(vec![None; orders.len()]),
        applied => applied?,
    };
    if let Some(gate) = gate {
        gate.booked(booked.iter().flatten());
    }
    Ok(booked)
}

/// Heals the gate first if Redis has restarted, and all others of its share with it.
async fn ask_gate(
    admit: &dyn Admit,
    gate: &Gate,
    store: &Store,
    orders: &[Arc<NewOrder>],
) -> Result<Vec<Admission>, Refusal> {
    let begun = Instant::now();
    if let Some(admissions) = admit.admit(gate, orders).await? {
        return Ok(admissions);
    }
    let watched = store.watched().await?;
    let share = watched
        .iter()
        .filter(|w| w.strategy.has_gate() && gate::share(w.id) == gate::share(gate.activity));
    let gates: Vec<Gate> = share.map(|watched| gate.of(watched.id)).collect();
    gate::heal_share(store, &gates).await?;
    // Those who have waited for longer buy from the database by now.
    let admissions = if begun.elapsed() < GATE_WAIT {
        admit.admit(gate, orders).await?
    } else {
        None
    };
    Ok(admissions.unwrap_or_else(|| vec![Admission::Unknown; orders.len()]))
}

/// How long purchases may be tried after this look.
fn trust(stock: &Stock) -> Duration {
    let has_units = stock.skus.values().any(|units| units.left > 0);
    if !has_units || stock.check_open().is_err() {
        return Duration::ZERO;
    }
    let rest = Duration::try_from(stock.closes_at.duration_since(stock.now)).unwrap_or_default();
    TRUST.min(rest.saturating_sub(TRUST))
}

// === impl Deadline ===

impl Deadline {
    fn past() -> Self {
        Self(Mutex::new(Instant::now()))
    }

    pub fn set(&self, from_now: Duration) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now() + from_now;
    }

    pub fn is_over(&self) -> bool {
        Instant::now() >= *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
