//! Stores rejected orders that the `orders` table refuses.
//!
//! Whatever refuses to book an order, such as an operator's foreign key on `user_id`, usually refuses
//! its `REJECTED` row too. The rejection is then stored in `order_tombstone`, and reads of orders
//! cover both tables.
//!
//! No key spans the two tables, so an accepted order is checked for a tombstone before it is booked.
//! [`Store::orders_with_tombstones`] finds those that were booked nevertheless.

use uuid::Uuid;

use super::order::{COLUMNS, ORDER};
use super::{Lane, Session, Store, Tx, Workload, text, to_json};
use crate::domain::order::{NewOrder, Order, Transition};
use crate::store::StoreError;

/// The number of the newest tombstones that are compared with `orders`.
const COMPARED_MAX: i64 = 500;

impl Store {
    /// Records that a purchase was rejected. Returns `Conflict` if it already has a tombstone.
    pub(crate) async fn insert_tombstone(
        &self,
        purchase: &NewOrder,
        reason: &str,
    ) -> Result<(), StoreError> {
        let order = Order {
            reason: Some(reason.to_string()),
            ..purchase.into_order(Transition::Reject.target(), self.now().await?)
        };

        let session = Session::new(self, Workload::Stock(order.activity_id));
        let mut tx = session.begin().await?;
        tx.insert_tombstone(&order).await?;
        match tx.insert_events(&[&order], None).await {
            Ok(()) => {}
            // The outbox may be the table that has refused the booking.
            Err(StoreError::Conflict | StoreError::Internal) => {
                tracing::error!(order = %order.id, "the outbox refuses the event of a rejected order");
                drop(tx);
                tx = session.begin().await?;
                tx.insert_tombstone(&order).await?;
            }
            Err(error) => return Err(error),
        }
        // Adding zero increments the version, which tells pre-checks that there are new orders.
        for line in &order.lines {
            tx.add_stock(order.activity_id, &line.sku, 0).await?;
        }
        tx.commit().await
    }

    /// Returns the tombstones of those purchases that have one.
    pub(crate) async fn tombstones(&self, purchases: &[Uuid]) -> Result<Vec<Order>, StoreError> {
        if purchases.is_empty() {
            return Ok(Vec::new());
        }
        let rows = self
            .rows_by_id(Lane::Shared, "order_tombstone", purchases)
            .await?;
        rows.iter().map(|row| self.decode(&ORDER, row)).collect()
    }

    /// Returns the rows of `orders` that also have a tombstone.
    pub(crate) async fn orders_with_tombstones(&self) -> Result<Vec<Order>, StoreError> {
        let newest = "SELECT id FROM order_tombstone ORDER BY created_at DESC LIMIT ?";
        let rows = self
            .rows(self.dialect.sql(newest).bind(COMPARED_MAX))
            .await?;
        let ids = rows
            .iter()
            .map(|row| text(row, "id"))
            .collect::<Result<Vec<_>, _>>()?;
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let rows = self.rows_by_id(Lane::Shared, "orders", &ids).await?;
        Ok(self.decode_readable(&ORDER, &rows))
    }

    /// Deletes the tombstone of a purchase that has a row in `orders`.
    pub(crate) async fn delete_tombstone(&self, purchase: Uuid) -> Result<(), StoreError> {
        let delete = self.dialect.sql("DELETE FROM order_tombstone WHERE id = ?");
        self.execute(delete.bind(purchase.to_string()))
            .await
            .map(drop)
    }
}

impl Tx {
    async fn insert_tombstone(&mut self, order: &Order) -> Result<(), StoreError> {
        let insert = self
            .dialect
            .sql(&format!(
                "INSERT INTO order_tombstone ({COLUMNS}) VALUES (?, ?, ?, ?, ?, ?, ?, NULL, NULL)"
            ))
            .bind(order.id.purchase.to_string())
            .bind(order.activity_id.to_string())
            .bind(order.user_id.to_string())
            .bind(order.status.to_string())
            .bind(order.reason.clone().unwrap_or_default())
            .bind(to_json(&order.lines))
            .bind(order.created_at.as_millisecond());
        self.execute(insert).await.map(drop)
    }
}
