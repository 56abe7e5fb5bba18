//! A lock per SKU.

use flashlock_lab::proxy::Point;
use flashlock_service::strategy::{Family, StrategyKind};
use futures::future::join_all;
use serde_json::json;
use strum::IntoEnumIterator;

use crate::service::fault::{INSERT, start_victim};
use crate::service::shop::Shop;

/// Without a guard, only the locks keep the counts right.
#[tokio::test(flavor = "multi_thread")]
async fn overlapping_carts_exclude_each_other_under_every_lock() {
    let shop = &Shop::open("postgres", 2, "").await;
    let locks = StrategyKind::iter().filter(|kind| kind.spec().family == Family::Lock);
    join_all(locks.map(async |strategy| {
        let skus = [("a", 20), ("b", 20), ("c", 20)];
        let terms = json!({"guard": "none", "batch_max": 1});
        let activity = &shop.create(&format!("{strategy}+sku"), &skus, terms).await;
        let carts = ["a b", "b c", "c a", "c b a", "a", "b", "c"];
        join_all((0..14).map(async |n| {
            shop.buy(n, activity, &format!("u{n}"), "1", carts[n % 7])
                .await
        }))
        .await;
        assert_eq!(shop.check_books(activity).await, [12; 3], "{strategy}");
    }))
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_holder_neither_blocks_nor_fences_another_sku() {
    let mut shop = Shop::open("postgres", 1, "").await;
    let (holder, tap) = start_victim(&mut shop).await;
    let terms = json!({"lock": {"scope": "sku", "wait_ms": 0}});
    let activity = &shop
        .create("redis-set-nx", &[("cup", 5), ("tea", 5)], terms)
        .await;

    let others = async {
        tap.keep(Point::Request(INSERT)).await;
        // This cart has to give its first lock back.
        assert_eq!(
            shop.click(0, activity, "bob", "1", "cup tea").await,
            "503 busy"
        );
        assert_eq!(
            shop.buy_at(0, activity, "eve", "1", "cup").await.status,
            201
        );
        assert_eq!(tap.release().await, "UPDATE 1");
    };
    futures::join!(shop.click(holder, activity, "ann", "1", "tea"), others);
    assert_eq!(shop.check_books(activity).await, [4, 4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_stale_token_rolls_back_the_whole_cart() {
    let mut shop = Shop::open("postgres", 1, "").await;
    let (holder, tap) = start_victim(&mut shop).await;
    let terms = json!({"lock": {"scope": "sku", "ttl_ms": 500, "watchdog": false}});
    let activity = &shop
        .create("redis-set-nx", &[("cup", 1), ("tea", 1)], terms)
        .await;

    let rival = async {
        tap.keep(Point::Request(INSERT)).await;
        assert_eq!(
            shop.buy_at(0, activity, "bob", "1", "tea").await.status,
            201
        );
        tap.release().await;
    };
    let (stale, ()) = futures::join!(shop.buy_at(holder, activity, "ann", "1", "cup tea"), rival);
    assert_eq!(stale, "409 sold-out");
    assert_eq!(shop.check_books(activity).await, [1, 0]);

    // A lost token counter starts a new generation for its own SKU only.
    shop.execute("UPDATE activity_sku SET fence = 9000000000000000000")
        .await;
    assert_eq!(
        shop.buy_at(0, activity, "eve", "1", "cup").await.status,
        201
    );
    let raised = "SELECT COUNT(*) FROM activity_sku WHERE fence_generation > 0";
    assert_eq!(shop.number(raised).await, 1);
}
