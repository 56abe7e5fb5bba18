//! Finds the payment that has paid an order. Only orders that were paid need this second read.

use sqlx::any::AnyRow;
use uuid::Uuid;

use super::PaymentOutcome;
use crate::domain::order::{Order, Payment};
use crate::store::{Dialect, Lane, Plan, Statement, Store, StoreError, Tx, parse, text, time};

impl Store {
    /// Names the payment in each of the orders that was paid.
    pub(in crate::store) async fn add_payments(
        &self,
        lane: Lane<'_>,
        mut orders: Vec<&mut Order>,
    ) -> Result<(), StoreError> {
        orders.retain(|order| order.was_paid());
        if orders.is_empty() {
            return Ok(());
        }
        let select = select(self.dialect, &orders);
        assign(&self.rows_in(lane, Plan::Any, select).await?, orders)
    }
}

impl Tx {
    /// Does what [`Store::add_payments`] does.
    pub(in crate::store) async fn add_payments(
        &mut self,
        mut orders: Vec<&mut Order>,
    ) -> Result<(), StoreError> {
        orders.retain(|order| order.was_paid());
        if orders.is_empty() {
            return Ok(());
        }
        assign(&self.rows(select(self.dialect, &orders)).await?, orders)
    }
}

fn select(dialect: Dialect, orders: &[&mut Order]) -> Statement {
    let purchases = Vec::from_iter(orders.iter().map(|order| order.id.purchase));
    let select = "SELECT order_id, provider, provider_txn, outcome, created_at FROM payment \
        WHERE order_id {in_ids}";
    dialect.sql_with_ids(select, &purchases)
}

/// An order can have further payments, which were due for a refund from the start. After its own refund, only
/// their later time tells them apart.
fn assign(rows: &[AnyRow], orders: Vec<&mut Order>) -> Result<(), StoreError> {
    let mut payments = Vec::new();
    for row in rows {
        let is_surplus = parse::<PaymentOutcome>(row, "outcome")? != PaymentOutcome::Applied;
        let purchase: Uuid = parse(row, "order_id")?;
        payments.push(((purchase, is_surplus, time(row, "created_at")?), row));
    }
    payments.sort_by_key(|(rank, _)| *rank);

    for order in orders {
        let first = payments.partition_point(|((purchase, ..), _)| *purchase < order.id.purchase);
        if let Some(((purchase, _, paid_at), row)) = payments.get(first)
            && *purchase == order.id.purchase
        {
            let payment = Payment {
                provider: text(row, "provider")?,
                provider_txn: text(row, "provider_txn")?,
            };
            order.set_payment(payment, *paid_at);
        }
    }
    Ok(())
}
