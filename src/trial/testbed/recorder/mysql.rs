//! Derives the stock writes on MariaDB and MySQL from the log that `mysql.sql` keeps.
//!
//! A trigger there cannot tell which orders its own transaction has written. A transaction writes
//! its orders before the stock, so they are those that its connection has logged since its last
//! stock write.

use std::collections::HashMap;

use flashlock_service::store::text;
use sqlx::any::AnyRow;
use sqlx::{AnyPool, Row};

use super::RecordedWrite;
use crate::journal::StockWrite;
use crate::record::Record;

/// A statement that writes several buckets of a SKU counts as one write of their sum.
const CHANGES: &str = "SELECT source, connection, name, MAX(was) AS was,
        CAST(SUM(became - was) AS SIGNED) AS delta, MAX(is_newly_paid) AS is_newly_paid,
        MAX(fence_generation) AS fence_generation, MAX(fence) AS fence,
        TIMESTAMPDIFF(MICROSECOND, MAX(at), UTC_TIMESTAMP(6)) * 1000 AS age_ns
    FROM change_log WHERE activity_id = ?
    GROUP BY source, connection, name, statement_at ORDER BY MIN(n)";

/// The orders that a transaction has written.
#[derive(Default)]
struct Orders {
    /// The change of the stock that they justify.
    moved: i64,
    users: Vec<String>,
}

pub(super) async fn writes(sql: &AnyPool, record: &Record) -> sqlx::Result<Vec<RecordedWrite>> {
    let query = sqlx::query(CHANGES).bind(record.activity.to_string());
    let mut unwritten: HashMap<i64, Orders> = HashMap::new();
    // The scenarios with buckets have one SKU.
    let mut in_buckets = i64::from(record.trial.load.stock);

    let mut writes = Vec::new();
    for row in query.fetch_all(sql).await? {
        let orders = unwritten.entry(row.try_get("connection")?).or_default();
        let delta: i64 = row.try_get("delta")?;
        let was = match text(&row, "source")?.as_str() {
            "order" => {
                orders.add(&row, record)?;
                continue;
            }
            "bucket" => {
                in_buckets += delta;
                in_buckets - delta
            }
            _ => row.try_get("was")?,
        };

        let Orders { moved, users } = std::mem::take(orders);
        writes.push(RecordedWrite {
            sku: text(&row, "name")?,
            age_ns: row.try_get("age_ns")?,
            write: StockWrite {
                was,
                became: was + delta,
                moved,
                fence: [row.try_get("fence_generation")?, row.try_get("fence")?],
                buyers: if users.is_empty() {
                    "no buyer".to_string()
                } else {
                    users.join(", ")
                },
            },
        });
    }
    Ok(writes)
}

impl Orders {
    fn add(&mut self, change: &AnyRow, record: &Record) -> sqlx::Result<()> {
        let deducted: i64 = if record.trial.deducts_on_payment() {
            change.try_get("is_newly_paid")?
        } else {
            change.try_get("delta")?
        };
        if deducted != 0 {
            self.moved -= deducted;
            self.users.push(text(change, "name")?);
        }
        Ok(())
    }
}
