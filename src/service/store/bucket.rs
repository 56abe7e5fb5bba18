//! Segmented stock: the available units of a SKU, spread over several rows.
//!
//! For each SKU, a transaction locks either one bucket or all of them in ascending order, and it
//! takes the SKUs in ascending order too. Transactions therefore cannot deadlock on buckets.
//!
//! A period with fewer buckets, or none, leaves the other rows empty and deletes none. On PostgreSQL, a booking
//! that waited for a deleted row would commit its orders without a deduction.

use std::collections::HashSet;

use serde_json::{Value, json};
use sqlx::Row;
use uuid::Uuid;

use super::tag::{LOCK_STOCK, WRITE_STOCK};
use super::{Tx, parse};
use crate::domain::activity::{Activity, Sku};
use crate::store::StoreError;

/// The available stock of the `activity_sku` row `s`, with or without buckets.
pub(super) const AVAILABLE: &str = "s.available + COALESCE((SELECT CAST(SUM(b.available) AS {bigint}) \
    FROM stock_bucket b WHERE b.activity_id = s.activity_id AND b.sku = s.sku), 0)";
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
        self.insert_bucket_rows(activity, rows).await
    }

    /// Moves the units of the locked buckets to the rows of their SKUs.
    pub(super) async fn gather_buckets(&mut self, activity: Uuid) -> Result<(), StoreError> {
        for update in [
            "UPDATE activity_sku SET available = available + \
             (SELECT COALESCE(SUM(b.available), 0) FROM stock_bucket b \
             WHERE b.activity_id = activity_sku.activity_id AND b.sku = activity_sku.sku) \
             WHERE activity_id = ?",
            "UPDATE stock_bucket SET available = 0 WHERE activity_id = ?",
        ] {
            self.execute(self.dialect.sql(update).bind(activity.to_string()))
                .await?;
        }
        Ok(())
    }

    /// Moves the units of each locked SKU to its first `buckets` buckets, which must be empty or missing.
    pub(super) async fn spread_over_buckets(
        &mut self,
        activity: &Activity,
        buckets: i64,
    ) -> Result<(), StoreError> {
        let id = activity.id.to_string();
        let select = "SELECT sku, bucket FROM stock_bucket WHERE activity_id = ?";
        let mut existing = HashSet::<(Sku, i64)>::new();
        for row in self.rows(self.dialect.sql(select).bind(id.clone())).await? {
            existing.insert((parse(&row, "sku")?, row.try_get("bucket")?));
        }
        let mut missing = Vec::new();
        for line in &activity.skus {
            for bucket in (0..buckets).filter(|it| !existing.contains(&(line.sku.clone(), *it))) {
                missing.push(json!({"sku": line.sku, "bucket": bucket, "units": 0}));
            }
        }
        self.insert_bucket_rows(activity, missing).await?;

        // The division leaves no remainder, because MariaDB and MySQL would round it.
        let spread = format!(
            "UPDATE stock_bucket SET available = (SELECT (s.available - s.available % {buckets}) / {buckets} \
             + CASE WHEN stock_bucket.bucket < s.available % {buckets} THEN 1 ELSE 0 END FROM activity_sku s \
             WHERE s.activity_id = stock_bucket.activity_id AND s.sku = stock_bucket.sku) \
             WHERE activity_id = ? AND bucket < {buckets}"
        );
        for update in [
            &spread,
            "UPDATE activity_sku SET available = 0 WHERE activity_id = ?",
        ] {
            self.execute(self.dialect.sql(update).bind(id.clone()))
                .await?;
        }
        Ok(())
    }

    async fn insert_bucket_rows(
        &mut self,
        activity: &Activity,
        rows: Vec<Value>,
    ) -> Result<(), StoreError> {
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
        let buckets = activity.bucket_count();
        let start = rand::random_range(0..buckets);
        // With any order other than the primary key's, InnoDB would lock every bucket to sort them.
        let select = self.dialect.sql(&format!(
            "{LOCK_STOCK} SELECT bucket FROM stock_bucket WHERE {OF_SKU} AND bucket >= ? AND bucket < ? \
             ORDER BY bucket LIMIT 1 FOR UPDATE SKIP LOCKED"
        ));
        let select = select
            .bind(activity.id.to_string())
            .bind(sku.to_string())
            .bind(start)
            .bind(buckets);
        let bucket = match self.rows(select).await?.first() {
            Some(free) => free.try_get("bucket")?,
            None => start,
        };

        let update = self.dialect.sql(&format!(
            "{WRITE_STOCK} UPDATE stock_bucket SET available = available + ?, \
             version = version + 1 WHERE {OF_SKU} AND bucket = ? AND available + ? >= 0 {}",
            self.write_condition()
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
        activity: &Activity,
        sku: &Sku,
        units: i64,
    ) -> Result<bool, StoreError> {
        let in_use = format!("{OF_SKU} AND bucket < {}", activity.bucket_count());
        let activity = activity.id;
        let select = self.dialect.sql(&format!(
            "{LOCK_STOCK} SELECT available FROM stock_bucket WHERE {in_use} \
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
             available = ? + CASE WHEN bucket < ? THEN 1 ELSE 0 END WHERE {in_use} {}",
            self.write_condition()
        ));
        let update = update
            .bind(sum / buckets)
            .bind(sum % buckets)
            .bind(activity.to_string())
            .bind(sku.to_string());
        Ok(self.execute(update).await? == rows.len() as u64)
    }
}
