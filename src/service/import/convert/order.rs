//! Converts orders and their lines.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::{Value, json};
use sqlx::Row;
use sqlx::any::AnyRow;

use super::batch::Batch;
use super::source::{RowResult, Source, parse, timestamp};
use crate::domain::order::{Line, Order, OrderId, OrderState};
use crate::import::error::ImportError;
use crate::store::text;

/// cc06ec7 stored the reason for a rejection only in the order's event.
const SELECT_ORDERS: &str = "\
    SELECT o.id, o.activity_id, o.user_id, o.state, o.close_reason, o.created_at, \
           o.pay_deadline, o.closed_at, \
      a.created_at AS activity_created_at, COALESCE(e.payload, '') AS rejection \
    FROM {old}orders o LEFT JOIN {old}activity a ON a.id = o.activity_id \
    LEFT JOIN {old}outbox e ON o.state = 'REJECTED' AND e.aggregate_id = o.id \
      AND e.kind = 'order.rejected' \
    WHERE o.id IN ({keys})";

const SELECT_LINES: &str =
    "SELECT order_id AS parent, sku, quantity FROM {old}order_line WHERE order_id IN ({keys})";

const SELECT_RESERVATIONS: &str = "\
    SELECT DISTINCT c.activity_id, c.rid FROM {old}compensation c \
    WHERE c.rid IN ({keys}) AND NOT EXISTS (SELECT 1 FROM {old}orders o WHERE o.id = c.rid)";

pub(super) async fn convert(source: &mut Source<'_>, ids: &[String]) -> Result<Batch, ImportError> {
    let mut batch = Batch::default();
    for order in load(source, ids).await?.into_values() {
        let pay_deadline = order.pay_deadline.map(Timestamp::as_millisecond);
        let row = json!({
            "id": order.id.purchase,
            "activity_id": order.activity_id,
            "user_id": order.user_id,
            "live_key": order.is_live().then_some(&order.user_id),
            "state": order.status,
            "reason": order.reason,
            "cart": json!(order.lines).to_string(),
            "created_at": order.created_at.as_millisecond(),
            "pay_deadline": pay_deadline,
            "due_at": pay_deadline.filter(|_| order.status == OrderState::PendingPayment),
            "closed_at": order.closed_at.map(Timestamp::as_millisecond),
        });
        batch.add("orders", row);
    }
    Ok(batch)
}

/// Reports purchases whose outcome in Redis was still unknown. They have no order and hold no stock
/// in the database.
pub(super) async fn report_reservations(
    source: &mut Source<'_>,
    ids: &[String],
) -> Result<Batch, ImportError> {
    let mut batch = Batch::default();
    for row in source.rows(SELECT_RESERVATIONS, ids).await? {
        let id = format!("{}.{}", text(&row, "activity_id")?, text(&row, "rid")?);
        batch.notices.push(format!(
            "reservation {id}: not converted, because it never became an order"
        ));
    }
    Ok(batch)
}

/// Returns the orders in today's representation, keyed by their old primary key.
pub(super) async fn load(
    source: &mut Source<'_>,
    ids: &[String],
) -> Result<BTreeMap<String, Order>, ImportError> {
    let lines = source.children(SELECT_LINES, ids).await?;
    let mut orders = BTreeMap::new();
    for row in source.rows(SELECT_ORDERS, ids).await? {
        let id = text(&row, "id")?;
        let line_rows = lines.get(&id).map(Vec::as_slice).unwrap_or_default();
        let order = order(&row, line_rows)
            .map_err(|cause| ImportError::invalid_row("order", &id, cause))?;
        orders.insert(id, order);
    }
    Ok(orders)
}

fn order(row: &AnyRow, line_rows: &[AnyRow]) -> RowResult<Order> {
    if row
        .try_get::<Option<i64>, _>("activity_created_at")?
        .is_none()
    {
        return Err("its activity does not exist".into());
    }

    // A replay is compared with the stored lines, which must be in byte order whatever the
    // database's collation is.
    let mut lines = line_rows.iter().map(line).collect::<RowResult<Vec<_>>>()?;
    lines.sort_by(|a, b| a.sku.cmp(&b.sku));

    let is_abandoned = text(row, "state")? == "ABANDONED";
    if lines.is_empty() && !is_abandoned {
        return Err("it has no lines".into());
    }

    let status = if is_abandoned {
        OrderState::Rejected
    } else {
        parse(row, "state")?
    };
    let reason = match status {
        OrderState::Rejected if is_abandoned => Some("abandoned".to_string()),
        OrderState::Rejected => rejection_reason(&text(row, "rejection")?),
        OrderState::Closed => Some(text(row, "close_reason")?),
        OrderState::Accepted | OrderState::PendingPayment | OrderState::Paid => None,
    };

    let activity_id = parse(row, "activity_id")?;
    Ok(Order {
        id: OrderId {
            activity: activity_id,
            purchase: parse(row, "id")?,
        },
        activity_id,
        user_id: parse(row, "user_id")?,
        status,
        reason,
        lines,
        created_at: timestamp(row, "created_at")?,
        pay_deadline: (status != OrderState::Rejected)
            .then(|| timestamp(row, "pay_deadline"))
            .transpose()?,
        closed_at: (status == OrderState::Closed)
            .then(|| timestamp(row, "closed_at"))
            .transpose()?,
        paid_at: None,
        provider: None,
        provider_txn: None,
    })
}

fn line(row: &AnyRow) -> RowResult<Line> {
    Ok(Line {
        sku: parse(row, "sku")?,
        quantity: row.try_get("quantity")?,
    })
}

fn rejection_reason(payload: &str) -> Option<String> {
    let payload: Value = serde_json::from_str(payload).ok()?;
    payload["reason"].as_str().map(str::to_string)
}
