//! What the gates are compared with, read in one statement: stock and orders as of one moment, and no row locked.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::json;
use sqlx::Row;
use sqlx::any::AnyRow;
use uuid::Uuid;

use super::{Decoder, Store, json, parse, text, time};
use crate::domain::activity::Sku;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order, OrderId, OrderState};

const STOCK: Decoder<StockRow> = Decoder {
    table: "activity_sku",
    decode: decode_stock,
};
const ORDER: Decoder<(NewOrder, OrderState)> = Decoder {
    table: "orders",
    decode: decode_order,
};
/// Orders that were closed so lately may still be on their way to the gate. At most so many are read: what they leave
/// wrong in the gate is seen by the next healing.
const LATELY_MS: i64 = 3_000;
const LATELY_MAX: i64 = 2_000;

/// What the database has of an activity with a gate.
#[derive(Debug)]
pub struct GateView {
    pub now: Timestamp,
    /// Whether buyers may be admitted now, or soon.
    pub sells: bool,
    pub available: BTreeMap<Sku, i64>,
    /// Those that were asked for, and those that were closed lately.
    pub orders: Vec<Order>,
}

impl Store {
    /// `holds`: purchases that a gate has, and the database perhaps.
    pub async fn gate_views(
        &self,
        activities: &[Uuid],
        holds: &[Uuid],
    ) -> Result<BTreeMap<Uuid, GateView>, Refusal> {
        let ids = self.dialect.json_table("item text");
        let select = self.dialect.sql(&format!(
            "SELECT activity_id, {{now}} AS now_ms, sku, available, sells_until, NULL AS id, NULL AS user_id, \
             NULL AS state, NULL AS cart FROM activity_sku WHERE activity_id IN (SELECT item FROM {ids}) \
             UNION ALL SELECT activity_id, 0, NULL, 0, 0, id, user_id, state, cart FROM orders \
             WHERE id IN (SELECT item FROM {ids}) \
             UNION ALL SELECT activity_id, 0, NULL, 0, 0, id, user_id, state, cart FROM \
             (SELECT activity_id, id, user_id, state, cart FROM orders WHERE activity_id IN (SELECT item FROM {ids}) \
             AND closed_at > (SELECT {{now}}) - {LATELY_MS} ORDER BY closed_at DESC LIMIT {LATELY_MAX}) AS lately"
        ));
        let items = |ids: &[Uuid]| {
            json!(ids.iter().map(|id| json!({"item": id})).collect::<Vec<_>>()).to_string()
        };
        let select = select
            .bind(items(activities))
            .bind(items(holds))
            .bind(items(activities));
        let rows = self.rows(select).await?;
        // UNION ALL does not guarantee that the stock comes first.
        let (stock, orders): (Vec<_>, Vec<_>) =
            rows.into_iter().partition(|row| text(row, "sku").is_ok());

        let mut views = BTreeMap::new();
        for StockRow {
            activity,
            now,
            sells,
            sku,
            available,
        } in self.decode_readable(&STOCK, &stock)
        {
            let empty = GateView {
                now,
                sells,
                available: BTreeMap::new(),
                orders: Vec::new(),
            };
            views
                .entry(activity)
                .or_insert(empty)
                .available
                .insert(sku, available);
        }
        for (order, state) in self.decode_readable(&ORDER, &orders) {
            if let Some(view) = views.get_mut(&order.id.activity) {
                view.orders.push(order.into_order(state, view.now));
            }
        }
        Ok(views)
    }
}

struct StockRow {
    activity: Uuid,
    now: Timestamp,
    sells: bool,
    sku: Sku,
    available: i64,
}

fn decode_stock(row: &AnyRow) -> Result<StockRow, sqlx::Error> {
    let now = time(row, "now_ms")?;
    Ok(StockRow {
        activity: parse(row, "activity_id")?,
        now,
        sells: row.try_get::<i64, _>("sells_until")? > now.as_millisecond(),
        sku: parse(row, "sku")?,
        available: row.try_get("available")?,
    })
}

fn decode_order(row: &AnyRow) -> Result<(NewOrder, OrderState), sqlx::Error> {
    let id = OrderId {
        activity: parse(row, "activity_id")?,
        purchase: parse(row, "id")?,
    };
    Ok((
        NewOrder {
            id,
            user: parse(row, "user_id")?,
            lines: json(row, "cart")?,
        },
        parse(row, "state")?,
    ))
}
