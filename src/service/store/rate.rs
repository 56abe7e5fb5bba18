//! Measures how fast activities are selling.

use std::collections::BTreeMap;

use jiff::Timestamp;
use sqlx::Row;
use uuid::Uuid;

use super::{Decoder, Lane, Plan, Store, bind_all, parse, placeholders};
use crate::store::StoreError;

/// The query visits every order in the window, so the window is short.
const WINDOW_MS: i64 = 2000;

const RATE: Decoder<(Uuid, f64)> = Decoder {
    table: "orders",
    decode: |row| {
        let booked: i64 = row.try_get("booked")?;
        let per_s = booked as f64 * 1000.0 / WINDOW_MS as f64;
        Ok((parse(row, "activity_id")?, per_s))
    },
};

impl Store {
    /// Returns the orders per second that all processes booked just before `now`. An activity
    /// without such orders is absent.
    pub(crate) async fn order_rates(
        &self,
        activities: &[Uuid],
        now: Timestamp,
    ) -> Result<BTreeMap<Uuid, f64>, StoreError> {
        if activities.is_empty() {
            return Ok(BTreeMap::new());
        }
        let select = self.dialect.sql(&format!(
            "SELECT activity_id, COUNT(*) AS booked FROM orders WHERE activity_id IN ({}) \
             AND created_at > ? AND created_at <= ? AND state <> 'REJECTED' GROUP BY activity_id",
            placeholders(activities.len())
        ));
        let select = bind_all(select, activities)
            .bind(now.as_millisecond() - WINDOW_MS)
            .bind(now.as_millisecond());
        let rows = self.rows_in(Lane::Report, Plan::Any, select).await?;
        Ok(self.decode_readable(&RATE, &rows).into_iter().collect())
    }
}
