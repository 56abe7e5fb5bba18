//! The deduction with one row per unit. It mirrors `examples/shops/java/src/UnitRows.java`.
//!
//! A buyer deletes any unit's row that nobody else has locked. The SKU's row counts the units that have no
//! row yet, including those of cancelled orders, and whoever finds no free row creates more from that count.
//! A unit's row is a bucket of one, so the service and the checks count it as stock.

use flashlock_service::domain::busy::BusyCause;
use flashlock_service::domain::error::Refusal;
use tokio::time::Instant;

use super::deduction::CONTENTION_WAIT;
use super::transaction::{HAS_UNIT_ROWS, Outcome};
use super::{Booked, Purchase};

/// The most rows that one buyer creates.
const REFILL_MAX: i64 = 1000;

const LOCK_UNIT: &str = "SELECT bucket FROM stock_bucket WHERE activity_id = ? AND sku = ? \
    ORDER BY bucket LIMIT 1 FOR UPDATE";
const DELETE_UNIT: &str =
    "DELETE FROM stock_bucket WHERE activity_id = ? AND sku = ? AND bucket = ?";

impl Purchase<'_> {
    /// Each attempt is a new transaction. Under REPEATABLE READ, a search that finds no row locks the gap
    /// into which a refill inserts.
    pub(super) async fn unit_rows(&self) -> Booked {
        let read_stock = format!(
            "SELECT available, version, {HAS_UNIT_ROWS} FROM activity_sku s WHERE activity_id = ? AND sku = ?"
        );
        let mut must_wait = false;
        let started = Instant::now();
        while started.elapsed() < CONTENTION_WAIT {
            let mut tx = self.begin().await?;
            let skip = if must_wait { "" } else { " SKIP LOCKED" };
            if let Some(unit) = tx.read::<1>(&format!("{LOCK_UNIT}{skip}")).await? {
                tx.update(DELETE_UNIT, &unit).await?;
                return self.insert_and_commit(tx).await;
            }

            // This read also sees the locked rows, whose buyers may yet roll back.
            let stock = tx.read(&read_stock).await?;
            tx.roll_back().await?;
            let [without_row, version, has_rows] = stock.ok_or(Refusal::Internal)?;
            if without_row == 0 && has_rows == 0 {
                return Ok(Outcome::SoldOut);
            }
            must_wait = without_row == 0;
            if !must_wait {
                self.refill(without_row.min(REFILL_MAX), version).await?;
            }
        }
        Err(Refusal::from(BusyCause::Conflicts))
    }

    /// Turns `count` units into rows, unless another buyer has changed the SKU's row since `version`.
    /// The version also numbers the rows.
    async fn refill(&self, count: i64, version: i64) -> Result<(), Refusal> {
        let update = format!(
            "UPDATE activity_sku SET available = available - {count}, version = version + {count} \
             WHERE activity_id = ? AND sku = ? AND version = ?"
        );
        let mut tx = self.begin().await?;
        if !tx.update(&update, &[version]).await? {
            return tx.roll_back().await;
        }
        tx.insert_unit_rows(version..version + count).await?;
        tx.commit().await
    }
}
