//! Under every strategy, concurrent buyers get exactly the stock.

use std::collections::HashSet;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use futures::future::join_all;
use serde_json::json;

use super::shop::{DATABASES, Shop, WAIT_MAX, everywhere};

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_buyers_at_two_processes_buy_exactly_the_stock() {
    everywhere(async |shop, strategy, context| {
        for batch_max in [1, 64] {
            let activity = &shop
                .create(strategy, &[("tea", 10)], json!({"batch_max": batch_max}))
                .await;
            // Everybody clicks twice, at two services, and once more when all is over.
            let click = async |n: usize| {
                shop.buy(n, activity, &format!("u{}", n / 2), "k", "tea")
                    .await
            };
            let answers = join_all((0..32).map(click)).await;
            let mut bought = HashSet::new();
            for (n, pair) in answers.chunks(2).enumerate() {
                let same = click(2 * n).await;
                let named = pair.iter().filter_map(|answer| answer.body["id"].as_str());
                assert!(
                    named.clone().all(|id| same.body["id"] == id),
                    "{context}: {pair:?} {same:?}"
                );
                bought.extend(named.map(str::to_string));
            }
            assert_eq!(bought.len(), 10, "{context}");
            assert_eq!(shop.live_orders(activity).await, 10, "{context}");
            assert_eq!(shop.check_books(activity).await, [0], "{context}");
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_has_one_live_order() {
    everywhere(async |shop, strategy, context| {
        let activity = &shop.create(strategy, &[("tea", 100)], json!({})).await;
        let clicks = (0..30).map(async |n| {
            shop.buy(
                n / 3,
                activity,
                &format!("u{}", n % 3),
                &format!("k{n}"),
                "tea=2",
            )
            .await
        });
        let answers = join_all(clicks).await;
        let booked = answers.iter().filter(|answer| answer.status < 300).count();
        let is_refused = |body: &serde_json::Value| {
            body["type"] == "/problems/already-purchased"
                && body["order_status"] == "PENDING_PAYMENT"
        };
        let refused = answers
            .iter()
            .filter(|answer| is_refused(&answer.body))
            .count();
        assert_eq!((booked, refused), (3, 27), "{context}: {answers:?}");
        assert_eq!(shop.check_books(activity).await, [94], "{context}");
    })
    .await;
}

/// The names of the SKUs sort differently by bytes and by letters: two transactions must not lock
/// them crosswise.
#[tokio::test(flavor = "multi_thread")]
async fn a_cart_is_sold_whole_or_not_at_all() {
    everywhere(async |shop, strategy, context| {
        let activity = &shop
            .create(strategy, &[("cup", 5), ("Tea", 15)], json!({}))
            .await;
        let carts = ["cup Tea=2", "Tea=2 cup"];
        let clicks = (0..40).map(async |n| {
            shop.buy(n / 2, activity, &format!("u{n}"), "k", carts[n % 2])
                .await
        });
        let answers = join_all(clicks).await;
        assert_eq!(
            answers.iter().filter(|answer| answer.status < 300).count(),
            5,
            "{context}: {answers:?}"
        );
        assert_eq!(shop.check_books(activity).await, [5, 0], "{context}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_lock_it_oversells_and_a_fence_stops_that() {
    for database in DATABASES {
        let mut shop = Shop::open(database, 2, "").await;
        let mut controls = vec![
            shop.create("db-unique-insert", &[("tea", 20)], json!({"guard": "none"}))
                .await,
        ];
        for (guard, oversells) in [("none", true), ("fence", false)] {
            let mut sold = Vec::new();
            for batch_max in [1, 64] {
                let terms = json!({"batch_max": batch_max, "guard": guard});
                let activity = &shop.create("no-lock", &[("tea", 10)], terms).await;
                controls.push(activity.clone());
                // Once: with a fence alone most of them are in vain.
                join_all(
                    (0..100)
                        .map(async |n| shop.click(n, activity, &format!("u{n}"), "k", "tea").await),
                )
                .await;
                sold.push(shop.live_orders(activity).await);
            }
            assert_eq!(
                sold.iter().any(|sold| *sold > 10),
                oversells,
                "{database} {guard}: {sold:?}"
            );
        }
        // A service that was not started for it sells none of them.
        shop.start_service(&[("OPTIONS", String::new())]).await;
        for activity in controls {
            assert_eq!(
                shop.click(2, &activity, "late", "k", "tea").await,
                "503 unavailable",
                "{database}"
            );
        }
        let strategies = shop.get(2, "/v1/strategies").await.body;
        let no_lock = strategies
            .as_array()
            .into_iter()
            .flatten()
            .find(|strategy| strategy["name"] == "no-lock");
        assert_eq!(
            no_lock.expect("it is listed")["available"],
            false,
            "{database}"
        );
    }
}

/// A crowd hammers a sold-out sale whose units keep coming back. Who hears of an order finds it at
/// once at the other service, under the same key.
#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_is_true_when_it_is_given() {
    everywhere(async |shop, strategy, context| {
        let activity = &shop.create(strategy, &[("tea", 3)], json!({})).await;
        let (bought, begun) = (AtomicU32::new(0), Instant::now());
        let buyers = (0..5).map(async |buyer| {
            for n in 0.. {
                if bought.load(Ordering::Relaxed) > 10 {
                    break;
                }
                assert!(
                    begun.elapsed() < WAIT_MAX,
                    "{context}: units do not come back"
                );
                let user = &format!("u{buyer}-{n}");
                let order = shop.buy(buyer, activity, user, "k", "tea").await;
                if order.status >= 300 {
                    assert_eq!(order, "409 sold-out", "{context}");
                    continue;
                }
                bought.fetch_add(1, Ordering::Relaxed);
                for service in [buyer + 1, buyer] {
                    let same = shop.buy(service, activity, user, "k", "tea").await;
                    assert_eq!(
                        (same.status, same.id()),
                        (200, order.id()),
                        "{context}: {same:?}"
                    );
                }
                assert_eq!(
                    shop.cancel(buyer + 1, &order.id(), user).await,
                    "200 CLOSED",
                    "{context}"
                );
            }
        });
        join_all(buyers).await;
        shop.check_books(activity).await;
    })
    .await;
}

/// A process that comes late to a large sale reads its orders page by page, and refuses nobody who
/// has one meanwhile.
#[tokio::test(flavor = "multi_thread")]
async fn a_process_that_comes_late_knows_every_buyer() {
    const ORDERS: i64 = 30_000;
    let mut shop = Shop::open("sqlite", 1, "").await;
    let activity = shop
        .create("db-conditional-update", &[("tea", ORDERS)], json!({}))
        .await;
    shop.execute(&format!(
        "WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {ORDERS}) \
         INSERT INTO orders (id, activity_id, user_id, live_key, state, cart, created_at) \
         SELECT printf('%08x-0000-4000-8000-000000000000', n), '{activity}', 'u' || n, 'u' || n, 'PAID', \
         '[{{\"sku\":\"tea\",\"quantity\":1}}]', unixepoch() * 1000 - {ORDERS} + n FROM numbers"
    ))
    .await;
    shop.execute("UPDATE activity_sku SET available = 0, version = version + 1")
        .await;
    shop.start_service(&[]).await;
    for n in 0..5 {
        let buyers = (ORDERS - 20..ORDERS).map(async |user| {
            let known = shop
                .buy_at(1, &activity, &format!("u{user}"), "new", "tea")
                .await;
            assert_eq!(known, "409 already-purchased", "{n}");
            let stranger = shop
                .buy_at(1, &activity, &format!("stranger{user}"), "1", "tea")
                .await;
            assert_eq!(stranger, "409 sold-out", "{n}");
        });
        join_all(buyers).await;
    }
}
