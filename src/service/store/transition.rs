//! Writes the transitions of orders that go through a critical section or end a reservation.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use uuid::Uuid;

use super::order::{COLUMNS, ORDER};
use super::tag::INSERT_ORDERS;
use super::{Dialect, Stock, Store, Tx, bind_all, parse, placeholders, time};
use crate::domain::activity::{Activity, Sku};
use crate::domain::error::Refusal;
use crate::domain::order::{
    Change, CloseReason, Correction, CorrectionKind, NewOrder, Order, Transition,
};

/// The orders that a transaction has written, and the resulting change to the stock.
#[derive(Debug)]
pub struct Written {
    /// For a booking, one entry per purchase, with `None` if it was left out. For a closing, the
    /// orders that were closed.
    pub orders: Vec<Option<Order>>,
    /// The amount to add to the available stock of each SKU.
    pub units: BTreeMap<Sku, i64>,
}

impl Store {
    /// Records that an accepted purchase was refused, so that polling and replays find the result.
    pub async fn reject(&self, new: &NewOrder, reason: &Refusal) -> Result<(), Refusal> {
        self.reject_all(new.id.activity, &[(new, reason)]).await
    }

    /// Records several refusals in one transaction, and skips purchases that already have an order.
    pub(crate) async fn reject_all(
        &self,
        activity: Uuid,
        refused: &[(&NewOrder, &Refusal)],
    ) -> Result<(), Refusal> {
        // The time is read first, because waiting for a second connection could deadlock the pool.
        let now = self.now().await?;
        let orders = refused.iter().map(|(new, reason)| {
            Some(Order {
                reason: Some(reason.name().to_string()),
                ..new.into_order(Transition::Reject.target(), now)
            })
        });

        let mut tx = self.begin().await?;
        let inserted = tx.book(orders.collect()).await?;
        let written = tx.finish_transition(Transition::Reject, inserted).await?;
        // Adding zero increments the version, which tells pre-checks that there are new orders.
        for (sku, units) in &written.units {
            tx.add_stock(activity, sku, *units).await?;
        }
        tx.commit().await
    }
}

impl Tx {
    /// Writes a change's orders and events, and leaves the stock counts to the strategy. It books
    /// only the purchases that `stock` can cover, and closes only unpaid orders.
    pub async fn write(
        &mut self,
        activity: &Activity,
        change: &Change<'_>,
        stock: &Stock,
    ) -> Result<Written, Refusal> {
        // Orders carry the time of the stock read, so the transaction's deadline counts from then.
        self.begun = self.begun.min(stock.asked_at);
        match change {
            Change::Book(purchases) => {
                self.is_sale = true;
                stock.check_open()?;
                let orders = self.book(allocate(activity, purchases, stock)).await?;
                self.finish_transition(Transition::Book, orders).await
            }
            Change::Close(orders, reason) => {
                let orders = self.close_pending(orders, *reason).await?;
                self.finish_transition(Transition::Close, orders).await
            }
            Change::Correct(correction) => self.correct(activity.id, correction).await,
        }
    }

    /// Inserts the orders, and replaces duplicates with `None`.
    async fn book(
        &mut self,
        mut orders: Vec<Option<Order>>,
    ) -> Result<Vec<Option<Order>>, Refusal> {
        // A fixed insertion order prevents deadlocks between batches that contain the same users.
        let mut sorted: Vec<&Order> = orders.iter().flatten().collect();
        sorted.sort_by_key(|order| &order.user_id);
        let inserted = self.insert_orders(&sorted).await?;

        for order in &mut orders {
            order.take_if(|order| !inserted.contains(&order.id.purchase));
        }
        Ok(orders)
    }

    /// Writes the orders' events, and adds up their effect on the stock.
    async fn finish_transition(
        &mut self,
        transition: Transition,
        orders: Vec<Option<Order>>,
    ) -> Result<Written, Refusal> {
        let changed: Vec<&Order> = orders.iter().flatten().collect();
        self.insert_events(&changed, None).await?;

        let mut units = BTreeMap::new();
        for line in changed.iter().flat_map(|order| &order.lines) {
            *units.entry(line.sku.clone()).or_default() += transition.stock_effect(line.quantity);
        }
        Ok(Written { orders, units })
    }

    async fn correct(
        &mut self,
        activity: Uuid,
        correction: &Correction,
    ) -> Result<Written, Refusal> {
        let delta = correction.became - correction.was.unwrap_or_default();
        if correction.kind == CorrectionKind::Added {
            self.add_total(activity, &correction.sku, delta).await?;
        }
        self.insert_correction(activity, correction).await?;
        Ok(Written {
            orders: Vec::new(),
            units: BTreeMap::from([(correction.sku.clone(), delta)]),
        })
    }

    /// Inserts the orders, skipping duplicates, and returns the purchase ids of those that were
    /// new.
    async fn insert_orders(&mut self, orders: &[&Order]) -> Result<HashSet<Uuid>, Refusal> {
        const INTO: &str = "id, activity_id, user_id, live_key, state, reason, cart, created_at, \
            pay_deadline, due_at";
        const TYPES: &str = "id text, activity_id text, user_id text, live_key text, state text, \
            reason text, cart text, created_at bigint, pay_deadline bigint, due_at bigint";

        let rows: Vec<Value> = orders.iter().copied().map(order_row).collect();
        let (insert, returning) = match self.dialect {
            Dialect::Sqlite | Dialect::Postgres => {
                ("INSERT INTO", "ON CONFLICT DO NOTHING RETURNING id")
            }
            Dialect::Mariadb => ("INSERT IGNORE INTO", "RETURNING id"),
            // MySQL has no RETURNING, so a duplicate fails the whole batch with `Conflict`.
            Dialect::Mysql => ("INSERT INTO", ""),
        };
        let table = self.dialect.json_table(TYPES);
        let insert = format!(
            "{INSERT_ORDERS} {insert} orders ({INTO}) \
             SELECT {INTO} FROM {table} WHERE 1 = 1 {returning}"
        );
        let inserted = self
            .rows(self.dialect.sql(&insert).bind(json!(rows).to_string()))
            .await?;
        if returning.is_empty() {
            return Ok(orders.iter().map(|order| order.id.purchase).collect());
        }
        Ok(inserted
            .iter()
            .map(|row| parse(row, "id"))
            .collect::<Result<_, _>>()?)
    }

    /// Closes and returns those of the orders that are still unpaid.
    async fn close_pending(
        &mut self,
        pending: &[Order],
        reason: CloseReason,
    ) -> Result<Vec<Option<Order>>, Refusal> {
        let ids: Vec<&Uuid> = pending.iter().map(|order| &order.id.purchase).collect();
        let select = self.dialect.sql(&format!(
            "SELECT {COLUMNS}, {{now}} AS now_ms FROM orders WHERE id IN ({}) AND state = \
             'PENDING_PAYMENT' ORDER BY id {}",
            placeholders(ids.len()),
            self.dialect.for_update("orders")
        ));
        let rows = self.rows(bind_all(select, &ids)).await?;
        let Some(first) = rows.first() else {
            return Ok(Vec::new());
        };
        let now = time(first, "now_ms")?;
        let mut closed = rows
            .iter()
            .map(ORDER.decode)
            .collect::<Result<Vec<_>, _>>()?;
        let ids: Vec<Uuid> = closed.iter().map(|order| order.id.purchase).collect();
        let update = self.dialect.sql(&format!(
            "UPDATE orders SET state = 'CLOSED', live_key = NULL, due_at = NULL, reason = ?, \
             closed_at = ? WHERE id IN ({})",
            placeholders(ids.len())
        ));
        self.execute(bind_all(
            update.bind(reason.to_string()).bind(now.as_millisecond()),
            &ids,
        ))
        .await?;
        for order in &mut closed {
            order.status = Transition::Close.target();
            order.reason = Some(reason.to_string());
            order.closed_at = Some(now);
        }
        Ok(closed.into_iter().map(Some).collect())
    }
}

/// Allocates stock to the purchases in order of arrival, at most one per user.
fn allocate(activity: &Activity, new: &[Arc<NewOrder>], stock: &Stock) -> Vec<Option<Order>> {
    let pay_deadline = stock.now + SignedDuration::from_secs(activity.pay_window_s);
    let mut remaining = stock.clone();
    let mut users = HashSet::new();
    let mut orders = Vec::with_capacity(new.len());

    for purchase in new {
        if remaining.short_of(&purchase.lines).is_some() || !users.insert(&purchase.user) {
            orders.push(None);
            continue;
        }
        for line in &purchase.lines {
            if let Some(units) = remaining.skus.get_mut(&line.sku) {
                units.left += Transition::Book.stock_effect(line.quantity);
            }
        }
        orders.push(Some(Order {
            pay_deadline: Some(pay_deadline),
            ..purchase.into_order(Transition::Book.target(), stock.now)
        }));
    }
    orders
}

fn order_row(order: &Order) -> Value {
    let pay_deadline = order.pay_deadline.map(Timestamp::as_millisecond);
    json!({
        "id": order.id.purchase,
        "activity_id": order.activity_id,
        "user_id": order.user_id,
        "live_key": order.is_live().then_some(&order.user_id),
        "state": order.status,
        "reason": order.reason,
        "cart": serde_json::to_string(&order.lines).unwrap_or_default(),
        "created_at": order.created_at.as_millisecond(),
        "pay_deadline": pay_deadline,
        "due_at": pay_deadline,
    })
}
