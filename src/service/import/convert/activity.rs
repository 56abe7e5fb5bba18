//! Converts activities and their stock.

use serde::Deserialize;
use serde_json::{Value, json};
use sqlx::Row;
use sqlx::any::AnyRow;
use uuid::Uuid;

use super::batch::Batch;
use super::source::{RowResult, Source, parse, timestamp};
use crate::domain::activity::{ActivityState, Booking, Guard, Sku};
use crate::domain::strategy::StrategyKind;
use crate::import::error::ImportError;
use crate::store::text;

const LOCK_WAIT_MS_MAX: i64 = 30_000;
const UNITS_PER_USER_MAX: i64 = 100_000_000;
/// The gate's scripts accept stock counts of up to nine digits.
const GATE_STOCK_MAX: i64 = 999_999_999;

const SELECT_ACTIVITIES: &str = "\
    SELECT id, state, strategy, guard_mode, batch_max, booking, lock_ttl_ms, lock_wait_ms, \
           lock_watchdog, limits, \
      opens_at, closes_at, pay_window_s, units_per_user_max, {now} AS now_ms \
    FROM {old}activity WHERE id IN ({keys}) ORDER BY id";

const SELECT_STOCK: &str = "\
    SELECT s.sku, s.total, s.available, CAST(COALESCE(live.units, 0) AS {bigint}) AS held \
    FROM {old}activity_sku s LEFT JOIN ( \
      SELECT l.sku, SUM(l.quantity) AS units FROM {old}orders o \
      JOIN {old}order_line l ON l.order_id = o.id \
      WHERE o.activity_id = ? AND o.state IN ('PENDING_PAYMENT', 'PAID') GROUP BY l.sku \
    ) live ON live.sku = s.sku WHERE s.activity_id = ?";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum OldState {
    Draft,
    Warming,
    Ready,
    Open,
    /// The activity was open while its gate was being rebuilt.
    Fenced,
    Pausing,
    Paused,
    Closing,
    Sealed,
}

impl OldState {
    fn converted(self) -> ActivityState {
        match self {
            Self::Open | Self::Fenced => ActivityState::Open,
            // An activity that was never opened must not start selling because of an upgrade.
            Self::Draft | Self::Warming | Self::Ready | Self::Pausing | Self::Paused => {
                ActivityState::Paused
            }
            Self::Closing | Self::Sealed => ActivityState::Closed,
        }
    }

    fn may_have_unbooked_orders(self) -> bool {
        matches!(
            self,
            Self::Open | Self::Fenced | Self::Pausing | Self::Closing
        )
    }
}

struct Stock {
    sku: Sku,
    total: i64,
    available: i64,
}

pub(super) async fn convert(source: &mut Source<'_>, ids: &[String]) -> Result<Batch, ImportError> {
    let mut batch = Batch::default();
    for row in source.rows(SELECT_ACTIVITIES, ids).await? {
        let id = text(&row, "id")?;
        let stock_rows = source.rows(SELECT_STOCK, &[id.clone(), id.clone()]).await?;

        let mut old = OldActivity {
            row,
            notices: Vec::new(),
        };
        old.add_to(&mut batch, &stock_rows)
            .map_err(|cause| ImportError::invalid_row("activity", &id, cause))?;
        batch.notices.extend(
            old.notices
                .iter()
                .map(|notice| format!("activity {id}: {notice}")),
        );
    }
    Ok(batch)
}

struct OldActivity {
    row: AnyRow,
    notices: Vec<String>,
}

impl OldActivity {
    fn add_to(&mut self, batch: &mut Batch, stock_rows: &[AnyRow]) -> RowResult<()> {
        let id: Uuid = parse(&self.row, "id")?;
        let old_state: OldState = parse(&self.row, "state")?;
        let state = old_state.converted();
        let closes_at: i64 = self.row.try_get("closes_at")?;
        let now_ms: i64 = self.row.try_get("now_ms")?;

        let mut stock = stock_rows
            .iter()
            .map(|row| self.stock(row))
            .collect::<RowResult<Vec<_>>>()?;
        stock.sort_by(|a, b| a.sku.cmp(&b.sku));
        if stock.is_empty() {
            return Err("it has no SKUs".into());
        }
        let terms = self.terms(id, &stock)?;

        if old_state.may_have_unbooked_orders()
            && parse::<Booking>(&self.row, "booking")? == Booking::Async
        {
            self.notices.push(
                "it was not paused; accepted purchases that are only in Redis are not converted"
                    .into(),
            );
        }

        let activity = json!({
            "id": id,
            "state": state,
            "strategy": terms["strategy"],
            "opens_at": self.row.try_get::<i64, _>("opens_at")?,
            "closes_at": closes_at,
            "terms": terms.to_string(),
            "settled_at": (old_state == OldState::Sealed).then_some(now_ms),
        });
        batch.add("activity", activity);
        batch.add("legacy_activity", json!({"id": id}));

        for Stock {
            sku,
            total,
            available,
        } in stock
        {
            let row = json!({
                "activity_id": id,
                "sku": sku,
                "total": total,
                "available": available,
                "sells_until": if state == ActivityState::Open { closes_at } else { 0 },
            });
            batch.add("activity_sku", row);
        }
        Ok(())
    }

    /// Derives the available stock from the live orders, as reconciliation does.
    fn stock(&mut self, row: &AnyRow) -> RowResult<Stock> {
        let sku: Sku = parse(row, "sku")?;
        let total: i64 = row.try_get("total")?;
        let held: i64 = row.try_get("held")?;
        let recorded: i64 = row.try_get("available")?;

        let available = (total - held).max(0);
        if recorded + held != total {
            self.notices.push(format!(
                "live orders hold {held} of {total} units of {sku}, \
                 but {recorded} were available; now {available} are"
            ));
        }
        Ok(Stock {
            sku,
            total,
            available,
        })
    }

    /// Builds the `terms` column in the format of 222d87d, which every later version reads.
    fn terms(&mut self, id: Uuid, stock: &[Stock]) -> RowResult<Value> {
        let mut strategy: StrategyKind = parse(&self.row, "strategy")?;
        let mut booking: Booking = parse(&self.row, "booking")?;
        if strategy.has_gate() && stock.iter().any(|stock| stock.total > GATE_STOCK_MAX) {
            strategy = StrategyKind::DbConditionalUpdate;
            booking = Booking::Sync;
            self.notices.push(format!(
                "its stock is too large for a Redis gate; it now uses {strategy}"
            ));
        }

        let skus: Vec<Value> = stock
            .iter()
            .map(|stock| json!({"sku": stock.sku, "stock": stock.total}))
            .collect();
        let mut terms = json!({
            "id": id,
            "strategy": strategy,
            "skus": skus,
            "opens_at": timestamp(&self.row, "opens_at")?,
            "closes_at": timestamp(&self.row, "closes_at")?,
            "pay_window_s": self.row.try_get::<i64, _>("pay_window_s")?,
            "units_per_user_max": self.capped("units_per_user_max", UNITS_PER_USER_MAX)?,
            "batch_max": self.row.try_get::<i64, _>("batch_max")?,
            "booking": booking,
            "limits": self.has_limits()?,
        });
        if strategy.has_lock() {
            terms["guard"] = json!(parse::<Guard>(&self.row, "guard_mode")?);
            terms["lock"] = json!({
                "ttl_ms": self.row.try_get::<i64, _>("lock_ttl_ms")?,
                "wait_ms": self.capped("lock_wait_ms", LOCK_WAIT_MS_MAX)?,
                "watchdog": text(&self.row, "lock_watchdog")? != "off",
            });
        }
        Ok(terms)
    }

    fn capped(&mut self, column: &str, max: i64) -> RowResult<i64> {
        let value: i64 = self.row.try_get(column)?;
        if value > max {
            self.notices
                .push(format!("{column} is lowered from {value} to {max}"));
        }
        Ok(value.min(max))
    }

    fn has_limits(&mut self) -> RowResult<bool> {
        let limits: Value = serde_json::from_str(&text(&self.row, "limits")?)?;
        let has_limits = !limits["per_user"].is_null() || !limits["activity"].is_null();
        if has_limits {
            self.notices
                .push(format!("automatic rate limits replace {limits}"));
        }
        Ok(has_limits)
    }
}
