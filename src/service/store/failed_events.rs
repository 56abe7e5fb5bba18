//! The events of the outbox that wait for another attempt.

use std::time::Duration;

use uuid::Uuid;

use super::{Store, bind_all, placeholders};
use crate::store::StoreError;

impl Store {
    /// Schedules a retry of several events after `pause`, without counting a rejection.
    pub(crate) async fn events_failed(
        &self,
        ids: &[Uuid],
        why: String,
        pause: Duration,
    ) -> Result<(), StoreError> {
        let update = self.dialect.sql(&format!(
            "UPDATE outbox SET next_at = {{now}} + ?, attempts = attempts + 1, last_error = ? \
             WHERE id IN ({})",
            placeholders(ids.len())
        ));
        let pause_ms = i64::try_from(pause.as_millis()).unwrap_or(i64::MAX);
        let update = bind_all(update.bind(pause_ms).bind(why), ids);
        self.execute(update).await.map(drop)
    }

    /// Returns whether any event has failed and will be retried.
    pub(crate) async fn has_failed_events(&self) -> Result<bool, StoreError> {
        // Failed events are due last, so this order finds one without reading the backlog.
        let select = "SELECT 1 FROM outbox WHERE next_at IS NOT NULL AND attempts > 0 \
                      ORDER BY next_at DESC LIMIT 1";
        Ok(!self.rows(self.dialect.sql(select)).await?.is_empty())
    }
}
