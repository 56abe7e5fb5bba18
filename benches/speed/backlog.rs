//! Fills the queue of an async activity to its default bound, and measures the memory that it uses.

use std::time::Instant;

use serde_json::json;

use super::load::Load;
use super::sale::{Sale, Setup};
use super::testbed::memory_kib;
use super::{Outcome, Row};

const BACKLOG_MAX: u64 = 1_000_000;
/// The number of purchases that are sent once the backlog is full.
const EXCESS: u64 = 1000;
/// How often the purchases that were refused below the bound are sent again.
const FILLS_MAX: usize = 5;

pub async fn backlog() -> Outcome<Vec<Row>> {
    let setup = Setup {
        terms: json!({"strategy": "redis-lua", "booking": "async"}),
        ..Setup::default()
    };
    let mut sale = Sale::open(setup).await?;
    let empty_bytes = redis_bytes(&sale).await?;

    // The consumers and jobs keep running, but cannot book while the stock row is locked.
    let lock = sqlx::raw_sql("BEGIN; SELECT 1 FROM activity_sku FOR UPDATE");
    lock.execute(&mut sale.database).await?;
    let mut accepted = 0;
    let mut refused_early = 0;
    for _ in 0..FILLS_MAX {
        let tally = sale.buy(Load::of(BACKLOG_MAX - accepted)).await?;
        accepted += tally.count(202);
        refused_early += tally.count(503);
    }
    let entry_bytes = (redis_bytes(&sale).await? - empty_bytes) / accepted as f64;
    println!("  {accepted} accepted, with {entry_bytes:.0} bytes of Redis memory each");

    let mut refused_late = 0;
    let http = flashlock_platform::http::http_client().no_proxy().build()?;
    let url = format!(
        "{}/v1/activities/{}/orders",
        sale.service.url(),
        sale.activity
    );
    for user in 0..EXCESS {
        let body = json!({"user_id": user.to_string(), "lines": [{"sku": "tea0", "quantity": 1}]});
        let response = http
            .post(&url)
            .header("idempotency-key", "k")
            .json(&body)
            .send()
            .await?;
        if response.status() == 503 && response.headers().contains_key("retry-after") {
            refused_late += 1;
        }
    }

    sqlx::raw_sql("ROLLBACK")
        .execute(&mut sale.database)
        .await?;
    let started = Instant::now();
    let booked = sale.wait_until_booked(accepted).await?;
    println!("  {booked} booked in {:.0?}", started.elapsed());
    let peak_mb = memory_kib(&sale.service, "VmHWM")? as f64 * 1024.0 / 1e6;

    Ok(vec![
        Row::at_most("backlog: peak service memory in MB", vec![peak_mb], 150.0),
        Row::at_most(
            "backlog: 503 responses below the bound",
            vec![refused_early as f64],
            0.0,
        ),
        Row::at_least(
            "backlog: 503 with Retry-After / purchases past the bound",
            vec![f64::from(refused_late) / EXCESS as f64],
            1.0,
        ),
        Row::at_most(
            "backlog: accepted but not booked",
            vec![accepted.saturating_sub(booked) as f64],
            0.0,
        ),
    ])
}

async fn redis_bytes(sale: &Sale) -> Outcome<f64> {
    let info: redis::InfoDict = sale.query_redis(redis::cmd("INFO").arg("memory")).await?;
    Ok(info
        .get("used_memory")
        .ok_or("Redis reports no used_memory")?)
}
