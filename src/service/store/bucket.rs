//! Segmented stock: the available units of a SKU, spread over several rows.
//!
//! For each SKU, a transaction locks either one bucket or all of them in ascending order, and it
//! takes the SKUs in ascending order too. Transactions therefore cannot deadlock on buckets.

use serde_json::{Value, json};
use sqlx::Row;
use uuid::Uuid;

use super::Tx;
use super::tag::{LOCK_STOCK, WRITE_STOCK};
use crate::domain::activity::{Activity, Sku};
use crate::store::StoreError;

/// The available stock of the `activity_sku` row `s`, with or without buckets.
pub(super) const AVAILABLE: &str = "COALESCE((SELECT CAST(SUM(b.available) AS {bigint}) \
    FROM stock_bucket b WHERE b.activity_id = s.activity_id AND b.sku = s.sku), s.available)";
/// A number that increases with every write of [`AVAILABLE`].
pub(super) const VERSION: &str = "s.version + COALESCE((SELECT CAST(SUM(b.version) AS {bigint}) \
    FROM stock_bucket b WHERE b.activity_id = s.activity_id AND b.sku = s.sku), 0)";
const OF_SKU: &str = "activity_id = ? AND sku = ?";

impl Tx {
    /// Spreads the initial stock of a new activity over `buckets` rows per SKU.
    pub(super) async fn insert_buckets(
        &mut self,
        activity: &Activity,
        buckets: i64,
    ) -> Result<(), StoreError> {
        let mut rows = Vec::new();
        for line in &activity.skus {
            for bucket in 0..buckets {
                let units = line.stock / buckets + i64::from(bucket < line.stock % buckets);
                rows.push(json!({"sku": line.sku, "bucket": bucket, "units": units}));
            }
        }
        let insert = self.dialect.sql(&format!(
            "INSERT INTO stock_bucket (activity_id, sku, bucket, available, sells_until) \
             SELECT ?, sku, bucket, units, ? FROM {}",
            self.dialect
                .json_table("sku text, bucket bigint, units bigint")
        ));
        let insert = insert
            .bind(activity.id.to_string())
            .bind(activity.closes_at.as_millisecond())
            .bind(Value::from(rows).to_string());
        self.execute(insert).await.map(drop)
    }

    /// Adds `units`, which may be negative, to the first free bucket from a random one on. If none
    /// is free, it waits for that random one. Returns `false` if the bucket has too few units.
    pub(super) async fn add_to_one_bucket(
        &mut self,
        activity: &Activity,
        sku: &Sku,
        units: i64,
    ) -> Result<bool, StoreError> {
        let start = rand::random_range(0..activity.buckets.unwrap_or(1).max(1));
        // With any order other than the primary key's, InnoDB would lock every bucket to sort them.
        let select = self.dialect.sql(&format!(
            "{LOCK_STOCK} SELECT bucket FROM stock_bucket WHERE {OF_SKU} AND bucket >= ? \
             ORDER BY bucket LIMIT 1 FOR UPDATE SKIP LOCKED"
        ));
        let select = select
            .bind(activity.id.to_string())
            .bind(sku.to_string())
            .bind(start);
        let bucket = match self.rows(select).await?.first() {
            Some(free) => free.try_get("bucket")?,
            None => start,
        };

        let update = self.dialect.sql(&format!(
            "{WRITE_STOCK} UPDATE stock_bucket SET available = available + ?, \
             version = version + 1 WHERE {OF_SKU} AND bucket = ? AND available + ? >= 0 {}",
            self.still_sells()
        ));
        let update = update
            .bind(units)
            .bind(activity.id.to_string())
            .bind(sku.to_string())
            .bind(bucket)
            .bind(units);
        Ok(self.execute(update).await? == 1)
    }

    /// Waits for all buckets, adds `units` to their sum, and spreads the result evenly. Returns
    /// `false` if the sum would fall below zero.
    pub(super) async fn add_to_all_buckets(
        &mut self,
        activity: Uuid,
        sku: &Sku,
        units: i64,
    ) -> Result<bool, StoreError> {
        let select = self.dialect.sql(&format!(
            "{LOCK_STOCK} SELECT available FROM stock_bucket WHERE {OF_SKU} \
             ORDER BY bucket FOR UPDATE"
        ));
        let rows = self
            .rows(select.bind(activity.to_string()).bind(sku.to_string()))
            .await?;
        let buckets = rows.len() as i64;
        let mut sum = units;
        for row in &rows {
            sum += row.try_get::<i64, _>("available")?;
        }
        if sum < 0 || buckets == 0 {
            return Ok(false);
        }

        let update = self.dialect.sql(&format!(
            "{WRITE_STOCK} UPDATE stock_bucket SET version = version + 1, \
             available = ? + CASE WHEN bucket < ? THEN 1 ELSE 0 END WHERE {OF_SKU} {}",
            self.still_sells()
        ));
        let update = update
            .bind(sum / buckets)
            .bind(sum % buckets)
            .bind(activity.to_string())
            .bind(sku.to_string());
        Ok(self.execute(update).await? == rows.len() as u64)
    }
}
