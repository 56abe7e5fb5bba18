//! Calls the gate, which reserves stock in Redis, in batches and behind a circuit breaker. While
//! the breaker is open, the database sells alone.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::timeout;

use super::batch::Batcher;
use super::deadline::Deadline;
use crate::domain::error::Refusal;
use crate::domain::order::NewOrder;
use crate::service::gate::{self, Admission, Admit, Gate};
use crate::service::store::Store;

const BATCH_SIZE: usize = 512;
const WORKERS: usize = 2;
const GATE_TIMEOUT: Duration = Duration::from_millis(100);
/// How long the gate is bypassed after an error or a timeout.
const BYPASS_TIME: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct GateClient {
    pub gate: Gate,
    admissions: Batcher<Arc<NewOrder>, Admission>,
    bypass: Deadline,
}

impl GateClient {
    pub fn new(gate: Gate, method: &'static dyn Admit, store: Store) -> Self {
        let batch_gate = gate.clone();
        let admissions = Batcher::new("admission", BATCH_SIZE, WORKERS, move |orders| {
            admit_batch(method, batch_gate.clone(), store.clone(), orders)
        });
        Self {
            gate,
            admissions,
            bypass: Deadline::expired(),
        }
    }

    /// Tries to reserve the order's units. Returns `Unknown` while the gate is unavailable.
    pub async fn admit(&self, order: &Arc<NewOrder>) -> Admission {
        self.call(self.admissions.submit(Arc::clone(order)))
            .await
            .unwrap_or(Admission::Unknown)
    }

    /// Returns whether each order has a reservation, or nothing while the gate is unavailable.
    pub async fn reservations(&self, orders: &[Arc<NewOrder>]) -> Vec<bool> {
        self.call(self.gate.are_held(orders))
            .await
            .unwrap_or_default()
    }

    async fn call<T>(&self, request: impl Future<Output = Result<T, Refusal>>) -> Option<T> {
        if self.bypass.is_pending() {
            return None;
        }
        let response = timeout(GATE_TIMEOUT, request)
            .await
            .ok()
            .and_then(Result::ok);
        if response.is_none() {
            self.bypass.set(BYPASS_TIME);
        }
        response
    }
}

async fn admit_batch(
    method: &dyn Admit,
    gate: Gate,
    store: Store,
    orders: Vec<Arc<NewOrder>>,
) -> Result<Vec<Admission>, Refusal> {
    let started = Instant::now();
    if let Some(admissions) = method.admit(&gate, &orders).await? {
        return Ok(admissions);
    }

    // Redis has restarted or failed over, so every gate in this shard may have stale counts.
    let shard: Vec<Gate> = store
        .watched()
        .await?
        .iter()
        .filter(|other| other.strategy.has_gate())
        .filter(|other| gate::shard(other.id) == gate::shard(gate.activity))
        .map(|other| gate.of(other.id))
        .collect();
    gate::reconcile_shard(&store, &shard).await?;

    // After the timeout, the callers are already buying from the database.
    if started.elapsed() < GATE_TIMEOUT
        && let Some(admissions) = method.admit(&gate, &orders).await?
    {
        return Ok(admissions);
    }
    Ok(vec![Admission::Unknown; orders.len()])
}
