//! Stores corrections: changes to a stock count that no order caused.

use sqlx::Row;
use sqlx::any::AnyRow;
use uuid::Uuid;

use super::{Decoder, Lane, Plan, Statement, Store, Tx, bind_all, parse, placeholders, time};
use crate::domain::activity::Sku;
use crate::domain::order::Correction;
use crate::store::StoreError;

pub(super) const CORRECTION: Decoder<Correction> = Decoder {
    table: "correction",
    decode: decode_correction,
};
const ACTIVITY_ID: Decoder<Uuid> = Decoder {
    table: "correction",
    decode: |row| parse(row, "activity_id"),
};
pub(super) const COLUMNS: &str = "id, activity_id, sku, kind, was, became, live_orders, created_at";
const INSERT: &str = "INSERT INTO correction (id, activity_id, sku, kind, was, became, \
    live_orders, created_at) VALUES (?, ?, ?, ?, ?, ?, ?, ?)";

impl Store {
    /// Records a correction that was made in Redis.
    pub async fn record_correction(
        &self,
        activity: Uuid,
        correction: &Correction,
    ) -> Result<(), StoreError> {
        self.execute(bind(self.dialect.sql(INSERT), activity, correction))
            .await
            .map(drop)
    }

    /// Returns the activity's last 100 corrections, newest first.
    pub(crate) async fn corrections(&self, activity: Uuid) -> Result<Vec<Correction>, StoreError> {
        let select = &format!(
            "SELECT {COLUMNS} FROM correction WHERE activity_id = ? ORDER BY created_at DESC, id \
             LIMIT 100"
        );
        let rows = self
            .rows_in(
                Lane::Report,
                Plan::Any,
                self.dialect.sql(select).bind(activity.to_string()),
            )
            .await?;
        Ok(self.decode_readable(&CORRECTION, &rows))
    }

    /// Returns those of `activities` in which a stock count was corrected to zero, as after an oversell.
    pub(crate) async fn corrected_to_zero(
        &self,
        activities: &[Uuid],
    ) -> Result<Vec<Uuid>, StoreError> {
        if activities.is_empty() {
            return Ok(Vec::new());
        }
        let select = self.dialect.sql(&format!(
            "SELECT DISTINCT activity_id FROM correction \
             WHERE kind = 'stock' AND became = 0 AND activity_id IN ({})",
            placeholders(activities.len())
        ));
        let rows = self
            .rows_in(Lane::Report, Plan::Any, bind_all(select, activities))
            .await?;
        Ok(self.decode_readable(&ACTIVITY_ID, &rows))
    }

    /// Returns the recorded corrections that have one of these ids.
    pub async fn corrections_made(&self, ids: &[Uuid]) -> Result<Vec<Correction>, StoreError> {
        let select = format!(
            "SELECT {COLUMNS} FROM correction WHERE id IN ({})",
            placeholders(ids.len())
        );
        let rows = self.rows(bind_all(self.dialect.sql(&select), ids)).await?;
        rows.iter()
            .map(|row| self.decode(&CORRECTION, row))
            .collect()
    }
}

impl Tx {
    /// Returns `Conflict` if the correction has already been made.
    pub(super) async fn insert_correction(
        &mut self,
        activity: Uuid,
        correction: &Correction,
    ) -> Result<(), StoreError> {
        self.execute(bind(self.dialect.sql(INSERT), activity, correction))
            .await
            .map(drop)
    }

    pub(super) async fn add_total(
        &mut self,
        activity: Uuid,
        sku: &Sku,
        units: i64,
    ) -> Result<(), StoreError> {
        let update = self
            .dialect
            .sql("UPDATE activity_sku SET total = total + ? WHERE activity_id = ? AND sku = ?");
        self.execute(
            update
                .bind(units)
                .bind(activity.to_string())
                .bind(sku.to_string()),
        )
        .await
        .map(drop)
    }
}

fn bind(insert: Statement, activity: Uuid, correction: &Correction) -> Statement {
    let insert = insert
        .bind(correction.id.to_string())
        .bind(activity.to_string());
    let insert = insert
        .bind(correction.sku.to_string())
        .bind(correction.kind.to_string());
    let insert = insert
        .bind(correction.was)
        .bind(correction.became)
        .bind(correction.live_orders);
    insert.bind(correction.at.as_millisecond())
}

fn decode_correction(row: &AnyRow) -> Result<Correction, sqlx::Error> {
    Ok(Correction {
        id: parse(row, "id")?,
        kind: parse(row, "kind")?,
        sku: parse(row, "sku")?,
        was: row.try_get("was")?,
        became: row.try_get("became")?,
        live_orders: row.try_get("live_orders")?,
        at: time(row, "created_at")?,
    })
}
