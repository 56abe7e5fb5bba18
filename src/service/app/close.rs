//! Closing orders that are not paid: by their buyer, or because their time is over.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use tokio::time::timeout;
use uuid::Uuid;

use super::App;
use crate::domain::activity::UserId;
use crate::domain::error::Refusal;
use crate::domain::order::{Change, CloseReason, NewOrder, Order, OrderId, OrderState};

/// Orders closed in one critical section: few enough not to keep buyers waiting.
const BATCH: i64 = 500;
/// Activities whose orders are closed at once.
const AT_ONCE: usize = 64;
/// Longer than that takes while the lock is free. What waits for longer does so on its own.
const BATCH_WAIT: Duration = Duration::from_secs(3);

impl App {
    /// Closes an order for its buyer and gives its units back. A repeat answers the same.
    pub async fn cancel(&self, id: OrderId, user: Option<&UserId>) -> Result<Order, Refusal> {
        for _ in 0..3 {
            let order = self.order(id, user).await?;
            match order.status {
                OrderState::Accepted => return Err(Refusal::Busy),
                OrderState::Closed => return Ok(order),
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
        Err(Refusal::Busy)
    }

    /// Closes a batch of overdue orders. `true`: there may be more.
    pub async fn close_due(&self) -> Result<bool, Refusal> {
        let claimed = self.store.claim_due_orders(BATCH).await?;
        // A full batch can come back short, because unreadable rows are left out.
        let has_more = claimed.len() as i64 > BATCH / 2;
        let mut due: BTreeMap<Uuid, Vec<Order>> = BTreeMap::new();
        for order in claimed {
            due.entry(order.activity_id).or_default().push(order);
        }
        // One activity whose server is away must not keep the others waiting.
        let due = futures::stream::iter(due);
        due.for_each_concurrent(AT_ONCE, async |(activity, orders)| {
            if let Err(error) = self.expire(activity, orders).await {
                tracing::warn!(%activity, %error, "cannot close overdue orders; trying again in 10 s");
            }
        })
        .await;
        Ok(has_more)
    }

    /// Closes one activity's overdue orders. After a failure its further batches are skipped for a while, so that a
    /// blocked activity with a large backlog does not delay the others.
    async fn expire(&self, activity: Uuid, orders: Vec<Order>) -> Result<(), Refusal> {
        let sale = self.sale(activity).await?;
        if !sale.expiry_backoff.is_over() {
            return Err(Refusal::Busy);
        }
        let closed = timeout(
            BATCH_WAIT,
            self.close_orders(activity, orders, CloseReason::Timeout),
        )
        .await;
        closed
            .unwrap_or(Err(Refusal::OutcomeUnknown))
            .inspect_err(|_| sale.expiry_backoff.set(BATCH_WAIT))
    }

    /// In a task of its own: who leaves during COMMIT must not let go of a lock while it is on its way.
    async fn close_orders(
        &self,
        activity: Uuid,
        orders: Vec<Order>,
        why: CloseReason,
    ) -> Result<(), Refusal> {
        let sale = self.sale(activity).await?;
        let closing = self.tasks.spawn(async move {
            let closed = sale.apply(&Change::Close(&orders, why)).await?;
            let closed: Vec<NewOrder> = closed.iter().flatten().map(Into::into).collect();
            metrics::counter!("flashlock_orders_closed_total", "reason" => why.to_string())
                .increment(closed.len() as u64);
            if let Some(gate) = &sale.gate {
                gate.ended(&closed).await;
            }
            Ok(())
        });
        closing.await.map_err(|_panicked| Refusal::OutcomeUnknown)?
    }
}
