//! Changes of an activity with async booking, whose accepted orders are not in the database yet.

use flashlock_lab::Lab;
use flashlock_lab::server::redis::REDIS;
use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

use super::{change, refusal};
use crate::service::change::patch;
use crate::service::shop::{Shop, eventually};

/// Opens a sale of 30 units, whose only process accepts 20 orders and books none.
async fn with_backlog(shop: &Shop) -> (String, Vec<String>) {
    let activity = shop
        .create("redis-lua", &[("tea", 30)], json!({"booking": "async"}))
        .await;
    let purchases =
        (0..20).map(async |n| shop.buy(0, &activity, &format!("u{n}"), "1", "tea").await);
    let accepted = join_all(purchases).await;
    assert!(
        accepted.iter().all(|it| *it == "202 ACCEPTED"),
        "{accepted:?}"
    );
    (activity, accepted.iter().map(|it| it.id()).collect())
}

/// The change outlives the process that has received it.
#[tokio::test(flavor = "multi_thread")]
async fn leaving_async_booking_books_the_backlog_first() {
    let mut shop = Shop::open("postgres", 1, "--without-jobs").await;
    let (activity, accepted) = &with_backlog(&shop).await;
    let leave = json!({"strategy": "db-for-update", "discard_backlog": true});
    let path = &format!("/v1/activities/{activity}");

    shop.set(0, activity, "pause").await;
    assert_eq!(refusal(&shop, activity, leave.clone()).await, Value::Null);
    shop.set(0, activity, "resume").await;

    // Whichever of the two comes second is added to the first.
    let smaller = json!({"batch_max": 7});
    let changes = [("leave", &leave), ("smaller", &smaller)]
        .map(|(key, body)| shop.send(Method::PATCH, 0, path, key, body));
    for waiting in join_all(changes).await {
        assert_eq!(waiting, "503 outcome-unknown");
    }
    assert_eq!(shop.get(0, path).await.body["strategy"], "redis-lua");
    let late = shop.click(0, activity, "late", "1", "tea").await;
    assert_eq!(late.body["cause"], "gate-outdated", "{late:?}");
    assert_eq!(
        shop.click(0, activity, "u0", "1", "tea").await,
        "202 ACCEPTED"
    );

    shop.services.remove(0).process.kill();
    shop.start_service(&[("OPTIONS", String::new())]).await;
    eventually("the change completes", async || {
        shop.get(0, path).await.body["strategy"] == "db-for-update"
    })
    .await;
    assert_eq!(shop.get(0, path).await.body["batch_max"], 7);
    for order in accepted {
        assert_eq!(shop.state(order).await, "200 PENDING_PAYMENT");
    }
    assert_eq!(
        patch(&shop, activity, "leave", &leave).await.body["booking"],
        "sync"
    );
    assert_eq!(
        shop.buy(0, activity, "late", "1", "tea=10").await.status,
        201
    );
    assert_eq!(shop.check_books(activity).await, [0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_is_given_up_only_on_request_and_never_returns() {
    let redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
    let mut shop = Shop::open_on(
        "postgres",
        1,
        "--without-jobs",
        &[flashlock_lab::option(&redis)],
    )
    .await;
    let (activity, accepted) = &with_backlog(&shop).await;

    redis[0].process.pause().await;
    let leave = json!({"strategy": "db-version"});
    assert_eq!(refusal(&shop, activity, leave).await, "/discard_backlog");
    change(
        &shop,
        activity,
        json!({"strategy": "db-version", "discard_backlog": true}),
    )
    .await;
    assert_eq!(shop.state(&accepted[0]).await, "404 order-not-found");
    assert_eq!(shop.buy(0, activity, "u0", "1", "tea").await.status, 201);

    redis[0].process.resume();
    shop.execute("UPDATE activity_period SET gate_expires_at = 1")
        .await;
    shop.start_service(&[("OPTIONS", String::new())]).await;
    eventually("the queue is deleted", async || {
        shop.services[1]
            .log()
            .contains("a backlog that was given up")
    })
    .await;
    assert_eq!(shop.check_books(activity).await, [29]);
    assert_eq!(
        redis[0]
            .sh("redis-cli -h $IP keys '*:queue'")
            .await
            .unwrap()
            .trim(),
        ""
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_whose_redis_dies_while_it_waits_can_give_its_backlog_up() {
    let redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
    let shop = &Shop::open_on(
        "postgres",
        1,
        "--without-jobs",
        &[flashlock_lab::option(&redis)],
    )
    .await;
    let (activity, _) = &with_backlog(shop).await;

    let leave = json!({"strategy": "db-version"});
    let kill = async {
        let waiting = "SELECT COUNT(*) FROM activity WHERE next_terms IS NOT NULL";
        eventually("the change waits", async || shop.number(waiting).await == 1).await;
        redis[0].process.kill();
    };
    let path = &format!("/v1/activities/{activity}");
    let (waiting, ()) = tokio::join!(shop.send(Method::PATCH, 0, path, "leave", &leave), kill);
    assert_eq!(waiting, "503 outcome-unknown");
    let another = json!({"batch_max": 7});
    assert_eq!(refusal(shop, activity, another).await, "/discard_backlog");

    let discard = json!({"discard_backlog": true});
    assert_eq!(
        change(shop, activity, discard.clone()).await["strategy"],
        "db-version"
    );
    assert_eq!(patch(shop, activity, "leave", &leave).await.status, 200);
    let nothing_waits = patch(shop, activity, "again", &discard).await;
    assert_eq!(nothing_waits.body["pointer"], "/discard_backlog");
    assert_eq!(shop.buy(0, activity, "u0", "1", "tea").await.status, 201);
}

/// The second process has cached the old settings, which have no queue.
#[tokio::test(flavor = "multi_thread")]
async fn every_process_finds_an_order_that_the_new_period_has_accepted() {
    let shop = &Shop::open("postgres", 2, "--without-jobs").await;
    let activity = &shop.create("db-version", &[("tea", 9)], json!({})).await;
    shop.buy(1, activity, "ann", "1", "tea").await;
    change(
        shop,
        activity,
        json!({"strategy": "redis-lua", "booking": "async"}),
    )
    .await;

    let order = shop.buy_at(0, activity, "bob", "1", "tea").await.id();
    assert_eq!(
        shop.get(1, &format!("/v1/orders/{order}")).await,
        "200 ACCEPTED"
    );
}

/// The new gate does not know the earlier buyers, and must not promise them a second order.
#[tokio::test(flavor = "multi_thread")]
async fn entering_async_booking_keeps_each_users_order() {
    let shop = &Shop::open("postgres", 1, "").await;
    let activity = &shop.create("db-version", &[("tea", 9)], json!({})).await;
    assert_eq!(shop.buy(0, activity, "ann", "1", "tea").await.status, 201);

    let with_removal = json!({"strategy": "redis-lua", "booking": "async", "remove": [{"sku": "tea", "units": 1}]});
    assert_eq!(refusal(shop, activity, with_removal).await, "/remove");
    let unchanged = shop.get(0, &format!("/v1/activities/{activity}")).await;
    assert_eq!(unchanged.body["strategy"], "db-version");

    for strategy in ["redis-lua", "redis-watch"] {
        change(
            shop,
            activity,
            json!({"strategy": strategy, "booking": "async"}),
        )
        .await;
        assert_eq!(
            shop.buy(0, activity, strategy, "1", "tea").await,
            "202 ACCEPTED"
        );
        assert_eq!(
            shop.buy(0, activity, "ann", "2", "tea").await,
            "409 already-purchased"
        );
        assert_eq!(
            shop.buy(0, activity, "ann", "1", "tea").await,
            "200 PENDING_PAYMENT"
        );
    }
    assert_eq!(shop.rest(activity).await, [6]);
}
