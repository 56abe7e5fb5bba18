//! Records each change to an activity under its idempotency key.

use jiff::Timestamp;
use uuid::Uuid;

use super::{Session, Store, Tx, Workload, parse, time_or_null};
use crate::store::{Rejection, StoreError};

/// Identifies one change request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ChangeKey {
    pub activity: Uuid,
    /// A hash of the idempotency key.
    pub id: Uuid,
    /// A hash of the request.
    pub fingerprint: Uuid,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChangeProgress {
    New,
    Started,
    Applied,
}

/// The new opening and closing times of an activity. `None` keeps a time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NewTimes {
    pub opens_at: Option<Timestamp>,
    pub closes_at: Option<Timestamp>,
}

impl NewTimes {
    pub(crate) fn is_empty(self) -> bool {
        self.opens_at.is_none() && self.closes_at.is_none()
    }
}

impl Store {
    /// Returns how far a change has come, or `IdempotencyKeyReused` if its key belongs to a
    /// different request.
    pub(crate) async fn change_progress(
        &self,
        key: ChangeKey,
    ) -> Result<ChangeProgress, StoreError> {
        let select =
            "SELECT fingerprint, applied_at FROM activity_change WHERE activity_id = ? AND id = ?";
        let select = self
            .dialect
            .sql(select)
            .bind(key.activity.to_string())
            .bind(key.id.to_string());
        let Some(row) = self.rows(select).await?.pop() else {
            return Ok(ChangeProgress::New);
        };
        if parse::<Uuid>(&row, "fingerprint")? != key.fingerprint {
            return Err(Rejection::KeyReused.into());
        }
        Ok(time_or_null(&row, "applied_at")?
            .map_or(ChangeProgress::Started, |_| ChangeProgress::Applied))
    }

    /// Binds the key to its request. Of concurrent requests with the same key and different bodies,
    /// only one succeeds.
    pub(crate) async fn start_change(&self, key: ChangeKey) -> Result<(), StoreError> {
        let insert = self
            .dialect
            .sql("INSERT INTO activity_change (activity_id, id, fingerprint) VALUES (?, ?, ?)");
        let insert = insert
            .bind(key.activity.to_string())
            .bind(key.id.to_string())
            .bind(key.fingerprint.to_string());
        match Session::new(self, Workload::Stock(key.activity))
            .execute(insert)
            .await
        {
            Err(StoreError::Conflict)
                if self.change_progress(key).await? != ChangeProgress::New =>
            {
                Ok(())
            }
            inserted => inserted.map(drop),
        }
    }

    /// Marks the change as applied, sets the name and moves the times in one transaction, unless a
    /// replay has already done so. Returns `false` if the times can no longer move as requested.
    pub(crate) async fn finish_change(
        &self,
        key: ChangeKey,
        name: Option<&str>,
        times: NewTimes,
    ) -> Result<bool, StoreError> {
        let mut tx = Session::new(self, Workload::Stock(key.activity))
            .begin()
            .await?;
        let mark = "UPDATE activity_change SET applied_at = {now} WHERE activity_id = ? AND id = \
            ? AND applied_at IS NULL";
        let mark = self
            .dialect
            .sql(mark)
            .bind(key.activity.to_string())
            .bind(key.id.to_string());
        if tx.execute(mark).await? == 1 {
            if !times.is_empty() && !tx.set_times(key.activity, times).await? {
                return Ok(false);
            }
            if let Some(name) = name {
                tx.set_name(key.activity, name).await?;
            }
        }
        tx.commit().await?;
        Ok(true)
    }
}

impl Tx {
    /// Records a change that this transaction applies as a whole. Returns `Conflict` if it is recorded already.
    pub(super) async fn insert_applied_change(&mut self, key: ChangeKey) -> Result<(), StoreError> {
        let insert = self.dialect.sql(
            "INSERT INTO activity_change (activity_id, id, fingerprint, applied_at) \
             VALUES (?, ?, ?, {now})",
        );
        let insert = insert
            .bind(key.activity.to_string())
            .bind(key.id.to_string())
            .bind(key.fingerprint.to_string());
        self.execute(insert).await.map(drop)
    }

    async fn set_name(&mut self, id: Uuid, name: &str) -> Result<(), StoreError> {
        let update = self
            .dialect
            .sql("UPDATE activity SET name = ? WHERE id = ?")
            .bind(name.to_string())
            .bind(id.to_string());
        self.execute(update).await.map(drop)
    }

    /// Returns `false` if a time that would move has passed, or the sale would be empty or over.
    async fn set_times(&mut self, id: Uuid, times: NewTimes) -> Result<bool, StoreError> {
        let opens_at = times.opens_at.map(Timestamp::as_millisecond);
        let closes_at = times.closes_at.map(Timestamp::as_millisecond);
        let is_scheduled = if opens_at.is_some() {
            "opens_at > {now}"
        } else {
            "TRUE"
        };
        let update = self.dialect.sql(&format!(
            "UPDATE activity SET opens_at = COALESCE(?, opens_at), \
             closes_at = COALESCE(?, closes_at) \
             WHERE COALESCE(?, opens_at) < COALESCE(?, closes_at) \
             AND COALESCE(?, closes_at) > {{now}} \
             AND id = ? AND state <> 'CLOSED' AND closes_at > {{now}} AND settled_at IS NULL \
             AND {is_scheduled}"
        ));
        let update = [opens_at, closes_at, opens_at, closes_at, closes_at]
            .into_iter()
            .fold(update, |update, time| update.bind(time));
        self.update_activity(id, update.bind(id.to_string())).await
    }
}
