//! Reads an activity's orders and changes of stock by the millisecond, in statements of a bounded cost.

use std::ops::Range;

use sqlx::Row;
use uuid::Uuid;

use super::{Decoder, Dialect, Lane, Plan, Statement, Store, json, text};
use crate::domain::activity::Deduct;
use crate::domain::order::Line;
use crate::store::StoreError;

/// One statement reads this many rows, and any others of the same millisecond.
const ROWS_MAX: i64 = 20_000;

const MOVEMENT: Decoder<Movement> = Decoder {
    table: "orders",
    decode: |row| {
        let orders: i64 = row.try_get("orders")?;
        let lines: Vec<Line> = json(row, "cart")?;
        Ok(Movement {
            at_ms: row.try_get("at_ms")?,
            orders: orders.unsigned_abs(),
            units: orders * lines.iter().map(|line| line.quantity).sum::<i64>(),
        })
    },
};

/// Orders, or changes by an operator, that have the same time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Movement {
    pub at_ms: i64,
    pub orders: u64,
    /// The units of all SKUs. Only a removal by an operator is negative.
    pub units: i64,
}

/// The times of one kind of movement, which an index has in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Movements {
    Booked,
    /// Closed orders, which return their units unless the activity deducts on payment.
    Closed,
    Paid,
    Refunded,
}

impl Movements {
    /// Returns the movements that take units from the stock.
    pub(crate) fn deductions(deduct: Deduct) -> Self {
        match deduct {
            Deduct::OnOrder => Self::Booked,
            Deduct::OnPayment => Self::Paid,
        }
    }

    /// Returns the movements that return units to the stock.
    pub(crate) fn releases(deduct: Deduct) -> Self {
        match deduct {
            Deduct::OnOrder => Self::Closed,
            Deduct::OnPayment => Self::Refunded,
        }
    }

    fn time(self) -> &'static str {
        match self {
            Self::Booked => "created_at",
            Self::Closed => "closed_at",
            Self::Paid => "deducted_at",
            Self::Refunded => "released_at",
        }
    }

    /// Returns the `FROM` and `WHERE` of an activity's rows within a range of time.
    fn rows(self, dialect: Dialect) -> String {
        let table = match self {
            Self::Booked => dialect.through_index("orders", "orders_created"),
            Self::Closed => dialect.through_index("orders", "orders_closed"),
            Self::Paid => dialect.through_index("deduction", "deduction_activity"),
            Self::Refunded => dialect.through_index("deduction", "deduction_released"),
        };
        let time = self.time();
        format!("FROM {table} WHERE activity_id = ? AND {time} >= ? AND {time} < ?")
    }
}

impl Store {
    /// Returns the first part of `span_ms` that [`Self::movements`] can read in one statement.
    pub(crate) async fn readable_span(
        &self,
        activity: Uuid,
        movements: Movements,
        span_ms: Range<i64>,
    ) -> Result<Range<i64>, StoreError> {
        let time = movements.time();
        let select = self.dialect.sql(&format!(
            "SELECT {time} {} ORDER BY {time} LIMIT 1 OFFSET {ROWS_MAX}",
            movements.rows(self.dialect)
        ));
        let select = bind_span(select, activity, &span_ms);
        Ok(
            match self
                .rows_in(Lane::Report, Plan::IndexOrder, select)
                .await?
                .first()
            {
                Some(row) => span_ms.start..row.try_get::<i64, _>(0)? + 1,
                None => span_ms,
            },
        )
    }

    /// Returns the movements within `span_ms`, in no particular order.
    pub(crate) async fn movements(
        &self,
        activity: Uuid,
        movements: Movements,
        span_ms: &Range<i64>,
    ) -> Result<Vec<Movement>, StoreError> {
        let (cart, condition) = match movements {
            Movements::Booked => ("cart", "state <> 'REJECTED'"),
            Movements::Closed => ("cart", "state = 'CLOSED'"),
            Movements::Paid | Movements::Refunded => {
                ("(SELECT cart FROM orders WHERE id = order_id)", "TRUE")
            }
        };
        // Asking for the index's order keeps PostgreSQL from reading the whole sale through another one.
        let time = movements.time();
        let select = self.dialect.sql(&format!(
            "SELECT MIN(activity_id) AS activity_id, at_ms, cart, COUNT(*) AS orders \
             FROM (SELECT activity_id, {time} AS at_ms, {cart} AS cart {} AND {condition} \
             ORDER BY {time}) moved GROUP BY at_ms, cart",
            movements.rows(self.dialect)
        ));
        let select = bind_span(select, activity, span_ms);
        let rows = self.rows_in(Lane::Report, Plan::IndexOrder, select).await?;
        Ok(self.decode_readable(&MOVEMENT, &rows))
    }

    /// Counts the orders that were closed within `span_ms`, by their reason.
    pub(crate) async fn closings(
        &self,
        activity: Uuid,
        span_ms: &Range<i64>,
    ) -> Result<Vec<(String, u64)>, StoreError> {
        let select = self.dialect.sql(&format!(
            "SELECT reason, COUNT(*) AS orders FROM (SELECT reason {} AND state = 'CLOSED' \
             AND reason IS NOT NULL ORDER BY closed_at) closed GROUP BY reason",
            Movements::Closed.rows(self.dialect)
        ));
        let select = bind_span(select, activity, span_ms);
        let rows = self.rows_in(Lane::Report, Plan::IndexOrder, select).await?;
        rows.iter()
            .map(|row| {
                let orders: i64 = row.try_get("orders")?;
                Ok((text(row, "reason")?, orders.unsigned_abs()))
            })
            .collect()
    }

    /// Returns the units that operators have added or removed within `span_ms`.
    pub(crate) async fn adjustments(
        &self,
        activity: Uuid,
        span_ms: &Range<i64>,
    ) -> Result<Vec<Movement>, StoreError> {
        let select = self.dialect.sql(
            "SELECT created_at, became - COALESCE(was, 0) AS units FROM correction \
             WHERE activity_id = ? AND created_at >= ? AND created_at < ? \
             AND kind IN ('added', 'removed')",
        );
        let rows = self
            .rows_in(
                Lane::Report,
                Plan::Any,
                bind_span(select, activity, span_ms),
            )
            .await?;
        rows.iter()
            .map(|row| {
                Ok(Movement {
                    at_ms: row.try_get("created_at")?,
                    orders: 0,
                    units: row.try_get("units")?,
                })
            })
            .collect()
    }
}

fn bind_span(statement: Statement, activity: Uuid, span_ms: &Range<i64>) -> Statement {
    statement
        .bind(activity.to_string())
        .bind(span_ms.start)
        .bind(span_ms.end)
}
