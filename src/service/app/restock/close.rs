//! Closes unpaid orders, on cancellation or when their payment deadline passes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::StreamExt;
use tokio::time::timeout;
use uuid::Uuid;

use crate::app::batch::run_in_parts;
use crate::app::deduct::consumer::STUCK;
use crate::app::sale::OpenSale;
use crate::app::stalls::Work;
use crate::app::{App, lock};
use crate::domain::activity::{Activity, LockScope, Sku, UserId};
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::domain::order::{Change, CloseReason, NewOrder, Order, OrderId, OrderState, Verdict};
use crate::metric;
use crate::store::{Lane, StoreError};

pub(in crate::app) const JOB: &str = "order expiry";
/// The most orders that one critical section closes, which bounds the delay for buyers.
const BATCH_SIZE: i64 = 500;
/// How many activities have their orders closed concurrently.
const CONCURRENCY: usize = 64;
/// How many SKUs of one activity have their orders closed concurrently, if each has its own lock.
const SKU_CONCURRENCY: usize = 8;
/// The job waits this long for a batch, which then continues in the background.
const BATCH_WAIT: Duration = Duration::from_secs(3);
const CANCEL_ATTEMPTS: u32 = 5;

/// The last batch of an activity's overdue orders, if this process could not close it.
#[derive(Debug)]
pub(in crate::app) struct FailedExpiry {
    orders: Vec<OrderId>,
    /// The job skips the activity until then.
    retry_at: Instant,
}

impl App {
    /// Cancels an unpaid order and returns its units. Cancelling a closed order has no effect. An
    /// accepted order that the database keeps refusing is rejected instead.
    pub async fn cancel(&self, id: OrderId, user: Option<&UserId>) -> Result<Order, Refusal> {
        for _ in 0..CANCEL_ATTEMPTS {
            let order = self.order(id, user).await?;
            match order.status {
                OrderState::Accepted => {
                    match self.sale(id.activity).await?.reject_if_stuck(&order).await {
                        Ok(false) => return Err(self.why_unbooked(id).await.into()),
                        Ok(true) | Err(Refusal::Conflict) => {}
                        Err(refusal) => return Err(refusal),
                    }
                }
                OrderState::Closed => {
                    if let Some(substitute) = &self.servers.instruments.substitute {
                        substitute.cancelled(&self.servers, &order).await?;
                    }
                    return Ok(order);
                }
                OrderState::Rejected if order.reason.as_deref() == Some(STUCK.name()) => {
                    return Ok(order);
                }
                status @ (OrderState::Paid | OrderState::Rejected) => {
                    return Err(Refusal::NotAllowedInState { status });
                }
                OrderState::PendingPayment => {
                    match self
                        .close_orders(id.activity, vec![order], CloseReason::User)
                        .await
                    {
                        Ok(_) | Err(Refusal::Conflict) => {}
                        Err(refusal) => return Err(refusal),
                    }
                }
            }
        }
        Err(BusyCause::Conflicts.into())
    }

    /// Completes the cancellation of orders that were booked although they have a tombstone. That
    /// takes a booking that was already in progress when the obstacle was removed, or an older
    /// process that does not read tombstones.
    pub(in crate::app) async fn close_orders_with_tombstones(&self) -> Result<(), Refusal> {
        for order in self.store.orders_with_tombstones().await? {
            let id = order.id;
            tracing::warn!(order = %id, status = %order.status, "a cancelled order was booked");
            if order.status == OrderState::PendingPayment {
                self.close_orders(id.activity, vec![order], CloseReason::User)
                    .await?;
            }
            self.store.delete_tombstone(id.purchase).await?;
        }
        Ok(())
    }

    /// Closes one batch of overdue orders, and returns whether more may be due.
    pub(crate) async fn close_due(&self) -> Result<bool, Refusal> {
        let skipped = self.activities_in_backoff();
        let claimed = self.store.claim_due_orders(&skipped, BATCH_SIZE).await?;
        // A full batch can come back short, because unreadable rows are left out.
        let has_more = claimed.len() as i64 > BATCH_SIZE / 2;
        let mut due: BTreeMap<Uuid, Vec<Order>> = BTreeMap::new();
        for order in claimed {
            due.entry(order.activity_id).or_default().push(order);
        }
        // An activity whose lock server is unavailable must not delay the others.
        let due = futures::stream::iter(due);
        due.for_each_concurrent(CONCURRENCY, async |(activity, orders)| {
            let result = self.expire(activity, orders).await;
            self.stalls.record(Work::For(JOB, activity), &result);
            if let Err(error) = result {
                tracing::warn!(%activity, %error, "cannot close overdue orders yet");
            }
        })
        .await;
        if !has_more {
            self.forget_resolved_failures().await?;
        }
        Ok(has_more)
    }

    /// Closes one activity's overdue orders. After a failure its further batches are skipped for a
    /// while, so that a blocked activity with a large backlog does not delay the others.
    async fn expire(&self, activity: Uuid, orders: Vec<Order>) -> Result<(), Refusal> {
        let ids = orders.iter().map(|order| order.id).collect();
        let closing = self.close_orders(activity, orders, CloseReason::Timeout);
        let result = timeout(BATCH_WAIT, closing)
            .await
            .unwrap_or(Err(Refusal::OutcomeUnknown));

        let backoff = match result {
            Ok(()) => {
                lock(&self.failed_expiries).remove(&activity);
                return Ok(());
            }
            Err(Refusal::Conflict) => Duration::ZERO,
            Err(_) => BATCH_WAIT,
        };
        let failure = FailedExpiry {
            orders: ids,
            retry_at: Instant::now() + backoff,
        };
        lock(&self.failed_expiries).insert(activity, failure);
        result
    }

    fn activities_in_backoff(&self) -> Vec<Uuid> {
        lock(&self.failed_expiries)
            .iter()
            .filter(|(_, failure)| Instant::now() < failure.retry_at)
            .map(|(activity, _)| *activity)
            .collect()
    }

    /// Stops reporting a failed batch once none of its orders awaits payment. Another process can
    /// close them, and this one may then have no later attempt that would clear the failure.
    async fn forget_resolved_failures(&self) -> Result<(), Refusal> {
        let failures: Vec<(Uuid, Vec<OrderId>)> = lock(&self.failed_expiries)
            .iter()
            .filter(|(_, failure)| Instant::now() >= failure.retry_at)
            .map(|(activity, failure)| (*activity, failure.orders.clone()))
            .collect();
        for (activity, ids) in failures {
            let orders = self.store.booked_orders(Lane::Shared, &ids).await?;
            if orders
                .iter()
                .all(|order| order.status != OrderState::PendingPayment)
            {
                lock(&self.failed_expiries).remove(&activity);
                self.stalls.forget(Work::For(JOB, activity));
            }
        }
        Ok(())
    }

    /// Runs in a spawned task, so that cancelling the caller cannot release the lock during COMMIT.
    async fn close_orders(
        &self,
        activity: Uuid,
        orders: Vec<Order>,
        reason: CloseReason,
    ) -> Result<(), Refusal> {
        let sale = self.sale(activity).await?;
        let closing = self.tasks.spawn(async move {
            let results: Vec<_> = futures::stream::iter(batches(&sale.activity, orders))
                .map(|batch| sale.close_batch(batch, reason))
                .buffer_unordered(SKU_CONCURRENCY)
                .collect()
                .await;
            results.into_iter().collect::<Result<(), StoreError>>()
        });
        Ok(closing
            .await
            .map_err(|_panicked| Refusal::OutcomeUnknown)??)
    }
}

impl OpenSale {
    /// Closes as many of the orders as it can, and returns the first error.
    async fn close_batch(&self, orders: Vec<Order>, reason: CloseReason) -> Result<(), StoreError> {
        let mut results = Vec::new();
        let attempt = |part: &[Order]| self.close_together(part.to_vec(), reason);
        run_in_parts(orders, attempt, |_, result| results.push(result)).await;
        results.into_iter().collect()
    }

    async fn close_together(
        &self,
        orders: Vec<Order>,
        reason: CloseReason,
    ) -> Result<(), StoreError> {
        let closed = self.apply(&Change::Close(&orders, reason)).await?;
        let closed: Vec<NewOrder> = closed
            .iter()
            .filter_map(Verdict::order)
            .map(Into::into)
            .collect();
        metrics::counter!(metric::ORDERS_CLOSED, "reason" => reason.to_string())
            .increment(closed.len() as u64);
        if let Some(gate) = self.gate() {
            gate.ended(&closed).await;
        }
        Ok(())
    }
}

/// Groups orders by their lock. Orders that need several locks form one batch.
fn batches(activity: &Activity, orders: Vec<Order>) -> Vec<Vec<Order>> {
    let mut batches: BTreeMap<Option<Sku>, Vec<Order>> = BTreeMap::new();
    for order in orders {
        let sku = match (activity.lock_scope(), &order.lines[..]) {
            (LockScope::Sku, [line]) => Some(line.sku.clone()),
            _ => None,
        };
        batches.entry(sku).or_default().push(order);
    }
    batches.into_values().collect()
}
