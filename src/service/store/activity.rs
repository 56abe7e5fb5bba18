//! Stores activities.

mod list;

use std::collections::HashMap;

use jiff::Timestamp;
use serde_json::json;
use sqlx::Row;
use sqlx::any::AnyRow;
use strum::IntoEnumIterator;
use uuid::Uuid;

use super::bucket::{AVAILABLE, VERSION};
use super::settings::{READER_VERSION, Settings, check_reader_version};
use super::{
    Decoder, Dialect, Lane, Plan, Session, Statement, Store, Tx, Workload, json, parse, text, time,
};
use crate::domain::activity::{Activity, ActivityState, SkuStock};
use crate::domain::strategy::StrategyKind;
use crate::store::{Rejection, StoreError};

const ACTIVITY: Decoder<(Activity, ActivityState)> = Decoder {
    table: "activity",
    decode: decode_activity,
};
const WATCHED: Decoder<Watched> = Decoder {
    table: "activity",
    decode: decode_watched,
};
/// The condition that an activity may have orders under way: from a minute before its opening, which outlasts
/// any transaction, until it is settled.
pub(super) const MAY_SELL: &str = "settled_at IS NULL AND opens_at < (SELECT {now}) + 60000";
pub(super) const COLUMNS: &str =
    "id, name, state, opens_at, closes_at, min_reader_version, key_suffix, terms";

/// An activity that background jobs maintain, from a minute before it opens until it is settled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Watched {
    pub id: Uuid,
    pub key_suffix: String,
    pub strategy: StrategyKind,
    pub is_over: bool,
    pub is_rehearsal: bool,
    /// The sum of the SKUs' versions. Together with `available`, it reveals any change to the
    /// stock.
    pub version: i64,
    pub available: i64,
}

impl Store {
    /// Returns the database's current time.
    pub async fn now(&self) -> Result<Timestamp, StoreError> {
        self.now_in(Lane::Shared).await
    }

    pub(crate) async fn now_in(&self, lane: Lane<'_>) -> Result<Timestamp, StoreError> {
        let rows = self
            .rows_in(lane, Plan::Any, self.dialect.sql("SELECT {now} AS now_ms"))
            .await?;
        Ok(time(rows.first().ok_or(StoreError::Internal)?, "now_ms")?)
    }

    /// Inserts an open activity with its stock, or returns `ActivityExists`.
    pub async fn create_activity(&self, activity: &Activity) -> Result<(), StoreError> {
        if let Some(name) = &activity.name {
            self.check_name_encoding(name).await?;
        }
        match self.insert_activity(activity).await {
            // A deadlock is a conflict too, so only a read shows that the id is taken.
            Err(StoreError::Conflict)
                if !self.activities_by_id(&[activity.id]).await?.is_empty() =>
            {
                Err(Rejection::ActivityExists.into())
            }
            inserted => inserted,
        }
    }

    /// Refuses a name that a PostgreSQL database with a legacy encoding cannot store.
    pub(crate) async fn check_name_encoding(&self, name: &str) -> Result<(), StoreError> {
        if self.can_encode(name) {
            return Ok(());
        }
        let probe = self.dialect.sql("SELECT LENGTH(?)").bind(name.to_string());
        match self.rows(probe).await {
            Err(StoreError::Rejected(Rejection::Invalid { .. })) => Err(StoreError::invalid(
                Some("name"),
                "name has a character that the database's encoding cannot represent",
            )),
            result => result.map(drop),
        }
    }

    async fn insert_activity(&self, activity: &Activity) -> Result<(), StoreError> {
        let mut tx = Session::new(self, Workload::Stock(activity.id))
            .begin()
            .await?;
        let id = activity.id.to_string();
        let settings = Settings::from(activity.clone());
        let insert = "INSERT INTO activity (id, state, strategy, opens_at, closes_at, \
            min_reader_version, gate, deduct, key_suffix, name, is_rehearsal, terms, \
            expects_orders_after) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, {now} - 1)";
        let insert = self
            .dialect
            .sql(insert)
            .bind(id)
            .bind(ActivityState::Open.to_string());
        let insert = insert
            .bind(activity.strategy.to_string())
            .bind(activity.opens_at.as_millisecond());
        let insert = insert
            .bind(activity.closes_at.as_millisecond())
            .bind(settings.min_reader_version())
            .bind(activity.gate.map(|gate| gate.to_string()))
            .bind(activity.deduct.to_string())
            .bind(activity.key_suffix.clone())
            .bind(activity.name.clone().unwrap_or_default())
            .bind(i64::from(activity.rehearsal));
        tx.execute(insert.bind(json!(settings).to_string())).await?;

        if let Some(buckets) = activity.buckets {
            tx.insert_buckets(activity, buckets).await?;
        }
        let available = if activity.buckets.is_some() {
            "0"
        } else {
            "stock"
        };
        tx.insert_skus(activity, &activity.skus, available).await?;
        tx.begin_record(activity.id).await?;
        tx.commit().await
    }

    /// Returns an activity's settings, with its initial stock, and its state.
    pub async fn activity(&self, id: Uuid) -> Result<(Activity, ActivityState), StoreError> {
        self.activity_in(Lane::Shared, id).await
    }

    pub(super) async fn activity_in(
        &self,
        lane: Lane<'_>,
        id: Uuid,
    ) -> Result<(Activity, ActivityState), StoreError> {
        let select = self
            .dialect
            .sql(&format!("SELECT {COLUMNS} FROM activity WHERE id = ?"));
        let row = self
            .rows_in(lane, Plan::Any, select.bind(id.to_string()))
            .await?
            .pop()
            .ok_or(Rejection::NotFound("activity"))?;
        check_reader_version(&row)?;
        self.decode(&ACTIVITY, &row)
    }

    /// Returns those of `ids` that exist, with their settings and state if they can be read.
    pub(crate) async fn activities_by_id(
        &self,
        ids: &[Uuid],
    ) -> Result<HashMap<Uuid, Option<(Activity, ActivityState)>>, StoreError> {
        let select = format!("SELECT {COLUMNS} FROM activity WHERE id {{in_ids}}");
        let mut activities = HashMap::new();
        for row in self.rows(self.dialect.sql_with_ids(&select, ids)).await? {
            activities.insert(parse(&row, "id")?, decode_activity(&row).ok());
        }
        Ok(activities)
    }

    /// Sets the state. Returns `false` if the activity has been closed, which is permanent.
    pub async fn set_state(&self, id: Uuid, state: ActivityState) -> Result<bool, StoreError> {
        let update = self.dialect.sql(match state {
            ActivityState::Paused => "UPDATE activity SET state = ? WHERE id = ? AND state <> 'CLOSED'",
            ActivityState::Open | ActivityState::Closed => {
                "UPDATE activity SET state = ?, has_lost_orders = 0 WHERE id = ? AND state <> 'CLOSED'"
            }
        });
        let mut tx = Session::new(self, Workload::Stock(id)).begin().await?;
        let is_updated = tx
            .update_activity(id, update.bind(state.to_string()).bind(id.to_string()))
            .await?;
        tx.commit().await.map(|()| is_updated)
    }

    /// Returns the activities that background jobs currently maintain.
    pub(crate) async fn watched(&self) -> Result<Vec<Watched>, StoreError> {
        self.watched_where("TRUE").await
    }

    /// Returns those of the [`Self::watched`] activities that reserve stock in Redis.
    pub(crate) async fn watched_with_gate(&self) -> Result<Vec<Watched>, StoreError> {
        let strategies: String = StrategyKind::iter()
            .filter(|kind| kind.has_gate())
            .map(|kind| format!(" OR strategy = '{kind}'"))
            .collect();
        self.watched_where(&format!("gate IS NOT NULL{strategies}"))
            .await
    }

    async fn watched_where(&self, condition: &str) -> Result<Vec<Watched>, StoreError> {
        let select = self.dialect.sql(&format!(
            "SELECT id, key_suffix, strategy, is_rehearsal, \
             CASE WHEN state = 'CLOSED' OR closes_at <= {{now}} THEN 1 ELSE 0 END AS is_over, \
             CAST(SUM({VERSION}) AS {{bigint}}) AS version, \
             CAST(SUM({AVAILABLE}) AS {{bigint}}) AS available \
             FROM activity JOIN activity_sku s ON activity_id = id \
             WHERE {MAY_SELL} \
             AND min_reader_version <= ? AND ({condition}) \
             GROUP BY id, key_suffix, strategy, is_rehearsal, state, closes_at"
        ));
        Ok(self.decode_readable(&WATCHED, &self.rows(select.bind(READER_VERSION)).await?))
    }

    /// Returns the activities that are paused because the database has lost some of their orders.
    pub(crate) async fn paused_for_lost_orders(&self) -> Result<Vec<Uuid>, StoreError> {
        let select = "SELECT id FROM activity \
            WHERE settled_at IS NULL AND state = 'PAUSED' AND has_lost_orders = 1";
        let rows = self.rows(self.dialect.sql(select)).await?;
        Ok(rows
            .iter()
            .filter_map(|row| parse(row, "id").ok())
            .collect())
    }

    /// Returns whether any activity has yet to open, to end or to be settled.
    pub(crate) async fn has_unsettled_activity(&self) -> Result<bool, StoreError> {
        let select = "SELECT id FROM activity WHERE settled_at IS NULL LIMIT 1";
        Ok(!self.rows(self.dialect.sql(select)).await?.is_empty())
    }

    /// Marks an ended activity as settled, which stops its jobs and starts its retention period.
    pub(crate) async fn settled(&self, id: Uuid) -> Result<(), StoreError> {
        // A change that moves the closing time may have committed since the caller's read.
        let update = self.dialect.sql(
            "UPDATE activity SET settled_at = {now} WHERE id = ? AND settled_at IS NULL \
             AND next_terms IS NULL AND (state = 'CLOSED' OR closes_at <= {now})",
        );
        Session::new(self, Workload::Stock(id))
            .execute(update.bind(id.to_string()))
            .await
            .map(drop)
    }
}

impl Tx {
    /// Inserts the stock rows of `skus`. The SQL of `available` can use a SKU's `stock`.
    pub(super) async fn insert_skus(
        &mut self,
        activity: &Activity,
        skus: &[SkuStock],
        available: &str,
    ) -> Result<(), StoreError> {
        let insert = self.dialect.sql(&format!(
            "INSERT INTO activity_sku (activity_id, sku, total, available, sells_until) \
             SELECT ?, sku, stock, {available}, ? FROM {}",
            self.dialect.json_table("sku text, stock bigint")
        ));
        let insert = insert
            .bind(activity.id.to_string())
            .bind(activity.closes_at.as_millisecond())
            .bind(json!(skus).to_string());
        self.execute(insert).await.map(drop)
    }

    /// Runs `update` and copies the end of selling to the stock rows, which stops bookings that are
    /// already under way.
    pub(super) async fn update_activity(
        &mut self,
        id: Uuid,
        update: Statement,
    ) -> Result<bool, StoreError> {
        if self.execute(update).await? == 0 {
            return Ok(false);
        }
        for statement in copy_end_of_selling(self.dialect, id) {
            self.execute(statement).await?;
        }
        Ok(true)
    }
}

/// Returns the statements that lock an activity's stock rows. An UPDATE alone locks them in no particular order,
/// which could deadlock.
pub(super) fn lock_stock(dialect: Dialect, id: Uuid) -> [Statement; 2] {
    [("activity_sku", "sku"), ("stock_bucket", "sku, bucket")].map(|(table, key)| {
        let lock = dialect.sql(&format!(
            "SELECT version FROM {table} WHERE activity_id = ? ORDER BY {key} {}",
            dialect.for_update(table)
        ));
        lock.bind(id.to_string())
    })
}

/// Returns the statements that copy an activity's end of selling to its stock rows.
pub(super) fn copy_end_of_selling(dialect: Dialect, id: Uuid) -> Vec<Statement> {
    let copies = ["activity_sku", "stock_bucket"].map(|table| {
        let copy = dialect.sql(&format!(
            "UPDATE {table} SET sells_until = (SELECT CASE state WHEN 'OPEN' THEN closes_at \
             ELSE 0 END FROM activity WHERE id = ?) WHERE activity_id = ?"
        ));
        copy.bind(id.to_string()).bind(id.to_string())
    });
    lock_stock(dialect, id).into_iter().chain(copies).collect()
}

pub(super) fn decode_activity(row: &AnyRow) -> Result<(Activity, ActivityState), sqlx::Error> {
    Ok((decode_terms(row, "terms")?, parse(row, "state")?))
}

/// Combines the settings in `column` with those that have columns of their own.
pub(super) fn decode_terms(row: &AnyRow, column: &str) -> Result<Activity, sqlx::Error> {
    let mut activity = Activity::from(json::<Settings>(row, column)?);
    activity.name = Some(text(row, "name")?).filter(|name| !name.is_empty());
    activity.key_suffix = text(row, "key_suffix")?;
    activity.opens_at = time(row, "opens_at")?;
    activity.closes_at = time(row, "closes_at")?;
    Ok(activity)
}

fn decode_watched(row: &AnyRow) -> Result<Watched, sqlx::Error> {
    Ok(Watched {
        id: parse(row, "id")?,
        key_suffix: text(row, "key_suffix")?,
        strategy: parse(row, "strategy")?,
        is_over: row.try_get::<i64, _>("is_over")? == 1,
        is_rehearsal: row.try_get::<i64, _>("is_rehearsal")? == 1,
        version: row.try_get("version")?,
        available: row.try_get("available")?,
    })
}
