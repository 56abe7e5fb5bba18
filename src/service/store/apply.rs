//! The write step of a critical section: a change's orders, events and stock counts together.

use super::booking::{BookingBatch, Commit};
use super::stock::StockWrite;
use super::{Dialect, Stock, Store, TRANSACTION_MAX, Tx};
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::domain::order::{Change, Order};

impl Store {
    /// Does what [`Tx::apply`] does, and commits.
    ///
    /// On PostgreSQL a booking is one autocommit statement, so it holds no row lock across a round
    /// trip, and a process that pauses during it blocks nobody in the database.
    pub(crate) async fn apply(
        &self,
        activity: &Activity,
        change: &Change<'_>,
        stock: &Stock,
        write: StockWrite,
    ) -> Result<Vec<Option<Order>>, Refusal> {
        let (Dialect::Postgres, Change::Book(purchases)) = (self.dialect, change) else {
            let mut tx = self.begin().await?;
            let orders = tx.apply(activity, change, stock, write).await?;
            tx.commit().await?;
            return Ok(orders);
        };

        let batch = BookingBatch::allocate(activity, purchases, stock)?;
        if batch.is_empty() {
            return Ok(batch.orders);
        }
        let statement = batch.statement(write, Commit::Auto, self.ignores_closing_time);

        let _permit = self.workload_permit().await?;
        let mut connection = self.pool.get().await?;
        if stock.asked_at.elapsed() > TRANSACTION_MAX {
            return Err(Refusal::Busy);
        }
        match connection.rows(statement).await {
            Ok(rows) => batch.into_booked(&rows),
            Err(Refusal::Conflict) => Err(write.rejected()),
            // The server may have committed before the connection failed.
            Err(Refusal::Unavailable { .. }) => Err(Refusal::OutcomeUnknown),
            Err(refusal) => Err(refusal),
        }
    }
}

impl Tx {
    /// Checks a change against `stock`, and writes its orders, its events and the new counts.
    /// Returns `Conflict` if the condition of `write` fails for any SKU.
    ///
    /// The contended stock rows are written last, to hold their locks as briefly as possible.
    pub(crate) async fn apply(
        &mut self,
        activity: &Activity,
        change: &Change<'_>,
        stock: &Stock,
        write: StockWrite,
    ) -> Result<Vec<Option<Order>>, Refusal> {
        if let (Dialect::Postgres, Change::Book(purchases)) = (self.dialect, change) {
            self.begun = self.begun.min(stock.asked_at);
            let batch = BookingBatch::allocate(activity, purchases, stock)?;
            let statement = batch.statement(write, Commit::Explicit, self.ignores_closing_time);
            return batch.into_booked(&self.rows(statement).await?);
        }

        let written = self.write(activity, change, stock).await?;
        for (sku, &delta) in &written.units {
            let count = stock.left_of(sku) + delta;
            let is_written = match write {
                StockWrite::Conditional => self.add_stock(activity.id, sku, delta).await?,
                // Buyers have taken units that this change would remove.
                _ if count < 0 => return Err(Refusal::Conflict),
                StockWrite::Absolute => self.set_stock(activity.id, sku, count).await?,
                StockWrite::Fenced { nonce: Some(nonce) } => {
                    self.set_stock_claimed(activity.id, sku, count, stock.fence, nonce)
                        .await?
                }
                StockWrite::Fenced { nonce: None } => {
                    self.set_stock_fenced(activity.id, sku, count, stock.fence)
                        .await?
                }
            };
            if !is_written {
                return Err(write.rejected());
            }
        }
        Ok(written.orders)
    }
}
