//! What an order costs when there is much more of everything, beside what the raw insert costs there.

use std::time::{Duration, Instant};

use flashlock::activity::Activity;
use flashlock::store::Store;
use serde_json::{Value, json};
use sqlx::Connection;

use super::book::{engine_rate, raw_rate};
use super::{Bed, Outcome, Row};

/// Microseconds that a script of the gate may keep Redis busy.
const SCRIPT_MAX_US: f64 = 2000.0;
const CLOSED_WAIT: Duration = Duration::from_secs(600);

pub async fn grow(bed: &Bed) -> Outcome<Vec<Row>> {
    let skus = |count: u32| {
        let sku = |n| json!({"sku": format!("tea{n}"), "stock": 100_000_000});
        json!({"skus": (0..count).map(sku).collect::<Vec<Value>>()})
    };
    let (few, many) = (
        bed.open_store(skus(1)).await?,
        bed.open_store(skus(100)).await?,
    );
    let small = rates(bed, &few).await?;
    let mut rows = vec![Row::at_most(
        "cost of an order with 100 SKUs / with 1",
        grown(&small, &rates(bed, &many).await?),
        1.1,
    )];

    bed.fill("activity", 10_000).await?;
    rows.push(Row::at_most(
        "… with 10,000 activities / with a few",
        grown(&small, &rates(bed, &few).await?),
        1.1,
    ));
    bed.fill("orders", bed.orders).await?;
    let name = format!("… with {} orders / with a few", bed.orders);
    rows.push(Row::at_most(
        name,
        grown(&small, &rates(bed, &few).await?),
        1.1,
    ));
    rows.extend(close(bed).await?);
    Ok(rows)
}

/// Raw inserts a second over ours, round by round: what ours costs in units of the server's own cost.
async fn rates(bed: &Bed, (store, activity): &(Store, Activity)) -> Outcome<Vec<f64>> {
    let mut raw = sqlx::PgConnection::connect(&bed.postgres[0].url()).await?;
    let mut costs = Vec::new();
    for _ in 0..bed.rounds {
        let ours = engine_rate(store, activity).await?;
        costs.push(raw_rate(&mut raw, activity).await? / ours);
    }
    Ok(costs)
}

fn grown(small: &[f64], large: &[f64]) -> Vec<f64> {
    large
        .iter()
        .zip(small)
        .map(|(large, small)| large / small)
        .collect()
}

/// All those orders expire at once: how long Redis is busy with one script, and how the service's memory grows.
async fn close(bed: &Bed) -> Outcome<Vec<Row>> {
    let activity = bed
        .create(json!({"strategy": "redis-lua", "skus": [{"sku": "tea", "stock": 100_000_000}]}))
        .await?;
    let mine = format!(
        "UPDATE orders SET activity_id = '{activity}', due_at = 1 WHERE activity_id = 'filled'"
    );
    bed.number(&format!(
        "{mine}; UPDATE activity_sku SET available = available - {} WHERE activity_id = '{activity}'",
        bed.orders
    ))
    .await?;
    let redis = &bed.redis[0];
    redis
        .sh("redis-cli -h $IP config set slowlog-log-slower-than 500 slowlog-max-len 100000 && redis-cli -h $IP slowlog reset")
        .await?;
    // The log counts the time in which the kernel runs others on Redis's core: a script is not what takes it.
    redis
        .sh("chrt --fifo --pid 1 $(redis-cli -h $IP info server | grep -oP 'process_id:\\K[0-9]+')")
        .await?;
    let begun = Instant::now();
    let left = format!(
        "SELECT COUNT(*) FROM orders WHERE activity_id = '{activity}' AND due_at IS NOT NULL"
    );
    // The most of the first half, and of the second.
    let mut memory = [0; 2];
    loop {
        let left = bed.number(&left).await?;
        if left == 0 {
            break;
        }
        let half = &mut memory[usize::from(left < i64::from(bed.orders / 2))];
        *half = bed.memory_kib()?.max(*half);
        if begun.elapsed() > CLOSED_WAIT {
            return Err("the expired orders are not closed".into());
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    let slow = redis.sh("redis-cli -h $IP --json slowlog get -1").await?;
    let slow: Vec<(i64, i64, f64, Vec<String>, String, String)> = serde_json::from_str(&slow)?;
    let scripts = slow
        .iter()
        .filter(|entry| entry.3[0].to_uppercase().starts_with("EVAL"));
    let (longest, over) = scripts.fold((0.0, 0), |(longest, over), entry| {
        (
            entry.2.max(longest),
            over + usize::from(entry.2 > SCRIPT_MAX_US),
        )
    });
    println!(
        "{} orders closed in {:.0?}; {over} scripts took over 2 ms",
        bed.orders,
        begun.elapsed()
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

impl Bed {
    fn memory_kib(&self) -> Outcome<u64> {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", self.service.process.id()))?;
        let resident = status
            .lines()
            .find_map(|line| line.strip_prefix("VmRSS:")?.split_whitespace().next());
        Ok(resident.ok_or("the service has ended")?.parse()?)
    }

    /// Rows of earlier sales.
    async fn fill(&self, table: &str, rows: u32) -> Outcome<()> {
        let insert = match table {
            "activity" => format!(
                "INSERT INTO activity (id, state, strategy, opens_at, closes_at, terms)
                   SELECT gen_random_uuid(), 'OPEN', 'db-for-update', 1, 9000000000000, '{{}}' FROM generate_series(1, {rows});
                 INSERT INTO activity_sku (activity_id, sku, total, available, sells_until)
                   SELECT id, 'tea', 1, 1, closes_at FROM activity WHERE terms = '{{}}'"
            ),
            _ => format!(
                "INSERT INTO orders (id, activity_id, user_id, live_key, state, cart, created_at, pay_deadline, due_at)
                   SELECT gen_random_uuid(), 'filled', 'user' || n, 'user' || n, 'PENDING_PAYMENT',
                   '[{{\"sku\":\"tea\",\"quantity\":1}}]', 1, 9000000000000, 9000000000000 FROM generate_series(1, {rows}) n"
            ),
        };
        self.number(&format!("{insert}; ANALYZE; SELECT 0::bigint"))
            .await
            .map(drop)
    }
}
