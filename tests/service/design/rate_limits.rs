//! Configurable rate limits. A rate of one request in 1,000 seconds makes the counts exact.

use flashlock_lab::Lab;
use flashlock_lab::server::redis::REDIS;
use futures::future::join_all;
use serde_json::{Value, json};

use crate::service::shop::{Shop, eventually};

async fn create(shop: &Shop, rate_limits: Value) -> String {
    let skus = [("cup", 100), ("tea", 100)];
    shop.create(
        "db-conditional-update",
        &skus,
        json!({"rate_limits": rate_limits}),
    )
    .await
}

fn burst(burst: i64) -> Value {
    json!({"rate_per_s": 0.001, "burst": burst})
}

/// Sends ten purchases to each process, and returns how many were not limited.
async fn admitted(
    shop: &Shop,
    activity: &str,
    user: impl Fn(usize) -> String,
    cart: &str,
) -> usize {
    let purchases = (0..20).map(async |n| shop.click(n, activity, &user(n), "1", cart).await);
    join_all(purchases)
        .await
        .iter()
        .filter(|response| response.status != 429)
        .count()
}

#[tokio::test(flavor = "multi_thread")]
async fn two_processes_admit_a_shared_limit_once_and_a_local_one_twice() {
    let shop = &Shop::open("postgres", 2, "").await;
    for (shared, copies) in [(true, 1), (false, 2)] {
        let activity = &create(shop, json!({"per_user": burst(3), "shared": shared})).await;
        for user in ["ann", "{bob} *"] {
            assert_eq!(
                admitted(shop, activity, |_| user.into(), "tea").await,
                3 * copies
            );
        }

        let activity = &create(shop, json!({"per_sku": burst(4), "shared": shared})).await;
        assert_eq!(
            admitted(shop, activity, |n| format!("t{n}"), "tea").await,
            4 * copies
        );
        // A limited cart takes no token for its other SKU.
        let limited = shop.click(0, activity, "both", "1", "cup tea").await;
        assert_eq!(limited.header("ratelimit-policy"), "\"sku\";q=4");
        assert!((900..=1000).contains(&limited.header("retry-after").parse().unwrap()));
        assert_eq!(
            admitted(shop, activity, |n| format!("c{n}"), "cup").await,
            4 * copies
        );
        assert_eq!(shop.live_orders(activity).await, 8 * copies as i64);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_sku_bucket_does_not_hide_an_existing_order() {
    let shop = &Shop::open("sqlite", 1, "").await;
    let activity = &create(shop, json!({"per_sku": burst(2)})).await;
    let order = shop.buy(0, activity, "ann", "1", "tea").await.id();
    for _ in 0..3 {
        assert_eq!(shop.buy(0, activity, "ann", "1", "tea").await.id(), order);
    }
    assert_eq!(shop.buy(0, activity, "bob", "1", "tea").await.status, 201);
    assert_eq!(shop.buy(0, activity, "eve", "1", "tea").await.status, 429);
    assert_eq!(shop.buy(0, activity, "ann", "1", "tea").await.id(), order);
}

#[tokio::test(flavor = "multi_thread")]
async fn shared_buckets_refill_and_are_local_while_redis_is_unavailable() {
    let redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
    let shop = &Shop::open_on("postgres", 2, "", &[flashlock_lab::option(&redis)]).await;
    let activity = &create(shop, json!({"per_user": burst(3), "shared": true})).await;
    let admitted = async |user: &str| admitted(shop, activity, |_| user.into(), "tea").await;

    // This bucket was empty 2,100 seconds ago.
    let key = format!("flashlock:{{{activity}}}:rate:user:ann");
    let then = jiff::Timestamp::now().as_microsecond() - 2_100_000_000;
    redis[0]
        .sh(&format!("redis-cli -h $IP SET '{key}' '0 {then}'"))
        .await
        .unwrap();
    assert_eq!(admitted("ann").await, 2);
    let ttl = redis[0]
        .sh(&format!("redis-cli -h $IP TTL '{key}'"))
        .await
        .unwrap();
    assert!(
        (2800..=2900).contains(&ttl.trim().parse().unwrap()),
        "{ttl}"
    );

    redis[0].process.pause().await;
    assert_eq!(admitted("bob").await, 6);
    redis[0].restart().await.unwrap();
    eventually("the limit is shared again", async || {
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        admitted(&uuid::Uuid::new_v4().to_string()).await == 3
    })
    .await;
}
