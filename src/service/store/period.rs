//! Changes an activity's settings, by ending its period and beginning the next.
//!
//! One transaction locks all stock rows and gives them the new period's number. Every write of the stock requires
//! the number that its process has loaded, so two strategies never write concurrently, however long a process
//! pauses. No server of the old strategy is involved.
//!
//! Only a queue in Redis promises units before the database knows of them. Its activity therefore stores the new
//! settings in `next_terms`, which stops admission, and begins their period once the queue is empty.

use jiff::Timestamp;
use sqlx::any::AnyRow;
use sqlx::{Row, ValueRef};
use uuid::Uuid;

use super::activity::{
    COLUMNS, MAY_SELL, copy_end_of_selling, decode_activity, decode_terms, lock_stock,
};
use super::settings::{PERIODS_READER_VERSION, Settings, check_reader_version};
use super::{
    ChangeKey, Decoder, Lane, Plan, Rejection, Session, Store, StoreError, Tx, Workload, json,
    parse, text, time, to_json,
};
use crate::domain::activity::{Activity, Booking};

/// A gate outlives its period by this time, in which every running process learns of the change.
const GATE_RETENTION_MS: i64 = 30_000;
const EXPIRED_GATES_MAX: i64 = 100;

const ENDED_PERIOD: Decoder<EndedPeriod> = Decoder {
    table: "activity_period",
    decode: |row| {
        Ok(EndedPeriod {
            settings: json::<Settings>(row, "terms")?.into(),
            ended_at: time(row, "ended_at")?,
        })
    },
};
const EXPIRED_GATE: Decoder<ExpiredGate> = Decoder {
    table: "activity_period",
    decode: |row| {
        Ok(ExpiredGate {
            activity: parse(row, "activity_id")?,
            key_suffix: text(row, "key_suffix")?,
        })
    },
};

/// What a change of settings does with the orders that Redis has accepted, and that are not booked yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BacklogPolicy {
    Book,
    Discard,
}

#[derive(Debug)]
pub(crate) struct EndedPeriod {
    pub settings: Activity,
    pub ended_at: Timestamp,
}

/// The gate of a period that has ended.
#[derive(Debug)]
pub(crate) struct ExpiredGate {
    pub activity: Uuid,
    pub key_suffix: String,
}

/// An activity whose row and stock a transaction has locked.
struct Locked {
    activity: Activity,
    pending: Option<Activity>,
    may_have_backlog: bool,
    /// Every order of the current period is older than this, or as old.
    now: Timestamp,
}

impl Store {
    /// Replaces the settings from which `next` was derived, or stores it until the backlog is booked. Returns
    /// `Conflict` if `key` has been applied, or if the activity has changed or opened since it was read with `pending`.
    pub(crate) async fn change_settings(
        &self,
        key: ChangeKey,
        pending: Option<&Activity>,
        next: &Activity,
        backlog: BacklogPolicy,
    ) -> Result<(), StoreError> {
        let mut tx = Session::new(self, Workload::Stock(next.id)).begin().await?;
        let locked = tx.lock_activity(next.id).await?;
        let current = &locked.activity;
        let is_too_late =
            locked.now >= current.opens_at && current.fixed_setting_changed_by(next).is_some();
        let has_changed =
            current.period != next.period || to_json(&locked.pending) != to_json(&pending);
        if has_changed || is_too_late {
            return Err(StoreError::Conflict);
        }
        tx.insert_applied_change(key).await?;

        if locked.may_have_backlog && backlog == BacklogPolicy::Book {
            let update = "UPDATE activity SET next_terms = ?, min_reader_version = ? WHERE id = ?";
            let update = (self.dialect.sql(update))
                .bind(to_json(&Settings::from(next.clone())))
                .bind(PERIODS_READER_VERSION)
                .bind(next.id.to_string());
            tx.execute(update).await?;
        } else {
            tx.begin_period(&locked, next.clone()).await?;
        }
        tx.commit().await
    }

    /// Begins the period that has waited for the backlog of `drained`, unless another process has done so.
    pub(crate) async fn begin_next_period(&self, drained: &Activity) -> Result<(), StoreError> {
        let mut tx = Session::new(self, Workload::Stock(drained.id))
            .begin()
            .await?;
        let mut locked = tx.lock_activity(drained.id).await?;
        if let Some(next) = locked.pending.take()
            && locked.activity.period == drained.period
        {
            tx.begin_period(&locked, next).await?;
        }
        tx.commit().await
    }

    /// Returns the current settings, if a change waits for their backlog. It does so until their period ends.
    pub(crate) async fn draining_period(&self, id: Uuid) -> Result<Option<Activity>, StoreError> {
        let select =
            format!("SELECT {COLUMNS} FROM activity WHERE id = ? AND next_terms IS NOT NULL");
        let rows = self.rows(self.dialect.sql(&select).bind(id.to_string()));
        let Some(row) = rows.await?.pop() else {
            return Ok(None);
        };
        Ok(Some(decode_activity(&row)?.0))
    }

    /// Returns the settings that take effect once the backlog is booked, if a change waits for that.
    pub(crate) async fn pending_settings(&self, id: Uuid) -> Result<Option<Activity>, StoreError> {
        let select =
            format!("SELECT {COLUMNS}, next_terms, {{now}} AS now_ms FROM activity WHERE id = ?");
        let row = self
            .rows(self.dialect.sql(&select).bind(id.to_string()))
            .await?
            .pop();
        let row = row.ok_or(Rejection::NotFound("activity"))?;
        Ok(decode_pending(&row, time(&row, "now_ms")?)?)
    }

    /// Returns whether Redis may have accepted orders of the activity that are not booked yet.
    pub(crate) async fn may_have_backlog(&self, activity: &Activity) -> Result<bool, StoreError> {
        if activity.booking == Booking::Sync {
            return Ok(false);
        }
        let select = format!("SELECT id FROM activity WHERE id = ? AND {MAY_SELL}");
        let select = self.dialect.sql(&select).bind(activity.id.to_string());
        Ok(!self.rows(select).await?.is_empty())
    }

    /// Returns up to `limit` of the periods between the opening and that of `activity`, newest first.
    pub(crate) async fn ended_periods(
        &self,
        activity: &Activity,
        limit: usize,
    ) -> Result<Vec<EndedPeriod>, StoreError> {
        if activity.period.began_at.is_none() {
            return Ok(Vec::new());
        }
        let select = self.dialect.sql(
            "SELECT activity_id, activity_id AS id, terms, ended_at FROM activity_period \
             WHERE activity_id = ? AND period_number < ? ORDER BY period_number DESC LIMIT ?",
        );
        let select = select
            .bind(activity.id.to_string())
            .bind(activity.period.number)
            .bind(limit as i64);
        let rows = self.rows_in(Lane::Report, Plan::Any, select).await?;

        let mut periods = self.decode_readable(&ENDED_PERIOD, &rows);
        let is_first = |it: &EndedPeriod| it.settings.period.began_at.is_none();
        if let Some(first) = periods.iter().position(is_first) {
            periods.truncate(first + 1);
        }
        Ok(periods)
    }

    /// Returns some of the gates whose keys are due to be deleted.
    pub(crate) async fn expired_gates(&self) -> Result<Vec<ExpiredGate>, StoreError> {
        let select = self.dialect.sql(
            "SELECT activity_id, activity_id AS id, key_suffix FROM activity_period \
             WHERE gate_expires_at < (SELECT {now}) LIMIT ?",
        );
        let rows = self.rows(select.bind(EXPIRED_GATES_MAX)).await?;
        Ok(self.decode_readable(&EXPIRED_GATE, &rows))
    }

    pub(crate) async fn gate_deleted(&self, gate: &ExpiredGate) -> Result<(), StoreError> {
        let update = self.dialect.sql(
            "UPDATE activity_period SET gate_expires_at = NULL WHERE activity_id = ? AND key_suffix = ?",
        );
        let update = update
            .bind(gate.activity.to_string())
            .bind(gate.key_suffix.clone());
        self.execute(update).await.map(drop)
    }
}

impl Tx {
    /// Takes its locks in the same order as a pause does.
    async fn lock_activity(&mut self, id: Uuid) -> Result<Locked, StoreError> {
        let select = self.dialect.sql(&format!(
            "SELECT {COLUMNS}, next_terms FROM activity WHERE id = ? {}",
            self.dialect.for_update("activity")
        ));
        let row = self.rows(select.bind(id.to_string())).await?.pop();
        let row = row.ok_or(Rejection::NotFound("activity"))?;
        check_reader_version(&row)?;
        let (activity, _) = decode_activity(&row)?;

        for lock in lock_stock(self.dialect, id) {
            self.rows(lock).await?;
        }

        // The time is read only now, because the locks may have been waited for.
        let select = self.dialect.sql(&format!(
            "SELECT {{now}} AS now_ms, CASE WHEN {MAY_SELL} THEN 1 ELSE 0 END AS may_sell \
             FROM activity WHERE id = ?"
        ));
        let clock = self.rows(select.bind(id.to_string())).await?.pop();
        let clock = clock.ok_or(StoreError::Internal)?;
        let now = time(&clock, "now_ms")?;
        Ok(Locked {
            pending: decode_pending(&row, now)?,
            may_have_backlog: activity.booking == Booking::Async
                && clock.try_get::<i64, _>("may_sell")? == 1,
            now,
            activity,
        })
    }

    async fn begin_period(
        &mut self,
        locked: &Locked,
        mut next: Activity,
    ) -> Result<(), StoreError> {
        let previous = &locked.activity;
        next.begin_period(previous, locked.now);
        self.insert_ended_period(previous, locked.now).await?;
        self.update_settings(&next).await?;

        let added = &next.skus[previous.skus.len()..];
        if !added.is_empty() {
            self.insert_skus(&next, added, "stock").await?;
        }
        if previous.buckets.is_some() {
            self.gather_buckets(next.id).await?;
        }
        if let Some(buckets) = next.buckets {
            self.spread_over_buckets(&next, buckets).await?;
        }
        if !added.is_empty() || next.buckets.is_some() {
            for statement in copy_end_of_selling(self.dialect, next.id) {
                self.execute(statement).await?;
            }
        }
        self.renumber_stock(&next).await
    }

    async fn insert_ended_period(
        &mut self,
        ended: &Activity,
        now: Timestamp,
    ) -> Result<(), StoreError> {
        let now_ms = now.as_millisecond();
        let insert = self.dialect.sql(
            "INSERT INTO activity_period \
             (activity_id, period_number, ended_at, terms, key_suffix, gate_expires_at) \
             VALUES (?, ?, ?, ?, ?, ?)",
        );
        let insert = insert
            .bind(ended.id.to_string())
            .bind(ended.period.number)
            .bind(now_ms)
            .bind(to_json(&Settings::from(ended.clone())))
            .bind(ended.key_suffix.clone())
            .bind(ended.gate_strategy().map(|_| now_ms + GATE_RETENTION_MS));
        self.execute(insert).await.map(drop)
    }

    async fn update_settings(&mut self, activity: &Activity) -> Result<(), StoreError> {
        let settings = Settings::from(activity.clone());
        let update = self.dialect.sql(
            "UPDATE activity SET strategy = ?, gate = ?, deduct = ?, key_suffix = ?, \
             min_reader_version = ?, terms = ?, next_terms = NULL, has_backlog = 0 WHERE id = ?",
        );
        let update = update
            .bind(activity.strategy.to_string())
            .bind(activity.gate.map(|gate| gate.to_string()))
            .bind(activity.deduct.to_string())
            .bind(activity.key_suffix.clone())
            .bind(settings.min_reader_version())
            .bind(to_json(&settings))
            .bind(activity.id.to_string());
        self.execute(update).await.map(drop)
    }

    /// Gives the stock rows the activity's period, and one new generation of fencing tokens. The tokens of two
    /// locks are not comparable, and locks per SKU may have left the rows in different generations.
    async fn renumber_stock(&mut self, activity: &Activity) -> Result<(), StoreError> {
        let id = activity.id.to_string();
        let select =
            "SELECT MAX(fence_generation) AS latest FROM activity_sku WHERE activity_id = ?";
        let rows = self.rows(self.dialect.sql(select).bind(id.clone())).await?;
        let latest: i64 = rows
            .first()
            .ok_or(StoreError::Internal)?
            .try_get("latest")?;

        let skus = self.dialect.sql(
            "UPDATE activity_sku SET period_number = ?, fence_generation = ?, fence = 0, \
             fence_nonce = 0 WHERE activity_id = ?",
        );
        let skus = skus.bind(activity.period.number).bind(latest + 1);
        self.execute(skus.bind(id.clone())).await?;

        let buckets = "UPDATE stock_bucket SET period_number = ? WHERE activity_id = ?";
        let buckets = self.dialect.sql(buckets).bind(activity.period.number);
        self.execute(buckets.bind(id)).await.map(drop)
    }
}

fn decode_pending(row: &AnyRow, now: Timestamp) -> Result<Option<Activity>, sqlx::Error> {
    if row.try_get_raw("next_terms")?.is_null() {
        return Ok(None);
    }
    let mut pending = decode_terms(row, "next_terms")?;
    // Without Redis, the database may have sold alone since the change was requested.
    if now >= pending.opens_at {
        pending.keep_fixed_settings(decode_terms(row, "terms")?);
    }
    Ok(Some(pending))
}
