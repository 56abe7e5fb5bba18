//! The results of a sale agree with what its clients have seen.

mod k6;
mod speed;
mod storage;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::shop::{Answer, Shop, WAIT_MAX, eventually, everywhere, final_answer, text};

/// The number of responses by their status and outcome, such as `409 sold-out`.
type Counts = BTreeMap<String, u64>;

pub async fn results(shop: &Shop, service: usize, activity: &str) -> Value {
    let path = format!("/v1/activities/{activity}/results");
    let response = final_answer(async |_| shop.get(service, &path).await).await;
    assert_eq!(response.status, 200, "{response:?}");
    response.body
}

/// Returns the first results of service 0 that have at least `purchases`.
pub async fn results_with(shop: &Shop, activity: &str, purchases: usize) -> Value {
    let started = Instant::now();
    loop {
        let results = results(shop, 0, activity).await;
        if recorded_counts(&results).values().sum::<u64>() >= purchases as u64 {
            return results;
        }
        assert!(started.elapsed() < WAIT_MAX, "not {purchases}: {results}");
        sleep(Duration::from_millis(100)).await;
    }
}

fn recorded_counts(results: &Value) -> Counts {
    let outcomes = results["purchases"].as_array().into_iter().flatten();
    outcomes
        .filter(|outcome| outcome["count"] != 0)
        .map(|outcome| {
            let name = format!("{} {}", outcome["status"], text(&outcome["outcome"]));
            (name, outcome["count"].as_u64().unwrap())
        })
        .collect()
}

fn received_counts<'a>(responses: impl IntoIterator<Item = &'a Answer>) -> Counts {
    let mut counts = Counts::new();
    for response in responses {
        let name = match response.status {
            200 => "200 replayed".to_string(),
            201 => "201 booked".to_string(),
            202 => "202 accepted".to_string(),
            _ => response.brief(),
        };
        *counts.entry(name).or_default() += 1;
    }
    counts
}

/// Sends one purchase for each of `users`, concurrently, and to the services in turn.
async fn rush(shop: &Shop, activity: &str, users: std::ops::Range<usize>) -> Vec<Answer> {
    let buy = async |user| {
        shop.click(user, activity, &format!("u{user}"), "1", "tea")
            .await
    };
    join_all(users.map(buy)).await
}

fn timeline_sum(results: &Value, field: &str) -> u64 {
    let steps = results["speed"]["timeline"].as_array().unwrap();
    steps.iter().map(|step| step[field].as_u64().unwrap()).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn two_processes_count_every_response_with_every_strategy() {
    everywhere(async |shop, strategy, case| {
        let activity = &shop.create(strategy, &[("tea", 10)], json!({})).await;
        let mut responses = rush(shop, activity, 0..30).await;
        responses.extend(rush(shop, activity, 0..15).await);
        responses.push(shop.click(1, activity, "ann", "1", "cup").await);
        shop.set(0, activity, "close").await;
        responses.extend(rush(shop, activity, 30..32).await);

        let results = results_with(shop, activity, responses.len()).await;
        let case = format!("{case}: {results}");
        assert_eq!(
            recorded_counts(&results),
            received_counts(&responses),
            "{case}"
        );
        assert_eq!(results["record"], "full", "{case}");
        assert_eq!(results["processes"], 2, "{case}");

        let count = |is_counted: fn(u16) -> bool| {
            responses.iter().filter(|it| is_counted(it.status)).count() as u64
        };
        let refusals = count(|status| status >= 400);
        assert_eq!(results["latency_ms"]["losers"]["count"], refusals, "{case}");
        assert_eq!(timeline_sum(&results, "refusals"), refusals, "{case}");
        let winners = &results["latency_ms"]["winners"];
        assert_eq!(winners["count"], count(|status| status == 201), "{case}");

        let contention = &results["contention"];
        let has_guard = results["activity"].get("guard").is_some();
        let has_lock = has_guard || ["db-for-update", "db-advisory"].contains(&strategy);
        for (field, is_expected) in [
            ("batch_size", true),
            ("lock_wait_ms", has_lock),
            ("lock_hold_ms", has_lock),
            ("rejected_writes", has_guard),
        ] {
            assert_eq!(
                contention.get(field).is_some(),
                is_expected,
                "{field} of {case}"
            );
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn limited_paused_and_queued_purchases_are_counted() {
    let shop = &Shop::open("postgres", 2, "").await;
    let limit = json!({"per_user": {"rate_per_s": 0.01, "burst": 2}});
    let settings = json!({"booking": "async", "rate_limits": limit});
    let activity = &shop.create("redis-lua", &[("tea", 5)], settings).await;
    let mut responses = rush(shop, activity, 0..8).await;
    for key in ["1", "2", "3"] {
        responses.push(shop.click(1, activity, "ann", key, "tea").await);
    }
    shop.rest(activity).await;
    shop.set(0, activity, "pause").await;
    responses.extend(rush(shop, activity, 8..10).await);

    let counts = received_counts(&responses);
    assert!(counts.contains_key("202 accepted") && counts.contains_key("429 limited"));
    let results = results_with(shop, activity, responses.len()).await;
    assert_eq!(recorded_counts(&results), counts);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_double_click_on_a_queued_order_has_one_winner() {
    let shop = &Shop::open("postgres", 2, "--without-jobs").await;
    let settings = json!({"booking": "async"});
    let activity = &shop.create("redis-lua", &[("tea", 10)], settings).await;
    let responses = join_all([0..10, 0..10].map(|users| rush(shop, activity, users))).await;
    assert!(responses.concat().iter().all(|it| it.status == 202));

    let results = results_with(shop, activity, 20).await;
    let counts = ["202 accepted", "202 accepted-again"].map(|name| (name.to_string(), 10));
    assert_eq!(recorded_counts(&results), counts.into());
    assert_eq!(results["latency_ms"]["winners"]["count"], 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn callers_who_leave_during_a_stall_are_neither_refused_nor_served() {
    let shop = &Shop::open("postgres", 1, "").await;
    let settings = json!({"batch_max": 1});
    let activity = &shop.create("db-for-update", &[("tea", 99)], settings).await;
    let lock = shop.lock_stock(activity).await;
    let left =
        tokio::time::timeout(Duration::from_millis(1_500), rush(shop, activity, 0..48)).await;
    assert!(left.is_err());
    // Those who had not reached the head are counted as soon as they have left.
    results_with(shop, activity, 1).await;
    drop(lock);

    let results = results_with(shop, activity, 48).await;
    assert_eq!(
        recorded_counts(&results),
        [("499 abandoned".to_string(), 48)].into()
    );
    assert_eq!(results["latency_ms"], json!({}));
    assert_eq!(results["record"], "full");
    let busy = ["slow-database", "lock-wait", "queue-wait"]
        .map(|cause| format!(r#""busy",cause="{cause}""#));
    let expected = busy.iter().map(|outcome| (outcome.as_str(), 0.0));
    for (outcome, count) in expected.chain([(r#""abandoned""#, 48.0)]) {
        let series =
            format!(r#"flashlock_purchases_total{{strategy="db-for-update",outcome={outcome}}}"#);
        assert_eq!(shop.metric(0, &series).await, count);
    }
}

/// A rate needs a sample from before the sale.
#[tokio::test(flavor = "multi_thread")]
async fn the_series_of_a_first_sale_exist_before_it() {
    let shop = &Shop::open("postgres", 1, "").await;
    let series = async || {
        let metrics = shop.services[0]
            .sh("curl -fs http://$IP:8080/metrics")
            .await
            .unwrap();
        let names = metrics
            .lines()
            .filter_map(|line| Some(line.rsplit_once(' ')?.0));
        let of_sale = [
            "purchase",
            "lock_",
            "orders_closed",
            "/orders\"",
            "\"booking\",le",
        ];
        let names = names.filter(|name| name.starts_with("flashlock_"));
        let names = names.filter(|name| of_sale.iter().any(|part| name[10..].contains(part)));
        BTreeSet::from_iter(names.map(String::from))
    };
    let before = series().await;
    for strategy in ["redis-set-nx", "redis-lua", "db-for-update"] {
        let activity = &shop.create(strategy, &[("tea", 3)], json!({})).await;
        let order = shop.buy(0, activity, "ann", "1", "tea").await.id();
        shop.cancel(0, &order, "ann").await;
        rush(shop, activity, 0..5).await;
        rush(shop, activity, 0..5).await;
    }
    assert!(!before.is_empty());
    assert_eq!(Vec::from_iter(series().await.difference(&before)), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn purchases_beyond_the_limit_of_concurrent_requests_are_counted() {
    let directory = tempfile::tempdir().unwrap();
    let program = directory.path().join("flashlock");
    let binary = env!("CARGO_BIN_EXE_flashlock");
    let script = format!("#!/bin/sh\nulimit -n 256\nexec '{binary}' \"$@\"\n");
    fs::write(&program, script).unwrap();
    fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();
    let mut shop = Shop::open("postgres", 0, "").await;
    shop.start_service(&[("FLASHLOCK_BIN", program.display().to_string())])
        .await;

    let activity = &shop
        .create("db-for-update", &[("tea", 500)], json!({}))
        .await;
    let lock = shop.lock_stock(activity).await;
    let responses = rush(&shop, activity, 0..160).await;
    drop(lock);

    let is_shed = |it: &Answer| text(&it.body["detail"]).contains("too many concurrent");
    assert!(responses.iter().any(is_shed), "{responses:?}");
    let results = results_with(&shop, activity, responses.len()).await;
    assert_eq!(recorded_counts(&results), received_counts(&responses));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_purchase_in_one_process_is_the_maximum_and_not_the_median() {
    const DELAY: Duration = Duration::from_millis(1_500);

    let shop = &Shop::open("postgres", 2, "").await;
    let activity = &shop
        .create("db-for-update", &[("tea", 99)], json!({}))
        .await;
    let timed_purchase = async |service, user: &str| {
        let started = Instant::now();
        let response = shop.click(service, activity, user, "1", "tea").await;
        assert_eq!(response.status, 201, "{response:?}");
        started.elapsed().as_secs_f64() * 1_000.0
    };
    let mut client_ms = Vec::new();
    for user in 0..20 {
        client_ms.push(timed_purchase(0, &user.to_string()).await);
    }
    let lock = shop.lock_stock(activity).await;
    let release_later = async {
        eventually("the purchase waits", async || {
            let waiting = "SELECT COUNT(*) FROM pg_stat_activity \
                WHERE datname = current_database() AND wait_event_type = 'Lock'";
            shop.number(waiting).await > 0
        })
        .await;
        sleep(DELAY).await;
        lock.rollback().await.unwrap();
    };
    client_ms.push(tokio::join!(timed_purchase(1, "slow"), release_later).0);
    client_ms.sort_by(f64::total_cmp);

    let results = results_with(shop, activity, 21).await;
    let number = |pointer: &str| results.pointer(pointer).unwrap().as_f64().unwrap();
    let slowest = DELAY.as_millis() as f64..=client_ms[20];
    assert!(
        number("/latency_ms/winners/p50") <= client_ms[10] * 1.01,
        "{results}"
    );
    for pointer in [
        "/latency_ms/winners/p99",
        "/latency_ms/winners/max",
        "/contention/lock_wait_ms/max",
    ] {
        assert!(slowest.contains(&number(pointer)), "{pointer}: {results}");
    }
    assert!(results["latency_ms"].get("losers").is_none(), "{results}");
}

/// The test changes the stock row after the purchase has read it, and before it can write.
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_race_is_a_conflict_and_a_fenced_write_is_a_rejection() {
    let shop = &Shop::open("postgres", 1, "").await;
    for (strategy, change, expected) in [
        ("db-version", "version = version + 1", json!([1, null])),
        ("redis-set-nx", "fence = fence + 1", json!([0, 1])),
    ] {
        let activity = &shop.create(strategy, &[("tea", 5)], json!({})).await;
        let mut blocker = shop.pool.begin().await.unwrap();
        let execute = |sql: String| sqlx::raw_sql(sqlx::AssertSqlSafe(sql));
        // The purchase reads the stock before it inserts its order, and `db-version` again after that.
        let block = match strategy {
            "db-version" => {
                format!("SELECT 1 FROM activity_sku WHERE activity_id = '{activity}' FOR UPDATE")
            }
            _ => "LOCK TABLE outbox IN SHARE MODE".to_string(),
        };
        execute(block).execute(&mut *blocker).await.unwrap();
        let interfere = async {
            eventually("the purchase waits", async || {
                let waiting = "SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database() \
                    AND wait_event_type = 'Lock' AND query LIKE '%write_stock%'";
                shop.number(waiting).await > 0
            })
            .await;
            let update =
                format!("UPDATE activity_sku SET {change} WHERE activity_id = '{activity}'");
            execute(update).execute(&mut *blocker).await.unwrap();
            blocker.commit().await.unwrap();
        };
        let (response, ()) = tokio::join!(shop.click(0, activity, "ann", "1", "tea"), interfere);
        assert_eq!(response.status, 201, "{response:?}");

        let contention = &results_with(shop, activity, 1).await["contention"];
        let counts = json!([contention["conflicts"], contention["rejected_writes"]]);
        assert_eq!(counts, expected, "{strategy}");
    }
}
