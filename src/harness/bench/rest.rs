//! Reads what the database has of the sales, once everything has ended: nothing changes under it.

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use sqlx::{AnyPool, AssertSqlSafe, Row, ValueRef};

use crate::harness::bench::journal::{Change, Event, What, then};
use crate::harness::bench::shop::Sale;
use crate::harness::lab::LabError;
use crate::service::gate::{Gate, Redis, Server};
use crate::service::store::text;
use crate::service::tls;

/// The longest answer of a Redis that has nothing to do.
const REDIS_MAX: Duration = Duration::from_secs(5);

/// Adds stock and orders of these sales to their journals.
pub async fn read(url: &str, sales: &[Sale<'_>]) -> Result<(), LabError> {
    // PostgreSQL and MariaDB take no `IN ()`.
    if sales.is_empty() {
        return Ok(());
    }
    rows(url, sales)
        .await
        .map_err(|error| io::Error::other(error).into())
}

/// Adds what the gate has of a sale, whose orders are in its journal.
pub async fn read_gate(url: &str, sale: &Sale<'_>) -> Result<(), LabError> {
    let urls: Vec<String> = url.split(',').map(String::from).collect();
    let server = match tls::redis_servers(&urls)
        .map_err(io::Error::other)?
        .as_slice()
    {
        [one] => Server::One(Box::new(one.clone())),
        _ => Server::Cluster(Box::new(
            tls::redis_cluster(&urls).map_err(io::Error::other)?,
        )),
    };
    let redis = Redis::new(server, REDIS_MAX);
    let picture = Gate::new(sale.activity, redis)
        .picture()
        .await
        .map_err(io::Error::other)?;
    // Beside the units of a SKU stands how often they were raised or set.
    let left = picture
        .left
        .iter()
        .filter(|(sku, _)| !sku.ends_with('#'))
        .map(|(_, units)| units)
        .sum();
    // A buyer has its answer before the gate is updated.
    let events = sale.journal.events();
    let is_booked = |purchase: &str| {
        events
            .iter()
            .any(|event| matches!(&event.2, What::Order { id, .. } if id == purchase))
    };
    let holds = picture
        .holds
        .iter()
        .filter(|hold| !is_booked(&hold.order.id.purchase.to_string()))
        .count() as i64;
    sale.journal.add("redis", What::Gate { left, holds });
    Ok(())
}

async fn rows(url: &str, sales: &[Sale<'_>]) -> Result<(), sqlx::Error> {
    sqlx::any::install_default_drivers();
    let database = AnyPool::connect(url).await?;
    let journals: HashMap<_, _> = sales
        .iter()
        .map(|sale| (sale.activity.to_string(), sale.journal))
        .collect();
    let ids: Vec<_> = journals
        .keys()
        .map(|activity| format!("'{activity}'"))
        .collect();
    let of = format!("WHERE activity_id IN ({})", ids.join(", "));
    // One snapshot for all that is read. MariaDB and SQLite have it by default.
    let mut snapshot = database.begin().await?;
    if url.starts_with("postgres") {
        sqlx::query("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            .execute(&mut *snapshot)
            .await?;
    }
    let mut all = async |sql: String| {
        sqlx::query(AssertSqlSafe(sql))
            .fetch_all(&mut *snapshot)
            .await
    };

    for row in all(format!(
        "SELECT activity_id, total, available FROM activity_sku {of}"
    ))
    .await?
    {
        let stock = What::Stock {
            total: row.try_get(1)?,
            available: row.try_get(2)?,
        };
        journals[&text(&row, "activity_id")?].add("database", stock);
    }

    let mut units: HashMap<String, i64> = HashMap::new();
    let orders = format!("(SELECT id FROM orders {of})");
    for row in all(format!(
        "SELECT order_id, kind, quantity FROM stock_ledger WHERE order_id IN {orders}"
    ))
    .await?
    {
        let quantity: i64 = row.try_get(2)?;
        let is_deducted = text(&row, "kind")? == "DEDUCT";
        *units.entry(text(&row, "order_id")?).or_default() +=
            if is_deducted { quantity } else { -quantity };
    }
    let mut events: HashMap<String, i64> = HashMap::new();
    for row in all("SELECT order_id, COUNT(*) FROM outbox GROUP BY order_id".to_string()).await? {
        events.insert(text(&row, "order_id")?, row.try_get(1)?);
    }
    let expired_at = "CASE WHEN reason = 'timeout' AND closed_at >= pay_deadline THEN closed_at END AS expired_at";
    for row in all(format!(
        "SELECT activity_id, id, user_id, state, live_key, {expired_at} FROM orders {of}"
    ))
    .await?
    {
        let (activity, id) = (text(&row, "activity_id")?, text(&row, "id")?);
        let journal = journals[&activity];
        if let Some(at) = row.try_get::<Option<i64>, _>("expired_at")? {
            let change = Change {
                sent: then(at),
                kind: "expiry".into(),
                order: format!("{activity}.{id}"),
                is_done: true,
            };
            journal.add_event(Event(then(at), "database".into(), What::Change(change)));
        }
        let order = What::Order {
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
    snapshot.commit().await?;
    database.close().await;
    Ok(())
}
