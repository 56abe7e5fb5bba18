//! Calls the gate, which reserves stock in Redis, in batches and behind a circuit breaker. While
//! the breaker is open, the database sells alone, unless queued orders wait for its stock.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::time::timeout;

use super::backlog::Backlog;
use super::batch::Batcher;
use super::deadline::Deadline;
use crate::domain::activity::Sku;
use crate::domain::error::Refusal;
use crate::domain::order::NewOrder;
use crate::service::gate::{self, Admission, Enqueue, Gate};
use crate::service::redis_health::REDIS_TIMEOUT;
use crate::service::store::Store;

const BATCH_SIZE: usize = 512;
const WORKERS: usize = 2;
const GATE_TIMEOUT: Duration = Duration::from_millis(100);
/// How long the gate is bypassed after an error or a timeout.
const BYPASS_TIME: Duration = Duration::from_secs(1);
/// A shard's script stays unloaded if two reconciliations race, so one may not be enough.
const RECONCILIATIONS_MAX: u32 = 3;

#[derive(Debug)]
pub(super) struct GateClient {
    pub gate: Gate,
    /// Present with async booking.
    pub backlog: Option<Arc<Backlog>>,
    admissions: Batcher<Arc<NewOrder>, Admission>,
    timeout: Duration,
    bypass: Deadline,
    has_failed: AtomicBool,
}

struct Admitter {
    method: &'static dyn Enqueue,
    gate: Gate,
    backlog: Option<Arc<Backlog>>,
    store: Store,
    timeout: Duration,
}

impl GateClient {
    pub fn new(
        gate: Gate,
        backlog: Option<Arc<Backlog>>,
        method: &'static dyn Enqueue,
        store: Store,
    ) -> Self {
        // A backlog rules out the bypass, so giving up early would only turn buyers away.
        let timeout = backlog.as_ref().map_or(GATE_TIMEOUT, |_| REDIS_TIMEOUT);
        let admitter = Arc::new(Admitter {
            method,
            gate: gate.clone(),
            backlog: backlog.clone(),
            store,
            timeout,
        });
        let admissions = Batcher::new("admission", BATCH_SIZE, WORKERS, move |orders| {
            Arc::clone(&admitter).admit(orders)
        });
        Self {
            gate,
            backlog,
            admissions,
            timeout,
            bypass: Deadline::expired(),
            has_failed: AtomicBool::new(false),
        }
    }

    /// Tries to reserve the order's units. Returns `None` while the gate is unavailable.
    pub async fn admit(&self, order: &Arc<NewOrder>) -> Option<Admission> {
        let admission = async {
            match self.admissions.submit(Arc::clone(order)).await {
                // Overload in this process says nothing about Redis.
                Err(Refusal::Busy) if self.backlog.is_some() => Ok(Admission::Full),
                result => result,
            }
        };
        self.call(admission).await
    }

    /// Returns whether each order has a reservation, or nothing while the gate is unavailable.
    pub async fn reservations(&self, orders: &[Arc<NewOrder>]) -> Vec<bool> {
        self.call(self.gate.are_held(orders))
            .await
            .unwrap_or_default()
    }

    /// Returns the unreserved units of a SKU that were too few for `order`, or 0 if they are unknown.
    pub async fn units_left(&self, order: &NewOrder, sku: &Sku) -> i64 {
        let line = order.lines.iter().find(|line| line.sku == *sku);
        match line.map_or(0, |line| line.quantity - 1) {
            ..=0 => 0,
            // Units may have been returned since the refusal.
            most => self
                .call(self.gate.count(sku))
                .await
                .map_or(0, |count| count.clamp(0, most)),
        }
    }

    /// Returns whether accepted orders wait to be booked. While the gate is unavailable, this is
    /// the last known state.
    pub async fn has_backlog(&self) -> Result<bool, Refusal> {
        let Some(backlog) = &self.backlog else {
            return Ok(false);
        };
        match self.call(async { Ok(backlog.depth().await?) }).await {
            Some(depth) => Ok(depth > 0),
            None => backlog.is_known().await,
        }
    }

    async fn call<T>(&self, request: impl Future<Output = Result<T, Refusal>>) -> Option<T> {
        if self.bypass.is_pending() {
            return None;
        }
        let can_bypass = self
            .backlog
            .as_ref()
            .is_none_or(|backlog| !backlog.was_seen());
        let limit = if can_bypass && self.has_failed.load(Ordering::Relaxed) {
            GATE_TIMEOUT
        } else {
            self.timeout
        };
        let response = timeout(limit, request).await.ok().and_then(Result::ok);
        self.has_failed.store(response.is_none(), Ordering::Relaxed);
        if response.is_none() {
            self.bypass.set(BYPASS_TIME);
        }
        response
    }
}

impl Admitter {
    async fn admit(self: Arc<Self>, orders: Vec<Arc<NewOrder>>) -> Result<Vec<Admission>, Refusal> {
        let started = Instant::now();
        for _ in 0..RECONCILIATIONS_MAX {
            match self.try_admit(&orders).await? {
                None => self.reconcile_shard().await?,
                // An async activity cannot sell without its counts, so it does not wait for the job.
                Some(admissions) if self.backlog.is_some() && are_unknown(&admissions) => {
                    if !gate::reconcile_one(&self.store, &self.gate).await?.sells {
                        break;
                    }
                }
                Some(admissions) => return Ok(admissions),
            }
            // After the timeout, the callers are already buying from the database.
            if started.elapsed() >= self.timeout {
                break;
            }
        }
        Ok(vec![Admission::Unknown; orders.len()])
    }

    async fn try_admit(&self, orders: &[Arc<NewOrder>]) -> Result<Option<Vec<Admission>>, Refusal> {
        let Some(backlog) = &self.backlog else {
            return Ok(self.method.admit(&self.gate, orders).await?);
        };
        match self
            .method
            .enqueue(&backlog.queue, backlog.max, orders)
            .await
        {
            Err(error) if gate::is_out_of_memory(&error) => {
                Ok(Some(vec![Admission::Full; orders.len()]))
            }
            admissions => Ok(admissions?),
        }
    }

    /// After Redis has restarted or failed over, every gate in the shard may have stale counts.
    async fn reconcile_shard(&self) -> Result<(), Refusal> {
        let shard: Vec<Gate> = self
            .store
            .watched_with_gate()
            .await?
            .iter()
            .filter(|other| gate::shard(other.id) == gate::shard(self.gate.activity))
            .map(|other| self.gate.of(other.id))
            .collect();
        gate::reconcile_shard(&self.store, &shard).await.map(drop)
    }
}

fn are_unknown(admissions: &[Admission]) -> bool {
    admissions
        .iter()
        .all(|admission| *admission == Admission::Unknown)
}
