//! Reads orders.

mod existing;

use std::cmp::Reverse;
use std::collections::HashMap;
use std::fmt::Display;

use jiff::Timestamp;
use sqlx::Row;
use sqlx::any::AnyRow;
use uuid::Uuid;

use super::claim::{ClaimOrder, DueRows};
use super::page::{Direction, TimeList, TimePage};
use super::rehearsal::IS_REAL;
use super::settings::READER_VERSION;
use super::{Decoder, Dialect, Lane, Plan, Store, json, parse, time, time_or_null};
use crate::domain::activity::UserId;
use crate::domain::order::{Order, OrderId, OrderState};
use crate::store::StoreError;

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
/// The tables that have [`COLUMNS`], and the indexes `TABLE_created` and `TABLE_user`. Only rejected
/// orders are in the second.
const TABLES: [&str; 2] = ["orders", "order_tombstone"];
/// An overdue order is leased to one process for this long.
const EXPIRY_LEASE_MS: i64 = 10_000;

/// The filter of an order list.
#[derive(Debug, Clone, Copy)]
pub enum OrdersOf<'a> {
    /// The orders of an activity, or only those in one state.
    Activity(Uuid, Option<OrderState>),
    /// A user's orders in all activities but rehearsals.
    User(&'a UserId),
}

/// The entries of an index that a list consists of.
struct IndexRange {
    /// The name of the index, after that of its table.
    index: &'static str,
    column: &'static str,
    key: String,
    filter: String,
}

impl OrdersOf<'_> {
    /// Returns where one of the [`TABLES`] has the list's orders, unless it has none.
    fn range_in(self, table: &str, dialect: Dialect) -> Option<IndexRange> {
        let range = |index, column, key: &dyn Display, filter: &str| IndexRange {
            index,
            column,
            key: key.to_string(),
            filter: filter.to_string(),
        };
        let has_any_state = table == TABLES[0];
        Some(match self {
            Self::User(user) => range("user", "user_id", user, IS_REAL),
            Self::Activity(id, Some(state)) if has_any_state && dialect.is_mysql_family() => {
                range("status", "activity_id", &id, &format!("state = '{state}'"))
            }
            Self::Activity(id, Some(state)) if has_any_state => {
                let key = format!("{id} {state}");
                range("status", "activity_id || ' ' || state", &key, "TRUE")
            }
            Self::Activity(id, None | Some(OrderState::Rejected)) => {
                range("created", "activity_id", &id, "TRUE")
            }
            Self::Activity(_, Some(_)) => return None,
        })
    }
}

impl Store {
    /// Returns the order, if it is in the database.
    pub async fn order(&self, id: OrderId) -> Result<Option<Order>, StoreError> {
        self.orders_by_id(&[id])
            .await?
            .pop()
            .ok_or(StoreError::Internal)?
    }

    /// Returns one result for each of `ids`, which must not be empty. An unreadable row fails only
    /// its own result.
    pub(crate) async fn orders_by_id(
        &self,
        ids: &[OrderId],
    ) -> Result<Vec<Result<Option<Order>, StoreError>>, StoreError> {
        let purchases: Vec<Uuid> = ids.iter().map(|id| id.purchase).collect();
        let mut rows = self.rows_by_id(Lane::Shared, "orders", &purchases).await?;
        let found = by_order_id(&rows);
        let missing = ids.iter().filter(|id| !found.contains_key(*id));
        let missing: Vec<Uuid> = missing.map(|id| id.purchase).collect();
        if !missing.is_empty() {
            rows.extend(
                self.rows_by_id(Lane::Shared, "order_tombstone", &missing)
                    .await?,
            );
        }

        let rows = by_order_id(&rows);
        let orders = ids
            .iter()
            .map(|id| rows.get(id).map(|row| self.decode(&ORDER, row)));
        let mut orders = Vec::from_iter(orders.map(Option::transpose));
        self.add_payments(
            Lane::Shared,
            orders.iter_mut().flatten().flatten().collect(),
        )
        .await?;
        Ok(orders)
    }

    /// Returns the readable orders among `ids`, which must not be empty, without the tombstones.
    pub async fn booked_orders(
        &self,
        lane: Lane<'_>,
        ids: &[OrderId],
    ) -> Result<Vec<Order>, StoreError> {
        let purchases: Vec<Uuid> = ids.iter().map(|id| id.purchase).collect();
        let rows = self.rows_by_id(lane, "orders", &purchases).await?;
        let mut orders = self.decode_readable(&ORDER, &rows);
        self.add_payments(lane, orders.iter_mut().collect()).await?;
        Ok(orders)
    }

    /// Reads rows of one of the [`TABLES`]. `purchases` must not be empty.
    pub(super) async fn rows_by_id(
        &self,
        lane: Lane<'_>,
        table: &str,
        purchases: &[impl Display],
    ) -> Result<Vec<AnyRow>, StoreError> {
        let select = format!("SELECT {COLUMNS} FROM {table} WHERE id {{in_ids}}");
        self.rows_in(
            lane,
            Plan::Any,
            self.dialect.sql_with_ids(&select, purchases),
        )
        .await
    }

    /// Lists orders, newest first, starting after the creation time and purchase id in `before`.
    pub async fn orders(
        &self,
        of: OrdersOf<'_>,
        before: Option<(Timestamp, Uuid)>,
        limit: i64,
    ) -> Result<Vec<Order>, StoreError> {
        let start = before.unwrap_or((Timestamp::MAX, Uuid::max()));
        let mut orders = Vec::new();
        for table in TABLES {
            let Some(range) = of.range_in(table, self.dialect) else {
                continue;
            };
            let list = TimeList {
                columns: COLUMNS,
                table: &self
                    .dialect
                    .through_index(table, &format!("{table}_{}", range.index)),
                key: range.column,
                filter: &range.filter,
                time: "created_at",
                direction: Direction::NewestFirst,
            };
            let page = page_after(range.key, start, limit);
            orders.extend(
                self.read_time_page(Lane::Report, Plan::IndexOrder, &ORDER, &list, &page)
                    .await?,
            );
        }

        let mut orders = first_by_key(orders, limit, |order| {
            Reverse((order.created_at, order.id.purchase))
        });
        self.add_payments(Lane::Report, orders.iter_mut().collect())
            .await?;
        Ok(orders)
    }

    /// Returns up to `limit` orders of real sales whose purchase id starts with `prefix`.
    pub(crate) async fn orders_by_prefix(
        &self,
        prefix: &str,
        limit: i64,
    ) -> Result<Vec<Order>, StoreError> {
        let mut orders = Vec::new();
        for table in TABLES {
            let select = format!(
                "SELECT {COLUMNS} FROM {table} WHERE id >= ? AND id < ? AND {IS_REAL} ORDER BY id LIMIT ?"
            );
            let select = self.dialect.sql(&select).bind(prefix.to_string());
            // `~` sorts after every character of a UUID.
            let rows = self
                .rows_in(
                    Lane::Report,
                    Plan::IndexOrder,
                    select.bind(format!("{prefix}~")).bind(limit),
                )
                .await?;
            orders.extend(self.decode_readable(&ORDER, &rows));
        }
        let mut orders = first_by_key(orders, limit, |order| order.id.purchase);
        self.add_payments(Lane::Report, orders.iter_mut().collect())
            .await?;
        Ok(orders)
    }

    /// Leases overdue orders that belong to none of the `skipped` activities. Any that are not
    /// closed become due again behind the others.
    pub(crate) async fn claim_due_orders(
        &self,
        skipped: &[Uuid],
        limit: i64,
    ) -> Result<Vec<Order>, StoreError> {
        let skipped: String = skipped.iter().map(|id| format!(", '{id}'")).collect();
        let filter = &format!(
            "activity_id NOT IN (''{skipped}) AND {READER_VERSION} >= \
             (SELECT min_reader_version FROM activity a WHERE a.id = activity_id)"
        );
        let queue = DueRows {
            table: "orders",
            columns: COLUMNS,
            due_column: "due_at",
            filter,
            lease_ms: EXPIRY_LEASE_MS,
            cleared_column: None,
        };
        Ok(self.decode_readable(
            &ORDER,
            &self
                .claim_due(queue, limit, ClaimOrder::OldestFirst)
                .await?,
        ))
    }

    /// Returns the creation time, purchase id and user of the orders after `since`, oldest first.
    pub async fn buyers(
        &self,
        lane: Lane<'_>,
        activity: Uuid,
        since: (Timestamp, Uuid),
        limit: i64,
    ) -> Result<Vec<(Timestamp, Uuid, UserId)>, StoreError> {
        let page = page_after(activity.to_string(), since, limit);
        let mut buyers = Vec::new();
        for table in TABLES {
            let list = TimeList {
                columns: "created_at, id, activity_id, user_id",
                table: &self
                    .dialect
                    .through_index(table, &format!("{table}_created")),
                key: "activity_id",
                filter: "TRUE",
                time: "created_at",
                direction: Direction::OldestFirst,
            };
            buyers.extend(
                self.read_time_page(lane, Plan::Any, &BUYER, &list, &page)
                    .await?,
            );
        }
        Ok(first_by_key(buyers, limit, |(created_at, purchase, _)| {
            (*created_at, *purchase)
        }))
    }
}

/// Merges the pages that were read from each of the [`TABLES`] into one.
fn first_by_key<T, K: Ord>(mut items: Vec<T>, limit: i64, key: impl Fn(&T) -> K) -> Vec<T> {
    items.sort_by_key(key);
    items.truncate(usize::try_from(limit).unwrap_or_default());
    items
}

fn decode_buyer(row: &AnyRow) -> Result<(Timestamp, Uuid, UserId), sqlx::Error> {
    Ok((
        time(row, "created_at")?,
        parse(row, "id")?,
        parse(row, "user_id")?,
    ))
}

fn page_after(key: String, (created_at, purchase): (Timestamp, Uuid), limit: i64) -> TimePage {
    TimePage {
        key,
        after_ms: created_at.as_millisecond(),
        after_id: purchase.to_string(),
        end_ms: None,
        limit,
    }
}

/// Indexes rows of the `orders` table.
pub(super) fn by_order_id(rows: &[AnyRow]) -> HashMap<OrderId, &AnyRow> {
    rows.iter()
        .filter_map(|row| Some((decode_id(row).ok()?, row)))
        .collect()
}

fn decode_id(row: &AnyRow) -> Result<OrderId, sqlx::Error> {
    Ok(OrderId {
        activity: parse(row, "activity_id")?,
        purchase: parse(row, "id")?,
    })
}

fn decode_order(row: &AnyRow) -> Result<Order, sqlx::Error> {
    let id = decode_id(row)?;
    Ok(Order {
        id,
        activity_id: id.activity,
        user_id: parse(row, "user_id")?,
        status: parse(row, "state")?,
        reason: row.try_get("reason")?,
        lines: json(row, "cart")?,
        created_at: time(row, "created_at")?,
        pay_deadline: time_or_null(row, "pay_deadline")?,
        closed_at: time_or_null(row, "closed_at")?,
        paid_at: None,
        provider: None,
        provider_txn: None,
    })
}
