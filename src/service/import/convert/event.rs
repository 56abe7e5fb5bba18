//! Converts unsent events and dead letters to today's ids and payloads.

use serde_json::{Value, json};
use sqlx::Row;
use sqlx::any::AnyRow;
use uuid::Uuid;

use super::batch::Batch;
use super::order;
use super::source::{RowResult, Source, timestamp};
use crate::domain::order::{Order, OrderState};
use crate::domain::time::JsonTime;
use crate::import::error::ImportError;
use crate::store::text;

const SELECT_EVENTS: &str = "\
    SELECT event_id, aggregate_id, kind, created_at, attempts, dead_at, \
           COALESCE(last_error, '') AS last_error, \
      {now} AS now_ms \
    FROM {old}outbox WHERE event_id IN ({keys})";

pub(super) async fn convert(source: &mut Source<'_>, ids: &[String]) -> Result<Batch, ImportError> {
    let rows = source.rows(SELECT_EVENTS, ids).await?;
    let order_ids = rows
        .iter()
        .map(|row| text(row, "aggregate_id"))
        .collect::<sqlx::Result<Vec<_>>>()?;
    let orders = order::load(source, &order_ids).await?;

    let mut batch = Batch::default();
    for (row, order_id) in rows.iter().zip(&order_ids) {
        match event(row, orders.get(order_id)) {
            Ok(event) => batch.add("outbox", event),
            // cc06ec7 kept unreadable events as dead letters, so they must not block the
            // conversion.
            Err(cause) => batch.notices.push(format!(
                "event {}: not converted: {cause}",
                text(row, "event_id")?
            )),
        }
    }
    Ok(batch)
}

fn event(row: &AnyRow, order: Option<&Order>) -> RowResult<Value> {
    let order = order.ok_or("its order does not exist")?.clone();
    let kind = text(row, "kind")?.replace("order.abandoned", "order.rejected");

    // An event carries the order as it was at that time. Every state but the first is final.
    let order = match (kind.as_str(), order.status) {
        ("order.created", _) => Order {
            status: OrderState::PendingPayment,
            reason: None,
            closed_at: None,
            paid_at: None,
            provider: None,
            provider_txn: None,
            ..order
        },
        ("order.paid", OrderState::Paid)
        | ("order.closed", OrderState::Closed)
        | ("order.rejected", OrderState::Rejected) => order,
        (_, status) => {
            return Err(format!("{kind:?} is not an event of an order in state {status}").into());
        }
    };

    let occurred_at = JsonTime(timestamp(row, "created_at")?);
    let payload = json!({"type": kind, "timestamp": occurred_at, "data": order});
    let is_dead_letter = row.try_get::<Option<i64>, _>("dead_at")?.is_some();
    let now_ms: i64 = row.try_get("now_ms")?;
    let last_error = text(row, "last_error")?;

    Ok(json!({
        // The outbox finds an order's earlier event by this id in order to deliver events in
        // sequence.
        "id": Uuid::new_v5(&order.id.purchase, kind.as_bytes()),
        "order_id": order.id,
        "payload": payload.to_string(),
        "next_at": (!is_dead_letter).then_some(now_ms),
        "attempts": row.try_get::<i64, _>("attempts")?,
        "last_error": (!last_error.is_empty()).then_some(last_error),
    }))
}
