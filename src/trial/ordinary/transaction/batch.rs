//! The statements that a batch of purchases shares.
//!
//! Their values are sent as literals, as Connector/J sends them by default. With parameters, sqlx
//! would take a second round trip to prepare each size of batch, which no JDBC driver does.

use std::collections::HashSet;
use std::sync::Arc;

use flashlock_service::domain::error::Refusal;
use flashlock_service::domain::order::{NewOrder, Order};
use flashlock_service::store::{Dialect, EventRow, text};
use serde_json::json;
use sqlx::{AssertSqlSafe, Row};

use super::{EVENT_COLUMNS, JOIN_LIVE_ORDER, ORDER_COLUMNS, Transaction, in_time, list};

/// The state of a product and of a batch's buyers, at one moment.
pub(crate) struct Snapshot {
    pub stock: usize,
    pub users_with_orders: HashSet<String>,
}

impl Transaction<'_> {
    pub(crate) async fn read_stock_and_users(
        &mut self,
        orders: &[Arc<NewOrder>],
    ) -> Result<Snapshot, Refusal> {
        let users = list(orders.iter().map(|it| self.literal(it.user.as_ref())));
        let live_orders = match self.pool.dialect {
            Dialect::Postgres => {
                format!("CROSS JOIN unnest(ARRAY[{users}]) buyer LEFT {JOIN_LIVE_ORDER}")
            }
            _ => format!(
                "LEFT JOIN orders o ON o.activity_id = p.activity_id AND o.live_key IN ({users})"
            ),
        };
        let query = sqlx::raw_sql(AssertSqlSafe(format!(
            "SELECT available, COALESCE(o.live_key, '') AS winner FROM activity_sku p {live_orders} WHERE {}",
            self.stock_row()
        )));
        let rows = in_time(query.fetch_all(&mut self.connection)).await?;

        let stock: i64 = rows.first().ok_or(Refusal::Internal)?.try_get(0)?;
        Ok(Snapshot {
            stock: stock.try_into().unwrap_or_default(),
            users_with_orders: rows
                .iter()
                .map(|row| text(row, "winner"))
                .collect::<Result<_, _>>()?,
        })
    }

    /// Returns `None` if an order exists, or its user has another.
    pub(crate) async fn insert_orders_and_events(
        &mut self,
        new: &[Arc<NewOrder>],
    ) -> Result<Option<Vec<Order>>, Refusal> {
        let mut orders = new
            .iter()
            .map(|it| self.pending(it))
            .collect::<Result<Vec<_>, _>>()?;
        // Sorting keeps two processes from deadlocking on their users' keys.
        orders.sort_by(|a, b| a.user_id.cmp(&b.user_id));

        let rows = list(orders.iter().map(|it| self.order_row(it)));
        match self
            .execute(format!("INSERT INTO orders {ORDER_COLUMNS} VALUES {rows}"))
            .await
        {
            Err(sqlx::Error::Database(error)) if error.is_unique_violation() => return Ok(None),
            inserted => inserted?,
        };

        let rows = list(orders.iter().map(|it| self.event_row(it)));
        self.execute(format!("INSERT INTO outbox {EVENT_COLUMNS} VALUES {rows}"))
            .await?;
        Ok(Some(orders))
    }

    /// Returns whether that many units were left.
    pub(crate) async fn take_units(&mut self, count: usize) -> Result<bool, Refusal> {
        let update = format!(
            "UPDATE activity_sku p SET available = available - {count}, version = version + 1 \
             WHERE {} AND available >= {count}",
            self.stock_row()
        );
        Ok(self.execute(update).await? == 1)
    }

    fn order_row(&self, order: &Order) -> String {
        let user = self.literal(order.user_id.as_ref());
        let deadline = order.pay_deadline.unwrap_or_default().as_millisecond();
        format!(
            "('{}', '{}', {user}, {user}, '{}', {}, {}, {deadline}, {deadline})",
            order.id.purchase,
            order.activity_id,
            order.status,
            self.literal(&json!(order.lines).to_string()),
            order.created_at.as_millisecond(),
        )
    }

    fn event_row(&self, order: &Order) -> String {
        let event = EventRow::new(order, None);
        format!(
            "('{}', '{}', {}, {})",
            event.id,
            order.id,
            self.literal(&event.payload),
            order.created_at.as_millisecond()
        )
    }

    fn stock_row(&self) -> String {
        let sku = self.literal(self.order.lines[0].sku.as_ref());
        format!("p.activity_id = '{}' AND sku = {sku}", self.activity.id)
    }
}
