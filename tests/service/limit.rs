//! Limits shed excess load without keeping buyers from available stock.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::{join_all, select_all};
use reqwest::Method;
use serde_json::json;

use super::shop::{Answer, Shop, eventually};

/// Waits as long as it is asked to, and no longer.
async fn wait(refused: &Answer) {
    let wait_s = refused
        .header("retry-after")
        .parse()
        .expect("a number of seconds");
    assert!((1..=10).contains(&wait_s), "{refused:?}");
    tokio::time::sleep(Duration::from_secs(wait_s)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limited_request_receives_a_retry_time() {
    let shop = &Shop::open("postgres", 1, "").await;
    let activity = &shop
        .create(
            "db-conditional-update",
            &[("tea", 4)],
            json!({"limits": true}),
        )
        .await;
    // Twice the stock may be in flight. While the row is locked, only the ninth purchase receives a
    // response.
    let locked = shop.lock_stock(activity).await;
    let purchases = (0..9).map(async |n| {
        shop.click(0, activity, &format!("u{n}"), "1", "tea=3")
            .await
    });
    let (refused, _, in_flight) = select_all(purchases.map(Box::pin)).await;
    drop(locked);
    assert!(
        join_all(in_flight)
            .await
            .iter()
            .all(|response| response.status != 429)
    );
    assert_eq!(refused, "429 limited");
    assert_eq!(refused.header("ratelimit-policy"), "\"activity\";q=8");
    assert_eq!(
        refused.header("ratelimit"),
        format!("\"activity\";r=0;t={}", refused.header("retry-after"))
    );
    wait(&refused).await;
    assert_eq!(
        shop.click(0, activity, "late", "1", "tea").await,
        "201 PENDING_PAYMENT"
    );
    // Added stock raises the limit within a second.
    let more = json!({"add": [{"sku": "tea", "units": 6000}]});
    assert_eq!(
        shop.send(
            Method::PATCH,
            0,
            &format!("/v1/activities/{activity}"),
            "1",
            &more
        )
        .await
        .status,
        200
    );
    let next = AtomicUsize::new(0);
    eventually("a crowd gets in", async || {
        let user = || format!("w{}", next.fetch_add(1, Ordering::Relaxed));
        let crowd =
            (0..20).map(async |_| shop.click(0, activity, &user(), "1", "tea").await.status);
        join_all(crowd).await == [201; 20]
    })
    .await;

    // One user who hammers has to wait, and the others have not.
    let mut clicks = Vec::new();
    for _ in 0..30 {
        clicks.push(shop.click(0, activity, "hammer", "1", "tea").await);
    }
    assert_eq!(clicks[0], "201 PENDING_PAYMENT");
    let refused = clicks
        .iter()
        .find(|answer| answer.status == 429)
        .expect("a limit");
    assert_eq!(refused.header("ratelimit-policy"), "\"user\";q=10");
    assert_eq!(
        shop.click(0, activity, "other", "1", "tea").await,
        "201 PENDING_PAYMENT"
    );
    wait(refused).await;
    assert_eq!(
        shop.click(0, activity, "hammer", "1", "tea").await,
        "200 PENDING_PAYMENT"
    );
}

/// Neither refusals nor repeats use up what buyers need.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_buys_nothing_keeps_nobody_out() {
    let shop = &Shop::open("postgres", 1, "").await;
    join_all(
        ["db-conditional-update", "redis-lua"].map(async |strategy| {
            let activity = &shop
                .create(strategy, &[("tea", 5)], json!({"limits": true}))
                .await;
            assert_eq!(
                shop.click(0, activity, "first", "1", "tea").await,
                "201 PENDING_PAYMENT",
                "{strategy}"
            );
            let attack = async {
                for n in 0..300 {
                    let refused = shop
                        .click(0, activity, &format!("made-up{n}"), "1", "tea=6")
                        .await;
                    assert_eq!(refused, "409 sold-out", "{strategy}");
                    let repeat = shop.click(0, activity, "first", "1", "tea").await;
                    assert!(
                        [200, 429].contains(&repeat.status),
                        "{strategy}: {repeat:?}"
                    );
                }
            };
            let buyers = async {
                for n in 0..4 {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    let order = shop
                        .click(0, activity, &format!("buyer{n}"), "1", "tea")
                        .await;
                    assert_eq!(order, "201 PENDING_PAYMENT", "{strategy}");
                }
            };
            futures::join!(attack, buyers);
        }),
    )
    .await;
}

/// An order that is accepted and not booked yet costs its buyer's activity one purchase, however
/// often they ask.
#[tokio::test(flavor = "multi_thread")]
async fn repeats_of_an_accepted_purchase_use_up_no_limit() {
    let shop = &Shop::open("postgres", 1, "").await;
    let activity = &shop
        .create(
            "redis-lua",
            &[("tea", 5)],
            json!({"limits": true, "booking": "async"}),
        )
        .await;
    eventually("the gate is filled", async || {
        shop.books(activity).await["gate"]["tea"] == 5
    })
    .await;
    let locked = shop.lock_stock(activity).await;
    for _ in 0..10 {
        assert_eq!(
            shop.buy(0, activity, "first", "1", "tea").await,
            "202 ACCEPTED"
        );
    }
    assert_eq!(
        shop.buy(0, activity, "second", "1", "tea").await,
        "202 ACCEPTED"
    );
    drop(locked);
}

#[tokio::test(flavor = "multi_thread")]
async fn returned_units_can_be_bought_immediately() {
    let shop = &Shop::open("postgres", 2, "").await;
    join_all(
        ["db-conditional-update", "redis-set-nx"].map(async |strategy| {
            let activity = &shop
                .create(strategy, &[("tea", 5)], json!({"limits": true}))
                .await;
            for n in 0..30 {
                let user = &format!("cancels{}", n / 10);
                let order = shop.buy_at(0, activity, user, &n.to_string(), "tea").await;
                assert_eq!(order, "201 PENDING_PAYMENT", "{strategy} {n}");
                assert_eq!(shop.cancel(1, &order.id(), user).await, "200 CLOSED");
            }
            for round in 0..3 {
                let buyers = (0..5).map(async |n| {
                    shop.buy_at(0, activity, &format!("u{round}-{n}"), "1", "tea")
                        .await
                        .status
                });
                assert_eq!(join_all(buyers).await, [201; 5], "{strategy}");
                shop.execute(&format!(
                    "UPDATE orders SET due_at = 0 WHERE due_at > 0 AND activity_id = '{activity}'"
                ))
                .await;
                eventually("the orders expire", async || {
                    shop.live_orders(activity).await == 0
                })
                .await;
            }
        }),
    )
    .await;
}
