//! Orders: what one costs beside a refusal, a raw insert, and the same statements without a service.

use std::sync::Arc;
use std::time::{Duration, Instant};

use flashlock::activity::Activity;
use flashlock::order::{Change, Line, NewOrder, OrderId};
use flashlock::store::Store;
use flashlock::strategy::{Strategy, db_conditional_update::ConditionalUpdate};
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, Connection, Row as _};
use uuid::Uuid;

use super::{Bed, Outcome, Row};

const BATCH: u64 = 64;
const ROUND: Duration = Duration::from_secs(1);

/// The service's statements for one order, for pgbench.
const LONE_PURCHASE: &str = r"
\set n random(1, 9000000000000000000)
SELECT state, opens_at, closes_at, CAST(EXTRACT(EPOCH FROM clock_timestamp()) * 1000 AS BIGINT) AS now_ms, sku, total,
  available, version, fence_generation, fence FROM activity_sku s JOIN activity a ON a.id = s.activity_id
  WHERE s.activity_id = ':activity' ORDER BY sku;
BEGIN;
INSERT INTO orders (id, activity_id, user_id, live_key, state, cart, created_at, pay_deadline, due_at) VALUES
  (md5(CAST(:n AS text)), ':activity', CAST(:n AS text), CAST(:n AS text), 'PENDING_PAYMENT', '[]', 1, 9000000000000, 9000000000000);
INSERT INTO outbox (id, order_id, payload, next_at) VALUES (md5(CAST(:n AS text)), 'x', repeat('x', 500), 9000000000000);
UPDATE activity_sku SET available = available - 1, version = version + 1
  WHERE activity_id = ':activity' AND sku = 'tea' AND available - 1 >= 0 AND sells_until > 0;
COMMIT;";

pub async fn book(bed: &Bed) -> Outcome<Vec<Row>> {
    Ok(vec![
        cpu_of_an_order(bed).await?,
        batch_beside_insert(bed).await?,
        lone_purchase(bed).await?,
    ])
}

/// CPU of the service for an order and for a refusal, with 64 requests in flight.
async fn cpu_of_an_order(bed: &Bed) -> Outcome<Row> {
    let mut ratios = Vec::new();
    for _ in 0..bed.rounds {
        let mut cost = Vec::new();
        for stock in [100_000_000, 1] {
            let activity = bed
                .create(json!({"skus": [{"sku": "tea", "stock": stock}]}))
                .await?;
            let (before, path) = (
                bed.service.process.cpu_us(),
                format!("/v1/activities/{activity}/orders"),
            );
            let answers = bed.answers(&path, 64, 0).await?;
            cost.push((bed.service.process.cpu_us() - before) as f64 / answers);
        }
        ratios.push(cost[0] / cost[1]);
    }
    Ok(Row::at_most(
        "service CPU of an order / of a refusal, 64 in flight",
        ratios,
        4.0,
    ))
}

/// Orders a second that the engine books, 64 in a transaction, beside an insert of the same rows.
async fn batch_beside_insert(bed: &Bed) -> Outcome<Row> {
    let (store, activity) = bed
        .open_store(json!({"skus": [{"sku": "tea", "stock": 100_000_000}]}))
        .await?;
    let mut raw = sqlx::PgConnection::connect(&bed.postgres[0].url()).await?;
    let mut ratios = Vec::new();
    for _ in 0..bed.rounds {
        let ours = engine_rate(&store, &activity).await?;
        ratios.push(ours / raw_rate(&mut raw, &activity).await?);
    }
    Ok(Row::at_least(
        "64 orders in a transaction / raw insert of the same rows",
        ratios,
        0.85,
    ))
}

/// Orders a second, one transaction after the other.
pub async fn engine_rate(store: &Store, activity: &Activity) -> Outcome<f64> {
    let (begun, mut booked) = (Instant::now(), 0);
    while begun.elapsed() < ROUND {
        let orders: Vec<_> = (0..BATCH)
            .map(|_| new_order(activity))
            .collect::<Outcome<_>>()?;
        let written = ConditionalUpdate
            .apply(store, activity, &Change::Book(&orders))
            .await?;
        booked += written.iter().flatten().count();
    }
    Ok(booked as f64 / begun.elapsed().as_secs_f64())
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

/// The rows of orders, events and stock, as literals of multi-row inserts.
pub async fn raw_rate(connection: &mut sqlx::PgConnection, activity: &Activity) -> Outcome<f64> {
    let (begun, mut booked) = (Instant::now(), 0);
    while begun.elapsed() < ROUND {
        let ids: Vec<Uuid> = (0..BATCH).map(|_| Uuid::new_v4()).collect();
        let id = activity.id;
        let order = |of: &Uuid| {
            format!(
                r#"('{of}', '{id}', '{of}', '{of}', 'PENDING_PAYMENT', '[{{"sku":"tea","quantity":1}}]', 1, 9000000000000, 9000000000000)"#
            )
        };
        let event = |of: &Uuid| {
            format!(
                "('{of}', '{id}.{of}', '{}', 9000000000000)",
                "x".repeat(420)
            )
        };
        let orders = ids.iter().map(order).collect::<Vec<_>>().join(", ");
        let events = ids.iter().map(event).collect::<Vec<_>>().join(", ");
        let mut tx = connection.begin().await?;
        for statement in [
            format!(
                "INSERT INTO orders (id, activity_id, user_id, live_key, state, cart, created_at, pay_deadline, due_at) VALUES {orders}"
            ),
            format!("INSERT INTO outbox (id, order_id, payload, next_at) VALUES {events}"),
            format!(
                "UPDATE activity_sku SET available = available - {BATCH} WHERE activity_id = '{id}'"
            ),
        ] {
            sqlx::raw_sql(AssertSqlSafe(statement))
                .execute(&mut *tx)
                .await?;
        }
        tx.commit().await?;
        booked += BATCH;
    }
    Ok(booked as f64 / begun.elapsed().as_secs_f64())
}

/// One buyer after the other over HTTP, beside pgbench with the same statements on one connection.
async fn lone_purchase(bed: &Bed) -> Outcome<Row> {
    let mut ratios = Vec::new();
    let activity = bed
        .create(json!({"skus": [{"sku": "tea", "stock": 100_000_000}]}))
        .await?;
    let script = bed.postgres[0].dir.join("lone.sql");
    std::fs::write(&script, LONE_PURCHASE.replace(":activity", &activity))?;
    let pgbench = "pgbench -h $IP -U flashlock flashlock -n -M prepared -c 1 -T 1 -f lone.sql";
    for _ in 0..bed.rounds {
        let ours = bed
            .answers(&format!("/v1/activities/{activity}/orders"), 1, 0)
            .await?;
        let said = bed.postgres[0].sh(pgbench).await?;
        let tps = said.lines().find_map(|line| {
            line.strip_prefix("tps = ")?
                .split(' ')
                .next()?
                .parse::<f64>()
                .ok()
        });
        ratios.push(ours / tps.ok_or(said)?);
    }
    Ok(Row::at_least(
        "a lone purchase over HTTP / pgbench with its statements",
        ratios,
        0.7,
    ))
}

impl Bed {
    /// The engine without a service, on the same database.
    pub async fn open_store(&self, terms: Value) -> Outcome<(Store, Activity)> {
        let store = Store::open(&self.postgres[0].url(), 4).await?;
        let id = self.create(terms).await?.parse()?;
        let (activity, _) = store.activity(id).await?;
        Ok((store, activity))
    }

    pub async fn number(&self, sql: &str) -> Outcome<i64> {
        let mut connection = sqlx::PgConnection::connect(&self.postgres[0].url()).await?;
        let rows = sqlx::raw_sql(AssertSqlSafe(sql.to_string()))
            .fetch_all(&mut connection)
            .await?;
        Ok(rows
            .last()
            .map(|row| row.try_get(0))
            .transpose()?
            .unwrap_or_default())
    }
}
