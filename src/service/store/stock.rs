//! Reads, locks and writes stock counts, with one primitive for each kind of concurrency control.

use std::collections::BTreeMap;

use jiff::Timestamp;
use sqlx::Row;
use sqlx::any::AnyRow;
use tokio::time::Instant;
use uuid::Uuid;

use super::bucket::{AVAILABLE, VERSION};
use super::settings::check_reader_version;
use super::tag::{LOCK_STOCK, READ_STOCK, READ_VERSION, WRITE_STOCK};
use super::{
    Decoder, Dialect, Lane, Plan, Session, Store, Template, Tx, bind_all, parse, placeholders, time,
};
use crate::domain::activity::{Activity, ActivityState, Deduct, Phase, Sku};
use crate::domain::busy::BusyCause;
use crate::domain::order::{Line, Transition};
use crate::metric;
use crate::store::{Rejection, StoreError};
use crate::tally::count_rejected_write;

pub(super) const COLUMNS: &str = "state, opens_at, closes_at, min_reader_version, {now} AS now_ms, sku, \
    total, period_number, fence_generation, fence";

static READ: Template = Template::new(|_| select_stock(READ_STOCK, ""));
static LOCK: Template = Template::new(|dialect| select_stock(LOCK_STOCK, &dialect.for_update("s")));

/// How a critical section writes a stock count when it sells `n` units.
#[derive(Debug, Clone, Copy, strum::EnumIter)]
pub enum StockWrite {
    /// `available = available - n`, if `available >= n`.
    Conditional,
    /// `available = <the count that was read> - n`. This is correct only if the caller has had
    /// mutual exclusion since the read.
    Absolute,
    /// Like `Absolute`, if the row still has the fencing token that was read, and the
    /// `nonce` of a claim that was not durable.
    Fenced { nonce: Option<i64> },
    /// Like `Conditional`, on one of the SKU's buckets: a free one, if there is any.
    OneBucket,
    /// Locks all of the SKU's buckets, checks their sum, and spreads the rest evenly.
    AllBuckets,
}

impl StockWrite {
    /// Records that the write's condition failed, and returns the error for it.
    pub(super) fn rejected(self) -> StoreError {
        if let Self::Fenced { .. } = self {
            metrics::counter!(metric::FENCE_REFUSALS).increment(1);
            count_rejected_write();
        }
        StoreError::Conflict
    }
}

/// A consistent snapshot of an activity's state and stock.
#[derive(Debug, Clone)]
pub struct Stock {
    pub state: ActivityState,
    pub opens_at: Timestamp,
    pub closes_at: Timestamp,
    /// The database's time at the read.
    pub now: Timestamp,
    /// A time just before the read, by this process's clock.
    pub asked_at: Instant,
    pub skus: BTreeMap<Sku, Units>,
    pub fence: Fence,
    /// The number of the activity's current period.
    pub period: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Units {
    pub total: i64,
    pub left: i64,
    /// Incremented by every write of the count.
    pub version: i64,
}

/// The fencing token of the latest lock holder. Tokens are comparable only within a generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fence {
    pub generation: i64,
    pub token: i64,
}

impl Stock {
    /// Returns the first SKU whose available stock is less than the requested quantity.
    pub(crate) fn short_of<'a>(&self, lines: &'a [Line]) -> Option<&'a Sku> {
        let short = lines
            .iter()
            .find(|line| self.left_of(&line.sku) < line.quantity);
        short.map(|line| &line.sku)
    }

    /// Returns a SKU's available stock, or 0 if the activity does not sell it.
    pub(crate) fn left_of(&self, sku: &Sku) -> i64 {
        self.skus.get(sku).map_or(0, |units| units.left)
    }

    /// Updates this snapshot for an order that makes a transition.
    pub(super) fn record(&mut self, transition: Transition, deduct: Deduct, lines: &[Line]) {
        for line in lines {
            if let Some(units) = self.skus.get_mut(&line.sku) {
                units.left += transition.stock_effect(line.quantity, deduct);
            }
        }
    }

    /// Fails unless the activity is in the period whose settings the caller has.
    pub(crate) fn check_period(&self, number: i64) -> Result<(), Rejection> {
        if self.period != number {
            return Err(Rejection::Changed);
        }
        Ok(())
    }

    /// Fails unless the activity is open.
    pub(crate) fn check_open(&self) -> Result<(), Rejection> {
        match Phase::at(self.now, self.state, self.opens_at..self.closes_at) {
            Phase::Scheduled => Err(Rejection::NotOpen {
                opens_at: self.opens_at,
            }),
            Phase::Open => Ok(()),
            Phase::Paused => Err(Rejection::Paused),
            Phase::Ended | Phase::Closed => Err(Rejection::Ended {
                closes_at: self.closes_at,
            }),
        }
    }
}

impl Store {
    /// Reads the stock without locking it.
    pub async fn stock(&self, activity: Uuid) -> Result<Stock, StoreError> {
        self.stock_in(Lane::Shared, activity).await
    }

    pub(crate) async fn stock_in(
        &self,
        lane: Lane<'_>,
        activity: Uuid,
    ) -> Result<Stock, StoreError> {
        let asked_at = Instant::now();
        let select = READ.sql(self.dialect).bind(activity.to_string());
        decode_stock(&self.rows_in(lane, Plan::Any, select).await?, asked_at)
    }

    /// Returns the stock counts of several activities, by activity and SKU.
    pub(crate) async fn stock_counts(
        &self,
        lane: Lane<'_>,
        activities: &[Uuid],
    ) -> Result<BTreeMap<Uuid, BTreeMap<Sku, Units>>, StoreError> {
        let mut counts: BTreeMap<Uuid, BTreeMap<Sku, Units>> = BTreeMap::new();
        if activities.is_empty() {
            return Ok(counts);
        }
        let select = self.dialect.sql(&format!(
            "SELECT activity_id, sku, total, {AVAILABLE} AS available, {VERSION} AS version \
             FROM activity_sku s WHERE activity_id IN ({})",
            placeholders(activities.len())
        ));
        let rows = self
            .rows_in(lane, Plan::Any, bind_all(select, activities))
            .await?;
        let decoder = Decoder {
            table: "activity_sku",
            decode: |row| {
                Ok((
                    parse(row, "activity_id")?,
                    parse(row, "sku")?,
                    decode_units(row)?,
                ))
            },
        };
        for (activity, sku, units) in self.decode_readable(&decoder, &rows) {
            counts.entry(activity).or_default().insert(sku, units);
        }
        Ok(counts)
    }
}

impl Session<'_> {
    /// Reads the stock without locking it.
    pub async fn stock(&self, activity: Uuid) -> Result<Stock, StoreError> {
        let mut stock = self.store.stock_in(self.lane, activity).await?;
        if self.ignores_closing_time {
            stock.closes_at = Timestamp::MAX;
        }
        Ok(stock)
    }

    /// Returns whether every transaction that has written the count of one of `skus` has provably
    /// ended. It waits for their row locks, up to the database's lock timeout.
    pub(crate) async fn have_writes_ended(&self, activity: Uuid, skus: &[&Sku]) -> bool {
        if skus.is_empty() {
            return true;
        }
        // Row locks are local to a node, and this query may reach another one.
        if self.store.connector().multi_writer().is_some() {
            return false;
        }

        let select = self.store.dialect.sql(&format!(
            "SELECT version FROM activity_sku WHERE activity_id = ? AND sku IN ({}) ORDER BY sku {}",
            placeholders(skus.len()),
            self.store.dialect.for_update("activity_sku")
        ));
        let select = bind_all(select.bind(activity.to_string()), skus);
        match self.begin().await {
            Ok(mut tx) => tx.rows(select).await.is_ok(),
            Err(_) => false,
        }
    }
}

impl Tx {
    /// Reads the stock, and locks its rows until the transaction ends.
    pub(crate) async fn stock_for_update(&mut self, activity: Uuid) -> Result<Stock, StoreError> {
        let select = LOCK.sql(self.dialect).bind(activity.to_string());
        decode_stock(&self.rows(select).await?, self.begun)
    }

    /// Reads the latest committed stock.
    pub async fn stock(&mut self, activity: Uuid) -> Result<Stock, StoreError> {
        let select = READ.sql(self.dialect).bind(activity.to_string());
        decode_stock(&self.rows(select).await?, self.begun)
    }

    /// Takes the activity's advisory lock until the transaction ends.
    pub(crate) async fn advisory_lock(&mut self, activity: Uuid) -> Result<(), StoreError> {
        match self.dialect {
            Dialect::Sqlite => Err(StoreError::invalid(None, "SQLite has no advisory locks")),
            Dialect::Postgres => {
                let number = activity.as_u64_pair().1.cast_signed();
                let lock = self.dialect.sql("SELECT pg_advisory_xact_lock(?) IS NULL");
                self.rows(lock.bind(number)).await.map(drop)
            }
            Dialect::Mariadb | Dialect::Mysql => {
                if let Some(cluster) = self.multi_writer {
                    return Err(cluster.refuse_advisory_locks());
                }
                // GET_LOCK belongs to the session, so it must be released after COMMIT.
                self.release = Some("DO RELEASE_ALL_LOCKS()");
                let lock = self.dialect.sql("SELECT GET_LOCK(?, 3) AS is_granted");
                let rows = self.rows(lock.bind(activity.to_string())).await?;
                match rows
                    .first()
                    .map(|row| row.try_get("is_granted"))
                    .transpose()?
                {
                    Some(1_i64) => Ok(()),
                    Some(_) | None => Err(StoreError::TimedOut(BusyCause::LockWait)),
                }
            }
        }
    }

    /// Returns a SKU's available stock and its version, after [`Self::write`].
    pub(crate) async fn stock_version(
        &mut self,
        activity: Uuid,
        sku: &Sku,
    ) -> Result<(i64, i64), StoreError> {
        let select = &format!(
            "{READ_VERSION} SELECT available, version, period_number FROM activity_sku \
             WHERE activity_id = ? AND sku = ?"
        );
        let select = self
            .dialect
            .sql(select)
            .bind(activity.to_string())
            .bind(sku.to_string());
        let rows = self.rows(select).await?;
        let row = rows.first().ok_or(StoreError::Internal)?;
        if self.period != Some(row.try_get("period_number")?) {
            return Err(Rejection::Changed.into());
        }
        Ok((row.try_get("available")?, row.try_get("version")?))
    }

    /// Adds `units`, which may be negative. Returns `false` if the stock would fall below zero.
    pub(crate) async fn add_stock(
        &mut self,
        activity: Uuid,
        sku: &Sku,
        units: i64,
    ) -> Result<bool, StoreError> {
        self.write_stock(
            "available + ?",
            units,
            "available + ? >= 0",
            &[units],
            activity,
            sku,
        )
        .await
    }

    /// Overwrites the count. This is correct only if the caller has had mutual exclusion since
    /// reading it.
    pub(crate) async fn set_stock(
        &mut self,
        activity: Uuid,
        sku: &Sku,
        units: i64,
    ) -> Result<bool, StoreError> {
        self.write_stock("?", units, "1 = 1", &[], activity, sku)
            .await
    }

    /// Overwrites the count, or returns `false` if a later lock holder has stored its fencing
    /// token.
    pub(crate) async fn set_stock_fenced(
        &mut self,
        activity: Uuid,
        sku: &Sku,
        units: i64,
        fence: Fence,
    ) -> Result<bool, StoreError> {
        let fence = [fence.generation, fence.token];
        self.write_stock(
            "?",
            units,
            "fence_generation = ? AND fence = ?",
            &fence,
            activity,
            sku,
        )
        .await
    }

    /// Like [`Self::set_stock_fenced`], but also returns `false` if the claim with `nonce` was lost.
    pub(super) async fn set_stock_claimed(
        &mut self,
        activity: Uuid,
        sku: &Sku,
        units: i64,
        fence: Fence,
        nonce: i64,
    ) -> Result<bool, StoreError> {
        let condition = "fence_generation = ? AND fence = ? AND fence_nonce = ?";
        let claim = [fence.generation, fence.token, nonce];
        self.write_stock("?", units, condition, &claim, activity, sku)
            .await
    }

    /// Overwrites the count, or returns `false` if its version has changed.
    pub(crate) async fn set_stock_at(
        &mut self,
        activity: Uuid,
        sku: &Sku,
        units: i64,
        version: i64,
    ) -> Result<bool, StoreError> {
        self.write_stock("?", units, "version = ?", &[version], activity, sku)
            .await
    }

    /// Makes the transaction's writes depend on `stock`, which must be of the activity's period.
    pub(super) fn rely_on(&mut self, activity: &Activity, stock: &Stock) -> Result<(), Rejection> {
        stock.check_period(activity.period.number)?;
        self.period = Some(stock.period);
        // Orders carry the time of the stock read, so the transaction's deadline counts from then.
        self.begun = self.begun.min(stock.asked_at);
        Ok(())
    }

    /// Returns what every write of a count requires: that the activity has not been changed since the read and,
    /// for a booking, that it has not been paused or closed.
    pub(super) fn write_condition(&self) -> String {
        let sells = if !self.is_sale {
            ""
        } else if self.ignores_closing_time {
            "AND sells_until > 0"
        } else {
            "AND sells_until > {now}"
        };
        match self.period {
            Some(number) => format!("AND period_number = {number} {sells}"),
            None => sells.to_string(),
        }
    }

    /// Updates a count if `condition` holds.
    async fn write_stock(
        &mut self,
        available: &str,
        units: i64,
        condition: &str,
        operands: &[i64],
        activity: Uuid,
        sku: &Sku,
    ) -> Result<bool, StoreError> {
        let is_unchanged = self.write_condition();
        let update = self.dialect.sql(&format!(
            "{WRITE_STOCK} UPDATE activity_sku SET available = {available}, version = version + 1 \
             WHERE activity_id = ? AND sku = ? AND {condition} {is_unchanged}"
        ));
        let update = update
            .bind(units)
            .bind(activity.to_string())
            .bind(sku.to_string());
        let update = operands
            .iter()
            .fold(update, |update, operand| update.bind(*operand));
        Ok(self.execute(update).await? == 1)
    }
}

/// Reads state and stock in one statement. Sorting by SKU gives row locks a fixed order, which
/// prevents deadlocks.
fn select_stock(tag: &str, lock: &str) -> String {
    format!(
        "{tag} SELECT {COLUMNS}, {AVAILABLE} AS available, {VERSION} AS version \
         FROM activity_sku s JOIN activity a ON a.id = s.activity_id \
         WHERE s.activity_id = ? ORDER BY sku {lock}"
    )
}

pub(super) fn decode_stock(rows: &[AnyRow], asked_at: Instant) -> Result<Stock, StoreError> {
    let first = rows.first().ok_or(Rejection::NotFound("activity"))?;
    // Every critical section reads the stock, so this also stops a process that has cached the
    // settings.
    check_reader_version(first)?;
    let mut stock = Stock {
        state: parse(first, "state")?,
        opens_at: time(first, "opens_at")?,
        closes_at: time(first, "closes_at")?,
        now: time(first, "now_ms")?,
        asked_at,
        skus: BTreeMap::new(),
        fence: Fence {
            generation: first.try_get("fence_generation")?,
            token: first.try_get("fence")?,
        },
        period: first.try_get("period_number")?,
    };
    for row in rows {
        stock.skus.insert(parse(row, "sku")?, decode_units(row)?);
    }
    Ok(stock)
}

fn decode_units(row: &AnyRow) -> Result<Units, sqlx::Error> {
    Ok(Units {
        total: row.try_get("total")?,
        left: row.try_get("available")?,
        version: row.try_get("version")?,
    })
}
