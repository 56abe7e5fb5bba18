//! Refunds, stock removal, a new opening time, the ledger, and SKUs as shops write them.

use std::collections::BTreeMap;

use futures::future::join_all;
use futures::join;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::change::patch;
use super::shop::{Answer, DATABASES, Shop, eventually, everywhere, final_answer, text};

pub async fn refund(shop: &Shop, service: usize, order: &str, body: &Value) -> Answer {
    let path = &format!("/v1/orders/{order}/refund");
    final_answer(async |attempt| shop.post(service + attempt, path, "", body).await).await
}

pub fn units(sku: &str, units: i64) -> Value {
    json!({"sku": sku, "units": units})
}

pub async fn ledger(shop: &Shop, activity: &str, page_size: usize) -> Vec<Value> {
    let mut entries = Vec::new();
    let mut cursor = String::new();
    loop {
        let path = format!("/v1/activities/{activity}/ledger?limit={page_size}{cursor}");
        let page = final_answer(async |_| shop.get(0, &path).await).await.body;
        entries.extend_from_slice(page["items"].as_array().unwrap());
        match page["next"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => return entries,
        }
    }
}

/// Waits until the sale is at rest, checks that its ledger adds up, and returns its available stock.
pub async fn balance(shop: &Shop, activity: &str) -> Vec<i64> {
    let available = shop.rest(activity).await;
    let mut sums: BTreeMap<String, i64> = BTreeMap::new();
    for entry in ledger(shop, activity, 25).await {
        *sums.entry(text(&entry["sku"])).or_default() += entry["units"].as_i64().unwrap();
    }
    assert_eq!(Vec::from_iter(sums.into_values()), available, "{activity}");
    available
}

pub async fn reconcile(shop: &Shop, activity: &str) -> Value {
    let path = format!("/v1/activities/{activity}/reconciliation");
    final_answer(async |_| shop.post(0, &path, "", &Value::Null).await)
        .await
        .body
}

#[tokio::test(flavor = "multi_thread")]
async fn reconciliation_corrects_the_stock_unless_it_is_only_read() {
    let shop = &Shop::open("sqlite", 1, "--without-jobs").await;
    let activity = &shop.create("db-version", &[("tea", 5)], json!({})).await;

    shop.execute("UPDATE activity_sku SET available = 1").await;
    assert_eq!(shop.books(activity).await["stock"][0]["available"], 1);
    assert_eq!(reconcile(shop, activity).await["stock"][0]["available"], 5);
    assert_eq!(shop.check_books(activity).await, [5]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refund_takes_effect_once() {
    everywhere(async |shop, strategy, context| {
        let activity = &shop
            .create(strategy, &[("cup", 5), ("tea", 5)], json!({}))
            .await;
        for (key, body, left) in [
            ("1", Value::Null, [5, 5]),
            ("2", json!({"restock": false}), [4, 3]),
        ] {
            let order = &shop.buy(0, activity, "ann", key, "cup tea=2").await.id();
            assert_eq!(
                refund(shop, 0, order, &body).await,
                "409 not-allowed-in-state"
            );
            assert_eq!(shop.pay(0, order, "ann", order).await, "200 APPLIED");

            for response in join_all((0..4).map(|n| refund(shop, n, order, &body))).await {
                assert_eq!(response, "200 CLOSED", "{context}");
                assert_eq!(response.body["reason"], "refund");
            }
            assert_eq!(refund(shop, 0, order, &json!({})).await, "200 CLOSED");
            assert_eq!(shop.check_books(activity).await, left, "{context}");
            reconcile(shop, activity).await;
            assert_eq!(balance(shop, activity).await, left, "{context}");

            assert_eq!(shop.pay(0, order, "ann", order).await, "200 REFUND_DUE");
            let events = format!("SELECT COUNT(*) FROM outbox WHERE order_id = '{order}'");
            assert_eq!(shop.number(&events).await, 3, "{context}");
        }

        // Most refunds come after the sale.
        let last = &shop.buy(0, activity, "ann", "3", "tea=3").await.id();
        shop.pay(0, last, "ann", last).await;
        shop.set(0, activity, "close").await;
        assert_eq!(refund(shop, 1, last, &Value::Null).await, "200 CLOSED");
        assert_eq!(shop.check_books(activity).await, [4, 3], "{context}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removal_is_atomic_and_never_takes_sold_units() {
    everywhere(async |shop, strategy, context| {
        let activity = &shop
            .create(strategy, &[("cup", 9), ("tea", 9)], json!({}))
            .await;
        shop.buy(0, activity, "ann", "1", "tea=2").await;
        for invalid in [
            json!({"remove": [units("cup", 1), units("tea", 8)]}),
            json!({"remove": [units("tea", -1)]}),
            json!({"remove": [units("pot", 1)]}),
            json!({"remove": [units("tea", 1)], "add": [units("tea", 1)]}),
        ] {
            assert_eq!(
                patch(shop, activity, "1", &invalid).await,
                "400 invalid-request",
                "{invalid}"
            );
        }
        let change = json!({"remove": [units("tea", 1)], "add": [units("cup", 1)]});
        for response in join_all([(); 3].map(|()| patch(shop, activity, "1", &change))).await {
            assert_eq!(
                response.body["skus"][1]["stock"], 8,
                "{context}: {response:?}"
            );
        }
        assert_eq!(balance(shop, activity).await, [10, 6], "{context}");

        let change = json!({"remove": [units("cup", 10), units("tea", 4)]});
        let buyers =
            (0..8).map(async |n| shop.buy(n, activity, &format!("u{n}"), "1", "tea").await);
        let (removal, _) = join!(patch(shop, activity, "2", &change), join_all(buyers));
        let (cups, orders) = if removal.status == 200 {
            (0, 3)
        } else {
            (10, 7)
        };
        assert_eq!(
            balance(shop, activity).await,
            [cups, 0],
            "{context}: {removal:?}"
        );
        assert_eq!(shop.live_orders(activity).await, orders, "{context}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_async_activity_gives_up_stock_only_while_it_is_paused_and_drained() {
    let mut shop = Shop::open("postgres", 1, "--without-jobs").await;
    let activity = &shop
        .create("redis-lua", &[("tea", 5)], json!({"booking": "async"}))
        .await;
    let change = json!({"remove": [units("tea", 3)]});
    assert!(text(&patch(&shop, activity, "1", &change).await.body["detail"]).contains("paused"));

    assert_eq!(
        shop.buy(0, activity, "ann", "1", "tea").await,
        "202 ACCEPTED"
    );
    shop.set(0, activity, "pause").await;
    assert!(text(&patch(&shop, activity, "1", &change).await.body["detail"]).contains("backlog"));

    shop.set(0, activity, "resume").await;
    shop.start_service(&[("OPTIONS", String::new())]).await;
    shop.rest(activity).await;
    shop.set(0, activity, "pause").await;
    assert_eq!(patch(&shop, activity, "1", &change).await.status, 200);
    shop.set(0, activity, "resume").await;
    assert_eq!(patch(&shop, activity, "1", &change).await.status, 200);
    assert_eq!(
        shop.buy(1, activity, "bob", "1", "tea=2").await,
        "409 sold-out"
    );
    assert_eq!(balance(&shop, activity).await, [1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_opening_moves_only_before_it_has_passed() {
    everywhere(async |shop, strategy, context| {
        let day = |n: i64| Timestamp::now() + SignedDuration::from_hours(24 * n);
        let activity = &shop
            .create(strategy, &[("tea", 5)], json!({"opens_at": day(1)}))
            .await;
        let buy = async || shop.buy_at(1, activity, "ann", "1", "tea").await;
        let change = async |key, body| patch(shop, activity, key, &body).await;

        assert_eq!(change("1", json!({"opens_at": day(3)})).await.status, 400);
        let postponed = change("1", json!({"opens_at": day(3), "closes_at": day(4)})).await;
        assert_eq!(postponed.body["phase"], "SCHEDULED", "{context}");
        assert_eq!(buy().await.body["opens_at"], postponed.body["opens_at"]);

        let now = json!({"opens_at": day(0)});
        for _ in 0..2 {
            assert_eq!(
                change("2", now.clone()).await.body["phase"],
                "OPEN",
                "{context}"
            );
        }
        assert_eq!(change("2", json!({"opens_at": day(1)})).await.status, 422);
        assert_eq!(change("3", json!({"opens_at": day(1)})).await.status, 400);
        assert!(buy().await.status < 300, "{context}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ledger_lists_every_movement_once_at_any_page_size() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let activity = &shop
            .create("db-version", &[("cup", 9), ("tea", 9)], json!({}))
            .await;
        let order = shop.buy(0, activity, "ann", "1", "cup tea=2").await.id();
        shop.cancel(0, &order, "ann").await;
        patch(shop, activity, "1", &json!({"remove": [units("cup", 3)]})).await;
        shop.execute("UPDATE activity_sku SET available = 1 WHERE sku = 'tea'")
            .await;
        eventually("the correction", async || {
            ledger(shop, activity, 99).await.len() == 8
        })
        .await;

        let entries = ledger(shop, activity, 99).await;
        let summary = entries.iter().map(|entry| {
            format!(
                "{} {} {}",
                text(&entry["kind"]),
                text(&entry["sku"]),
                entry["units"]
            )
        });
        assert_eq!(
            Vec::from_iter(summary).join(", "),
            "initial cup 9, initial tea 9, deduction cup -1, deduction tea -2, release cup 1, \
             release tea 2, adjustment cup -3, correction tea 0"
        );
        assert_eq!(entries[4]["order_id"], order);
        assert_eq!(entries[4]["reason"], "user");

        // Pages also break within one millisecond, and within one order.
        for user in ["bob", "cid", "dan"] {
            shop.buy(0, activity, user, "1", "cup tea").await;
        }
        shop.execute("UPDATE orders SET created_at = 7, closed_at = closed_at * 0 + 7")
            .await;
        shop.execute("UPDATE correction SET created_at = 7").await;
        for page_size in 1..=3 {
            assert_eq!(
                ledger(shop, activity, page_size).await,
                ledger(shop, activity, 99).await
            );
        }
        assert_eq!(balance(shop, activity).await, [3, 6]);

        let read = async |path: String| shop.get(0, &format!("/v1/activities/{path}")).await;
        assert_eq!(
            read(format!("{activity}/ledger?cursor=1")).await,
            "400 invalid-request"
        );
        assert_eq!(
            read(format!("{}/ledger", uuid::Uuid::nil())).await,
            "404 not-found"
        );
    }
}

/// Sells, cancels and reconciles SKUs that could be confused with each other, or with syntax.
pub async fn check_unusual_skus(shop: &Shop, strategy: &str, booking: &str) {
    let skus = [
        "??",
        "C",
        "C#",
        "C##",
        "JIG 1oz",
        "TEE-212/XL",
        "\\\"'%{now}",
        "红茶",
        "绿茶",
        "😀",
    ];
    let stock: Vec<_> = skus.into_iter().zip(10..).collect();
    let settings = json!({"booking": booking, "units_per_user_max": 99});
    let activity = &shop.create(strategy, &stock, settings).await;
    shop.rest(activity).await;
    let path = format!("/v1/activities/{activity}/orders");
    let buy = async |user: &str, lines: Value| {
        let body = json!({"user_id": user, "lines": lines});
        final_answer(async |_| shop.post(0, &path, "1", &body).await).await
    };

    let cart = json!(skus.map(|sku| json!({"sku": sku, "quantity": 2})));
    let cancelled = buy("ann", cart.clone()).await.id();
    assert_eq!(shop.cancel(0, &cancelled, "ann").await.body["lines"], cart);
    buy("bob", cart).await;
    let refused = buy("cid", json!([{"sku": "C#", "quantity": 11}])).await;
    assert_eq!(refused.body["sku"], "C#", "{strategy}: {refused:?}");

    reconcile(shop, activity).await;
    assert_eq!(
        balance(shop, activity).await,
        Vec::from_iter(8..18),
        "{strategy}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn any_printable_sku_can_be_sold() {
    everywhere(async |shop, strategy, _| {
        check_unusual_skus(shop, strategy, "sync").await;
        if strategy
            .parse()
            .is_ok_and(flashlock_service::strategy::StrategyKind::has_gate)
        {
            check_unusual_skus(shop, strategy, "async").await;
        }
    })
    .await;
}
