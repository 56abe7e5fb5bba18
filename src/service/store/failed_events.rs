//! The events of the outbox that wait for another attempt.

use std::time::Duration;

use uuid::Uuid;

use super::{Store, bind_all, placeholders};
use crate::domain::error::Refusal;

impl Store {
    /// Schedules a retry of several events after `pause`, without counting a rejection.
    pub(crate) async fn events_failed(
        &self,
        ids: &[Uuid],
        why: String,
        pause: Duration,
    ) -> Result<(), Refusal> {
        let update = self.dialect.sql(&format!(
            "UPDATE outbox SET next_at = {{now}} + ?, attempts = attempts + 1, last_error = ? \
             WHERE id IN ({})",
            placeholders(ids.len())
        ));
        let pause_ms = i64::try_from(pause.as_millis()).unwrap_or(i64::MAX);
        let update = bind_all(update.bind(pause_ms).bind(why), ids);
        self.execute(update).await.map(drop)
    }
}
