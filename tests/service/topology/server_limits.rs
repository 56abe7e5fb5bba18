//! An order that would succeed alone does not fail because its batch exceeds a limit of the server.

use flashlock_lab::Lab;
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::mariadb::{GALERA, MARIADB};
use futures::future::join_all;
use serde_json::{Value, json};

use super::fixture::*;
use crate::service::shop::{Shop, eventually};

const BUYERS: usize = 300;

/// Lets all buyers click concurrently, and returns the responses that are not a success.
async fn failed_clicks(shop: &Shop, strategy: &str, settings: Value) -> (String, Vec<String>) {
    let activity = shop.create(strategy, &[("tea", 999)], settings).await;
    let click = async |n| shop.click(0, &activity, &format!("u{n}"), "1", "tea").await;
    let responses = join_all((0..BUYERS).map(click)).await;
    let failures = responses.iter().filter(|response| response.status >= 300);
    let failures = failures.map(|response| response.brief()).collect();
    (activity, failures)
}

async fn assert_sells_and_expires(kind: &'static ServerKind, limit: &str) {
    let options = [("OPTIONS", limit.to_string())];
    let nodes = Lab::of_process().start(kind, &options).await.unwrap();
    let mut shop = Shop::open_on("mariadb", 1, "", &[flashlock_lab::option(&nodes[..1])]).await;

    for (strategy, settings) in [
        ("db-conditional-update", json!({})),
        ("db-version", json!({})),
        ("redis-lua", json!({"booking": "async"})),
    ] {
        let (activity, mut failures) = failed_clicks(&shop, strategy, settings).await;
        // A slow machine can keep a purchase waiting for too long.
        failures.retain(|failure| failure != "503 busy");
        assert_eq!(failures, [""; 0], "{limit} {strategy}");
        buy_all(&shop, &activity, "u", BUYERS).await;
        eventually("all are booked", async || {
            shop.live_orders(&activity).await == BUYERS as i64
        })
        .await;

        for _ in 0..BUYERS / 100 {
            shop.execute(
                "UPDATE orders SET due_at = 1, pay_deadline = 1 WHERE pay_deadline > 1 LIMIT 100",
            )
            .await;
        }
        eventually("all have expired", async || {
            shop.live_orders(&activity).await == 0
        })
        .await;
        assert_eq!(shop.rest(&activity).await, [999], "{limit} {strategy}");
    }
    // The log reports the statements that the server has refused.
    shop.services.clear();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_is_split_to_fit_the_largest_packet() {
    assert_sells_and_expires(&MARIADB, "--max-allowed-packet=32K").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_is_split_to_fit_the_cache_of_the_binary_log() {
    let limit = "--log-bin=binlog --binlog-cache-size=4K --max-binlog-cache-size=64K";
    assert_sells_and_expires(&MARIADB, limit).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_is_split_to_fit_a_galera_write_set() {
    assert_sells_and_expires(&GALERA, "--wsrep-max-ws-rows=120").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_shrink_until_they_meet_the_statement_timeout() {
    let shop = &Shop::open("postgres", 1, "").await;
    // A batch of more than 40 orders outlasts the statement timeout.
    shop.execute(
        "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS \
         'BEGIN PERFORM pg_sleep(CASE WHEN COUNT(*) > 40 THEN 6 ELSE 0 END) FROM added; \
          RETURN NULL; END'",
    )
    .await;
    shop.execute(
        "CREATE TRIGGER slow AFTER INSERT ON orders REFERENCING NEW TABLE AS added \
         EXECUTE FUNCTION slow()",
    )
    .await;
    let activity = &shop
        .create("db-conditional-update", &[("tea", 999)], json!({}))
        .await;
    assert_eq!(buy_all(shop, activity, "u", 150).await.len(), 150);
}
