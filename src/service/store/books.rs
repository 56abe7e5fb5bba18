//! The statements that scan all live orders of an activity, to compare them with its stock.

use std::time::Duration;

use serde::Serialize;
use sqlx::Row;
use sqlx::any::AnyRow;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use uuid::Uuid;

use super::bucket::AVAILABLE;
use super::{Decoder, Dialect, Lane, Plan, Statement, Store, json, parse, text};
use crate::domain::activity::Sku;
use crate::domain::busy::BusyCause;
use crate::domain::order::Line;
use crate::store::StoreError;

/// The usual statement timeout applies up to this number of live orders.
const SHORT_SCAN_MAX: i64 = 10_000;
/// InnoDB reads about this many rows in sequence in the time of one lookup from an index, because
/// order ids are random and a large table exceeds the buffer pool.
const ROWS_PER_LOOKUP: i64 = 30;
/// The number of longer scans that a process runs concurrently.
const LONG_SCANS_MAX: usize = 2;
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

/// The live orders of one activity, and how they are read.
struct Scan<'a> {
    store: &'a Store,
    activity: Uuid,
    access: Access,
    /// The name of their index on MariaDB and MySQL, which an online schema change may alter.
    index: Option<String>,
}

/// Lets long scans occupy an eighth of the pool, up to [`LONG_SCANS_MAX`] connections.
pub(super) fn long_scan_permits(pool_size: u32) -> Semaphore {
    Semaphore::new((pool_size as usize / 8).clamp(1, LONG_SCANS_MAX))
}

impl Store {
    /// Returns each SKU's balance. It is a single statement, so stock and orders are consistent.
    pub async fn books(&self, activity: Uuid) -> Result<Vec<Book>, StoreError> {
        let scan = Scan::plan(self, activity).await?;
        let lines = scan.live_lines();
        let select = self.dialect.sql(&format!(
            "SELECT s.sku, total, {AVAILABLE} AS available, \
             COALESCE(units, 0) AS held, COALESCE(live_orders, 0) AS live_orders, \
             COALESCE(corrections, 0) AS corrections \
             FROM activity_sku s LEFT JOIN (SELECT sku, CAST(SUM(quantity) AS {{bigint}}) AS units, \
             COUNT(*) AS live_orders FROM {lines} WHERE activity_id = ? GROUP BY sku) held \
             ON held.sku = s.sku LEFT JOIN (SELECT sku, COUNT(*) AS corrections FROM correction \
             WHERE activity_id = ? AND kind = 'stock' GROUP BY sku) corrected \
             ON corrected.sku = s.sku WHERE s.activity_id = ? ORDER BY s.sku",
        ));
        let select = (0..3).fold(select, |select, _| select.bind(activity.to_string()));
        let rows = scan.rows(select).await?;
        rows.iter().map(decode_book).collect()
    }

    /// Counts the live orders. This reads only an index, and so costs far less than [`Self::books`].
    pub(crate) async fn count_live_orders(&self, activity: Uuid) -> Result<i64, StoreError> {
        let scan = Scan::plan(self, activity).await?;
        let select = scan.select("COUNT(*)", Access::Index, "");
        let rows = scan.rows(select).await?;
        Ok(rows.first().ok_or(StoreError::Internal)?.try_get(0)?)
    }

    /// Fails, and reports the row, if a live order of the activity has an unreadable cart.
    pub(crate) async fn check_live_carts(&self, activity: Uuid) -> Result<(), StoreError> {
        let scan = Scan::plan(self, activity).await?;
        let columns = "MIN(id) AS id, activity_id, cart";
        let select = scan.select(columns, scan.access, "GROUP BY activity_id, cart");
        let cart = Decoder {
            table: "orders",
            decode: |row| json::<Vec<Line>>(row, "cart"),
        };
        for row in scan.rows(select).await? {
            self.decode(&cart, &row)?;
        }
        Ok(())
    }
}

impl<'a> Scan<'a> {
    async fn plan(store: &'a Store, activity: Uuid) -> Result<Self, StoreError> {
        let dialect = store.dialect;
        let mut scan = Self {
            store,
            activity,
            access: Access::Short,
            index: None,
        };
        if let Some(select) = dialect.live_key_index() {
            let rows = scan.rows(dialect.sql(select)).await?;
            // A name that would need escaping gets no hint.
            let is_plain = |name: &String| {
                name.chars()
                    .all(|c| c.is_alphanumeric() || "_-$ ".contains(c))
            };
            scan.index = rows
                .iter()
                .filter_map(|row| text(row, "name").ok())
                .find(is_plain);
        }
        if !scan.exceeds(SHORT_SCAN_MAX).await? {
            return Ok(scan);
        }

        scan.access = Access::Index;
        if dialect.is_mysql_family() {
            let estimate = "SELECT CAST(COALESCE(MAX(table_rows), 0) AS SIGNED) FROM information_schema.tables \
                WHERE table_schema = DATABASE() AND table_name = 'orders'";
            let rows = store
                .rows_in(Lane::Report, Plan::Any, dialect.sql(estimate))
                .await?;
            let table_rows: i64 = rows.first().ok_or(StoreError::Internal)?.try_get(0)?;
            if scan.exceeds(table_rows / ROWS_PER_LOOKUP).await? {
                scan.access = Access::Table;
            }
        }
        Ok(scan)
    }

    /// Returns whether the activity has more than `orders` live orders, without counting further.
    async fn exceeds(&self, orders: i64) -> Result<bool, StoreError> {
        let select = self.select("1", Access::Index, "LIMIT 1 OFFSET ?");
        Ok(!self.rows(select.bind(orders)).await?.is_empty())
    }

    fn select(&self, columns: &str, access: Access, rest: &str) -> Statement {
        let hint = self.index_hint(access);
        let select = format!(
            "SELECT {columns} FROM orders {hint} WHERE activity_id = ? AND live_key IS NOT NULL {rest}"
        );
        self.store
            .dialect
            .sql(&select)
            .bind(self.activity.to_string())
    }

    /// By itself, MySQL looks up every order of the activity, even to count the live ones.
    fn index_hint(&self, access: Access) -> String {
        match (access, &self.index) {
            (Access::Table, _) => "USE INDEX ()".to_string(),
            (Access::Short | Access::Index, Some(name)) => format!("FORCE INDEX (`{name}`)"),
            (Access::Short | Access::Index, None) => String::new(),
        }
    }

    /// Returns the view `live_line`, or its definition with an index hint, which a view cannot take.
    fn live_lines(&self) -> String {
        match self.index_hint(self.access).as_str() {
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

    /// Runs `select` with the timeout that suits the number of orders.
    async fn rows(&self, select: Statement) -> Result<Vec<AnyRow>, StoreError> {
        let store = self.store;
        if self.access == Access::Short {
            return store.rows_in(Lane::Report, Plan::Any, select).await;
        }

        let permit = timeout(LONG_SCAN_TIMEOUT, store.long_scans.acquire()).await;
        let _permit = permit.map_err(|_elapsed| StoreError::TimedOut(BusyCause::ConnectionWait))?;
        let connection = store.pool.get(Lane::Shared).await?;
        connection
            .long_read(long_scan_settings(store.dialect), select, LONG_SCAN_TIMEOUT)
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

fn decode_book(row: &AnyRow) -> Result<Book, StoreError> {
    Ok(Book {
        sku: parse(row, "sku")?,
        total: row.try_get("total")?,
        available: row.try_get("available")?,
        held: row.try_get("held")?,
        live_orders: row.try_get("live_orders")?,
        corrections: row.try_get("corrections")?,
    })
}
