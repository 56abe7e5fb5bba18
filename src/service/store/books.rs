//! The statements that scan all live orders of an activity, to compare them with its stock.

use std::time::Duration;

use serde::Serialize;
use sqlx::Row;
use sqlx::any::AnyRow;
use tokio::time::timeout;
use uuid::Uuid;

use super::bucket::AVAILABLE;
use super::{Decoder, Dialect, Statement, Store, Workload, json, parse};
use crate::domain::activity::Sku;
use crate::domain::error::Refusal;
use crate::domain::order::Line;

/// The usual statement timeout applies up to this number of live orders.
const SHORT_SCAN_MAX: i64 = 10_000;
/// InnoDB reads about this many rows in sequence in the time of one lookup from an index, because
/// order ids are random and a large table exceeds the buffer pool.
const ROWS_PER_LOOKUP: i64 = 30;
/// The number of longer scans that a process runs concurrently.
pub(super) const LONG_SCANS_MAX: usize = 2;
/// This limits both the wait for a long scan and its statement. The server gives up a second earlier.
const LONG_SCAN_TIMEOUT: Duration = Duration::from_secs(301);

/// The balance of one SKU. The invariant is `total = available + held`.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
pub struct Book {
    pub sku: Sku,
    pub total: i64,
    pub available: i64,
    /// The units of paid orders, and of unpaid ones unless the activity deducts on payment.
    pub held: i64,
    /// The number of orders that hold those units.
    pub live_orders: i64,
    /// How often `available` was corrected.
    pub corrections: i64,
}

/// How an activity's live orders are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Access {
    /// Through their index, within the usual timeout.
    Short,
    Index,
    /// Through the whole table, on MariaDB and MySQL.
    Table,
}

impl Store {
    /// Returns each SKU's balance. It is a single statement, so stock and orders are consistent.
    pub async fn books(&self, activity: Uuid) -> Result<Vec<Book>, Refusal> {
        let access = self.access(activity).await?;
        let lines = self.live_lines(access);
        let select = self.dialect.sql(&format!(
            "SELECT s.sku, total, {AVAILABLE} AS available, \
             COALESCE(units, 0) AS held, COALESCE(live_orders, 0) AS live_orders, \
             (SELECT COUNT(*) FROM correction c WHERE c.activity_id = s.activity_id \
             AND c.sku = s.sku AND kind = 'stock') AS corrections \
             FROM activity_sku s LEFT JOIN (SELECT sku, CAST(SUM(quantity) AS {{bigint}}) AS units, \
             COUNT(*) AS live_orders FROM {lines} WHERE activity_id = ? GROUP BY sku) held \
             ON held.sku = s.sku WHERE s.activity_id = ? ORDER BY s.sku",
        ));
        let select = select.bind(activity.to_string()).bind(activity.to_string());
        let rows = self.scan(activity, access, select).await?;
        rows.iter().map(decode_book).collect()
    }

    /// Counts the live orders. This reads only an index, and so costs far less than [`Self::books`].
    pub(crate) async fn count_live_orders(&self, activity: Uuid) -> Result<i64, Refusal> {
        let access = self.access(activity).await?;
        let select = self.select_live("COUNT(*)", activity, Access::Index, "");
        let rows = self.scan(activity, access, select).await?;
        Ok(rows.first().ok_or(Refusal::Internal)?.try_get(0)?)
    }

    /// Fails, and reports the row, if a live order of the activity has an unreadable cart.
    pub(crate) async fn check_live_carts(&self, activity: Uuid) -> Result<(), Refusal> {
        let access = self.access(activity).await?;
        let columns = "MIN(id) AS id, activity_id, cart";
        let select = self.select_live(columns, activity, access, "GROUP BY activity_id, cart");
        let cart = Decoder {
            table: "orders",
            decode: |row| json::<Vec<Line>>(row, "cart"),
        };
        for row in self.scan(activity, access, select).await? {
            self.decode(&cart, &row)?;
        }
        Ok(())
    }

    async fn access(&self, activity: Uuid) -> Result<Access, Refusal> {
        if !self
            .exceeds(activity, SHORT_SCAN_MAX, Access::Short)
            .await?
        {
            return Ok(Access::Short);
        }
        if !self.dialect.is_mysql_family() {
            return Ok(Access::Index);
        }

        let estimate = "SELECT CAST(COALESCE(MAX(table_rows), 0) AS SIGNED) FROM information_schema.tables \
            WHERE table_schema = DATABASE() AND table_name = 'orders'";
        let rows = self.rows(self.dialect.sql(estimate)).await?;
        let table_rows: i64 = rows.first().ok_or(Refusal::Internal)?.try_get(0)?;
        if self
            .exceeds(activity, table_rows / ROWS_PER_LOOKUP, Access::Index)
            .await?
        {
            return Ok(Access::Table);
        }
        Ok(Access::Index)
    }

    /// Returns whether the activity has more than `orders` live orders, without counting further.
    async fn exceeds(&self, activity: Uuid, orders: i64, access: Access) -> Result<bool, Refusal> {
        let select = self.select_live("1", activity, access, "LIMIT 1 OFFSET ?");
        Ok(!self
            .scan(activity, access, select.bind(orders))
            .await?
            .is_empty())
    }

    fn select_live(&self, columns: &str, activity: Uuid, access: Access, rest: &str) -> Statement {
        let hint = self.index_hint(access);
        let select = format!(
            "SELECT {columns} FROM orders {hint} WHERE activity_id = ? AND live_key IS NOT NULL {rest}"
        );
        self.dialect.sql(&select).bind(activity.to_string())
    }

    /// By itself, MySQL looks up every order of the activity, even to count the live ones.
    fn index_hint(&self, access: Access) -> &'static str {
        match access {
            _ if !self.dialect.is_mysql_family() => "",
            // The unique key on `(activity_id, live_key)` is named after its first column.
            Access::Short | Access::Index => "FORCE INDEX (activity_id)",
            Access::Table => "USE INDEX ()",
        }
    }

    /// Returns the view `live_line`, or its definition with an index hint, which a view cannot take.
    fn live_lines(&self, access: Access) -> String {
        match self.index_hint(access) {
            "" => "live_line".to_string(),
            hint => format!(
                "(SELECT o.activity_id, CONVERT(line.sku USING utf8mb4) COLLATE utf8mb4_bin AS sku, \
                 line.quantity FROM orders o {hint} JOIN activity a ON a.id = o.activity_id, \
                 JSON_TABLE(o.cart, '$[*]' COLUMNS (\
                 sku VARCHAR(64) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin PATH '$.sku', \
                 quantity BIGINT PATH '$.quantity')) AS line WHERE o.live_key IS NOT NULL \
                 AND (a.deduct = 'on-order' OR o.state = 'PAID')) AS live_line"
            ),
        }
    }

    /// Runs `select` with the timeout that suits `access`.
    async fn scan(
        &self,
        activity: Uuid,
        access: Access,
        select: Statement,
    ) -> Result<Vec<AnyRow>, Refusal> {
        let _permit = self
            .isolated(Workload::Audit(activity))
            .workload_permit()
            .await?;
        if access == Access::Short {
            return self.rows(select).await;
        }

        let turn = timeout(LONG_SCAN_TIMEOUT, self.long_scans.acquire()).await;
        let _turn = turn.map_err(|_elapsed| Refusal::Busy)?;
        let connection = self.pool.get().await?;
        connection
            .long_read(long_scan_settings(self.dialect), select, LONG_SCAN_TIMEOUT)
            .await
    }
}

fn long_scan_settings(dialect: Dialect) -> &'static str {
    match dialect {
        Dialect::Sqlite => "",
        Dialect::Postgres => "SET LOCAL statement_timeout = '300s'",
        Dialect::Mariadb => "SET SESSION max_statement_time = 300",
        Dialect::Mysql => "SET SESSION max_execution_time = 300000",
    }
}

fn decode_book(row: &AnyRow) -> Result<Book, Refusal> {
    Ok(Book {
        sku: parse(row, "sku")?,
        total: row.try_get("total")?,
        available: row.try_get("available")?,
        held: row.try_get("held")?,
        live_orders: row.try_get("live_orders")?,
        corrections: row.try_get("corrections")?,
    })
}
