//! Reads the data from which Redis is reconciled. A single statement gives a consistent snapshot of
//! stock and orders without locking rows.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::json;
use sqlx::Row;
use sqlx::any::AnyRow;
use uuid::Uuid;

use super::{Decoder, Store, json, parse, text, time};
use crate::domain::activity::Sku;
use crate::domain::order::{NewOrder, Order, OrderId};
use crate::store::StoreError;

const STOCK: Decoder<StockRow> = Decoder {
    table: "activity_sku",
    decode: decode_stock,
};
const ORDER: Decoder<Order> = Decoder {
    table: "orders",
    decode: decode_order,
};
/// Orders closed this recently may not have been released in Redis yet. Any beyond `RECENT_MAX` are
/// covered by the next reconciliation.
const RECENT_MS: i64 = 3_000;
const RECENT_MAX: i64 = 2_000;

/// The database's view of an activity that reserves stock in Redis.
#[derive(Debug)]
pub struct GateView {
    pub now: Timestamp,
    /// Whether the activity is open or scheduled.
    pub sells: bool,
    /// The suffix of the only gate that may admit buyers. There is none while a change waits for the backlog.
    pub key_suffix: Option<String>,
    pub available: BTreeMap<Sku, i64>,
    /// The units that operators have ever added to each SKU.
    pub added: BTreeMap<Sku, i64>,
    /// The orders of the requested reservations, and recently closed orders.
    pub orders: Vec<Order>,
}

impl Store {
    /// Returns a view of each activity. `holds` are the purchase ids that are reserved in Redis.
    pub(crate) async fn gate_views(
        &self,
        activities: &[Uuid],
        holds: &[Uuid],
    ) -> Result<BTreeMap<Uuid, GateView>, StoreError> {
        let ids = self.dialect.json_table("item text");
        // The additions have rows of their own, because a subquery would read them once for each SKU.
        let select = self.dialect.sql(&format!(
            "SELECT activity_id, {{now}} AS now_ms, sku, available, sells_until, 0 AS added, NULL AS id, \
             NULL AS user_id, NULL AS state, NULL AS reason, NULL AS cart, \
             (SELECT key_suffix FROM activity a WHERE a.id = activity_id AND next_terms IS NULL) AS key_suffix \
             FROM activity_sku WHERE activity_id IN \
             (SELECT item FROM {ids}) UNION ALL SELECT activity_id, 0, NULL, 0, 0, 0, id, user_id, \
             state, reason, cart, NULL FROM orders WHERE id IN (SELECT item FROM {ids}) UNION ALL SELECT \
             activity_id, 0, NULL, 0, 0, 0, id, user_id, state, reason, cart, NULL FROM (SELECT activity_id, id, \
             user_id, state, reason, cart FROM orders WHERE activity_id IN (SELECT item FROM {ids}) AND \
             closed_at > (SELECT {{now}}) - {RECENT_MS} ORDER BY closed_at DESC LIMIT \
             {RECENT_MAX}) AS recent UNION ALL SELECT activity_id, 0, sku, 0, 0, \
             CAST(SUM(became - was) AS {{bigint}}), NULL, NULL, NULL, NULL, NULL, NULL FROM correction \
             WHERE activity_id IN (SELECT item FROM {ids}) AND kind = 'added' \
             GROUP BY activity_id, sku HAVING SUM(became - was) <> 0"
        ));
        let items = |ids: &[Uuid]| {
            json!(ids.iter().map(|id| json!({"item": id})).collect::<Vec<_>>()).to_string()
        };
        let select = select
            .bind(items(activities))
            .bind(items(holds))
            .bind(items(activities))
            .bind(items(activities));
        let rows = self.rows(select).await?;
        // UNION ALL does not guarantee that the stock comes first.
        let (stock, orders): (Vec<_>, Vec<_>) =
            rows.into_iter().partition(|row| text(row, "sku").is_ok());

        let (additions, stock): (Vec<_>, Vec<_>) = self
            .decode_readable(&STOCK, &stock)
            .into_iter()
            .partition(|row| row.added != 0);
        let additions: BTreeMap<_, _> = additions
            .iter()
            .map(|row| ((row.activity, &row.sku), row.added))
            .collect();

        let mut views = BTreeMap::new();
        for StockRow {
            activity,
            now,
            sells,
            key_suffix,
            sku,
            available,
            ..
        } in stock
        {
            let view = views.entry(activity).or_insert(GateView {
                now,
                sells,
                key_suffix,
                available: BTreeMap::new(),
                added: BTreeMap::new(),
                orders: Vec::new(),
            });
            let added = additions.get(&(activity, &sku)).copied();
            view.added.insert(sku.clone(), added.unwrap_or(0));
            view.available.insert(sku, available);
        }
        for order in self.decode_readable(&ORDER, &orders) {
            if let Some(view) = views.get_mut(&order.id.activity) {
                view.orders.push(Order {
                    created_at: view.now,
                    ..order
                });
            }
        }
        Ok(views)
    }
}

/// The stock of a SKU or, if `added` is not zero, only the sum of its additions.
struct StockRow {
    activity: Uuid,
    now: Timestamp,
    sells: bool,
    key_suffix: Option<String>,
    sku: Sku,
    available: i64,
    added: i64,
}

fn decode_stock(row: &AnyRow) -> Result<StockRow, sqlx::Error> {
    let now = time(row, "now_ms")?;
    Ok(StockRow {
        activity: parse(row, "activity_id")?,
        now,
        sells: row.try_get::<i64, _>("sells_until")? > now.as_millisecond(),
        key_suffix: text(row, "key_suffix").ok(),
        sku: parse(row, "sku")?,
        available: row.try_get("available")?,
        added: row.try_get("added")?,
    })
}

fn decode_order(row: &AnyRow) -> Result<Order, sqlx::Error> {
    let id = OrderId {
        activity: parse(row, "activity_id")?,
        purchase: parse(row, "id")?,
    };
    let purchase = NewOrder {
        id,
        user: parse(row, "user_id")?,
        lines: json(row, "cart")?,
    };
    Ok(Order {
        reason: text(row, "reason").ok(),
        ..purchase.into_order(parse(row, "state")?, Timestamp::UNIX_EPOCH)
    })
}
