//! Background work makes progress, or raises an alarm.

use axum::http::{StatusCode, Uri};
use flashlock_lab::Lab;
use flashlock_lab::server::redis::REDIS;
use futures::{StreamExt, stream};
use serde_json::json;

use super::shop::{Shop, eventually};

async fn create_async(shop: &Shop, stock: i64) -> String {
    let settings = json!({"booking": "async", "pay_window_s": 600});
    shop.create("redis-lua", &[("tea", stock)], settings).await
}

async fn start_worker(shop: &mut Shop) {
    shop.start_service(&[("SUBCOMMAND", "worker".into()), ("OPTIONS", String::new())])
        .await;
}

async fn wait_for_state(shop: &Shop, order: &str, state: &str) {
    eventually(state, async || shop.state(order).await == state).await;
}

async fn wait_for_alarm(shop: &Shop, text: &str) {
    eventually(text, async || shop.alarms(0).await.contains(text)).await;
}

async fn wait_for_no_alarm(shop: &Shop) {
    eventually("no alarm", async || shop.alarms(0).await == "{}").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_that_fails_alone_is_reported_and_blocks_no_other() {
    let check = async |database| {
        let shop = &Shop::open(database, 1, "").await;
        let activity = &create_async(shop, 10).await;
        let mut stuck = Vec::new();
        for user in ["ann", "bob"] {
            let first = shop.buy(0, activity, user, "1", "tea").await.id();
            wait_for_state(shop, &first, "200 PENDING_PAYMENT").await;
            // Redis learns of the booking after the commit, and refuses the user until then.
            eventually("only the stuck orders are queued", async || {
                let books = shop.books(activity).await;
                books["holds"].as_array().unwrap().len() == stuck.len()
            })
            .await;
            let close = "UPDATE orders SET state = 'CLOSED', reason = 'user', due_at = NULL";
            shop.execute(&format!("{close} WHERE user_id = '{user}'"))
                .await;
            let second = shop.buy(0, activity, user, "2", "tea").await;
            assert_eq!(second, "202 ACCEPTED");
            stuck.push(second.id());
        }
        let later = shop.buy(0, activity, "cat", "1", "tea").await.id();
        wait_for_state(shop, &later, "200 PENDING_PAYMENT").await;

        for order in &stuck {
            wait_for_alarm(shop, order).await;
        }
        assert!(
            shop.services[0]
                .log()
                .contains("keeps refusing an accepted order")
        );
        assert_eq!(
            shop.books(activity).await["gate"]["tea"],
            5,
            "their units stay reserved"
        );

        shop.execute("UPDATE orders SET live_key = NULL WHERE user_id = 'ann'")
            .await;
        wait_for_state(shop, &stuck[0], "200 PENDING_PAYMENT").await;
        assert_eq!(shop.cancel(0, &stuck[1], "bob").await, "200 REJECTED");
        wait_for_no_alarm(shop).await;
        assert_eq!(shop.books(activity).await["holds"], json!([]));
    };
    tokio::join!(check("postgres"), check("mariadb"));
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_shrink_until_they_fit_into_the_statement_timeout() {
    let mut shop = Shop::open("postgres", 1, "--without-jobs").await;
    let activity = &create_async(&shop, 500).await;
    let purchases = stream::iter(0..500).for_each_concurrent(32, async |n| {
        assert_eq!(
            shop.buy(0, activity, &format!("u{n}"), "1", "tea")
                .await
                .status,
            202
        );
    });
    purchases.await;
    shop.execute(
        "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql \
         AS 'BEGIN PERFORM pg_sleep(0.011); RETURN NEW; END'",
    )
    .await;
    shop.execute(
        "CREATE TRIGGER slow BEFORE INSERT ON orders FOR EACH ROW EXECUTE FUNCTION slow()",
    )
    .await;

    start_worker(&mut shop).await;
    eventually("all are booked", async || {
        shop.live_orders(activity).await == 500
    })
    .await;
    assert!(!shop.services[1].log().contains("keeps refusing"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_without_a_consumer_raises_an_alarm_unless_it_is_paused() {
    let mut shop = Shop::open("postgres", 1, "--without-jobs").await;
    let paused = &create_async(&shop, 1).await;
    let waiting = &create_async(&shop, 1).await;
    assert_eq!(shop.buy(0, paused, "ann", "1", "tea").await.status, 202);
    shop.set(0, paused, "pause").await;
    assert_eq!(shop.buy(0, waiting, "ann", "1", "tea").await.status, 202);

    wait_for_alarm(&shop, r#"the job \"booking\" makes no progress"#).await;
    let readiness = shop.get(0, "/readyz").await;
    assert_eq!(readiness.status, 200);
    assert!(readiness.body["alarms"][paused].is_null(), "{readiness:?}");
    assert_eq!(
        shop.metric(0, r#"flashlock_job_stalled{name="booking"}"#)
            .await,
        1.0
    );

    start_worker(&mut shop).await;
    wait_for_no_alarm(&shop).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_that_lose_their_servers_are_named_and_the_others_are_not() {
    let lab = Lab::of_process();
    let redis = lab.start(&REDIS, &[]).await.unwrap();
    let shop = &Shop::open_on(
        "postgres",
        1,
        "--event-stream",
        &[flashlock_lab::option(&redis)],
    )
    .await;
    let activity = &shop
        .create("redis-set-nx", &[("tea", 9)], json!({"pay_window_s": 3}))
        .await;
    let order = shop.buy(0, activity, "ann", "1", "tea").await.id();
    let other = shop.buy(0, activity, "bob", "1", "tea").await.id();
    redis[0].process.kill();
    shop.pay(0, &other, "bob", "1").await;

    wait_for_alarm(shop, "order expiry").await;
    wait_for_alarm(shop, "event delivery").await;
    let last_success = async |job: &str| {
        shop.metric(
            0,
            &format!("flashlock_job_last_success_timestamp_seconds{{name=\"{job}\"}}"),
        )
        .await
    };
    assert!(last_success("order expiry").await < last_success("stock audit").await);
    assert!(last_success("retention").await > 0.0);
    assert!(!shop.alarms(0).await.contains("stock audit"));

    redis[0].restart().await.unwrap();
    wait_for_state(shop, &order, "200 CLOSED").await;
    wait_for_no_alarm(shop).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_expiry_alarm_clears_when_another_process_closes_the_orders() {
    let lab = Lab::of_process();
    let redis = lab.start(&REDIS, &[]).await.unwrap();
    let mut shop = Shop::open_on("postgres", 1, "", &[flashlock_lab::option(&redis)]).await;
    for _ in 0..3 {
        let activity = shop.create("redis-set-nx", &[("tea", 9)], json!({})).await;
        shop.buy(0, &activity, "ann", "1", "tea").await.id();
    }
    redis[0].process.kill();
    let expire_now = "UPDATE orders SET pay_deadline = 0, due_at = 0 WHERE due_at IS NOT NULL";
    let has_alarm = async |shop: &Shop| shop.alarms(0).await.contains("order expiry");
    eventually("the alarm", async || {
        shop.execute(expire_now).await;
        has_alarm(&shop).await
    })
    .await;

    let other_redis = lab.shared(&REDIS).await.unwrap();
    shop.start_service(&[flashlock_lab::option(&other_redis)])
        .await;
    eventually("the other process closes the orders", async || {
        shop.execute(expire_now).await;
        shop.number("SELECT COUNT(*) FROM orders WHERE state = 'CLOSED'")
            .await
            == 3
    })
    .await;

    // Without an attempt, a failure would be forgotten only after 40 s.
    let closed_at = jiff::Timestamp::now().as_second() as f64;
    let series = r#"flashlock_job_last_success_timestamp_seconds{name="order expiry"}"#;
    eventually("a success", async || {
        shop.metric(0, series).await >= closed_at
    })
    .await;
    assert!(shop.metric(0, series).await < closed_at + 30.0);
    assert!(!has_alarm(&shop).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_delivery_alarm_clears_when_another_process_empties_the_outbox() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let receiver = axum::Router::new().fallback(async |uri: Uri| match uri.path() {
        "/up" => StatusCode::OK,
        _ => StatusCode::BAD_GATEWAY,
    });
    tokio::spawn(async { axum::serve(listener, receiver).await });
    let webhook = |path| format!("--webhook-url http://{address}/{path} --webhook-secret secret");

    let check = async |database| {
        let mut shop = Shop::open(database, 1, &webhook("down")).await;
        let activity = shop.create("db-version", &[("tea", 9)], json!({})).await;
        shop.buy(0, &activity, "ann", "1", "tea").await.id();
        // The test, not the backoff, sets the pace of the attempts.
        let retry_now = "UPDATE outbox SET next_at = 0";
        eventually("the alarm", async || {
            shop.execute(retry_now).await;
            shop.alarms(0).await.contains("event delivery")
        })
        .await;

        shop.start_service(&[("OPTIONS", webhook("up"))]).await;
        eventually("the other process delivers", async || {
            shop.execute(retry_now).await;
            shop.number("SELECT COUNT(*) FROM outbox").await == 0
        })
        .await;
        wait_for_no_alarm(&shop).await;
    };
    tokio::join!(check("sqlite"), check("postgres"), check("mariadb"));
}

#[tokio::test(flavor = "multi_thread")]
async fn deployments_that_share_a_redis_both_reconcile() {
    let redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
    let mut sales = Vec::new();
    for n in 1..=2 {
        let shop = Shop::open_on("sqlite", 1, "", &[flashlock_lab::option(&redis)]).await;
        let id = json!({"id": format!("00000000-0000-4000-8000-0000000{n}0042")});
        let activity = shop.create("redis-lua", &[("tea", 5)], id).await;
        sales.push((shop, activity));
    }

    // Whoever holds the lease of the first deployment, or that of release a54a5ab, never gives it up.
    let (shop, activity) = &sales[1];
    let commands = format!(
        "SET flashlock:{{2}}:healer 4\nSET flashlock:{{2}}:{}:healer 4\nHSET flashlock:{{2}}:{}:left tea 0",
        sales[0].0.key_name(&sales[0].1).await,
        shop.key_name(activity).await
    );
    redis[0]
        .sh(&format!("redis-cli -h $IP <<<'{commands}'"))
        .await
        .unwrap();
    eventually("the count is corrected", async || {
        shop.books(activity).await["gate"]["tea"] == 5
    })
    .await;
}
