//! Writes the transitions of orders that go through a critical section or end a reservation.

use std::collections::{BTreeMap, HashSet};
use std::slice::from_ref;

use jiff::Timestamp;
use serde::Serialize;
use uuid::Uuid;

use super::booking::{in_insertion_order, keep_inserted};
use super::order::{COLUMNS, ORDER};
use super::tag::INSERT_ORDERS;
use super::{
    Dialect, Session, Statement, Stock, Store, Template, Tx, Workload, bind_all, parse,
    placeholders, time, to_json,
};
use crate::domain::activity::{Activity, Deduct, Sku, UserId};
use crate::domain::order::{
    Change, Correction, CorrectionKind, NewOrder, Order, OrderState, REFUND_REASON, RefundedUnits,
    Transition, Verdict,
};
use crate::store::StoreError;

/// The orders that a transaction has written, and the resulting change to the stock.
#[derive(Debug)]
pub struct Written {
    /// One for each purchase or payment. For a closing, one for each order that was closed.
    pub verdicts: Vec<Verdict>,
    /// The amount to add to the available stock of each SKU.
    pub units: BTreeMap<Sku, i64>,
}

impl Written {
    fn new(transition: Transition, deduct: Deduct, verdicts: Vec<Verdict>) -> Self {
        let units = Self::units(transition, deduct, &verdicts);
        Self { verdicts, units }
    }

    /// Adds up the effect on the stock of those orders that have made the transition.
    pub(super) fn units(
        transition: Transition,
        deduct: Deduct,
        verdicts: &[Verdict],
    ) -> BTreeMap<Sku, i64> {
        let mut units = BTreeMap::new();
        let changed = verdicts
            .iter()
            .filter_map(Verdict::order)
            .filter(|order| order.status == transition.target());
        for line in changed.flat_map(|order| &order.lines) {
            *units.entry(line.sku.clone()).or_default() +=
                transition.stock_effect(line.quantity, deduct);
        }
        units
    }
}

impl Store {
    /// Records in one transaction that accepted purchases were refused, so that polling and replays
    /// find the result. Skips purchases that already have an order.
    pub async fn reject(
        &self,
        activity: Uuid,
        refused: &[(&NewOrder, &str)],
    ) -> Result<(), StoreError> {
        // The time is read first, because waiting for a second connection could deadlock the pool.
        let now = self.now().await?;
        let orders = refused.iter().map(|(new, reason)| {
            Verdict::Written(Order {
                reason: Some(reason.to_string()),
                ..new.into_order(Transition::Reject.target(), now)
            })
        });

        let mut tx = Session::new(self, Workload::Stock(activity))
            .begin()
            .await?;
        let rejected = tx.insert_new(Transition::Reject, orders.collect()).await?;
        let written = Written::new(Transition::Reject, Deduct::OnOrder, rejected);
        // Adding zero increments the version, which tells pre-checks that there are new orders.
        for (sku, units) in &written.units {
            tx.add_stock(activity, sku, *units).await?;
        }
        tx.commit().await
    }
}

impl Tx {
    /// Writes a change's orders and events, and leaves the stock counts to the strategy. It books
    /// only the purchases that `stock` can cover, and skips orders that are in the wrong state.
    pub async fn write(
        &mut self,
        activity: &Activity,
        change: &Change<'_>,
        stock: &Stock,
    ) -> Result<Written, StoreError> {
        self.rely_on(activity, stock)?;
        match change {
            Change::Book(purchases) => {
                let batch = self.allocate(activity, purchases, stock)?;
                let orders = if self.dialect == Dialect::Postgres {
                    let rows = self.rows(batch.insert_statement()).await?;
                    batch.into_booked(&rows)?
                } else {
                    self.insert_new(Transition::Book, batch.verdicts).await?
                };
                Ok(Written::new(Transition::Book, activity.deduct, orders))
            }
            Change::Pay(payments) => {
                let orders = self.pay_from_stock(activity, payments, stock).await?;
                Ok(Written::new(Transition::Pay, activity.deduct, orders))
            }
            Change::Close(orders, reason) => {
                let closed = self
                    .close(orders, Transition::Close, &reason.to_string())
                    .await?;
                Ok(Written::new(Transition::Close, activity.deduct, closed))
            }
            Change::Refund(order, units) => self.refund(activity, order, *units, stock).await,
            Change::Correct(correction) => self.correct(activity.id, from_ref(correction)).await,
            Change::CorrectAll(corrections) => self.correct(activity.id, corrections).await,
        }
    }

    /// Inserts the orders and their events, and skips duplicates.
    async fn insert_new(
        &mut self,
        transition: Transition,
        verdicts: Vec<Verdict>,
    ) -> Result<Vec<Verdict>, StoreError> {
        let inserted = self
            .insert_orders(&in_insertion_order(&verdicts), transition.target())
            .await?;
        let verdicts = keep_inserted(verdicts, &inserted);
        let new: Vec<&Order> = verdicts.iter().filter_map(Verdict::order).collect();
        self.insert_events(&new, None).await?;
        Ok(verdicts)
    }

    async fn correct(
        &mut self,
        activity: Uuid,
        corrections: &[Correction],
    ) -> Result<Written, StoreError> {
        let mut units = BTreeMap::new();
        for correction in corrections {
            if correction.total_effect() != 0 {
                self.add_total(activity, &correction.sku, correction.total_effect())
                    .await?;
            }
            self.insert_correction(activity, correction).await?;
            units.insert(correction.sku.clone(), correction.difference());
        }
        Ok(Written {
            verdicts: Vec::new(),
            units,
        })
    }

    async fn refund(
        &mut self,
        activity: &Activity,
        order: &Order,
        units: RefundedUnits,
        stock: &Stock,
    ) -> Result<Written, StoreError> {
        let closed = self
            .close(from_ref(order), Transition::Refund, REFUND_REASON)
            .await?;
        let mut written = Written::new(Transition::Refund, activity.deduct, closed);
        let Some(Verdict::Written(closed)) = written.verdicts.first() else {
            return Ok(written);
        };
        let make_due =
            "UPDATE payment SET outcome = 'REFUND_DUE' WHERE order_id = ? AND outcome = 'APPLIED'";
        self.execute(
            self.dialect
                .sql(make_due)
                .bind(order.id.purchase.to_string()),
        )
        .await?;

        if activity.deduct == Deduct::OnPayment {
            self.release_deduction(closed).await?;
        }

        // The units are released and removed together. If the total stayed, reconciliation would
        // put them back on sale.
        if units == RefundedUnits::WriteOff {
            for (sku, released) in &mut written.units {
                let removal = Correction {
                    id: Uuid::new_v5(&order.id.purchase, sku.as_ref().as_bytes()),
                    kind: CorrectionKind::Removed,
                    sku: sku.clone(),
                    was: Some(stock.left_of(sku) + *released),
                    became: stock.left_of(sku),
                    live_orders: None,
                    at: closed.closed_at.unwrap_or(stock.now),
                };
                self.correct(order.activity_id, &[removal]).await?;
                *released = 0;
            }
        }
        Ok(written)
    }

    /// Inserts the orders in `state`, skipping duplicates, and returns the purchase ids of those
    /// that were new.
    pub(super) async fn insert_orders(
        &mut self,
        orders: &[&Order],
        state: OrderState,
    ) -> Result<HashSet<Uuid>, StoreError> {
        static INSERT: Template = Template::new(insert_orders_sql);

        let rows: Vec<_> = orders.iter().copied().map(OrderRow::from).collect();
        let insert = INSERT.sql(self.dialect);
        if self.dialect != Dialect::Mysql {
            let insert = insert.bind(state.to_string()).bind(to_json(&rows));
            return Ok(self.ids(insert).await?.into_iter().collect());
        }

        // MySQL has no RETURNING. No row is ever committed as accepted, so that state identifies
        // the rows that this transaction has inserted.
        let marker = OrderState::Accepted;
        let count = self
            .execute(insert.bind(marker.to_string()).bind(to_json(&rows)))
            .await?;
        if count == 0 {
            return Ok(HashSet::new());
        }
        let mut ids: Vec<Uuid> = rows.iter().map(|row| row.id).collect();
        if count < ids.len() as u64 {
            let select =
                format!("SELECT id FROM orders WHERE id {{in_ids}} AND state = '{marker}'");
            ids = self.ids(self.dialect.sql_with_ids(&select, &ids)).await?;
        }
        let update = format!("UPDATE orders SET state = '{state}' WHERE id {{in_ids}}");
        self.execute(self.dialect.sql_with_ids(&update, &ids))
            .await?;
        Ok(ids.into_iter().collect())
    }

    async fn ids(&mut self, statement: Statement) -> Result<Vec<Uuid>, StoreError> {
        let rows = self.rows(statement).await?;
        rows.iter().map(|row| Ok(parse(row, "id")?)).collect()
    }

    /// Closes those of the orders that are in the transition's source state, with their events.
    async fn close(
        &mut self,
        orders: &[Order],
        transition: Transition,
        reason: &str,
    ) -> Result<Vec<Verdict>, StoreError> {
        let source = transition.source();
        let ids: Vec<&Uuid> = orders.iter().map(|order| &order.id.purchase).collect();
        let select = self.dialect.sql(&format!(
            "SELECT {COLUMNS}, {{now}} AS now_ms FROM orders WHERE id IN ({}) AND state = \
             '{source}' ORDER BY id {}",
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
        self.add_payments(closed.iter_mut().collect()).await?;
        for order in &mut closed {
            order.close(reason, now);
        }
        self.mark_closed(&closed, reason, now).await?;
        Ok(closed.into_iter().map(Verdict::Written).collect())
    }

    /// Stores that these locked orders are closed, with their events.
    pub(super) async fn mark_closed(
        &mut self,
        orders: &[Order],
        reason: &str,
        now: Timestamp,
    ) -> Result<(), StoreError> {
        if orders.is_empty() {
            return Ok(());
        }
        let ids: Vec<Uuid> = orders.iter().map(|order| order.id.purchase).collect();
        let update = self.dialect.sql(&format!(
            "UPDATE orders SET state = 'CLOSED', live_key = NULL, due_at = NULL, reason = ?, \
             closed_at = ? WHERE id IN ({})",
            placeholders(ids.len())
        ));
        let update = update.bind(reason.to_string()).bind(now.as_millisecond());
        self.execute(bind_all(update, &ids)).await?;
        self.insert_events(&Vec::from_iter(orders), None).await
    }
}

/// Returns an insert whose parameters are the state and a JSON array of [`OrderRow`].
fn insert_orders_sql(dialect: Dialect) -> String {
    const NAMES: &str =
        "id, activity_id, user_id, live_key, reason, cart, created_at, pay_deadline";
    let table = dialect.json_table(
        "id text, activity_id text, user_id text, live_key text, reason text, cart text, \
         created_at bigint, pay_deadline bigint",
    );
    let (insert, returning) = match dialect {
        Dialect::Sqlite | Dialect::Postgres => ("INSERT", "ON CONFLICT DO NOTHING RETURNING id"),
        Dialect::Mariadb => ("INSERT IGNORE", "RETURNING id"),
        Dialect::Mysql => ("INSERT IGNORE", ""),
    };
    format!(
        "{INSERT_ORDERS} {insert} INTO orders ({NAMES}, due_at, state) \
         SELECT {NAMES}, pay_deadline, ? FROM {table} WHERE 1 = 1 {returning}"
    )
}

#[derive(Serialize)]
struct OrderRow<'a> {
    id: Uuid,
    activity_id: Uuid,
    user_id: &'a UserId,
    live_key: Option<&'a UserId>,
    reason: Option<&'a str>,
    cart: String,
    created_at: i64,
    pay_deadline: Option<i64>,
}

impl<'a> From<&'a Order> for OrderRow<'a> {
    fn from(order: &'a Order) -> Self {
        Self {
            id: order.id.purchase,
            activity_id: order.activity_id,
            user_id: &order.user_id,
            live_key: order.is_live().then_some(&order.user_id),
            reason: order.reason.as_deref(),
            cart: to_json(&order.lines),
            created_at: order.created_at.as_millisecond(),
            pay_deadline: order.pay_deadline.map(Timestamp::as_millisecond),
        }
    }
}
