//! Calls the gate, which reserves stock in Redis, in batches and behind a circuit breaker. While
//! the breaker is open, the database sells alone, unless queued orders wait for its stock.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use redis::Cmd;
use tokio::time::Instant;

use super::backlog::Backlog;
use super::{Reserver, Settlement};
use crate::app::batch::Batcher;
use crate::app::timer::Timer;
use crate::domain::activity::Sku;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order, OrderId, OrderState};
use crate::gate::{self, Admission, Admit, Gate, GateError};
use crate::redis_health::REDIS_TIMEOUT;
use crate::store::{Store, StoreError};
use crate::tally::Recorder;

const BATCH_SIZE: usize = 512;
const WORKERS: usize = 2;
/// How long one command may go without a reply. This outlasts the pause of Redis for a snapshot.
const GATE_TIMEOUT: Duration = Duration::from_millis(400);
/// The same after a failure, so that a lasting outage delays few purchases.
const RETRY_TIMEOUT: Duration = Duration::from_millis(100);
/// How long the gate is bypassed after an error or a timeout.
const BYPASS_TIME: Duration = Duration::from_secs(1);
/// A shard's script stays unloaded if two reconciliations race, so one may not be enough.
const RECONCILIATIONS_MAX: u32 = 3;

#[derive(Debug)]
pub(in crate::app) struct GateClient {
    pub gate: Gate,
    /// Present with async booking.
    pub backlog: Option<Arc<Backlog>>,
    /// A result of `None` means that the gate is unavailable.
    admissions: Batcher<Arc<NewOrder>, Option<Admission>>,
    breaker: Arc<Breaker>,
}

#[derive(Debug)]
struct Breaker {
    gate: Gate,
    backlog: Option<Arc<Backlog>>,
    bypass: Timer,
    has_failed: AtomicBool,
}

struct Admitter {
    method: &'static dyn Admit,
    gate: Gate,
    backlog: Option<Arc<Backlog>>,
    store: Store,
    breaker: Arc<Breaker>,
}

impl GateClient {
    pub(crate) fn new(
        gate: Gate,
        backlog: Option<Arc<Backlog>>,
        method: &'static dyn Admit,
        store: Store,
        recorder: Recorder,
    ) -> Self {
        let breaker = Arc::new(Breaker {
            gate: gate.clone(),
            backlog: backlog.clone(),
            bypass: Timer::expired(),
            has_failed: AtomicBool::new(false),
        });
        let admitter = Arc::new(Admitter {
            method,
            gate: gate.clone(),
            backlog: backlog.clone(),
            store,
            breaker: Arc::clone(&breaker),
        });
        let admissions = Batcher::new("admission", BATCH_SIZE, WORKERS, move |orders| {
            recorder.observe(Arc::clone(&admitter).admit(orders))
        });
        Self {
            gate,
            backlog,
            admissions,
            breaker,
        }
    }

    /// Returns whether accepted orders wait to be booked. While the gate is unavailable, this is
    /// the last known state.
    pub(crate) async fn has_backlog(&self) -> Result<bool, Refusal> {
        let Some(backlog) = &self.backlog else {
            return Ok(false);
        };
        match self
            .breaker
            .call(async { Ok(backlog.depth().await?) })
            .await
        {
            Some(depth) => Ok(depth > 0),
            None => Ok(backlog.is_known().await?),
        }
    }
}

#[async_trait]
impl Reserver for GateClient {
    async fn admit(
        &self,
        order: &Arc<NewOrder>,
        deadline: Instant,
    ) -> Result<Option<Admission>, Refusal> {
        if self.breaker.is_open() {
            return Ok(None);
        }
        match self.admissions.submit_by(Arc::clone(order), deadline).await {
            Ok(admission) => Ok(admission),
            // Overload in this process says nothing about Redis.
            Err(error @ StoreError::TimedOut(_)) => Err(error.into()),
            Err(_) => Ok(None),
        }
    }

    async fn reservations(&self, orders: &[Arc<NewOrder>]) -> Vec<bool> {
        self.breaker
            .call(self.gate.are_held(orders))
            .await
            .unwrap_or_default()
    }

    async fn units_left(&self, order: &NewOrder, sku: &Sku) -> i64 {
        let line = order.lines.iter().find(|line| line.sku == *sku);
        match line.map_or(0, |line| line.quantity - 1) {
            ..=0 => 0,
            // Units may have been returned since the refusal.
            most => self
                .breaker
                .call(self.gate.count(sku))
                .await
                .map_or(0, |count| count.clamp(0, most)),
        }
    }

    async fn accepted(&self, id: OrderId) -> Result<Option<Order>, GateError> {
        let hold = self.gate.hold(id).await?;
        Ok(hold.map(|hold| {
            hold.order
                .into_order(OrderState::Accepted, hold.admitted_at)
        }))
    }

    async fn withdraw(&self, order: &NewOrder, requested_at: Instant) -> bool {
        self.gate.withdraw(order, requested_at.into_std()).await
    }

    async fn settle(&self, order: &NewOrder, settlement: Settlement<'_>) {
        settlement.apply(&self.gate, order).await;
    }
}

impl Breaker {
    fn is_open(&self) -> bool {
        self.bypass.is_pending()
    }

    /// Runs `request` unless the breaker is open, and opens it if the request fails.
    async fn call<T>(
        self: &Arc<Self>,
        request: impl Future<Output = Result<T, GateError>>,
    ) -> Option<T> {
        if self.is_open() {
            return None;
        }
        let has_failed = self.has_failed.load(Ordering::Relaxed);
        let patience = match &self.backlog {
            // A backlog rules out the bypass, so giving up early would only turn buyers away.
            Some(backlog) if backlog.was_seen() || !has_failed => REDIS_TIMEOUT,
            _ if has_failed => RETRY_TIMEOUT,
            _ => GATE_TIMEOUT,
        };
        let started = Instant::now();
        let response = gate::with_patience(patience, request).await.ok();
        self.has_failed.store(response.is_none(), Ordering::Relaxed);
        if response.is_none() {
            self.bypass.set(BYPASS_TIME);
            if started.elapsed() >= patience {
                tokio::spawn(Arc::clone(self).close_at_next_reply());
            }
        }
        response
    }

    /// Ends the bypass as soon as a Redis that was only late has caught up.
    async fn close_at_next_reply(self: Arc<Self>) {
        if self
            .gate
            .query::<()>(&Cmd::exists(&self.gate.left))
            .await
            .is_ok()
        {
            self.has_failed.store(false, Ordering::Relaxed);
            self.bypass.set(Duration::ZERO);
        }
    }
}

impl Admitter {
    async fn admit(
        self: Arc<Self>,
        orders: Vec<Arc<NewOrder>>,
    ) -> Result<Vec<Option<Admission>>, StoreError> {
        let request = async {
            match self.reconcile_and_admit(&orders).await {
                // A reconciliation has found no free connection to the database, which must not open
                // the breaker.
                Err(GateError::Store(error @ StoreError::TimedOut(_))) => Ok(Err(error)),
                admissions => admissions.map(Ok),
            }
        };
        Ok(match self.breaker.call(request).await {
            Some(admissions) => admissions?.into_iter().map(Some).collect(),
            None => vec![None; orders.len()],
        })
    }

    async fn reconcile_and_admit(
        &self,
        orders: &[Arc<NewOrder>],
    ) -> Result<Vec<Admission>, GateError> {
        for _ in 0..RECONCILIATIONS_MAX {
            match self.try_admit(orders).await? {
                None => self.reconcile_shard().await?,
                // The job would load the counts only after the first second of a spike.
                Some(admissions) if are_unknown(&admissions) => {
                    if !gate::reconcile_one(&self.store, &self.gate).await?.sells {
                        break;
                    }
                }
                Some(admissions) => return Ok(admissions),
            }
        }
        Ok(vec![Admission::Unknown; orders.len()])
    }

    async fn try_admit(
        &self,
        orders: &[Arc<NewOrder>],
    ) -> Result<Option<Vec<Admission>>, GateError> {
        let Some(backlog) = &self.backlog else {
            return Ok(self.method.admit(&self.gate, orders).await?);
        };
        match self
            .method
            .enqueue(&backlog.queue, backlog.max, orders)
            .await
        {
            Err(error) if GateError::classify(&error) == GateError::OutOfMemory => {
                Ok(Some(vec![Admission::Full; orders.len()]))
            }
            admissions => Ok(admissions?),
        }
    }

    /// After Redis has restarted or failed over, every gate in the shard may have stale counts.
    async fn reconcile_shard(&self) -> Result<(), GateError> {
        let shard: Vec<Gate> = self
            .store
            .watched_with_gate()
            .await?
            .iter()
            .filter(|other| gate::shard(other.id) == gate::shard(self.gate.activity))
            .map(|other| Gate::new(other.id, &other.key_suffix, self.gate.redis.clone()))
            .collect();
        gate::reconcile_shard(&self.store, &shard).await.map(drop)
    }
}

fn are_unknown(admissions: &[Admission]) -> bool {
    admissions
        .iter()
        .all(|admission| *admission == Admission::Unknown)
}
