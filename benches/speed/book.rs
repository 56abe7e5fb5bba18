//! Compares the cost of an order with a rejected purchase, a raw insert, and pgbench.

use std::sync::Arc;
use std::time::{Duration, Instant};

use flashlock_service::domain::activity::Activity;
use flashlock_service::domain::order::{Change, Line, NewOrder, OrderId, Verdict};
use flashlock_service::store::{Session, Store};
use flashlock_service::strategy::Strategy;
use flashlock_service::strategy::db_conditional_update::ConditionalUpdate;
use serde_json::json;
use sqlx::{AssertSqlSafe, Connection};
use uuid::Uuid;

use super::{Outcome, Row, Testbed};

const CART: &str = r#"[{"sku":"tea","quantity":1}]"#;
pub const BATCH: u64 = 64;
const ROUND: Duration = Duration::from_secs(1);

/// A pgbench script with the statements of one purchase. Keep it in step with `src/service/store`.
///
/// The inserts list their values directly, whereas the store passes its rows as lists.
const PURCHASE_SQL: &str = r"
\set n random(1, 9000000000000000000)
SELECT state, opens_at, closes_at, min_reader_version,
  CAST(EXTRACT(EPOCH FROM clock_timestamp()) * 1000 AS BIGINT) AS now_ms, sku, total,
  available, version, fence_generation, fence
  FROM activity_sku s JOIN activity a ON a.id = s.activity_id
  WHERE s.activity_id = ':activity' ORDER BY sku;
WITH booked AS (INSERT INTO orders
  (id, activity_id, user_id, live_key, state, cart, created_at, pay_deadline, due_at)
  VALUES (md5(CAST(:n AS text)), ':activity', CAST(:n AS text), CAST(:n AS text),
    'PENDING_PAYMENT', '[]', 1, 9000000000000, 9000000000000)),
events AS (INSERT INTO outbox (id, order_id, payload, next_at)
  VALUES (md5(CAST(:n AS text)), 'x', repeat('x', 500), 9000000000000))
UPDATE activity_sku SET available = available - 1, version = version + 1
  WHERE activity_id = ':activity' AND sku = 'tea' AND available - 1 >= 0
  AND sells_until > CAST(EXTRACT(EPOCH FROM clock_timestamp()) * 1000 AS BIGINT);";

pub async fn book(testbed: &Testbed) -> Outcome<Vec<Row>> {
    Ok(vec![
        cpu_of_an_order(testbed).await?,
        batched_orders(testbed).await?,
        sequential_purchases(testbed).await?,
    ])
}

/// Compares the service's CPU time per order and per rejection, with 64 requests in flight.
async fn cpu_of_an_order(testbed: &Testbed) -> Outcome<Row> {
    let mut ratios = Vec::new();
    for _ in 0..testbed.rounds {
        let mut cost = Vec::new();
        for stock in [100_000_000, 1] {
            let activity = testbed
                .create(json!({"skus": [{"sku": "tea", "stock": stock}]}))
                .await?;
            let before = testbed.service.process.cpu_us();
            let path = format!("/v1/activities/{activity}/orders");
            let requests_per_s = testbed.requests_per_s(&path, 64, 0).await?;
            cost.push((testbed.service.process.cpu_us() - before) as f64 / requests_per_s);
        }
        ratios.push(cost[0] / cost[1]);
    }
    Ok(Row::at_most(
        "service CPU of an order / of a refusal, 64 in flight",
        ratios,
        4.0,
    ))
}

/// Compares the store's throughput at 64 orders per transaction with raw inserts of the same rows.
async fn batched_orders(testbed: &Testbed) -> Outcome<Row> {
    let (store, activity) = testbed
        .open_store(json!({"skus": [{"sku": "tea", "stock": 100_000_000}]}))
        .await?;
    let mut raw = sqlx::PgConnection::connect(&testbed.postgres[0].url()).await?;
    let mut ratios = Vec::new();
    for _ in 0..testbed.rounds {
        let ours = store_rate(&store, &activity).await?;
        ratios.push(ours / raw_rate(&mut raw, &activity).await?);
    }
    Ok(Row::at_least(
        "64 orders in a transaction / raw insert of the same rows",
        ratios,
        0.85,
    ))
}

/// Returns the orders per second that the store writes in sequential transactions.
pub async fn store_rate(store: &Store, activity: &Activity) -> Outcome<f64> {
    let started = Instant::now();
    let mut booked = 0;
    while started.elapsed() < ROUND {
        let orders: Vec<_> = (0..BATCH)
            .map(|_| new_order(activity))
            .collect::<Outcome<_>>()?;
        let written = ConditionalUpdate
            .apply(&Session::unlimited(store), activity, &Change::Book(&orders))
            .await?;
        booked += written.iter().filter_map(Verdict::order).count();
    }
    Ok(booked as f64 / started.elapsed().as_secs_f64())
}

fn new_order(activity: &Activity) -> Outcome<Arc<NewOrder>> {
    let user = Uuid::new_v4().to_string().try_into()?;
    let lines = vec![Line {
        sku: activity.skus[0].sku.clone(),
        quantity: 1,
    }];
    Ok(Arc::new(NewOrder::new(
        OrderId::new(activity.id, &user, "k"),
        user,
        lines,
    )?))
}

/// Returns the orders per second of plain SQL that writes the same orders, events and stock.
pub async fn raw_rate(connection: &mut sqlx::PgConnection, activity: &Activity) -> Outcome<f64> {
    let started = Instant::now();
    let mut booked = 0;
    while started.elapsed() < ROUND {
        let mut tx = connection.begin().await?;
        for statement in plain_booking(activity.id, BATCH) {
            sqlx::raw_sql(AssertSqlSafe(statement))
                .execute(&mut *tx)
                .await?;
        }
        tx.commit().await?;
        booked += BATCH;
    }
    Ok(booked as f64 / started.elapsed().as_secs_f64())
}

/// Returns the plain statements that write `count` orders, their events and the stock.
pub fn plain_booking(activity: Uuid, count: u64) -> [String; 3] {
    let ids: Vec<Uuid> = (0..count).map(|_| Uuid::new_v4()).collect();
    let order = |purchase: &Uuid| {
        format!(
            "('{purchase}', '{activity}', '{purchase}', '{purchase}', 'PENDING_PAYMENT', '{CART}', \
             1, 9000000000000, 9000000000000)"
        )
    };
    let event = |purchase: &Uuid| {
        format!(
            "('{purchase}', '{activity}.{purchase}', '{}', 9000000000000)",
            "x".repeat(420)
        )
    };
    let orders = ids.iter().map(order).collect::<Vec<_>>().join(", ");
    let events = ids.iter().map(event).collect::<Vec<_>>().join(", ");

    [
        format!(
            "INSERT INTO orders (id, activity_id, user_id, live_key, state, cart, created_at, \
             pay_deadline, due_at) VALUES {orders}"
        ),
        format!("INSERT INTO outbox (id, order_id, payload, next_at) VALUES {events}"),
        format!(
            "UPDATE activity_sku SET available = available - {count} \
             WHERE activity_id = '{activity}'"
        ),
    ]
}

/// Compares sequential purchases over HTTP with pgbench on one connection.
async fn sequential_purchases(testbed: &Testbed) -> Outcome<Row> {
    let mut ratios = Vec::new();
    let activity = testbed
        .create(json!({"skus": [{"sku": "tea", "stock": 100_000_000}]}))
        .await?;
    let script = testbed.postgres[0].dir.join("lone.sql");
    std::fs::write(&script, PURCHASE_SQL.replace(":activity", &activity))?;
    let pgbench = "pgbench -h $IP -U flashlock flashlock -n -M prepared -c 1 -T 1 -f lone.sql";

    for _ in 0..testbed.rounds {
        let ours = testbed
            .requests_per_s(&format!("/v1/activities/{activity}/orders"), 1, 0)
            .await?;
        let output = testbed.postgres[0].sh(pgbench).await?;
        let tps = output.lines().find_map(|line| {
            line.strip_prefix("tps = ")?
                .split(' ')
                .next()?
                .parse::<f64>()
                .ok()
        });
        ratios.push(ours / tps.ok_or(output)?);
    }
    Ok(Row::at_least(
        "a lone purchase over HTTP / pgbench with its statements",
        ratios,
        0.7,
    ))
}
