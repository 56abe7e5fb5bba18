//! Refunds paid orders.

use crate::app::App;
use crate::domain::error::Refusal;
use crate::domain::order::{
    Change, NewOrder, Order, OrderId, OrderState, REFUND_REASON, RefundedUnits, Verdict,
};
use crate::metric;

const ATTEMPTS_MAX: u32 = 5;

impl App {
    /// Closes a paid order and makes its payment a due refund. Repeating this has no effect.
    pub async fn refund(&self, id: OrderId, units: RefundedUnits) -> Result<Order, Refusal> {
        for _ in 0..ATTEMPTS_MAX {
            let order = self.order(id, None).await?;
            match order.status {
                OrderState::Closed if order.reason.as_deref() == Some(REFUND_REASON) => {
                    return Ok(order);
                }
                OrderState::Paid => match self.close_paid(order, units).await {
                    Ok(Some(closed)) => return Ok(closed),
                    Ok(None) | Err(Refusal::Conflict) => {}
                    Err(refusal) => return Err(refusal),
                },
                status => return Err(Refusal::NotAllowedInState { status }),
            }
        }
        Err(Refusal::Conflict)
    }

    /// Runs in a spawned task, so that cancelling the caller cannot release the lock during COMMIT.
    async fn close_paid(
        &self,
        order: Order,
        units: RefundedUnits,
    ) -> Result<Option<Order>, Refusal> {
        let sale = self.sale(order.activity_id).await?;
        let task = self.tasks.spawn(async move {
            let Some(Verdict::Written(closed)) =
                sale.apply(&Change::Refund(&order, units)).await?.pop()
            else {
                return Ok(None);
            };
            metrics::counter!(metric::ORDERS_CLOSED, "reason" => REFUND_REASON).increment(1);
            if let Some(gate) = sale.gate() {
                let mut released = NewOrder::from(&closed);
                if units == RefundedUnits::WriteOff {
                    released.lines.clear();
                }
                gate.ended(&[released]).await;
            }
            Ok(Some(closed))
        });
        task.await.unwrap_or(Err(Refusal::OutcomeUnknown))
    }
}
