//! Keeps a process from selling from a database that lacks an order which that process has confirmed.
//!
//! The process remembers the latest order of each sale, and looks it up on every new connection and once
//! a second. If it is gone, the sale is paused in the database, and so for all processes. The same write
//! records the time up to which orders are lost, so that they do not pause the sale again after a resume.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::FutureExt;
use serde::{Deserialize, Serialize};
use sqlx::{AnyConnection, Executor, Row};
use uuid::Uuid;

use super::connection::Connection;
use crate::domain::order::Order;
use crate::store::activity::copy_end_of_selling;
use crate::store::column::{parse, text};
use crate::store::dialect::{Dialect, Template, to_json};
use crate::store::{Outage, StoreError};

/// A longer gap between two orders may hide a failover, so the earlier one is kept until it is checked.
const GAP_MAX: Duration = Duration::from_millis(100);
/// The most orders of one sale that wait for their check.
const UNCHECKED_MAX: usize = 32;

/// Returns the [`Finding`] of each order. A retry can create an order with the same id again, so the
/// time must match too.
static LOOKUP: Template = Template::new(|dialect| {
    format!(
        "SELECT purchase, at_ms, COALESCE((SELECT CASE \
         WHEN state = 'CLOSED' OR closes_at <= {{now}} THEN 'ended' \
         WHEN expects_orders_after >= r.at_ms \
         OR (SELECT created_at FROM orders WHERE orders.id = r.purchase) = r.at_ms THEN 'kept' \
         ELSE 'lost' END FROM activity WHERE activity.id = r.sale), 'no-sale') AS finding FROM {}",
        dialect.json_table("sale text, purchase text, at_ms bigint")
    )
});

/// The orders that this process has confirmed last, by sale and oldest first.
#[derive(Debug)]
pub(in crate::store) struct ConfirmedOrders {
    dialect: Dialect,
    by_sale: Mutex<HashMap<Uuid, Vec<Confirmed>>>,
}

#[derive(Debug, Clone, Copy, Serialize)]
struct Confirmed {
    sale: Uuid,
    purchase: Uuid,
    /// The order's creation time.
    at_ms: i64,
    #[serde(skip)]
    confirmed_at: Instant,
}

/// What the database has of one confirmed order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Finding {
    /// It has the order, or has already reported its loss.
    Kept,
    Ended,
    Lost,
    /// It lacks the whole sale, and so cannot sell it.
    NoSale,
}

impl ConfirmedOrders {
    pub(in crate::store) fn new(dialect: Dialect) -> Self {
        Self {
            dialect,
            by_sale: Mutex::default(),
        }
    }

    /// Remembers an order that has just been committed.
    pub(in crate::store) fn add(&self, order: &Order) {
        let mut by_sale = self.lock();
        let orders = by_sale.entry(order.id.activity).or_default();
        let is_full = orders.len() >= UNCHECKED_MAX;
        orders.pop_if(|last| is_full || last.confirmed_at.elapsed() < GAP_MAX);
        orders.push(Confirmed {
            sale: order.id.activity,
            purchase: order.id.purchase,
            at_ms: order.created_at.as_millisecond(),
            confirmed_at: Instant::now(),
        });
    }

    /// Returns whether `order` is newer than every remembered order of its sale.
    pub(in crate::store) fn is_newer(&self, order: &Order) -> bool {
        let by_sale = self.lock();
        let mut orders = by_sale.get(&order.id.activity).into_iter().flatten();
        orders.all(|known| known.at_ms < order.created_at.as_millisecond())
    }

    /// Pauses the sales whose orders the server of `connection` has lost. After an error, that server
    /// must not be used.
    pub(in crate::store) async fn check(
        &self,
        connection: &mut Connection,
    ) -> Result<(), StoreError> {
        let orders = Vec::from_iter(self.lock().values().flatten().copied());
        if orders.is_empty() {
            return Ok(());
        }

        let mut findings = self.look_up(connection, &orders).await?;
        let is_missing = |finding: &Finding| matches!(finding, Finding::Lost | Finding::NoSale);
        if findings.iter().any(is_missing) {
            // The other connections may lead to this server unchecked, or still to the previous one.
            connection.retire_all();
            if !self.is_current_primary(connection).await? {
                return Err(StoreError::Unavailable(Outage::CurrentPrimary));
            }
            findings = self.look_up(connection, &orders).await?;
        }

        for (order, finding) in orders.iter().zip(findings) {
            if finding == Finding::Lost {
                self.pause(connection, order).await?;
            }
            if is_missing(&finding) {
                let Confirmed { sale, purchase, .. } = order;
                tracing::error!(activity = %sale, %purchase, "the database has lost a confirmed order");
            }
            self.forget_before(order, finding);
        }
        Ok(())
    }

    /// Returns the findings in the sequence of `orders`.
    async fn look_up(
        &self,
        connection: &mut Connection,
        orders: &[Confirmed],
    ) -> Result<Vec<Finding>, StoreError> {
        let select = LOOKUP.sql(self.dialect).bind(to_json(&orders));
        let mut findings = HashMap::<(Uuid, i64), Finding>::new();
        for row in connection.rows(select).await? {
            let order = (parse(&row, "purchase")?, row.try_get("at_ms")?);
            findings.insert(order, parse(&row, "finding")?);
        }
        let find = |order: &Confirmed| findings.get(&(order.purchase, order.at_ms)).copied();
        let found: Option<Vec<_>> = orders.iter().map(find).collect();
        found.ok_or(StoreError::Internal)
    }

    /// Returns whether the server accepts writes, and has applied everything that it has received. A
    /// session on a multi-writer cluster waits for the latter by itself.
    async fn is_current_primary(&self, connection: &mut Connection) -> Result<bool, StoreError> {
        let if_writable = match self.dialect {
            Dialect::Sqlite => return Ok(true),
            Dialect::Postgres => "SELECT 1 WHERE current_setting('transaction_read_only') = 'off'",
            Dialect::Mariadb | Dialect::Mysql => {
                "SELECT 1 FROM DUAL WHERE CAST(@@read_only AS CHAR) IN ('0', 'OFF') \
                 AND @@innodb_read_only = 0"
            }
        };
        let rows = connection.rows(self.dialect.sql(if_writable)).await?;
        if rows.is_empty() || self.dialect == Dialect::Postgres {
            return Ok(!rows.is_empty());
        }
        let is_applying = connection.inspect(|it| is_applying_relay_log(it).boxed());
        Ok(!is_applying.await?)
    }

    async fn pause(&self, connection: &mut Connection, lost: &Confirmed) -> Result<(), StoreError> {
        // The current time also covers the later orders that other processes have lost.
        let at_ms = lost.at_ms;
        let update = self.dialect.sql(&format!(
            "UPDATE activity SET state = 'PAUSED', has_lost_orders = 1, \
             expects_orders_after = CASE WHEN {{now}} > {at_ms} THEN {{now}} ELSE {at_ms} END \
             WHERE id = ? AND state <> 'CLOSED' AND expects_orders_after < {at_ms}"
        ));
        let mut statements = vec![update.bind(lost.sale.to_string())];
        statements.extend(copy_end_of_selling(self.dialect, lost.sale));
        connection.run_transaction(statements).await
    }

    /// Forgets the orders before a checked one, and that one too if its sale is over.
    fn forget_before(&self, checked: &Confirmed, finding: Finding) {
        let mut by_sale = self.lock();
        let Some(orders) = by_sale.get_mut(&checked.sale) else {
            return;
        };
        orders.retain(|order| match finding {
            Finding::Kept | Finding::Lost => order.confirmed_at >= checked.confirmed_at,
            Finding::Ended | Finding::NoSale => order.confirmed_at > checked.confirmed_at,
        });
        if orders.is_empty() {
            by_sale.remove(&checked.sale);
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Uuid, Vec<Confirmed>>> {
        self.by_sale.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether MariaDB or MySQL is still applying what it has received as a replica. It tells
/// only a user who may see its replication.
async fn is_applying_relay_log(connection: &mut AnyConnection) -> Result<bool, sqlx::Error> {
    let status = connection.fetch_all(sqlx::raw_sql("SHOW REPLICA STATUS"));
    let channels = match status.await {
        Err(sqlx::Error::Database(_denied)) => return Ok(false),
        channels => channels?,
    };
    let mut states = channels.iter().filter_map(|channel| {
        let state = text(channel, "Slave_SQL_Running_State");
        state
            .or_else(|_| text(channel, "Replica_SQL_Running_State"))
            .ok()
    });
    Ok(states.any(|state| !state.is_empty() && !state.contains("has read all relay log")))
}
