//! Records the concurrent payments of an activity in shared transactions.

use std::time::Duration;

use tokio::time::timeout;

use super::batch::{Batcher, PerActivity};
use crate::domain::order::{Order, OrderId, Verdict};
use crate::store::{
    LockedOrders, OrderPayment, Paid, Payment, PaymentOutcome, Rejection, Store, StoreError,
};

const BATCH_SIZE: usize = 256;
/// One transaction writes while the other commits.
const WORKERS: usize = 2;
/// After this time the caller receives `outcome-unknown`.
const BATCH_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a payment is attempted while other payments take the units that it has read.
const DEDUCT_ATTEMPTS: u32 = 5;

/// Runs payments through an activity's critical section.
pub(super) type Deductions = Batcher<(Order, Payment), Verdict>;

#[derive(Debug)]
pub(super) struct Payments {
    store: Store,
    batchers: PerActivity<OrderPayment, Paid>,
}

impl Payments {
    pub(crate) fn new(store: Store) -> Self {
        Self {
            store,
            batchers: PerActivity::default(),
        }
    }

    /// Records a provider's transaction once. A replay returns its recorded outcome.
    pub(crate) async fn pay(&self, order: OrderId, payment: &Payment) -> Paid {
        let batcher = self.batchers.get_or_start(order.activity, || {
            let store = self.store.clone();
            Batcher::new("payment", BATCH_SIZE, WORKERS, move |payments| {
                let store = store.clone();
                async move {
                    store
                        .pay_all(order.activity, &payments, LockedOrders::Skip)
                        .await
                }
            })
        });

        let batched = timeout(
            BATCH_TIMEOUT,
            batcher.submit(OrderPayment::new(order, payment)),
        );
        match batched
            .await
            .unwrap_or(Err(StoreError::MayHaveCommitted))
            .flatten()
        {
            // A payment waits for a locked order, or repeats a lost race, on its own, so that it
            // cannot delay or fail the others.
            Err(StoreError::Rejected(Rejection::OrderNotFound) | StoreError::Conflict) => {
                Box::pin(self.store.pay(order, payment)).await
            }
            paid => paid,
        }
    }

    /// Records a payment that may have to deduct its order's units.
    pub(crate) async fn pay_and_deduct(
        &self,
        deductions: &Deductions,
        order: Order,
        payment: &Payment,
    ) -> Paid {
        let attempts = async {
            for _ in 0..DEDUCT_ATTEMPTS {
                let result = match deductions.submit((order.clone(), payment.clone())).await {
                    Ok(Verdict::Written(paid)) if paid.is_live() => {
                        Ok((PaymentOutcome::Applied, paid))
                    }
                    Ok(Verdict::Written(closed)) => Ok((PaymentOutcome::RefundDue, closed)),
                    // This waits for a locked order, and records a payment that moves no stock.
                    Ok(_) => self.pay(order.id, payment).await,
                    Err(error) => Err(error),
                };
                if !matches!(result, Err(StoreError::Conflict)) {
                    return result;
                }
            }
            Err(StoreError::Conflict)
        };
        timeout(BATCH_TIMEOUT, attempts)
            .await
            .unwrap_or(Err(StoreError::MayHaveCommitted))
    }
}
