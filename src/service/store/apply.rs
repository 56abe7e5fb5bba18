//! The write step of a critical section: a change's orders, events and stock counts together.

use std::sync::Arc;

use super::booking::BookingBatch;
use super::stock::StockWrite;
use super::transaction::Commit;
use super::{Dialect, Session, Stock, TRANSACTION_MAX, Tx};
use crate::domain::activity::{Activity, Sku};
use crate::domain::busy::BusyCause;
use crate::domain::order::{Change, NewOrder, Verdict};
use crate::store::StoreError;

impl Session<'_> {
    /// Does what `Tx::apply` does, and commits.
    ///
    /// A booking is one request that commits by itself, so it holds no row lock across a round trip,
    /// and a process that pauses during it blocks nobody in the database. Behind PgBouncer, `COMMIT`
    /// is a separate request. On SQLite and on multi-writer clusters, so is each statement.
    pub async fn apply(
        &self,
        activity: &Activity,
        change: &Change<'_>,
        stock: &Stock,
        write: StockWrite,
    ) -> Result<Vec<Verdict>, StoreError> {
        let Some(purchases) =
            as_one_request(self.store.dialect, self.store.uses_scripts(), change, write)
        else {
            let tx = self.begin().await?;
            return tx.apply_and_commit(activity, change, stock, write).await;
        };
        if self.store.dialect.is_mysql_family() {
            let tx = self.begin_with_script().await?;
            return tx.apply_and_commit(activity, change, stock, write).await;
        }

        stock.check_period(activity.period.number)?;
        stock.check_open()?;
        if purchases
            .iter()
            .all(|it| stock.short_of(&it.lines).is_some())
        {
            return Ok(vec![Verdict::SoldOut; purchases.len()]);
        }

        let _permit = self.write_permit().await?;
        let mut connection = self.connection().await?;
        let batch = BookingBatch::allocate(activity, purchases, stock, &self.tickets)?;
        if batch.is_empty() {
            return Ok(batch.verdicts);
        }
        let statement = batch.statement(write, Commit::Auto, self.ignores_closing_time);
        if stock.asked_at.elapsed() > TRANSACTION_MAX {
            return Err(StoreError::TimedOut(BusyCause::SlowDatabase));
        }
        match connection
            .write_returning(self.write_kind(), statement)
            .await
        {
            Ok(rows) => batch.into_booked(&rows),
            Err(StoreError::Conflict) => Err(write.rejected()),
            // The server may have committed before the connection failed.
            Err(StoreError::MayHaveRun) => Err(StoreError::MayHaveCommitted),
            Err(error) => Err(error),
        }
    }
}

impl Tx {
    /// Checks a change against `stock`, and writes its orders, its events and the new counts.
    /// Returns `Conflict` if the condition of `write` fails for any SKU.
    ///
    /// The contended stock rows are written last, to hold their locks as briefly as possible.
    pub async fn apply(
        &mut self,
        activity: &Activity,
        change: &Change<'_>,
        stock: &Stock,
        write: StockWrite,
    ) -> Result<Vec<Verdict>, StoreError> {
        if let Some(purchases) = as_one_request(self.dialect, self.uses_scripts, change, write) {
            let batch = self.allocate(activity, purchases, stock)?;
            if self.uses_scripts {
                return self.book_with_script(batch, write, Commit::Explicit).await;
            }
            let statement = batch.statement(write, Commit::Explicit, self.ignores_closing_time);
            return batch.into_booked(&self.rows(statement).await?);
        }

        let written = self.write(activity, change, stock).await?;
        for (sku, &delta) in &written.units {
            self.write_count(activity, sku, delta, stock, write).await?;
        }
        Ok(written.verdicts)
    }

    /// Does what [`Self::apply`] does, and commits. On MariaDB and MySQL, a booking and its commit
    /// are one request.
    pub(crate) async fn apply_and_commit(
        mut self,
        activity: &Activity,
        change: &Change<'_>,
        stock: &Stock,
        write: StockWrite,
    ) -> Result<Vec<Verdict>, StoreError> {
        if self.uses_scripts
            && let Some(purchases) = as_one_request(self.dialect, self.uses_scripts, change, write)
        {
            let batch = self.allocate(activity, purchases, stock)?;
            return self.book_with_script(batch, write, Commit::Auto).await;
        }

        let verdicts = self.apply(activity, change, stock, write).await?;
        self.commit().await?;
        Ok(verdicts)
    }

    /// Allocates stock to purchases, and makes this transaction their booking.
    pub(super) fn allocate<'a>(
        &mut self,
        activity: &Activity,
        purchases: &[Arc<NewOrder>],
        stock: &'a Stock,
    ) -> Result<BookingBatch<'a>, StoreError> {
        self.rely_on(activity, stock)?;
        self.is_sale = true;
        let batch = BookingBatch::allocate(activity, purchases, stock, &self.tickets)?;
        self.has_changes |= !batch.is_empty();
        Ok(batch)
    }

    /// Changes one SKU's count by `delta`, or returns `Conflict` if the condition of `write` fails.
    pub(crate) async fn write_count(
        &mut self,
        activity: &Activity,
        sku: &Sku,
        delta: i64,
        stock: &Stock,
        write: StockWrite,
    ) -> Result<(), StoreError> {
        let count = stock.left_of(sku) + delta;
        let is_written = match write {
            StockWrite::Conditional => self.add_stock(activity.id, sku, delta).await?,
            StockWrite::OneBucket => self.add_to_one_bucket(activity, sku, delta).await?,
            StockWrite::AllBuckets => self.add_to_all_buckets(activity, sku, delta).await?,
            // Buyers have taken units that this change would remove.
            _ if count < 0 => return Err(StoreError::Conflict),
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
        Ok(())
    }
}

/// Returns the purchases of a change that a single request can write.
fn as_one_request<'a>(
    dialect: Dialect,
    uses_scripts: bool,
    change: &Change<'a>,
    write: StockWrite,
) -> Option<&'a [Arc<NewOrder>]> {
    let Change::Book(purchases) = change else {
        return None;
    };
    let is_supported = match dialect {
        Dialect::Sqlite => false,
        Dialect::Postgres => true,
        Dialect::Mariadb | Dialect::Mysql => uses_scripts,
    };
    let fits = match write {
        StockWrite::Conditional | StockWrite::Absolute | StockWrite::Fenced { .. } => true,
        StockWrite::OneBucket => change.skus().len() == 1,
        StockWrite::AllBuckets => false,
    };
    (is_supported && fits).then_some(purchases)
}
