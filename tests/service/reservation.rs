//! Reservations in Redis end with their purchases, and return only units that exist.

use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node};
use flashlock_service::gate::shard;
use serde_json::json;

use super::operations::refund;
use super::shop::{Shop, eventually};

async fn with_own_redis(options: &str) -> (Shop, Node) {
    let mut redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
    let shop = Shop::open_on("postgres", 1, options, &[flashlock_lab::option(&redis)]).await;
    (shop, redis.remove(0))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_reports_the_units_that_the_gate_has_left() {
    let (shop, _redis) = &with_own_redis("--without-jobs").await;
    for strategy in ["redis-lua", "redis-watch"] {
        let settings = json!({"booking": "async", "units_per_user_max": 3});
        let activity = &shop.create(strategy, &[("tea", 5)], settings).await;
        assert_eq!(shop.buy(0, activity, "ann", "1", "tea=3").await.status, 202);
        let refused = shop.buy(0, activity, "bob", "1", "tea=3").await;
        assert_eq!(refused, "409 sold-out");
        assert_eq!(refused.body["left"], 2, "{strategy}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purchase_that_a_constraint_refuses_loses_its_reservation() {
    let (shop, _redis) = &with_own_redis("").await;
    shop.execute("ALTER TABLE orders ADD CHECK (user_id <> 'ann')")
        .await;
    let activity = &shop.create("redis-lua", &[("tea", 1)], json!({})).await;
    assert_eq!(shop.rest(activity).await, [1]);

    let refused = shop.click(0, activity, "ann", "1", "tea").await;
    assert_eq!(refused, "503 outcome-unknown");
    assert_eq!(shop.rest(activity).await, [1]);
    assert_eq!(shop.buy(0, activity, "bob", "1", "tea").await.status, 201);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purchase_that_is_refused_for_another_order_loses_its_reservation() {
    let (shop, _redis) = &with_own_redis("--without-jobs").await;
    let activity = &shop
        .create("redis-set-nx+gate", &[("tea", 5)], json!({}))
        .await;
    // Without jobs, the gate is loaded by a reconciliation or a purchase.
    let loaded = shop
        .post(
            0,
            &format!("/v1/activities/{activity}/reconciliation"),
            "",
            &json!(null),
        )
        .await;
    assert_eq!(loaded.body["gate"]["tea"], 5, "{loaded:?}");
    assert_eq!(shop.buy(0, activity, "bob", "1", "tea").await.status, 201);

    let locked = shop.lock_stock(activity).await;
    assert_eq!(
        shop.click(0, activity, "ann", "a", "tea").await,
        "503 outcome-unknown"
    );
    drop(locked);
    assert_eq!(shop.buy(0, activity, "ann", "b", "tea").await.status, 201);
    assert_eq!(
        shop.books(activity).await["holds"]
            .as_array()
            .unwrap()
            .len(),
        1
    );

    assert_eq!(
        shop.buy(0, activity, "ann", "a", "tea").await,
        "409 already-purchased"
    );
    assert_eq!(shop.books(activity).await["holds"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn units_that_are_written_off_without_redis_do_not_return_to_the_gate() {
    let (mut shop, redis) = with_own_redis("").await;
    let settings = json!({"booking": "async", "units_per_user_max": 10});
    let activity = &shop.create("redis-lua", &[("tea", 250)], settings).await;
    let order = &shop.buy(0, activity, "ann", "1", "tea=10").await.id();
    assert_eq!(shop.pay(0, order, "ann", "1").await, "200 APPLIED");
    let nowhere = format!("redis://{}:1", Lab::of_process().address().unwrap());
    shop.start_service(&[
        (REDIS.option, nowhere),
        ("OPTIONS", "--without-jobs".into()),
    ])
    .await;

    // As in a rush, the count is off and keeps changing, so no correction of it applies.
    let prefix = format!(
        "flashlock:{{{}}}:{activity}",
        shard(activity.parse().unwrap())
    );
    let _rush = tokio::process::Command::new("redis-cli")
        .args(["-h", &redis.ip.to_string(), "-r", "100000", "-i", "0.0002"])
        .args(["HINCRBY", &format!("{prefix}:left"), "tea#", "1"])
        .stdout(std::process::Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let query = async |command: String| {
        redis
            .sh(&format!("redis-cli -h $IP {command}"))
            .await
            .unwrap()
    };
    query(format!("HSET {prefix}:left tea 239")).await;
    assert_eq!(
        refund(&shop, 1, order, &json!({"restock": false})).await,
        "200 CLOSED"
    );

    // A correction that does apply leaves nothing to release.
    let count = async || {
        query(format!("HGET {prefix}:left tea"))
            .await
            .trim()
            .parse::<i64>()
            .unwrap()
    };
    eventually("the order is released", async || {
        query(format!("HGET {prefix}:buyers ann"))
            .await
            .starts_with('-')
            || count().await != 239
    })
    .await;
    assert!(count().await <= 240);
}
