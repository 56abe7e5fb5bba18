//! Writes the payments that deduct stock, for activities with `deduct: on-payment`.

use std::collections::HashSet;

use jiff::Timestamp;
use uuid::Uuid;

use super::{LockedOrders, OrderPayment, PaymentOutcome};
use crate::domain::activity::Activity;
use crate::domain::order::{Order, Payment, SOLD_OUT_REASON, Transition, Verdict};
use crate::store::order::{ORDER, by_order_id};
use crate::store::{Stock, StoreError, Tx, time};

impl Tx {
    /// Pays each unpaid order that `stock` covers, and closes the other unpaid ones. The verdict is a conflict
    /// for a known transaction, an order that is not payable, or one that is locked and would delay the others.
    pub(in crate::store) async fn pay_from_stock(
        &mut self,
        activity: &Activity,
        payments: &[(Order, Payment)],
        stock: &Stock,
    ) -> Result<Vec<Verdict>, StoreError> {
        if payments.is_empty() {
            return Ok(Vec::new());
        }
        let payments: Vec<_> = payments
            .iter()
            .map(|(order, payment)| OrderPayment::new(order.id, payment))
            .collect();
        let rows = self
            .lock_orders_to_pay(&payments, LockedOrders::Skip)
            .await?;
        let Some(first) = rows.first() else {
            return Ok(vec![Verdict::Conflict; payments.len()]);
        };
        let now = time(first, "now_ms")?;
        let mut undecided = by_order_id(&rows);
        let mut known: HashSet<Uuid> = self
            .recorded_payments(&payments)
            .await?
            .into_keys()
            .collect();

        let mut remaining = stock.clone();
        let mut results = vec![Verdict::Conflict; payments.len()];
        let mut payment_rows = Vec::new();
        for (payment, result) in payments.iter().zip(&mut results) {
            let Some(row) = undecided.get(&payment.order) else {
                continue;
            };
            let mut order = (ORDER.decode)(row)?;
            if order.status != Transition::Pay.source() || !known.insert(payment.id) {
                continue;
            }
            undecided.remove(&payment.order);

            if remaining.short_of(&order.lines).is_none() {
                remaining.record(Transition::Pay, activity.deduct, &order.lines);
                order.status = Transition::Pay.target();
                order.set_payment(payment.payment.clone(), now);
                payment_rows.push(payment.row(PaymentOutcome::Applied, now));
            } else {
                order.close(SOLD_OUT_REASON, now);
                payment_rows.push(payment.row(PaymentOutcome::RefundDue, now));
            }
            *result = Verdict::Written(order);
        }

        let (paid, closed): (Vec<_>, Vec<_>) = results
            .iter()
            .filter_map(Verdict::order)
            .cloned()
            .partition(Order::is_live);
        self.mark_paid(&paid, now).await?;
        self.insert_deductions(&paid, now).await?;
        self.mark_closed(&closed, SOLD_OUT_REASON, now).await?;
        self.insert_payments(activity.id, payment_rows).await?;
        Ok(results)
    }

    /// Records that a refund has returned the units of a closed order.
    pub(in crate::store) async fn release_deduction(
        &mut self,
        order: &Order,
    ) -> Result<(), StoreError> {
        let update = self
            .dialect
            .sql("UPDATE deduction SET released_at = ? WHERE order_id = ?")
            .bind(order.closed_at.map(Timestamp::as_millisecond))
            .bind(order.id.purchase.to_string());
        self.execute(update).await.map(drop)
    }

    async fn insert_deductions(
        &mut self,
        orders: &[Order],
        now: Timestamp,
    ) -> Result<(), StoreError> {
        let Some(first) = orders.first() else {
            return Ok(());
        };
        let insert = self.dialect.sql(&format!(
            "INSERT INTO deduction (activity_id, deducted_at, order_id) SELECT ?, ?, item FROM {}",
            self.dialect.json_table("item text")
        ));
        let ids: serde_json::Value = orders
            .iter()
            .map(|order| serde_json::json!({"item": order.id.purchase}))
            .collect();
        let insert = insert
            .bind(first.activity_id.to_string())
            .bind(now.as_millisecond())
            .bind(ids.to_string());
        self.execute(insert).await.map(drop)
    }
}
