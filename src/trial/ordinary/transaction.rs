//! The statements of a purchase, on one connection of the pool.

mod batch;

use std::collections::HashMap;
use std::ops::Range;

use flashlock_service::domain::activity::Activity;
use flashlock_service::domain::error::Refusal;
use flashlock_service::domain::order::{NewOrder, Order, OrderState};
use flashlock_service::store::{Dialect, EventRow, Literal, Statement, text};
use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use sqlx::{AnyConnection, AssertSqlSafe, Row};
use tokio::sync::SemaphorePermit;

use super::pool::{Pool, in_time};
use crate::definition::Deduction;
use crate::services::design_of;

const ORDER_COLUMNS: &str =
    "(id, activity_id, user_id, live_key, state, cart, created_at, pay_deadline, due_at)";
const EVENT_COLUMNS: &str = "(id, order_id, payload, next_at)";
/// Joins the live order of `buyer` in the activity of `p` on PostgreSQL, in the form that
/// `examples/guides/deduct-stock.md` prints. With an equality, outdated statistics could make it read the whole sale.
const JOIN_LIVE_ORDER: &str = "JOIN LATERAL (SELECT id, activity_id, live_key FROM orders \
    WHERE (activity_id, live_key) >= (p.activity_id, buyer) ORDER BY activity_id, live_key LIMIT 1) o \
    ON (o.activity_id, o.live_key) = (p.activity_id, buyer)";

/// Is 1 if a unit of the `activity_sku` row `s` has a row of its own, and otherwise 0.
pub(super) const HAS_UNIT_ROWS: &str = "CASE WHEN EXISTS (SELECT 1 FROM stock_bucket b \
    WHERE b.activity_id = s.activity_id AND b.sku = s.sku) THEN 1 ELSE 0 END";

/// Returns the query for the id of a live order. Its parameters are the activity and the user.
fn order_query(dialect: Dialect) -> String {
    match dialect {
        Dialect::Postgres => format!(
            "SELECT o.id FROM unnest(ARRAY[?], ARRAY[?]) p (activity_id, buyer) {JOIN_LIVE_ORDER}"
        ),
        _ => "SELECT id FROM orders WHERE activity_id = ? AND live_key = ?".to_string(),
    }
}

/// The ids of the live orders, by user.
pub(super) type Winners = HashMap<String, String>;

/// The result of a purchase in the database.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "a box would cost every order an allocation"
)]
pub(super) enum Outcome {
    Created(Order),
    /// The order exists, or its user has another.
    Duplicate,
    SoldOut,
}

/// Dropping a transaction, as after a lock wait timeout, closes its connection and so rolls it back.
pub(super) struct Transaction<'a> {
    pool: &'a Pool,
    activity: &'a Activity,
    order: &'a NewOrder,
    connection: AnyConnection,
    _permit: SemaphorePermit<'a>,
}

impl<'a> Transaction<'a> {
    pub(super) async fn begin(
        pool: &'a Pool,
        activity: &'a Activity,
        order: &'a NewOrder,
    ) -> Result<Self, Refusal> {
        let (connection, permit) = pool.take().await?;
        Ok(Self {
            pool,
            activity,
            order,
            connection,
            _permit: permit,
        })
    }

    pub(super) async fn send_extra_statements(&mut self, count: u8) -> Result<(), Refusal> {
        for _ in 0..count {
            self.send("SELECT 1").await?;
        }
        Ok(())
    }

    /// Lets the session outlast a pause, as it would with the server's defaults. Otherwise, the timeout would
    /// reject a stale write before its condition could.
    pub(super) async fn lift_idle_timeout(&mut self) -> Result<(), Refusal> {
        self.send(match self.pool.dialect {
            Dialect::Postgres => "SET LOCAL idle_in_transaction_session_timeout = 0",
            _ => "SET wait_timeout = DEFAULT",
        })
        .await
    }

    async fn send(&mut self, sql: &'static str) -> Result<(), Refusal> {
        in_time(sqlx::raw_sql(sql).execute(&mut self.connection)).await?;
        Ok(())
    }

    /// Returns the first row of a query whose parameters are the activity and the SKU.
    pub(super) async fn read<const N: usize>(
        &mut self,
        sql: &str,
    ) -> Result<Option<[i64; N]>, Refusal> {
        let rows = in_time(self.of_sku(sql).fetch_all(&mut self.connection)).await?;
        let Some(row) = rows.first() else {
            return Ok(None);
        };
        let mut values = [0; N];
        for (index, value) in values.iter_mut().enumerate() {
            *value = row.try_get(index)?;
        }
        Ok(Some(values))
    }

    /// Returns whether a row matched. The parameters are the activity, the SKU, and `others`.
    pub(super) async fn update(&mut self, sql: &str, others: &[i64]) -> Result<bool, Refusal> {
        let update = others
            .iter()
            .copied()
            .fold(self.of_sku(sql), Statement::bind);
        let result = in_time(update.execute(&mut self.connection)).await?;
        Ok(result.rows_affected() == 1)
    }

    pub(super) async fn has_live_order(&mut self) -> Result<bool, Refusal> {
        let query = self.of_user(&order_query(self.pool.dialect));
        let rows = in_time(query.fetch_all(&mut self.connection)).await?;
        Ok(!rows.is_empty())
    }

    /// Returns the reason to refuse the purchase, if one read without a lock shows any.
    pub(super) async fn check_stock_and_user(&mut self) -> Result<Option<Outcome>, Refusal> {
        let query = self
            .of_user(&format!(
                "SELECT COALESCE(({}), '') AS order_id, ({})",
                order_query(self.pool.dialect),
                self.stock_query()
            ))
            .bind(self.activity.id.to_string())
            .bind(self.order.lines[0].sku.to_string());
        let rows = in_time(query.fetch_all(&mut self.connection)).await?;
        let row = rows.first().ok_or(Refusal::Internal)?;
        let available: i64 = row.try_get(1)?;
        if !text(row, "order_id")?.is_empty() {
            return Ok(Some(Outcome::Duplicate));
        }
        Ok((available == 0).then_some(Outcome::SoldOut))
    }

    /// Reads the stock and the winners in one statement, so that no winner is missing.
    pub(super) async fn winners_if_sold_out(&mut self) -> Result<Option<Winners>, Refusal> {
        let sql = format!(
            "SELECT units, COALESCE(live_key, '') AS winner, COALESCE(id, '') AS order_id \
             FROM ({}) stock LEFT JOIN orders ON units = 0 AND activity_id = ? AND live_key IS NOT NULL",
            self.stock_query()
        );
        let query = self.of_sku(&sql).bind(self.activity.id.to_string());
        let rows = in_time(query.fetch_all(&mut self.connection)).await?;
        let units: i64 = rows.first().ok_or(Refusal::Internal)?.try_get("units")?;

        let mut winners = Winners::new();
        for row in &rows {
            winners.insert(text(row, "winner")?, text(row, "order_id")?);
        }
        Ok((units == 0).then_some(winners))
    }

    /// Returns a query whose column `units` is zero if the SKU is sold out.
    fn stock_query(&self) -> String {
        let (units, table) = match design_of(self.activity.id).map(|it| it.deduction) {
            Some(Deduction::Buckets) => ("MAX(available)".to_string(), "stock_bucket"),
            Some(Deduction::UnitRows) => (format!("available + {HAS_UNIT_ROWS}"), "activity_sku"),
            _ => ("available".to_string(), "activity_sku"),
        };
        format!("SELECT {units} AS units FROM {table} s WHERE activity_id = ? AND sku = ?")
    }

    /// Inserts a row for each of the numbered `units`, in one statement.
    pub(super) async fn insert_unit_rows(&mut self, units: Range<i64>) -> Result<(), Refusal> {
        let activity = self.activity.id;
        let sku = self.literal(self.order.lines[0].sku.as_ref());
        let rows = list(units.map(|unit| format!("('{activity}', {sku}, {unit}, 1, 0)")));
        self.execute(format!(
            "INSERT INTO stock_bucket (activity_id, sku, bucket, available, sells_until) VALUES {rows}"
        ))
        .await?;
        Ok(())
    }

    /// Returns `order` as it is inserted now.
    fn pending(&self, order: &NewOrder) -> Result<Order, Refusal> {
        let now = Timestamp::now().as_millisecond();
        let created_at = Timestamp::from_millisecond(now).map_err(|_range| Refusal::Internal)?;
        Ok(Order {
            pay_deadline: Some(created_at + SignedDuration::from_secs(self.activity.pay_window_s)),
            ..order.into_order(OrderState::PendingPayment, created_at)
        })
    }

    pub(super) async fn insert_order_and_event(&mut self) -> Result<Outcome, Refusal> {
        let order = self.pending(self.order)?;
        let now = order.created_at.as_millisecond();
        let deadline = order.pay_deadline.unwrap_or_default();

        let dialect = self.pool.dialect;
        let insert = dialect
            .sql(&format!(
                "INSERT INTO orders {ORDER_COLUMNS} VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)"
            ))
            .bind(order.id.purchase.to_string())
            .bind(order.activity_id.to_string())
            .bind(order.user_id.to_string())
            .bind(order.user_id.to_string())
            .bind(order.status.to_string())
            .bind(json!(order.lines).to_string())
            .bind(now)
            .bind(deadline.as_millisecond())
            .bind(deadline.as_millisecond());
        match in_time(insert.execute(&mut self.connection)).await {
            Err(sqlx::Error::Database(error)) if error.is_unique_violation() => {
                return Ok(Outcome::Duplicate);
            }
            inserted => inserted?,
        };

        let event = EventRow::new(&order, None);
        let insert = dialect
            .sql(&format!(
                "INSERT INTO outbox {EVENT_COLUMNS} VALUES (?, ?, ?, ?)"
            ))
            .bind(event.id.to_string())
            .bind(order.id.to_string())
            .bind(event.payload)
            .bind(now);
        in_time(insert.execute(&mut self.connection)).await?;
        Ok(Outcome::Created(order))
    }

    /// Commits a created order, and otherwise rolls back.
    pub(super) async fn finish(self, outcome: Outcome) -> Result<Outcome, Refusal> {
        if matches!(outcome, Outcome::Created(_)) {
            self.commit().await?;
        } else {
            self.roll_back().await?;
        }
        Ok(outcome)
    }

    /// Commits, and returns the connection to the pool.
    pub(super) async fn commit(mut self) -> Result<(), Refusal> {
        let committed = self.send(self.pool.boundaries().commit).await;
        committed.map_err(|_failure| Refusal::OutcomeUnknown)?;
        self.pool.put(self.connection);
        Ok(())
    }

    /// Rolls back, and returns the connection to the pool.
    pub(super) async fn roll_back(mut self) -> Result<(), Refusal> {
        self.send(self.pool.boundaries().rollback).await?;
        self.pool.put(self.connection);
        Ok(())
    }

    fn of_user(&self, sql: &str) -> Statement {
        let statement = self.pool.dialect.sql(sql);
        statement
            .bind(self.activity.id.to_string())
            .bind(self.order.user.to_string())
    }

    fn of_sku(&self, sql: &str) -> Statement {
        let statement = self.pool.dialect.sql(sql);
        statement
            .bind(self.activity.id.to_string())
            .bind(self.order.lines[0].sku.to_string())
    }

    fn literal(&self, text: &str) -> String {
        match self.pool.dialect {
            Dialect::Postgres => format!("E'{}'", text.replace('\\', r"\\").replace('\'', "''")),
            _ => Literal(text).to_string(),
        }
    }

    /// Returns the number of changed rows.
    async fn execute(&mut self, sql: String) -> sqlx::Result<u64> {
        let statement = sqlx::raw_sql(AssertSqlSafe(sql));
        Ok(in_time(statement.execute(&mut self.connection))
            .await?
            .rows_affected())
    }
}

fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use flashlock_lab::Lab;
    use flashlock_lab::server::postgres::POSTGRES;
    use flashlock_service::store::{Connector, Store};

    use super::*;

    fn insert_orders(count: u32, activity: &str) -> String {
        format!(
            "INSERT INTO orders {ORDER_COLUMNS} SELECT gen_random_uuid(), {activity}, n, n, 'PAID', '[]', n / 20, 0, 0 \
             FROM generate_series(1, {count}) n"
        )
    }

    async fn run(connection: &mut AnyConnection, sql: &str) -> Vec<sqlx::any::AnyRow> {
        let statements = sqlx::raw_sql(AssertSqlSafe(sql.to_string()));
        statements.fetch_all(connection).await.unwrap()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_sale_that_the_statistics_do_not_know_still_uses_the_unique_key() {
        let nodes = Lab::of_process().shared(&POSTGRES).await.unwrap();
        let url = nodes[0].create_database("statistics").await.unwrap();
        Store::open(Connector::new(&url).unwrap(), 2).await.unwrap();
        let pool = Pool::start(&url).unwrap();
        let (mut connection, _permit) = pool.take().await.unwrap();
        let lookup = order_query(Dialect::Postgres)
            .replacen('?', "$1", 1)
            .replacen('?', "$2", 1);
        run(
            &mut connection,
            &format!("PREPARE lookup (text, text) AS {lookup}"),
        )
        .await;
        let rows_read = "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relname = 'orders'";

        for (count, activity) in [
            (0, "n"),
            (100, "md5('old')"),
            (60, "n"),
            (20_000, "md5('old')"),
        ] {
            // PostgreSQL may keep one plan after five executions.
            let history = format!(
                "TRUNCATE orders; {}; ANALYZE orders; {} {}; {rows_read}",
                insert_orders(count, activity),
                "EXECUTE lookup('new', '1');".repeat(8),
                insert_orders(3000, "'new'"),
            );
            let before: i64 = run(&mut connection, &history).await[0].get(0);
            for (user, orders) in [("2999", 1), ("2999x", 0)] {
                let found = run(&mut connection, &format!("EXECUTE lookup('new', '{user}')")).await;
                assert_eq!(found.len(), orders);
            }
            let after: i64 =
                run(&mut connection, &format!("{rows_read}; ROLLBACK AND CHAIN")).await[0].get(0);
            assert_eq!(after - before, 2, "after {count} orders");
        }
    }
}
