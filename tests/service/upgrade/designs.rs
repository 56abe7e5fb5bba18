//! The sale of the releases since a54a5ab, with a queue backlog, buckets, deductions and a gate
//! before a lock.
//!
//! `tests/fixtures/record/designs.sh` shows how each of its orders came about.

use std::collections::BTreeMap;

use futures::future::join_all;
use futures::join;
use serde::Deserialize;
use serde_json::Value;

use super::{Sale, sell_out};
use crate::service::fixture::{
    Fixture, RELEASE_1BC9CDD, RELEASE_308C4F6, RELEASE_850AB16, RELEASE_A54A5AB,
};
use crate::service::operations::{balance, refund};
use crate::service::shop::{DATABASES, Shop};

const QUEUED: &str = "00000000-0000-7000-8000-000000000011";
const DEDUCTING: &str = "00000000-0000-7000-8000-000000000012";
const LAYERED: &str = "00000000-0000-7000-8000-000000000013";
const BUCKETS: &str = "00000000-0000-7000-8000-000000000014";

/// A Redis Stream in `DATABASE.streams.json`.
#[derive(Deserialize)]
struct Stream {
    /// Each entry's id, and its field names and values.
    entries: Vec<(String, Vec<String>)>,
    groups: Vec<ConsumerGroup>,
}

#[derive(Deserialize)]
struct ConsumerGroup {
    name: String,
    last_delivered: String,
    pending: Vec<Delivery>,
}

#[derive(Deserialize)]
struct Delivery {
    entry: String,
    consumer: String,
}

/// Restores the queues as if their consumers had been killed a minute ago.
async fn restore_streams(sale: &mut Sale) {
    let file = format!("{}.streams.json", sale.database);
    let streams: BTreeMap<String, Stream> = sale.release.json(&file);

    let mut commands = redis::pipe();
    for (key, stream) in &streams {
        for (id, fields) in &stream.entries {
            commands.cmd("XADD").arg((key, id, fields));
        }
        for group in &stream.groups {
            let name = &group.name;
            commands
                .cmd("XGROUP")
                .arg(("CREATE", key, name, &group.last_delivered));
            for Delivery { entry, consumer } in &group.pending {
                commands
                    .cmd("XCLAIM")
                    .arg((key, name, consumer, 0, entry, "IDLE", 60_000, "FORCE"));
            }
        }
    }
    commands
        .exec_async(&mut sale.redis)
        .await
        .expect("the streams are restored");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_of_a54a5ab_reads_as_before_and_finishes_with_exact_books() {
    assert_sale_continues(RELEASE_A54A5AB).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_of_850ab16_reads_as_before_and_finishes_with_exact_books() {
    assert_sale_continues(RELEASE_850AB16).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_of_1bc9cdd_reads_as_before_and_finishes_with_exact_books() {
    assert_sale_continues(RELEASE_1BC9CDD).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_of_308c4f6_has_its_results_and_finishes_with_exact_books() {
    let responses: Value = RELEASE_308C4F6.json("postgres.responses.json");
    let results = &responses[format!("/v1/activities/{LAYERED}/results")];
    assert_eq!(results["latency_ms"]["losers"]["count"], 1);
    assert_sale_continues(RELEASE_308C4F6).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_with_a_tombstone_of_1bc9cdd_stays_rejected() {
    join_all(DATABASES.map(async |database| {
        let mut sale = Sale::restore(RELEASE_1BC9CDD, database, "").await;
        restore_streams(&mut sale).await;
        sale.move_deadlines_to_today().await;
        sale.shop.start_service(&[]).await;
        let shop = &sale.shop;

        assert_eq!(shop.number("SELECT COUNT(*) FROM order_tombstone").await, 1);
        let replay = shop.buy(0, QUEUED, "refused", "k1", "tea").await;
        assert_eq!(replay, "200 REJECTED", "{database}");
        assert_eq!(shop.rest(QUEUED).await, [5], "{database}");
    }))
    .await;
}

async fn assert_sale_continues(release: Fixture) {
    join_all(DATABASES.map(async |database| {
        let mut sale = Sale::restore(release, database, "").await;
        restore_streams(&mut sale).await;

        let without_jobs = ("OPTIONS", "--without-jobs".to_string());
        sale.shop.start_service(&[without_jobs]).await;
        sale.assert_reads_as_recorded().await;
        assert_eq!(
            sale.shop.buy(0, QUEUED, "李四", "k1", "tea").await,
            "202 ACCEPTED"
        );

        sale.move_deadlines_to_today().await;
        sale.shop.start_service(&[]).await;
        let shop = &sale.shop;
        join!(
            finish_backlog(shop),
            finish_deductions(shop),
            finish_layered_sale(shop)
        );
        // SQLite does not support buckets.
        if database != "sqlite" {
            finish_buckets(shop).await;
        }

        let corrections = "SELECT COUNT(*) FROM correction WHERE kind = 'stock'";
        assert_eq!(shop.number(corrections).await, 0, "{database}");
    }))
    .await;
}

async fn finish_backlog(shop: &Shop) {
    assert_eq!(shop.rest(QUEUED).await, [5]);
    for (user, cart) in [
        ("booked", "tea"),
        ("delivered", "tea=2"),
        ("waiting", "tea"),
        ("李四", "tea"),
    ] {
        let replay = shop.buy(0, QUEUED, user, "k1", cart).await;
        assert_eq!(replay, "200 PENDING_PAYMENT", "{user}");
    }
    assert_eq!(
        shop.buy(0, QUEUED, "waiting", "k2", "tea").await,
        "409 already-purchased"
    );

    sell_out(shop, QUEUED, 5).await;
    assert_eq!(balance(shop, QUEUED).await, [0]);
}

async fn finish_deductions(shop: &Shop) {
    let order = async |user, cart| shop.buy(0, DEDUCTING, user, "k1", cart).await.id();
    let pay = async |user, cart, transaction| {
        shop.pay(0, &order(user, cart).await, user, transaction)
            .await
    };

    assert_eq!(pay("paid", "tea=2", "applied").await, "200 APPLIED");
    assert_eq!(pay("outbid", "tea=4", "sold-out").await, "200 REFUND_DUE");
    let refunded = order("refunded", "tea").await;
    assert_eq!(refund(shop, 0, &refunded, &Value::Null).await, "200 CLOSED");
    assert_eq!(balance(shop, DEDUCTING).await, [3], "a replay moved stock");

    assert_eq!(pay("unpaid", "tea=2", "first").await, "200 APPLIED");
    assert_eq!(pay("rival", "tea=2", "second").await, "200 REFUND_DUE");
    assert_eq!(balance(shop, DEDUCTING).await, [1]);

    // The release deducted these units.
    let paid = order("paid", "tea=2").await;
    assert_eq!(refund(shop, 0, &paid, &Value::Null).await, "200 CLOSED");
    assert_eq!(pay("last", "tea=3", "third").await, "200 APPLIED");
    assert_eq!(
        shop.buy(0, DEDUCTING, "late", "k1", "tea").await,
        "409 sold-out"
    );
    assert_eq!(balance(shop, DEDUCTING).await, [0]);
}

async fn finish_layered_sale(shop: &Shop) {
    assert_eq!(
        shop.buy(0, LAYERED, "pending", "k1", "tea").await,
        "200 PENDING_PAYMENT"
    );

    sell_out(shop, LAYERED, 7).await;
    assert_eq!(balance(shop, LAYERED).await, [0]);
}

async fn finish_buckets(shop: &Shop) {
    assert_eq!(
        shop.buy(0, BUCKETS, "spanning", "k1", "tea=4").await,
        "200 PAID"
    );
    let pending = shop.buy(0, BUCKETS, "pending", "k1", "tea").await;
    assert_eq!(pending, "200 PENDING_PAYMENT");
    assert_eq!(shop.cancel(0, &pending.id(), "pending").await, "200 CLOSED");

    sell_out(shop, BUCKETS, 6).await;
    assert_eq!(balance(shop, BUCKETS).await, [0]);
}
