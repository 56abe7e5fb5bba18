//! Books a batch on PostgreSQL with one statement.
//!
//! The statement inserts the orders, skipping duplicates, and derives the events and the deduction
//! from those that were new. Its parameters are:
//!
//! | Parameters | Values |
//! |---|---|
//! | `$1` to `$4` | The activity, creation time, payment deadline and number of orders |
//! | `$5` to `$9` | Lists by order: purchase id, user, cart, event id and event payload |
//! | `$10` | The time at which the events are due |
//! | `$11` to `$14` | Lists by order line: purchase id, SKU, units to deduct and the count that was read |
//! | `$15` to `$17` | The fence's generation, token and nonce |
//! | `$18` | Whether the closing time is ignored |
//! | `$19`, `$20` | The number of the period, and of its buckets |

use std::collections::{HashMap, HashSet};
use std::mem::{Discriminant, discriminant};
use std::sync::LazyLock;

use sqlx::Row;
use sqlx::any::AnyRow;
use strum::{EnumIter, IntoEnumIterator};

use super::{AGE_MAX_MS, BookingBatch, Commit, in_insertion_order, keep_inserted};
use crate::domain::order::{Transition, Verdict};
use crate::store::dialect::{list, statement, to_json};
use crate::store::event::EventRow;
use crate::store::tag::{AUTOCOMMIT, INSERT_ORDERS, WRITE_STOCK};
use crate::store::{Dialect, Statement, StockWrite, StoreError, Template};

/// `IS TRUE` makes the planner use a hash table. As a join, this could become a nested loop, which
/// is quadratic in the size of the batch.
const IS_BOOKED: &str = "(purchase IN (SELECT id FROM booked)) IS TRUE";
/// A change of the activity begins a period, and pausing or closing it sets `sells_until` to 0.
const SELLS: &str = "period_number = $19 AND sells_until > CASE WHEN $18 THEN 0 ELSE {now} END";
/// The purchase ids of the new orders, or NULL if all were new.
const BOOKED_IDS: &str =
    "(SELECT COALESCE(string_agg(id, ' '), '') FROM booked HAVING COUNT(*) < $4)";
/// Selects the fullest free bucket of the batch's only SKU, or else a random one to wait for.
const ONE_BUCKET: &str = "AND s.bucket = COALESCE(
    (SELECT bucket FROM stock_bucket WHERE activity_id = $1 AND sku = (SELECT sku FROM sold)
     AND bucket < $20 ORDER BY available DESC LIMIT 1 FOR UPDATE SKIP LOCKED),
    (SELECT bucket FROM stock_bucket WHERE activity_id = $1 AND sku = (SELECT sku FROM sold)
     AND bucket < $20 ORDER BY random() LIMIT 1))";

/// Selects a variant of the statement.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Variant {
    write: Discriminant<StockWrite>,
    commit: Commit,
    shape: Shape,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, EnumIter)]
enum Shape {
    /// One order with one line. Each list is then a plain value, which makes the statement much
    /// cheaper to start, and to recheck after a wait for the stock row.
    OneLine,
    OneSku,
    SeveralSkus,
}

impl BookingBatch<'_> {
    /// Returns a verdict per purchase, given the rows that the batch's statement returned.
    pub(crate) fn into_booked(self, rows: &[AnyRow]) -> Result<Vec<Verdict>, StoreError> {
        let Some(row) = rows.first() else {
            return Ok(keep_inserted(self.verdicts, &HashSet::new()));
        };
        Ok(match row.try_get::<Option<String>, _>("booked_ids")? {
            Some(ids) => keep_inserted(
                self.verdicts,
                &ids.split(' ').flat_map(str::parse).collect(),
            ),
            None => self.verdicts,
        })
    }

    /// Returns the statement that writes orders and events, and leaves the stock to the caller.
    pub(crate) fn insert_statement(&self) -> Statement {
        fn sql(shape: Shape) -> String {
            format!(
                "{} SELECT {BOOKED_IDS} AS booked_ids",
                shape.inserts("TRUE")
            )
        }
        static ONE: Template = Template::new(|_| sql(Shape::OneLine));
        static MANY: Template = Template::new(|_| sql(Shape::SeveralSkus));

        let insert = if self.verdicts.iter().filter_map(Verdict::order).count() == 1 {
            &ONE
        } else {
            &MANY
        };
        self.bind_orders(insert.sql(Dialect::Postgres))
    }

    /// Returns the statement that writes orders, events and stock.
    pub(crate) fn statement(
        &self,
        write: StockWrite,
        commit: Commit,
        ignores_closing_time: bool,
    ) -> Statement {
        static SQL: LazyLock<HashMap<Variant, String>> = LazyLock::new(Variant::render_all);

        let orders = || self.verdicts.iter().filter_map(Verdict::order);
        let lines = || orders().flat_map(|order| &order.lines);
        let purchases = orders().flat_map(|order| order.lines.iter().map(|_| order.id.purchase));
        let first_sku = lines().next().map(|line| &line.sku);
        let shape = if lines().count() == 1 {
            Shape::OneLine
        } else if lines().all(|line| Some(&line.sku) == first_sku) {
            Shape::OneSku
        } else {
            Shape::SeveralSkus
        };

        let variant = Variant {
            write: discriminant(&write),
            commit,
            shape,
        };
        let nonce = match write {
            StockWrite::Fenced { nonce } => nonce,
            _ => None,
        };

        self.bind_orders(statement(SQL[&variant].as_str()))
            .bind(list(purchases))
            .bind(list(lines().map(|line| &line.sku)))
            .bind(list(lines().map(|line| {
                -Transition::Book.stock_effect(line.quantity, self.deduct)
            })))
            .bind(list(lines().map(|line| self.stock.left_of(&line.sku))))
            .bind(self.stock.fence.generation)
            .bind(self.stock.fence.token)
            .bind(nonce)
            .bind(ignores_closing_time)
            .bind(self.stock.period)
            .bind(self.buckets)
    }

    fn bind_orders(&self, statement: Statement) -> Statement {
        let orders = in_insertion_order(&self.verdicts);
        let events: Vec<_> = orders
            .iter()
            .map(|order| EventRow::new(order, None))
            .collect();
        statement
            .bind(self.activity.to_string())
            .bind(self.stock.now.as_millisecond())
            .bind(self.pay_deadline.as_millisecond())
            .bind(orders.len() as i64)
            .bind(list(orders.iter().map(|order| order.id.purchase)))
            .bind(list(orders.iter().map(|order| &order.user_id)))
            .bind(list(orders.iter().map(|order| to_json(&order.lines))))
            .bind(list(events.iter().map(|event| event.id)))
            .bind(list(events.iter().map(|event| &event.payload)))
            .bind(self.events_due_ms)
    }
}

impl Variant {
    fn render_all() -> HashMap<Self, String> {
        let mut all = HashMap::new();
        for write in StockWrite::iter() {
            for commit in Commit::iter() {
                for shape in Shape::iter() {
                    let variant = Self {
                        write: discriminant(&write),
                        commit,
                        shape,
                    };
                    if let Some(sql) = variant.sql(write) {
                        all.insert(variant, Dialect::Postgres.render(&sql));
                    }
                }
            }
        }
        all
    }

    /// A `WHERE` clause could only skip a stock row, and would leave the orders inserted. A failed
    /// condition therefore makes the count negative, so that `CHECK (available >= 0)` aborts the
    /// whole statement.
    fn sql(self, write: StockWrite) -> Option<String> {
        let is_recent = format!("{{now}} < $2 + {AGE_MAX_MS}");
        let (count, condition) = match write {
            StockWrite::AllBuckets => return None,
            StockWrite::Conditional | StockWrite::OneBucket => (
                "available - units",
                format!("available >= units AND {is_recent}"),
            ),
            StockWrite::Absolute => ("was - units", "TRUE".to_string()),
            StockWrite::Fenced { .. } => (
                "was - units",
                format!("(fence_generation, fence, fence_nonce) = ($15, $16, $17) AND {is_recent}"),
            ),
        };
        let (table, rows) = match write {
            StockWrite::OneBucket => ("stock_bucket", ONE_BUCKET),
            _ => ("activity_sku", self.shape.lock_in_order()),
        };
        let commit = match self.commit {
            Commit::Auto => AUTOCOMMIT,
            Commit::Explicit => "",
        };

        // `pg_stat_activity` shows only the start of a long statement, so that names the tables.
        Some(format!(
            "/* orders, outbox, {table} */ {inserts}, sold AS ({sold})
             {WRITE_STOCK} UPDATE {table} s SET version = version + 1,
               available = CASE WHEN {condition} AND {SELLS} THEN {count} ELSE -1 END
             FROM sold WHERE s.activity_id = $1 AND s.sku = sold.sku {rows}
             RETURNING {booked_ids} AS booked_ids {commit}",
            inserts = self.shape.inserts(&self.shape.has_stock_rows(table)),
            sold = self.shape.sold(),
            booked_ids = if self.shape == Shape::OneLine {
                "$5"
            } else {
                BOOKED_IDS
            },
        ))
    }
}

impl Shape {
    /// Returns the `WITH` clause that inserts the new orders and their events, if `condition` holds.
    fn inserts(self, condition: &str) -> String {
        let (orders, events, only_booked) = match self {
            Self::OneLine => (
                "(SELECT $5, $6, $7)".to_string(),
                "(SELECT id, $8, $9 FROM booked)".to_string(),
                "TRUE",
            ),
            Self::OneSku | Self::SeveralSkus => (unnest(&[5, 6, 7]), unnest(&[5, 8, 9]), IS_BOOKED),
        };
        format!(
            "{INSERT_ORDERS} WITH booked AS (
               INSERT INTO orders
                 (id, activity_id, user_id, live_key, state, cart, created_at, pay_deadline, due_at)
               SELECT purchase, $1, buyer, buyer, '{state}', cart, $2, $3, $3
               FROM {orders} AS r (purchase, buyer, cart) WHERE {condition}
               ON CONFLICT DO NOTHING RETURNING id
             ), events AS (
               INSERT INTO outbox (id, order_id, payload, next_at)
               SELECT event, $1 || '.' || purchase, payload, $10
               FROM {events} AS r (purchase, event, payload) WHERE {only_booked} RETURNING 1
             )",
            state = Transition::Book.target(),
        )
    }

    /// Returns the condition that `table` has rows for every SKU. An `UPDATE` that matches no row
    /// cannot fail, so the orders would otherwise be committed without a deduction.
    fn has_stock_rows(self, table: &str) -> String {
        let exists =
            |sku| format!("EXISTS (SELECT FROM {table} WHERE activity_id = $1 AND sku = {sku})");
        match self {
            Self::OneLine | Self::OneSku => exists("split_part($12, chr(10), 1)"),
            Self::SeveralSkus => format!(
                "(SELECT bool_and({}) FROM (SELECT DISTINCT name FROM {} AS line (name)) AS cart)",
                exists("name"),
                unnest(&[12])
            ),
        }
    }

    /// Returns the query for the units of the new orders, by SKU. It reads `events`, so that they
    /// are inserted before any stock row is locked.
    fn sold(self) -> String {
        match self {
            Self::OneLine => "SELECT $12 AS sku, $13::int AS units, $14::bigint AS was \
                              WHERE EXISTS (SELECT 1 FROM events)"
                .to_string(),
            Self::OneSku | Self::SeveralSkus => format!(
                "SELECT sku, SUM(quantity::int) AS units, MIN(was::bigint) AS was
                 FROM {} AS line (purchase, sku, quantity, was)
                 WHERE {IS_BOOKED} AND (SELECT COUNT(*) FROM events) > 0 GROUP BY sku",
                unnest(&[11, 12, 13, 14])
            ),
        }
    }

    /// Returns a condition that locks the stock rows in order of SKU. An UPDATE alone locks them in
    /// no particular order, which could deadlock.
    fn lock_in_order(self) -> &'static str {
        match self {
            Self::OneLine | Self::OneSku => "",
            Self::SeveralSkus => {
                "AND (SELECT COUNT(*) FROM (SELECT 1 FROM activity_sku WHERE activity_id = $1 \
                 AND sku IN (SELECT sku FROM sold) ORDER BY sku FOR UPDATE) AS locked) > 0"
            }
        }
    }
}

/// Returns a table expression with one column for each of these [`list`] parameters.
fn unnest(parameters: &[u8]) -> String {
    let arrays: Vec<_> = parameters
        .iter()
        .map(|n| format!("string_to_array(${n}, chr(10))"))
        .collect();
    format!("unnest({})", arrays.join(", "))
}
