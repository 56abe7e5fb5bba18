//! What the database records about the queues in Redis.

use jiff::Timestamp;
use sqlx::Row;
use uuid::Uuid;

use super::activity::MAY_SELL;
use super::settings::{QUEUE_READER_VERSION, READER_VERSION};
use super::{Decoder, Store, parse, time};
use crate::domain::activity::ActivityState;
use crate::store::StoreError;

const QUEUED: Decoder<QueuedActivity> = Decoder {
    table: "activity",
    decode: |row| {
        Ok(QueuedActivity {
            id: parse(row, "id")?,
            closes_at: time(row, "closes_at")?,
            is_paused: parse::<ActivityState>(row, "state")? == ActivityState::Paused,
            has_backlog: row.try_get::<i64, _>("has_backlog")? == 1,
            is_draining: row.try_get::<i64, _>("is_draining")? == 1,
        })
    },
};

/// A current activity that may have a queue.
#[derive(Debug)]
pub(crate) struct QueuedActivity {
    pub id: Uuid,
    pub closes_at: Timestamp,
    pub is_paused: bool,
    pub has_backlog: bool,
    /// Whether a change of its settings waits until the queue is empty.
    pub is_draining: bool,
}

impl Store {
    /// Keeps processes that do not know the queue away from an activity whose stored reader
    /// version admits them. This must precede the first queued purchase.
    pub(crate) async fn require_queue_readers(&self, id: Uuid) -> Result<(), StoreError> {
        let on_outdated = |head: &str| {
            let condition = format!("id = ? AND min_reader_version < {QUEUE_READER_VERSION}");
            self.dialect
                .sql(&format!("{head} WHERE {condition}"))
                .bind(id.to_string())
        };
        // Unlike the update, this read never waits for a lock.
        if !self
            .rows(on_outdated("SELECT id FROM activity"))
            .await?
            .is_empty()
        {
            let raise = format!("UPDATE activity SET min_reader_version = {QUEUE_READER_VERSION}");
            self.execute(on_outdated(&raise)).await?;
        }
        Ok(())
    }

    /// Lists the activities that may have a queue, from a minute before they open until they are
    /// settled.
    pub(crate) async fn queued_activities(&self) -> Result<Vec<QueuedActivity>, StoreError> {
        let select = self.dialect.sql(&format!(
            "SELECT id, state, closes_at, has_backlog, \
             CASE WHEN next_terms IS NULL THEN 0 ELSE 1 END AS is_draining FROM activity \
             WHERE {MAY_SELL} AND min_reader_version BETWEEN ? AND ?"
        ));
        let select = select.bind(QUEUE_READER_VERSION).bind(READER_VERSION);
        Ok(self.decode_readable(&QUEUED, &self.rows(select).await?))
    }

    /// Returns the last value of [`Self::record_backlog`], or `false` for a settled activity.
    pub(crate) async fn has_backlog(&self, id: Uuid) -> Result<bool, StoreError> {
        let select =
            "SELECT id FROM activity WHERE id = ? AND has_backlog = 1 AND settled_at IS NULL";
        let select = self.dialect.sql(select).bind(id.to_string());
        Ok(!self.rows(select).await?.is_empty())
    }

    /// Records whether the activity's queue has entries, for processes that cannot reach Redis.
    pub(crate) async fn record_backlog(
        &self,
        id: Uuid,
        has_backlog: bool,
    ) -> Result<(), StoreError> {
        let update = self
            .dialect
            .sql("UPDATE activity SET has_backlog = ? WHERE id = ?")
            .bind(i64::from(has_backlog))
            .bind(id.to_string());
        self.execute(update).await.map(drop)
    }
}
