//! The rows of orders: looked up, booked, closed.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use sqlx::Row;
use sqlx::any::AnyRow;
use uuid::Uuid;

use super::claim::{ClaimOrder, Queue};
use super::settings::READER_VERSION;
use super::tag::{FIND_ORDERS, INSERT_ORDERS};
use super::{
    Decoder, Dialect, Statement, Stock, Store, Tx, bind_all, json, parse, placeholders, text, time,
    time_or_null,
};
use crate::domain::activity::{Activity, Sku, UserId};
use crate::domain::error::Refusal;
use crate::domain::order::{
    Change, CloseReason, CorrectionKind, NewOrder, Order, OrderId, Transition,
};

const BUYER: Decoder<(Timestamp, Uuid, UserId)> = Decoder {
    table: "orders",
    decode: decode_buyer,
};
pub(super) const ORDER: Decoder<Order> = Decoder {
    table: "orders",
    decode: decode_order,
};
pub(super) const COLUMNS: &str =
    "id, activity_id, user_id, state, reason, cart, created_at, pay_deadline, closed_at";
/// An overdue order that somebody closes is not taken by another for so long.
const CLOSING_MAX_MS: i64 = 10_000;

/// What a transaction has written of a change, and by how much the stock has to follow.
#[derive(Debug)]
pub struct Written {
    /// As they stand now. Of a booking in its order, `None` where one was not written; of a closing those that were.
    pub orders: Vec<Option<Order>>,
    pub units: BTreeMap<Sku, i64>,
}

/// Whose orders to list.
#[derive(Debug)]
pub enum OrdersOf<'a> {
    Activity(Uuid),
    User(&'a UserId),
}

impl Store {
    /// The orders of these purchases, and the live orders of these users.
    pub async fn orders_of(
        &self,
        activity: Uuid,
        new: &[Arc<NewOrder>],
    ) -> Result<Vec<Order>, Refusal> {
        if new.is_empty() {
            return Ok(Vec::new());
        }
        let marks = placeholders(new.len());
        let select = self.dialect.sql(&format!(
            "{FIND_ORDERS} SELECT {COLUMNS} FROM orders WHERE id IN ({marks}) \
             UNION ALL SELECT {COLUMNS} FROM orders WHERE activity_id = ? AND live_key IN ({marks})"
        ));
        let purchases: Vec<&Uuid> = new.iter().map(|order| &order.id.purchase).collect();
        let users: Vec<&UserId> = new.iter().map(|order| &order.user).collect();
        let select = bind_all(
            bind_all(select, &purchases).bind(activity.to_string()),
            &users,
        );
        self.rows(select)
            .await?
            .iter()
            .map(|row| self.decode(&ORDER, row))
            .collect()
    }

    pub async fn order(&self, id: OrderId) -> Result<Option<Order>, Refusal> {
        let select = format!("SELECT {COLUMNS} FROM orders WHERE id = ? AND activity_id = ?");
        let select = self
            .dialect
            .sql(&select)
            .bind(id.purchase.to_string())
            .bind(id.activity.to_string());
        self.rows(select)
            .await?
            .first()
            .map(|row| self.decode(&ORDER, row))
            .transpose()
    }

    /// The newest first, older than `before`.
    pub async fn orders(
        &self,
        of: OrdersOf<'_>,
        before: Option<(Timestamp, Uuid)>,
        limit: i64,
    ) -> Result<Vec<Order>, Refusal> {
        let (column, of) = match of {
            OrdersOf::Activity(id) => ("activity_id", id.to_string()),
            OrdersOf::User(user) => ("user_id", user.to_string()),
        };
        let start = before.unwrap_or((Timestamp::MAX, Uuid::max()));
        let select = format!(
            "SELECT {COLUMNS} FROM orders WHERE {column} = ? AND created_at <= ? AND (created_at < ? OR id < ?) \
             ORDER BY created_at DESC, id DESC LIMIT ?"
        );
        self.read_page(&ORDER, limit, |last| {
            bind_position(self.dialect.sql(&select).bind(of.clone()), last, start)
        })
        .await
    }

    /// Takes overdue orders. Those that cannot be closed now do not stand in the way of the rest.
    pub async fn claim_due_orders(&self, limit: i64) -> Result<Vec<Order>, Refusal> {
        let filter = &format!(
            "(SELECT min_reader_version FROM activity a WHERE a.id = activity_id) <= {READER_VERSION}"
        );
        let queue = Queue {
            table: "orders",
            columns: COLUMNS,
            due_column: "due_at",
            filter,
            lease_ms: CLOSING_MAX_MS,
        };
        Ok(self.decode_readable(
            &ORDER,
            &self
                .claim_due(queue, limit, ClaimOrder::OldestFirst)
                .await?,
        ))
    }

    /// A page of the purchases and users of an activity's orders, in the order of their creation, from `since` on.
    pub async fn buyers(
        &self,
        activity: Uuid,
        since: (Timestamp, Uuid),
        limit: i64,
    ) -> Result<Vec<(Timestamp, Uuid, UserId)>, Refusal> {
        let select = "SELECT created_at, id, activity_id, user_id FROM orders \
                      WHERE activity_id = ? AND created_at >= ? AND (created_at > ? OR id > ?) \
                      ORDER BY created_at, id LIMIT ?";
        self.read_page(&BUYER, limit, |last| {
            bind_position(
                self.dialect.sql(select).bind(activity.to_string()),
                last,
                since,
            )
        })
        .await
    }

    /// Leaves the end of a purchase that was accepted, and then refused. A repeat finds it.
    pub async fn reject(&self, new: &NewOrder, why: &Refusal) -> Result<(), Refusal> {
        // Before the transaction: who has one connection must not wait for another.
        let mut order = new.into_order(Transition::Reject.target(), self.now().await?);
        order.reason = Some(why.name().to_string());
        let mut tx = self.begin().await?;
        if tx.insert_orders(&[&order]).await?.len() == 1 {
            tx.insert_events(&[&order], None).await?;
            // No units move, but the version does: a look reads the orders again.
            for line in &order.lines {
                tx.add_stock(
                    new.id.activity,
                    &line.sku,
                    Transition::Reject.stock_effect(line.quantity),
                )
                .await?;
            }
        }
        tx.commit().await
    }
}

impl Tx {
    /// Writes all of a change but the stock's figures: inserts those orders that `stock` has room for, first come,
    /// first served, one for each user; or closes those that still wait for payment.
    pub async fn write(
        &mut self,
        activity: &Activity,
        change: &Change<'_>,
        stock: &Stock,
    ) -> Result<Written, Refusal> {
        // Orders are stamped with the time at which the stock was read.
        self.begun = self.begun.min(stock.asked_at);
        let (mut orders, transition) = match change {
            Change::Book(new) => {
                self.is_sale = true;
                stock.check_open()?;
                (serve(activity, new, stock), Transition::Book)
            }
            Change::Close(orders, why) => {
                (self.close_pending(orders, *why).await?, Transition::Close)
            }
            Change::Correct(correction) => {
                let units = correction.became - correction.was.unwrap_or_default();
                if correction.kind == CorrectionKind::Added {
                    self.add_total(activity.id, &correction.sku, units).await?;
                }
                self.insert_correction(activity.id, correction).await?;
                let units = BTreeMap::from([(correction.sku.clone(), units)]);
                return Ok(Written {
                    orders: Vec::new(),
                    units,
                });
            }
        };
        // By user, so that no two transactions wait for each other's clicks of the same users.
        let mut written: Vec<&Order> = orders.iter().flatten().collect();
        written.sort_by(|a, b| a.user_id.cmp(&b.user_id));
        if let Change::Book(_) = change {
            let inserted = self.insert_orders(&written).await?;
            written.retain(|order| inserted.contains(&order.id.purchase));
        }
        self.insert_events(&written, None).await?;
        let mut units = BTreeMap::new();
        for line in written.iter().flat_map(|order| &order.lines) {
            *units.entry(line.sku.clone()).or_default() += transition.stock_effect(line.quantity);
        }
        let written: HashSet<OrderId> = written.iter().map(|order| order.id).collect();
        orders
            .iter_mut()
            .for_each(|order| *order = order.take().filter(|order| written.contains(&order.id)));
        Ok(Written { orders, units })
    }

    /// Inserts orders, and answers which of them were new: a repeat does not spoil it for the others.
    async fn insert_orders(&mut self, orders: &[&Order]) -> Result<HashSet<Uuid>, Refusal> {
        const INTO: &str = "id, activity_id, user_id, live_key, state, reason, cart, created_at, pay_deadline, due_at";
        const TYPES: &str = "id text, activity_id text, user_id text, live_key text, state text, reason text, \
                             cart text, created_at bigint, pay_deadline bigint, due_at bigint";
        let row = |order: &&Order| {
            let pay_deadline = order.pay_deadline.map(Timestamp::as_millisecond);
            json!({
                "id": order.id.purchase, "activity_id": order.activity_id, "user_id": order.user_id,
                "live_key": order.is_live().then_some(&order.user_id), "state": order.status, "reason": order.reason,
                "cart": serde_json::to_string(&order.lines).unwrap_or_default(),
                "created_at": order.created_at.as_millisecond(), "pay_deadline": pay_deadline, "due_at": pay_deadline,
            })
        };
        let rows: Vec<_> = orders.iter().map(row).collect();
        let (insert, returning) = match self.dialect {
            Dialect::Sqlite | Dialect::Postgres => {
                ("INSERT INTO", "ON CONFLICT DO NOTHING RETURNING id")
            }
            Dialect::Mariadb => ("INSERT IGNORE INTO", "RETURNING id"),
            // It cannot say which were new: a repeat is a `Conflict` for all.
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

    /// Closes those of `orders` that still wait for payment, and answers them.
    async fn close_pending(
        &mut self,
        pending: &[Order],
        why: CloseReason,
    ) -> Result<Vec<Option<Order>>, Refusal> {
        let ids: Vec<&Uuid> = pending.iter().map(|order| &order.id.purchase).collect();
        let select = self.dialect.sql(&format!(
            "SELECT {COLUMNS}, {{now}} AS now_ms FROM orders WHERE id IN ({}) AND state = 'PENDING_PAYMENT' \
             ORDER BY id {}",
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
            .map(decode_order)
            .collect::<Result<Vec<_>, _>>()?;
        let ids: Vec<Uuid> = closed.iter().map(|order| order.id.purchase).collect();
        let update = self.dialect.sql(&format!(
            "UPDATE orders SET state = 'CLOSED', live_key = NULL, due_at = NULL, reason = ?, closed_at = ? \
             WHERE id IN ({})",
            placeholders(ids.len())
        ));
        self.execute(bind_all(
            update.bind(why.to_string()).bind(now.as_millisecond()),
            &ids,
        ))
        .await?;
        for order in &mut closed {
            (order.status, order.reason) = (Transition::Close.target(), Some(why.to_string()));
            order.closed_at = Some(now);
        }
        Ok(closed.into_iter().map(Some).collect())
    }
}

/// Those that there are units for, in the order in which they came.
fn serve(activity: &Activity, new: &[Arc<NewOrder>], stock: &Stock) -> Vec<Option<Order>> {
    let (mut stock, mut users) = (stock.clone(), HashSet::new());
    let pay_deadline = stock.now + SignedDuration::from_secs(activity.pay_window_s);
    let serve = |new: &Arc<NewOrder>| {
        if stock.short_of(&new.lines).is_some() || !users.insert(new.user.clone()) {
            return None;
        }
        for line in &new.lines {
            stock
                .skus
                .entry(line.sku.clone())
                .and_modify(|units| units.left += Transition::Book.stock_effect(line.quantity));
        }
        let order = new.into_order(Transition::Book.target(), stock.now);
        Some(Order {
            pay_deadline: Some(pay_deadline),
            ..order
        })
    };
    new.iter().map(serve).collect()
}

fn decode_buyer(row: &AnyRow) -> Result<(Timestamp, Uuid, UserId), sqlx::Error> {
    Ok((
        time(row, "created_at")?,
        parse(row, "id")?,
        parse(row, "user_id")?,
    ))
}

/// Binds the position that a page continues from: the last row read, or else `start`.
fn bind_position(
    select: Statement,
    last_row: Option<&AnyRow>,
    start: (Timestamp, Uuid),
) -> Result<Statement, sqlx::Error> {
    let (created_at, id) = match last_row {
        Some(row) => (row.try_get("created_at")?, text(row, "id")?),
        None => (start.0.as_millisecond(), start.1.to_string()),
    };
    Ok(select.bind(created_at).bind(created_at).bind(id))
}

fn decode_order(row: &AnyRow) -> Result<Order, sqlx::Error> {
    let activity_id = parse(row, "activity_id")?;
    Ok(Order {
        id: OrderId {
            activity: activity_id,
            purchase: parse(row, "id")?,
        },
        activity_id,
        user_id: parse(row, "user_id")?,
        status: parse(row, "state")?,
        reason: row.try_get("reason")?,
        lines: json(row, "cart")?,
        created_at: time(row, "created_at")?,
        pay_deadline: time_or_null(row, "pay_deadline")?,
        closed_at: time_or_null(row, "closed_at")?,
    })
}
