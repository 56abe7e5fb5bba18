//! The record of a sale survives its processes, counts nothing twice, and never hinders a purchase.

use std::time::Duration;

use flashlock_lab::server::postgres::POSTGRES;
use futures::future::join_all;
use serde_json::json;
use sqlx::{Any, AssertSqlSafe, Transaction};
use tokio::time::sleep;

use super::{received_counts, recorded_counts, results, results_with, rush};
use crate::service::java_shop::Database;
use crate::service::link::{Break, Link};
use crate::service::retention::{close_and_purge, wait_for_deletion};
use crate::service::shop::{DATABASES, Shop, eventually};

const STRATEGY: &str = "db-conditional-update";

async fn writes(shop: &Shop, activity: &str) -> i64 {
    shop.number(&format!(
        "SELECT version FROM activity_result WHERE activity_id = '{activity}'"
    ))
    .await
}

/// Waits until every process has made its last write.
async fn wait_until_idle(shop: &Shop) {
    let active = "SELECT COUNT(*) FROM activity_result WHERE record LIKE '%active_at%'";
    eventually("the sale is idle", async || shop.number(active).await == 0).await;
}

async fn lock_records(shop: &Shop) -> Transaction<'static, Any> {
    let mut tx = shop.pool.begin().await.unwrap();
    sqlx::query(AssertSqlSafe("SELECT 1 FROM activity_result FOR UPDATE"))
        .fetch_all(&mut *tx)
        .await
        .unwrap();
    tx
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_loses_nothing_and_a_kill_keeps_what_was_stored() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "--without-jobs").await;
        let activity = &shop.create(STRATEGY, &[("tea", 10)], json!({})).await;
        let service = &shop.services[0];

        let mut responses = rush(shop, activity, 0..15).await;
        service.process.stop().await;
        service.restart().await.unwrap();

        let writes_before = writes(shop, activity).await;
        responses.extend(rush(shop, activity, 15..16).await);
        eventually("the job stores the purchase", async || {
            writes(shop, activity).await > writes_before
        })
        .await;
        service.process.kill();
        service.restart().await.unwrap();

        let results = results(shop, 0, activity).await;
        assert_eq!(
            recorded_counts(&results),
            received_counts(&responses),
            "{database}"
        );
        assert_eq!(results["processes"], 2, "{database}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_without_purchases_has_zeros_and_costs_no_writes() {
    let shop = &Shop::open("postgres", 2, "").await;
    let activity = &shop.create("redis-set-nx", &[("tea", 5)], json!({})).await;
    let empty = results(shop, 1, activity).await;
    assert_eq!(
        [&empty["record"], &empty["processes"]],
        [&json!("full"), &json!(0)]
    );
    assert_eq!(
        empty["purchases"][0],
        json!({"outcome": "booked", "status": 201, "count": 0})
    );
    assert_eq!(empty["latency_ms"], json!({}));

    let order = shop.click(0, activity, "ann", "1", "tea").await.id();
    results_with(shop, activity, 1).await;
    wait_until_idle(shop).await;
    let writes_before = writes(shop, activity).await;
    assert_eq!(shop.cancel(1, &order, "ann").await, "200 CLOSED");
    // No condition can show that nothing will be written, so this outlasts two steps of the job.
    sleep(Duration::from_millis(2_500)).await;
    assert_eq!(results(shop, 1, activity).await["processes"], 1);
    assert_eq!(writes(shop, activity).await, writes_before);
}

#[tokio::test(flavor = "multi_thread")]
async fn purchases_succeed_while_the_record_cannot_be_written() {
    for database in ["postgres", "mariadb"] {
        let shop = &Shop::open(database, 2, "").await;
        let activity = &shop.create(STRATEGY, &[("tea", 100)], json!({})).await;
        let lock = lock_records(shop).await;
        let mut responses = rush(shop, activity, 0..10).await;
        eventually("a write has failed", async || {
            let log = shop.services[1].log();
            log.lines()
                .any(|line| line.contains("a job failed") && line.contains("results"))
        })
        .await;
        responses.extend(rush(shop, activity, 10..20).await);
        assert!(responses.iter().all(|it| it.status == 201), "{responses:?}");

        drop(lock);
        let results = results_with(shop, activity, 20).await;
        assert_eq!(recorded_counts(&results), received_counts(&responses));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_whose_reply_is_lost_counts_once() {
    let database = Database::start(&POSTGRES).await;
    let link = Link::to(&database.node).await;
    let direct = (POSTGRES.option, database.url.clone());
    let mut shop = Shop::open_on("postgres", 0, "", std::slice::from_ref(&direct)).await;
    shop.start_service(&[link.option(&database.node, direct)])
        .await;
    let activity = &shop.create(STRATEGY, &[("tea", 100)], json!({})).await;

    let lock = lock_records(&shop).await;
    let mut responses = rush(&shop, activity, 0..1).await;
    eventually("the write waits", async || {
        shop.number("SELECT COUNT(*) FROM pg_locks WHERE NOT granted")
            .await
            > 0
    })
    .await;
    link.fail(Break::Silence);
    lock.rollback().await.unwrap();
    eventually("the write commits", async || {
        writes(&shop, activity).await == 1
    })
    .await;

    results(&shop, 0, activity).await;
    responses.extend(rush(&shop, activity, 1..2).await);
    eventually("the next share is written", async || {
        writes(&shop, activity).await > 1
    })
    .await;
    let results = results_with(&shop, activity, 2).await;
    assert_eq!(recorded_counts(&results), received_counts(&responses));
}

#[tokio::test(flavor = "multi_thread")]
async fn four_processes_merge_their_shares_of_a_hundred_sales() {
    for database in DATABASES {
        let shop = &Shop::open(database, 4, "--without-jobs").await;
        let mut sales = Vec::new();
        for _ in 0..100 {
            let activity = shop.create(STRATEGY, &[("tea", 1)], json!({})).await;
            shop.set(0, &activity, "close").await;
            sales.push(activity);
        }
        let responses = join_all(sales.iter().map(|sale| rush(shop, sale, 0..4))).await;
        for (sale, responses) in sales.iter().zip(responses) {
            let results = results_with(shop, sale, 4).await;
            assert_eq!(
                recorded_counts(&results),
                received_counts(&responses),
                "{database}"
            );
            assert_eq!(results["processes"], 4, "{database}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_that_no_process_recorded_make_the_record_partial() {
    let shop = &Shop::open("postgres", 1, "").await;
    let activity = &shop.create(STRATEGY, &[("tea", 9)], json!({})).await;
    let lock = lock_records(shop).await;
    rush(shop, activity, 0..3).await;
    shop.services[0].process.kill();
    let end_writes = "SELECT COUNT(pg_terminate_backend(pid, 10000)) FROM pg_stat_activity \
        WHERE datname = current_database() AND query LIKE 'UPDATE activity_result%'";
    shop.number(end_writes).await;
    drop(lock);

    // The callers retry, and their replays account for no order.
    shop.services[0].restart().await.unwrap();
    rush(shop, activity, 0..3).await;
    let results = results(shop, 0, activity).await;
    assert_eq!(results["record"], "partial", "{results}");
    assert_eq!(results["speed"]["orders"], 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_that_stops_while_it_refuses_buyers_makes_the_record_partial() {
    let shop = &Shop::open("postgres", 2, "").await;
    let activity = &shop.create(STRATEGY, &[("tea", 1)], json!({})).await;
    shop.buy_at(0, activity, "ann", "1", "tea").await;
    let is = async |record| results(shop, 0, activity).await["record"] == record;
    let refuse = async || {
        let before = recorded_counts(&results(shop, 0, activity).await)
            .into_values()
            .sum::<u64>();
        eventually("some refusals are stored", async || {
            shop.click(1, activity, "bob", "1", "tea").await;
            recorded_counts(&results(shop, 0, activity).await)
                .into_values()
                .sum::<u64>()
                > before
        })
        .await;
        shop.click(1, activity, "bob", "1", "tea").await;
    };

    // A frozen process stores its counts later, and a killed one never.
    refuse().await;
    shop.services[1].process.pause().await;
    eventually("the record is partial", async || is("partial").await).await;
    shop.services[1].process.resume();
    eventually("the record is full", async || is("full").await).await;
    refuse().await;
    shop.services[1].process.kill();
    eventually("the record is partial", async || is("partial").await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_deletes_the_record_and_a_reused_id_starts_without_one() {
    let mut shop = Shop::open("postgres", 1, "").await;
    let activity = &shop.create(STRATEGY, &[("tea", 1)], json!({})).await;
    let order = shop.buy(0, activity, "ann", "1", "tea").await.id();
    shop.pay(0, &order, "ann", "1").await;
    results_with(&shop, activity, 1).await;
    close_and_purge(&mut shop, &[activity]).await;
    wait_for_deletion(&shop, activity).await;
    assert_eq!(shop.number("SELECT COUNT(*) FROM activity_result").await, 0);
    let path = format!("/v1/activities/{activity}/results");
    assert_eq!(shop.get(0, &path).await, "404 not-found");

    // The retention of an earlier release would have left this row.
    shop.execute(&format!(
        r#"INSERT INTO activity_result VALUES ('{activity}', 7, '{{"processes": 3}}')"#
    ))
    .await;
    shop.create(STRATEGY, &[("tea", 1)], json!({"id": activity}))
        .await;
    let results = results(&shop, 0, activity).await;
    assert_eq!([&results["processes"], &results["speed"]["orders"]], [0, 0]);
}
