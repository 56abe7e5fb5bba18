//! Deployments with separate databases share no key of an activity, even if their activities share an id.

use flashlock_lab::server::redis::REDIS;
use futures::future::join_all;
use serde_json::json;
use uuid::Uuid;

use super::fixture::*;
use crate::service::shop::Shop;

#[tokio::test(flavor = "multi_thread")]
async fn each_deployment_books_exactly_the_orders_that_it_accepted() {
    let nodes = start_all(&REDIS).await;
    let redis = [flashlock_lab::option(&nodes)];
    let shops = join_all(["sqlite", "postgres"].map(|it| Shop::open_on(it, 1, "", &redis))).await;
    let settings = json!({"id": Uuid::new_v4(), "booking": "async"});

    join_all(
        shops
            .iter()
            .zip(["staging", "production"])
            .map(async |(shop, name)| {
                let activity = &shop
                    .create("redis-lua", &[("tea", 300)], settings.clone())
                    .await;
                assert_eq!(buy_all(shop, activity, name, 300).await.len(), 300);
                assert_eq!(shop.rest(activity).await, [0]);
                let own = format!("SELECT COUNT(*) FROM orders WHERE user_id LIKE '{name}%'");
                assert_eq!(shop.number(&own).await, 300);
            }),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_generated_id_shares_no_gate_no_lock_and_no_rate_limit() {
    let nodes = start_all(&REDIS).await;
    let servers = [flashlock_lab::option(&nodes)];
    let production = &Shop::open_on("sqlite", 1, "", &servers).await;
    let staging = &Shop::open_on("sqlite", 1, "", &servers).await;
    let once = json!({"rate_per_s": 0.01, "burst": 1});
    let mut settings =
        json!({"gate": "redis-lua", "rate_limits": {"per_user": once, "shared": true}});
    let activity = &production
        .create("redis-set-nx", &[("tea", 2)], settings.clone())
        .await;
    settings["id"] = json!(activity);
    staging
        .create("redis-set-nx", &[("tea", 2)], settings)
        .await;

    // A generated id keeps the names of earlier releases, which can therefore serve it in a rollout.
    assert_eq!(production.key_name(activity).await, *activity);
    assert_eq!(
        production
            .number("SELECT min_reader_version FROM activity")
            .await,
        3
    );
    assert_eq!(
        staging
            .number("SELECT min_reader_version FROM activity")
            .await,
        4
    );

    assert_eq!(
        production
            .click(0, activity, "ann", "1", "tea=2")
            .await
            .status,
        201
    );
    redis(
        &nodes[0],
        &format!("set 'flashlock:lock:{{{activity}}}:lock' held"),
    )
    .await;
    assert_eq!(
        staging.click(0, activity, "ann", "1", "tea=2").await.status,
        201
    );
}
