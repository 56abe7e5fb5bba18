//! Keeps rehearsals apart from real sales, and deletes their events and orders.

use uuid::Uuid;

use super::settings::READER_VERSION;
use super::{Store, StoreError, parse};

/// The time at which a rehearsal's events are due. They are written like any others, but no process of any
/// release claims them.
pub(super) const NEVER_DUE: i64 = 1 << 62;
/// The condition that a row with an `activity_id` does not belong to a rehearsal.
pub(super) const IS_REAL: &str =
    "COALESCE((SELECT is_rehearsal FROM activity a WHERE a.id = activity_id), 0) = 0";
/// How long a rehearsal keeps its orders after it has been settled.
const ORDERS_KEPT_MS: i64 = 86_400_000;
const ACTIVITIES_MAX: i64 = 8;
/// The orders come last, because a rehearsal is found by them.
const ORDER_TABLES: [(&str, &str); 4] = [
    ("payment", "id"),
    ("deduction", "order_id"),
    ("order_tombstone", "id"),
    ("orders", "id"),
];

impl Store {
    /// Deletes one batch of the rehearsals' events. Returns whether more may remain.
    pub(crate) async fn delete_rehearsed_events(&self) -> Result<bool, StoreError> {
        Ok(self
            .delete_events(&format!("next_at = {NEVER_DUE}"))
            .await?
            > 0)
    }

    /// Returns some of the rehearsals whose orders are due to be deleted.
    pub(crate) async fn expired_rehearsals(&self) -> Result<Vec<Uuid>, StoreError> {
        let select = self.dialect.sql(
            "SELECT id FROM activity WHERE is_rehearsal = 1 AND settled_at < {now} - ? \
             AND min_reader_version <= ? \
             AND EXISTS (SELECT 1 FROM orders WHERE activity_id = activity.id) LIMIT ?",
        );
        let select = select
            .bind(ORDERS_KEPT_MS)
            .bind(READER_VERSION)
            .bind(ACTIVITIES_MAX);
        let rows = self.rows(select).await?;
        rows.iter().map(|row| Ok(parse(row, "id")?)).collect()
    }

    /// Deletes one batch of a rehearsal's orders, or of their payments.
    pub(crate) async fn delete_rehearsed_orders(&self, id: Uuid) -> Result<(), StoreError> {
        // A real sale may have taken the id, if retention has deleted the rehearsal meanwhile.
        let is_rehearsed = format!("NOT ({IS_REAL})");
        self.delete_batch(id, &ORDER_TABLES, &is_rehearsed)
            .await
            .map(drop)
    }
}
