//! Checks the results of two processes against k6, a load generator that we did not write.
//!
//! k6 also measures the time for which it or a service waits for a core, which the service cannot see.
//! The load is therefore light, and a distant Redis makes the purchases slow enough to compare.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};

use flashlock_lab::Lab;
use flashlock_lab::distance::Distance;
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::REDIS;
use serde_json::{Value, json};
use tokio::process::Command;

use super::results_with;
use crate::service::java_shop::Database;
use crate::service::shop::{DATABASES, Shop, text};

/// How much longer a purchase may take for the client, which also waits for its own threads and sockets.
const GAP_MAX_MS: f64 = 5.0;
const REDIS_ROUND_TRIP_MS: f64 = 20.0;

/// One purchase, as k6 saw it.
struct Sample {
    status: u64,
    duration_ms: f64,
}

async fn run_k6(shop: &Shop, activity: &str) -> Vec<Sample> {
    let samples = tempfile::NamedTempFile::new().unwrap();
    let targets = Vec::from_iter(shop.services.iter().map(|service| service.url()));
    let output = Command::new("k6")
        .args([
            "run",
            "--no-usage-report",
            "--no-thresholds",
            "--quiet",
            "--address=",
        ])
        .arg(format!("--out=json={}", samples.path().display()))
        .arg("examples/k6/sale.js")
        .envs([("RATE", "50"), ("SECONDS", "10"), ("ACTIVITY", activity)])
        .env("TARGET", targets.join(","))
        .output()
        .await
        .expect("k6 is in PATH");
    assert!(output.status.success(), "{output:?}");

    BufReader::new(samples)
        .lines()
        .map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap())
        .filter(|it| it["metric"] == "http_req_duration" && it["data"]["tags"]["name"] == "buy")
        .map(|it| Sample {
            status: text(&it["data"]["tags"]["status"]).parse().unwrap(),
            duration_ms: it["data"]["value"].as_f64().unwrap(),
        })
        .collect()
}

async fn assert_agrees_with_k6(shop: &Shop, database: &str) {
    let limit = json!({"rate_limits": {"per_sku": {"rate_per_s": 15, "burst": 5}}});
    let activity = &shop.create("redis-set-nx", &[("tea", 200)], limit).await;
    let samples = run_k6(shop, activity).await;
    let results = results_with(shop, activity, samples.len()).await;

    let mut sent = BTreeMap::<u64, u64>::new();
    for sample in &samples {
        *sent.entry(sample.status).or_default() += 1;
    }
    let mut recorded = BTreeMap::<u64, u64>::new();
    for outcome in results["purchases"].as_array().unwrap() {
        let status = outcome["status"].as_u64().unwrap();
        *recorded.entry(status).or_default() += outcome["count"].as_u64().unwrap();
    }
    recorded.retain(|_, count| *count > 0);
    println!("{database}: {sent:?}");
    assert_eq!(recorded, sent, "{database}");
    assert!(
        [201, 409, 429]
            .iter()
            .all(|status| sent.contains_key(status))
    );
    assert_eq!(results["processes"], 2, "{database}");
    let winners_ms = results["latency_ms"]["winners"]["p50"].as_f64().unwrap();
    assert!(winners_ms > REDIS_ROUND_TRIP_MS, "{database}: {winners_ms}");

    for (group, statuses) in [("winners", 201..203), ("losers", 400..600)] {
        let of_group = samples.iter().filter(|it| statuses.contains(&it.status));
        let mut client_ms = Vec::from_iter(of_group.map(|sample| sample.duration_ms));
        client_ms.sort_by(f64::total_cmp);
        let percentile = |percent: usize| client_ms[(client_ms.len() * percent).div_ceil(100) - 1];
        // One stall of k6 can raise its slowest samples, so the tail's lower bound is its p95.
        for (name, lower, upper) in [("p50", 50, 50), ("p99", 95, 99), ("max", 95, 100)] {
            let client = percentile(upper);
            let service = results["latency_ms"][group][name].as_f64().unwrap();
            let case = format!("{database} {group} {name}: {service} ms, and {client} ms for k6");
            println!("{case}");
            assert!(service <= client * 1.01, "{case}");
            assert!(percentile(lower) - service < GAP_MAX_MS, "{case}");
        }
    }
}

mod alone {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs k6 and MySQL"]
    async fn the_counts_equal_those_of_k6_and_the_percentiles_fit() {
        let lab = Lab::of_process();
        let redis = lab.start(&REDIS, &[]).await.unwrap();
        let proxy = lab.address().unwrap();
        let distance = Distance::default();
        distance.set_round_trip(REDIS_ROUND_TRIP_MS);
        distance.lead(proxy, redis[0].ip, REDIS.port).unwrap();
        let mut servers = vec![(REDIS.option, format!("redis://{proxy}"))];

        for database in DATABASES {
            let shop = Shop::open_on(database, 2, "", &servers).await;
            assert_agrees_with_k6(&shop, database).await;
        }
        let mysql = Database::start(&MYSQL).await;
        servers.push((POSTGRES.option, mysql.url.clone()));
        let shop = Shop::open_on("", 2, "", &servers).await;
        assert_agrees_with_k6(&shop, "mysql").await;
    }
}
