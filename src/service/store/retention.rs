//! Deletes ended activities and old events, in batches that keep statements and locks short.

use std::time::Duration;

use uuid::Uuid;

use super::settings::READER_VERSION;
use super::{Statement, Store, parse, text};
use crate::store::StoreError;

/// The most rows that one statement deletes, which keeps its locks short.
const DELETE_MAX: i64 = 1000;
/// The most activities that are deleted in turns.
const ACTIVITIES_MAX: i64 = 8;
/// The tables that grow with a sale, each with a column that identifies an activity's rows.
const LARGE_TABLES: [(&str, &str); 6] = [
    ("orders", "id"),
    ("order_tombstone", "id"),
    ("payment", "id"),
    ("deduction", "order_id"),
    ("correction", "id"),
    ("activity_change", "id"),
];

impl Store {
    /// Deletes one batch of undelivered events older than `age`. Returns whether more may remain.
    pub(crate) async fn purge_events(&self, age: Duration) -> Result<bool, StoreError> {
        let age_ms = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
        let events = self
            .delete_events(&format!("next_at < {{now}} - {age_ms}"))
            .await?;
        if events > 0 {
            tracing::info!(events, "retention deleted events that no receiver has read");
        }
        Ok(events > 0)
    }

    /// Deletes one batch of the events that meet `condition`, and returns their number.
    pub(super) async fn delete_events(&self, condition: &str) -> Result<u64, StoreError> {
        let select = format!("SELECT id FROM outbox WHERE {condition} LIMIT {DELETE_MAX}");
        let ids = self.keys(self.dialect.sql(&select)).await?;
        if ids.is_empty() {
            return Ok(0);
        }
        let delete = "DELETE FROM outbox WHERE id {in_ids}";
        self.execute(self.dialect.sql_with_ids(delete, &ids)).await
    }

    /// Returns some of the activities that were settled more than `age` ago, and have no unpaid order,
    /// due refund or dead letter.
    pub(crate) async fn purgeable(&self, age: Duration) -> Result<Vec<Uuid>, StoreError> {
        let age_ms = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
        let ended = self.dialect.sql(
            "SELECT id FROM activity WHERE settled_at < {now} - ? AND min_reader_version <= ? \
             AND (state = 'CLOSED' OR closes_at <= {now}) \
             AND NOT EXISTS (SELECT 1 FROM orders WHERE activity_id = activity.id AND due_at IS \
             NOT NULL) AND NOT EXISTS (SELECT 1 FROM payment WHERE activity_id = activity.id AND \
             outcome = 'REFUND_DUE') AND NOT EXISTS (SELECT 1 FROM outbox WHERE next_at IS NULL \
             AND order_id LIKE activity.id || '.%') LIMIT ?",
        );
        let ended = ended.bind(age_ms).bind(READER_VERSION).bind(ACTIVITIES_MAX);
        let rows = self.rows(ended).await?;
        Ok(rows
            .iter()
            .filter_map(|row| parse(row, "id").ok())
            .collect())
    }

    /// Deletes a batch from the first large table that has rows of the activity, or else the
    /// activity itself.
    pub(crate) async fn purge_batch(&self, id: Uuid) -> Result<(), StoreError> {
        if self.delete_batch(id, &LARGE_TABLES, "TRUE").await? {
            return Ok(());
        }

        let mut tx = self.begin().await?;
        for (table, column) in [
            ("activity_period", "activity_id"),
            ("activity_result", "activity_id"),
            ("stock_bucket", "activity_id"),
            ("activity_sku", "activity_id"),
            ("activity", "id"),
        ] {
            let delete = format!("DELETE FROM {table} WHERE {column} = ?");
            tx.execute(self.dialect.sql(&delete).bind(id.to_string()))
                .await?;
        }
        tx.commit().await?;
        tracing::info!(activity = %id, "retention deleted the activity");
        Ok(())
    }

    /// Deletes a batch from the first of `tables` that has rows of the activity which meet `condition`.
    /// Returns whether any has.
    pub(super) async fn delete_batch(
        &self,
        id: Uuid,
        tables: &[(&str, &str)],
        condition: &str,
    ) -> Result<bool, StoreError> {
        for &(table, key) in tables {
            let select = format!(
                "SELECT {key} AS id FROM {table} WHERE activity_id = ? AND {condition} LIMIT ?"
            );
            let select = self
                .dialect
                .sql(&select)
                .bind(id.to_string())
                .bind(DELETE_MAX);
            let keys = self.keys(select).await?;
            if keys.is_empty() {
                continue;
            }

            // Only this table's primary key starts with the activity. Elsewhere, that condition
            // could make the server scan all the activity's rows.
            let activity = match table {
                "activity_change" => format!("AND activity_id = '{id}'"),
                _ => String::new(),
            };
            let delete = format!("DELETE FROM {table} WHERE {key} {{in_ids}} {activity}");
            let rows = self
                .execute(self.dialect.sql_with_ids(&delete, &keys))
                .await?;
            tracing::info!(activity = %id, table, rows, "retention deleted rows");
            return Ok(true);
        }
        Ok(false)
    }

    /// Returns the column `id` of the rows to delete. It is a statement of its own, because MariaDB would
    /// scan the whole table for a DELETE with a subquery.
    async fn keys(&self, select: Statement) -> Result<Vec<String>, StoreError> {
        let rows = self.rows(select).await?;
        let keys = rows.iter().map(|row| text(row, "id"));
        Ok(keys.collect::<Result<_, _>>()?)
    }
}
