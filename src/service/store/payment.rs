//! Stores payments and due refunds.

mod deduction;
mod of_orders;

use std::collections::HashMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sqlx::Row;
use sqlx::any::AnyRow;
use uuid::Uuid;

use super::rehearsal::IS_REAL;
use super::settings::check_reader_version;
use super::{
    Decoder, Dialect, Lane, Plan, Session, Store, Template, Tx, Workload, order, parse, text, time,
    to_json,
};
use crate::domain::activity::Deduct;
use crate::domain::order::{Order, OrderId, Payment, Transition};
use crate::store::{Rejection, StoreError};

const REFUND: Decoder<Refund> = Decoder {
    table: "payment",
    decode: decode_refund,
};

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display, utoipa::ToSchema,
)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[strum(serialize_all = "SCREAMING_SNAKE_CASE")]
pub enum PaymentOutcome {
    /// The payment has paid the order.
    Applied,
    /// The payment has to be refunded: its order was not payable, or an operator has refunded it.
    RefundDue,
    /// An operator has recorded the refund.
    Refunded,
}

/// A payment that has to be refunded.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
pub(crate) struct Refund {
    pub id: Uuid,
    pub order_id: OrderId,
    pub provider: String,
    pub provider_txn: String,
    #[serde(with = "crate::domain::time")]
    pub created_at: Timestamp,
}

/// The outcome of a payment, and its order afterwards.
pub(crate) type Paid = Result<(PaymentOutcome, Order), StoreError>;

/// A payment with the order that it is for.
#[derive(Debug, Clone)]
pub(crate) struct OrderPayment {
    /// A hash of the provider and its transaction.
    id: Uuid,
    order: OrderId,
    payment: Payment,
}

/// What a payment does if another transaction has locked its order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockedOrders {
    Wait,
    /// The payment fails with `OrderNotFound`.
    Skip,
}

#[derive(Clone, Copy)]
struct Recorded {
    purchase: Uuid,
    outcome: PaymentOutcome,
}

#[derive(Serialize)]
struct PaymentRow<'a> {
    id: Uuid,
    order_id: Uuid,
    provider: &'a str,
    provider_txn: &'a str,
    outcome: PaymentOutcome,
    created_at: i64,
}

/// Decides payments in sequence, so that each sees the effect of those before it.
struct PaymentBatch<'a> {
    deduct: Deduct,
    now: Timestamp,
    orders: HashMap<OrderId, Result<Order, StoreError>>,
    recorded: HashMap<Uuid, Recorded>,
    new_payments: Vec<PaymentRow<'a>>,
    newly_paid: Vec<Order>,
}

impl OrderPayment {
    pub(crate) fn new(order: OrderId, payment: &Payment) -> Self {
        let name = format!("{}\0{}", payment.provider, payment.provider_txn);
        Self {
            id: Uuid::new_v5(&Uuid::NAMESPACE_URL, name.as_bytes()),
            order,
            payment: payment.clone(),
        }
    }

    fn row(&self, outcome: PaymentOutcome, at: Timestamp) -> PaymentRow<'_> {
        PaymentRow {
            id: self.id,
            order_id: self.order.purchase,
            provider: &self.payment.provider,
            provider_txn: &self.payment.provider_txn,
            outcome,
            created_at: at.as_millisecond(),
        }
    }
}

impl<'a> PaymentBatch<'a> {
    fn decide(&mut self, request: &'a OrderPayment) -> Paid {
        let order = self
            .orders
            .get_mut(&request.order)
            .ok_or(Rejection::OrderNotFound)?;
        let order = order.as_mut().map_err(|unreadable| unreadable.clone())?;
        let purchase = order.id.purchase;

        if let Some(recorded) = self.recorded.get(&request.id) {
            if recorded.purchase != purchase {
                return Err(StoreError::invalid(
                    Some("provider_txn"),
                    "provider_txn: this transaction has paid another order",
                ));
            }
            return Ok((recorded.outcome, order.clone()));
        }

        let outcome = if order.status == Transition::Pay.source() {
            // A payment may bypass the strategy's critical section only if it moves no stock.
            if Transition::Pay.stock_effect(1, self.deduct) != 0 {
                return Err(StoreError::Conflict);
            }
            order.status = Transition::Pay.target();
            order.set_payment(request.payment.clone(), self.now);
            self.newly_paid.push(order.clone());
            PaymentOutcome::Applied
        } else {
            PaymentOutcome::RefundDue
        };
        self.recorded
            .insert(request.id, Recorded { purchase, outcome });
        // After a refund, only its later time tells a surplus payment from the one that paid the order.
        let at = match (outcome, order.paid_at) {
            (PaymentOutcome::RefundDue, Some(paid_at)) => {
                self.now.max(paid_at + Duration::from_millis(1))
            }
            _ => self.now,
        };
        self.new_payments.push(request.row(outcome, at));
        Ok((outcome, order.clone()))
    }
}

impl Store {
    /// Records a provider's transaction once. A replay returns its recorded outcome.
    ///
    /// Returns `Conflict` if the payment would have to deduct stock, which needs `Change::Pay`.
    pub async fn pay(
        &self,
        id: OrderId,
        payment: &Payment,
    ) -> Result<(PaymentOutcome, Order), StoreError> {
        let payments = [OrderPayment::new(id, payment)];
        let mut results = self
            .pay_all(id.activity, &payments, LockedOrders::Wait)
            .await?;
        results.pop().ok_or(StoreError::Internal)?
    }

    /// Records payments for orders of `activity` in one transaction, and returns a result for each.
    pub(crate) async fn pay_all(
        &self,
        activity: Uuid,
        payments: &[OrderPayment],
        locked: LockedOrders,
    ) -> Result<Vec<Paid>, StoreError> {
        let mut tx = Session::new(self, Workload::Payment(activity))
            .begin()
            .await?;
        let rows = tx.lock_orders_to_pay(payments, locked).await?;
        let Some(first) = rows.first() else {
            return Ok(vec![Err(Rejection::OrderNotFound.into()); payments.len()]);
        };
        let now = time(first, "now_ms")?;

        let orders = order::by_order_id(&rows).into_iter().map(|(id, row)| {
            (
                id,
                check_reader_version(row).and_then(|()| self.decode(&order::ORDER, row)),
            )
        });
        let mut batch = PaymentBatch {
            // A value that this version does not know fails each order's reader version check.
            deduct: parse(first, "deduct").unwrap_or(Deduct::OnPayment),
            now,
            orders: orders.collect(),
            recorded: tx.recorded_payments(payments).await?,
            new_payments: Vec::new(),
            newly_paid: Vec::new(),
        };
        tx.add_payments(batch.orders.values_mut().flatten().collect())
            .await?;
        let results = payments
            .iter()
            .map(|payment| batch.decide(payment))
            .collect();

        tx.mark_paid(&batch.newly_paid, now).await?;
        tx.insert_payments(activity, batch.new_payments).await?;
        tx.commit().await?;
        Ok(results)
    }

    /// Lists the due refunds of real sales in ascending order of id, starting after `after`.
    pub(crate) async fn refunds(
        &self,
        after: Option<Uuid>,
        limit: i64,
    ) -> Result<Vec<Refund>, StoreError> {
        let rest = match self.dialect {
            // With an equality, the primary key would have the requested order too.
            Dialect::Postgres => {
                "(outcome, id) > ('REFUND_DUE', ?) AND outcome <= 'REFUND_DUE' ORDER BY outcome, id"
            }
            Dialect::Sqlite | Dialect::Mariadb | Dialect::Mysql => {
                "outcome = 'REFUND_DUE' AND id > ? ORDER BY id"
            }
        };
        let select = format!(
            "SELECT id, activity_id, order_id, provider, provider_txn, created_at FROM {} \
             WHERE {IS_REAL} AND {rest} LIMIT ?",
            self.dialect.through_index("payment", "payment_outcome")
        );
        let after = after.map(|id| id.to_string()).unwrap_or_default();
        self.read_page_by_id(
            Lane::Report,
            Plan::IndexOrder,
            &REFUND,
            &select,
            &after,
            limit,
        )
        .await
    }

    /// Counts the activity's orders that are paid, by their payments, which an index has.
    pub(crate) async fn count_paid_orders(&self, activity: Uuid) -> Result<u64, StoreError> {
        let select = self.dialect.sql(&format!(
            "SELECT COUNT(*) FROM {} WHERE activity_id = ? AND outcome = 'APPLIED'",
            self.dialect.through_index("payment", "payment_activity")
        ));
        let select = select.bind(activity.to_string());
        let rows = self.rows_in(Lane::Report, Plan::Any, select).await?;
        let count: i64 = rows.first().ok_or(StoreError::Internal)?.try_get(0)?;
        Ok(count.unsigned_abs())
    }

    /// Records that a refund has been made. Repeating this has no effect.
    pub(crate) async fn refund_done(&self, id: Uuid) -> Result<(), StoreError> {
        let update =
            "UPDATE payment SET outcome = 'REFUNDED' WHERE id = ? AND outcome <> 'APPLIED'";
        match self
            .execute(self.dialect.sql(update).bind(id.to_string()))
            .await?
        {
            0 => Err(Rejection::NotFound("refund").into()),
            _ => Ok(()),
        }
    }
}

impl Tx {
    async fn lock_orders_to_pay(
        &mut self,
        payments: &[OrderPayment],
        locked: LockedOrders,
    ) -> Result<Vec<AnyRow>, StoreError> {
        let mut lock = self.dialect.for_update("orders");
        if locked == LockedOrders::Skip && self.dialect != Dialect::Sqlite {
            lock.push_str(" SKIP LOCKED");
        }
        let select = format!(
            "SELECT {}, (SELECT {{now}}) AS now_ms, (SELECT min_reader_version FROM activity a \
             WHERE a.id = activity_id) AS min_reader_version, (SELECT deduct FROM activity a \
             WHERE a.id = activity_id) AS deduct",
            order::COLUMNS
        );
        let ids: Vec<Uuid> = payments
            .iter()
            .map(|payment| payment.order.purchase)
            .collect();
        let orders = format!("{select} FROM orders WHERE id {{in_ids}} {lock}");
        let rows = self.rows(self.dialect.sql_with_ids(&orders, &ids)).await?;
        if !rows.is_empty() || locked == LockedOrders::Skip {
            return Ok(rows);
        }
        // A tombstone never changes, so it needs no lock.
        let tombstones = format!("{select} FROM order_tombstone WHERE id {{in_ids}}");
        self.rows(self.dialect.sql_with_ids(&tombstones, &ids))
            .await
    }

    async fn recorded_payments(
        &mut self,
        payments: &[OrderPayment],
    ) -> Result<HashMap<Uuid, Recorded>, StoreError> {
        let select = "SELECT id, order_id, outcome FROM payment WHERE id {in_ids}";
        let ids: Vec<Uuid> = payments.iter().map(|payment| payment.id).collect();

        let mut recorded = HashMap::new();
        for row in self.rows(self.dialect.sql_with_ids(select, &ids)).await? {
            let payment = Recorded {
                purchase: parse(&row, "order_id")?,
                outcome: parse(&row, "outcome")?,
            };
            recorded.insert(parse(&row, "id")?, payment);
        }
        Ok(recorded)
    }

    async fn mark_paid(&mut self, orders: &[Order], now: Timestamp) -> Result<(), StoreError> {
        if orders.is_empty() {
            return Ok(());
        }
        let update = "UPDATE orders SET state = 'PAID', due_at = NULL WHERE id {in_ids}";
        let ids: Vec<Uuid> = orders.iter().map(|order| order.id.purchase).collect();
        self.execute(self.dialect.sql_with_ids(update, &ids))
            .await?;

        let orders: Vec<&Order> = orders.iter().collect();
        self.insert_events(&orders, Some(now)).await
    }

    async fn insert_payments(
        &mut self,
        activity: Uuid,
        mut rows: Vec<PaymentRow<'_>>,
    ) -> Result<(), StoreError> {
        static INSERT: Template = Template::new(|dialect| {
            const NAMES: &str = "id, order_id, provider, provider_txn, outcome, created_at";
            const TYPES: &str = "id text, order_id text, provider text, provider_txn text, outcome text, created_at bigint";
            format!(
                "INSERT INTO payment (activity_id, {NAMES}) SELECT ?, {NAMES} FROM {}",
                dialect.json_table(TYPES)
            )
        });

        if rows.is_empty() {
            return Ok(());
        }
        // A fixed insertion order prevents deadlocks between batches with the same transactions.
        rows.sort_unstable_by_key(|row| row.id);
        let insert = INSERT.sql(self.dialect).bind(activity.to_string());
        self.execute(insert.bind(to_json(&rows))).await.map(drop)
    }
}

fn decode_refund(row: &AnyRow) -> Result<Refund, sqlx::Error> {
    Ok(Refund {
        id: parse(row, "id")?,
        order_id: OrderId {
            activity: parse(row, "activity_id")?,
            purchase: parse(row, "order_id")?,
        },
        provider: text(row, "provider")?,
        provider_txn: text(row, "provider_txn")?,
        created_at: time(row, "created_at")?,
    })
}
