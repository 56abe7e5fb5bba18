//! Measures how the cost of an order, relative to a raw insert, scales with the amount of data.

use std::time::{Duration, Instant};

use flashlock_service::domain::activity::Activity;
use flashlock_service::store::Store;
use serde_json::{Value, json};
use sqlx::Connection;

use super::book::{raw_rate, store_rate};
use super::{Outcome, Row, Testbed};

/// The longest time for which one gate script may block Redis.
const SCRIPT_MAX_US: f64 = 2000.0;
const EXPIRY_TIMEOUT: Duration = Duration::from_secs(600);

/// An element of the `SLOWLOG GET` response. The fields are deserialized by position.
#[derive(serde::Deserialize)]
struct SlowLogEntry {
    _id: i64,
    _timestamp: i64,
    duration_us: f64,
    command: Vec<String>,
    _client_address: String,
    _client_name: String,
}

pub async fn grow(testbed: &Testbed) -> Outcome<Vec<Row>> {
    let skus = |count: u32| {
        let sku = |n| json!({"sku": format!("tea{n}"), "stock": 100_000_000});
        json!({"skus": (0..count).map(sku).collect::<Vec<Value>>()})
    };
    let few = testbed.open_store(skus(1)).await?;
    let many = testbed.open_store(skus(100)).await?;
    let small = relative_costs(testbed, &few).await?;
    let mut rows = vec![Row::at_most(
        "cost of an order with 100 SKUs / with 1",
        growth(&small, &relative_costs(testbed, &many).await?),
        1.1,
    )];

    insert_activities(testbed, 10_000).await?;
    rows.push(Row::at_most(
        "… with 10,000 activities / with a few",
        growth(&small, &relative_costs(testbed, &few).await?),
        1.1,
    ));
    insert_orders(testbed, testbed.orders).await?;
    let name = format!("… with {} orders / with a few", testbed.orders);
    rows.push(Row::at_most(
        name,
        growth(&small, &relative_costs(testbed, &few).await?),
        1.1,
    ));
    rows.extend(mass_expiry(testbed).await?);
    Ok(rows)
}

/// Returns each round's cost of an order as a multiple of the cost of a raw insert.
async fn relative_costs(
    testbed: &Testbed,
    (store, activity): &(Store, Activity),
) -> Outcome<Vec<f64>> {
    let mut raw = sqlx::PgConnection::connect(&testbed.postgres[0].url()).await?;
    let mut costs = Vec::new();
    for _ in 0..testbed.rounds {
        let ours = store_rate(store, activity).await?;
        costs.push(raw_rate(&mut raw, activity).await? / ours);
    }
    Ok(costs)
}

fn growth(small: &[f64], large: &[f64]) -> Vec<f64> {
    large
        .iter()
        .zip(small)
        .map(|(large, small)| large / small)
        .collect()
}

/// Expires all generated orders at once, and measures the longest Redis script and the growth of
/// the service's memory.
async fn mass_expiry(testbed: &Testbed) -> Outcome<Vec<Row>> {
    let activity = testbed
        .create(json!({"strategy": "redis-lua", "skus": [{"sku": "tea", "stock": 100_000_000}]}))
        .await?;
    let expire = format!(
        "UPDATE orders SET activity_id = '{activity}', due_at = 1 WHERE activity_id = 'filled'"
    );
    testbed
        .query_i64(&format!(
            "{expire}; UPDATE activity_sku SET available = available - {} \
         WHERE activity_id = '{activity}'",
            testbed.orders
        ))
        .await?;

    let redis = &testbed.redis[0];
    let reset_log = "redis-cli -h $IP config set slowlog-log-slower-than 500 \
        slowlog-max-len 100000 && redis-cli -h $IP slowlog reset";
    redis.sh(reset_log).await?;
    // The slow log measures wall time. Real-time priority keeps preemption out of it.
    let raise_priority = "chrt --fifo --pid 1 \
        $(redis-cli -h $IP info server | grep -oP 'process_id:\\K[0-9]+')";
    redis.sh(raise_priority).await?;

    let started = Instant::now();
    let left = format!(
        "SELECT COUNT(*) FROM orders WHERE activity_id = '{activity}' AND due_at IS NOT NULL"
    );
    // The peak memory while the first and the second half of the orders are closed.
    let mut memory = [0; 2];
    loop {
        let left = testbed.query_i64(&left).await?;
        if left == 0 {
            break;
        }
        let half = &mut memory[usize::from(left < i64::from(testbed.orders / 2))];
        *half = testbed.memory_kib()?.max(*half);
        if started.elapsed() > EXPIRY_TIMEOUT {
            return Err("timed out waiting for the expired orders to close".into());
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }

    let slow = redis.sh("redis-cli -h $IP --json slowlog get -1").await?;
    let entries: Vec<SlowLogEntry> = serde_json::from_str(&slow)?;
    let durations_us = entries
        .iter()
        .filter(|entry| entry.command[0].to_uppercase().starts_with("EVAL"))
        .map(|entry| entry.duration_us);
    let longest = durations_us.clone().fold(0.0, f64::max);
    let over = durations_us.filter(|us| *us > SCRIPT_MAX_US).count();
    println!(
        "{} orders closed in {:.0?}; {over} scripts took over 2 ms",
        testbed.orders,
        started.elapsed()
    );
    Ok(vec![
        Row::at_most(
            "longest script of the gate / 2 ms",
            vec![longest / SCRIPT_MAX_US],
            1.0,
        ),
        Row::at_most(
            "memory of the service, second half of them / first half",
            vec![memory[1] as f64 / memory[0] as f64],
            1.1,
        ),
    ])
}

/// Adds activities that stand in for earlier sales.
async fn insert_activities(testbed: &Testbed, count: u32) -> Outcome<()> {
    let sql = format!(
        "INSERT INTO activity (id, state, strategy, opens_at, closes_at, terms)
           SELECT gen_random_uuid(), 'OPEN', 'db-for-update', 1, 9000000000000, '{{}}'
           FROM generate_series(1, {count});
         INSERT INTO activity_sku (activity_id, sku, total, available, sells_until)
           SELECT id, 'tea', 1, 1, closes_at FROM activity WHERE terms = '{{}}';
         ANALYZE"
    );
    testbed.query_i64(&sql).await.map(drop)
}

/// Adds unpaid orders under the placeholder activity `filled`.
async fn insert_orders(testbed: &Testbed, count: u32) -> Outcome<()> {
    let sql = format!(
        r#"INSERT INTO orders
             (id, activity_id, user_id, live_key, state, cart, created_at, pay_deadline, due_at)
             SELECT gen_random_uuid(), 'filled', 'user' || n, 'user' || n, 'PENDING_PAYMENT',
               '[{{"sku":"tea","quantity":1}}]', 1, 9000000000000, 9000000000000
             FROM generate_series(1, {count}) n;
           ANALYZE"#
    );
    testbed.query_i64(&sql).await.map(drop)
}
