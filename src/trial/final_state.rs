//! Reads the final state of sales into their journals. The services must have stopped, so that the
//! state no longer changes.

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use flashlock_lab::LabError;
use flashlock_service::control::stock_key;
use flashlock_service::gate::{Gate, Redis, Server};
use flashlock_service::store::text;
use flashlock_service::tls;
use redis::AsyncCommands;
use sqlx::any::AnyRow;
use sqlx::{AnyConnection, AnyPool, AssertSqlSafe, Connection, Row, ValueRef};
use uuid::Uuid;

use crate::journal::{Change, Event, EventKind, Journal, then};
use crate::services::Sale;

/// The timeout for requests to an idle Redis.
const REDIS_TIMEOUT: Duration = Duration::from_secs(5);

/// Journals by activity id.
type Journals<'a> = HashMap<String, &'a Journal>;

/// Reads the stock and orders of `sales` from one snapshot of the database at `url`.
pub async fn read(url: &str, sales: &[Sale<'_>]) -> Result<(), LabError> {
    // An empty `IN ()` is a syntax error in PostgreSQL and MariaDB.
    if sales.is_empty() {
        return Ok(());
    }
    read_database(url, sales)
        .await
        .map_err(|error| io::Error::other(error).into())
}

/// Reads the state of a sale's gate from the Redis at `url`. Call [`read`] first, because this
/// needs the orders.
///
/// Several comma-separated URLs denote a Redis Cluster. If Redis has no count for the sale, nothing
/// is recorded, because an absent gate must not pass for one that has sold out.
pub(crate) async fn read_gate(
    url: &str,
    sale: &Sale<'_>,
    key_suffix: &str,
) -> Result<(), LabError> {
    let gate = Gate::new(sale.activity, key_suffix, connect(url)?);
    let snapshot = gate.snapshot().await.map_err(io::Error::other)?;
    let Some(left) = snapshot
        .counts()
        .into_values()
        .reduce(|sum, units| sum + units)
    else {
        return Ok(());
    };

    // The service responds before it updates the gate, so a booked order may still have a
    // reservation. Those are not counted.
    let events = sale.journal.events();
    let is_booked = |purchase: &str| {
        events
            .iter()
            .any(|event| matches!(&event.2, EventKind::Order { id, .. } if id == purchase))
    };
    let holds = snapshot
        .holds
        .iter()
        .filter(|hold| !is_booked(&hold.order.id.purchase.to_string()))
        .count() as i64;
    sale.journal.add("redis", EventKind::Gate { left, holds });
    Ok(())
}

/// Like [`read_gate`], for the counter that a flawed handler uses in place of the gate.
pub(super) async fn read_counter(url: &str, sale: &Sale<'_>) -> Result<(), LabError> {
    let count: Option<i64> = connect(url)?
        .get(stock_key(sale.activity))
        .await
        .map_err(io::Error::other)?;
    if let Some(left) = count {
        let gate = EventKind::Gate { left, holds: 0 };
        sale.journal.add("redis", gate);
    }
    Ok(())
}

pub(crate) fn connect(url: &str) -> io::Result<Redis> {
    let urls: Vec<String> = url.split(',').map(String::from).collect();
    let nodes = tls::redis_servers(&urls).map_err(io::Error::other)?;
    let server = match nodes.as_slice() {
        [one] => Server::One(Box::new(one.clone())),
        _ => Server::Cluster(Box::new(
            tls::redis_cluster(&urls).map_err(io::Error::other)?,
        )),
    };
    Ok(Redis::new(server, REDIS_TIMEOUT))
}

/// Translates the options that only the service understands.
pub fn driver_url(url: &str) -> io::Result<String> {
    let parsed = tls::DatabaseUrl::parse(url).map_err(io::Error::other)?;
    match &parsed.hosts[..] {
        [host] => Ok(host.url.clone()),
        _ => Err(io::Error::other(
            "a comparison needs a database URL with one host, the primary",
        )),
    }
}

/// Runs statements on a connection of their own.
pub async fn execute(url: &str, sql: String) -> Result<(), LabError> {
    sqlx::any::install_default_drivers();
    let statements = async {
        let mut connection = AnyConnection::connect(&driver_url(url)?).await?;
        sqlx::raw_sql(AssertSqlSafe(sql))
            .execute(&mut connection)
            .await?;
        connection.close().await
    };
    statements.await.map_err(LabError::other)
}

/// Reads an activity's key suffix from the database at `url`.
pub(super) async fn key_suffix(url: &str, activity: Uuid) -> Result<String, LabError> {
    sqlx::any::install_default_drivers();
    let read = async {
        let mut connection = AnyConnection::connect(&driver_url(url)?).await?;
        let select = format!("SELECT key_suffix FROM activity WHERE id = '{activity}'");
        let row = fetch_all(&mut connection, select).await?.pop();
        connection.close().await?;
        text(&row.ok_or(sqlx::Error::RowNotFound)?, "key_suffix")
    };
    read.await.map_err(LabError::other)
}

async fn read_database(url: &str, sales: &[Sale<'_>]) -> Result<(), sqlx::Error> {
    sqlx::any::install_default_drivers();
    let database = AnyPool::connect(&driver_url(url)?).await?;
    let journals: HashMap<_, _> = sales
        .iter()
        .map(|sale| (sale.activity.to_string(), sale.journal))
        .collect();
    let ids: Vec<_> = journals
        .keys()
        .map(|activity| format!("'{activity}'"))
        .collect();
    let filter = format!("WHERE activity_id IN ({})", ids.join(", "));

    // MariaDB and SQLite read from one snapshot per transaction by default.
    let mut snapshot = database.begin().await?;
    if url.starts_with("postgres") {
        sqlx::query("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            .execute(&mut *snapshot)
            .await?;
    }
    read_stock(&mut snapshot, &filter, &journals).await?;
    read_orders(&mut snapshot, &filter, &journals).await?;
    snapshot.commit().await?;

    database.close().await;
    Ok(())
}

async fn read_stock(
    connection: &mut AnyConnection,
    filter: &str,
    journals: &Journals<'_>,
) -> sqlx::Result<()> {
    let key = |row: &AnyRow| Ok::<_, sqlx::Error>([text(row, "activity_id")?, text(row, "sku")?]);
    let mut in_buckets: HashMap<_, i64> = HashMap::new();
    let sql = format!("SELECT activity_id, sku, available FROM stock_bucket {filter}");
    for row in fetch_all(connection, sql).await? {
        *in_buckets.entry(key(&row)?).or_default() += row.try_get::<i64, _>("available")?;
    }

    let sql = format!("SELECT activity_id, total, available, sku FROM activity_sku {filter}");
    for row in fetch_all(connection, sql).await? {
        let stock = EventKind::Stock {
            total: row.try_get(1)?,
            available: row.try_get::<i64, _>(2)? + in_buckets.get(&key(&row)?).unwrap_or(&0),
        };
        journals[&text(&row, "activity_id")?].add("database", stock);
    }

    Ok(())
}

/// Returns the net quantity that the ledger has deducted for each order.
async fn deducted_units(
    connection: &mut AnyConnection,
    filter: &str,
) -> sqlx::Result<HashMap<String, i64>> {
    let mut units: HashMap<String, i64> = HashMap::new();
    let orders = format!("(SELECT id FROM orders {filter})");
    let sql =
        format!("SELECT order_id, kind, quantity FROM stock_ledger WHERE order_id IN {orders}");
    for row in fetch_all(connection, sql).await? {
        let quantity: i64 = row.try_get(2)?;
        let is_deducted = text(&row, "kind")? == "DEDUCT";
        *units.entry(text(&row, "order_id")?).or_default() +=
            if is_deducted { quantity } else { -quantity };
    }
    Ok(units)
}

/// Returns the number of outbox events for each order.
async fn event_counts(connection: &mut AnyConnection) -> sqlx::Result<HashMap<String, i64>> {
    let mut events: HashMap<String, i64> = HashMap::new();
    let sql = "SELECT order_id, COUNT(*) FROM outbox GROUP BY order_id".to_string();
    for row in fetch_all(connection, sql).await? {
        events.insert(text(&row, "order_id")?, row.try_get(1)?);
    }
    Ok(events)
}

async fn read_orders(
    connection: &mut AnyConnection,
    filter: &str,
    journals: &Journals<'_>,
) -> sqlx::Result<()> {
    let units = deducted_units(connection, filter).await?;
    let events = event_counts(connection).await?;

    let expired_at = "CASE WHEN reason = 'timeout' AND closed_at >= pay_deadline \
        THEN closed_at END AS expired_at";
    let sql = format!(
        "SELECT activity_id, id, user_id, state, live_key, {expired_at} FROM orders {filter}"
    );
    for row in fetch_all(connection, sql).await? {
        let activity = text(&row, "activity_id")?;
        let id = text(&row, "id")?;
        let journal = journals[&activity];
        if let Some(at) = row.try_get::<Option<i64>, _>("expired_at")? {
            let change = Change {
                sent: then(at),
                kind: Change::EXPIRY.into(),
                order: format!("{activity}.{id}"),
                is_done: true,
            };
            journal.add_event(Event(
                then(at),
                "database".into(),
                EventKind::Change(change),
            ));
        }

        let order = EventKind::Order {
            user: text(&row, "user_id")?,
            state: text(&row, "state")?,
            is_live: !row.try_get_raw("live_key")?.is_null(),
            units: units.get(&id).copied().unwrap_or_default(),
            events: events
                .get(&format!("{activity}.{id}"))
                .copied()
                .unwrap_or_default(),
            id,
        };
        journal.add("database", order);
    }
    Ok(())
}

async fn fetch_all(connection: &mut AnyConnection, sql: String) -> sqlx::Result<Vec<AnyRow>> {
    sqlx::query(AssertSqlSafe(sql)).fetch_all(connection).await
}
