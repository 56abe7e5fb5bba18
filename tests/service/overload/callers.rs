//! Overload as callers see it who time out, retry and obey `Retry-After`.

use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::{SLOTS, click_together, count, slow_shop};
use crate::service::shop::{Answer, Shop, eventually};

async fn unbatched_sale(shop: &Shop, stock: i64) -> String {
    shop.create(
        "db-conditional-update",
        &[("tea", stock)],
        json!({"batch_max": 1}),
    )
    .await
}

/// Sends a purchase to the first process, on a connection of its own.
pub(crate) async fn send(shop: &Shop, base_path: &str, activity: &str, user: &str) -> TcpStream {
    let url = shop.services[0].url();
    let host = url.trim_start_matches("http://");
    let body = json!({"user_id": user, "lines": [{"sku": "tea", "quantity": 1}]}).to_string();
    let request = format!(
        "POST {base_path}/v1/activities/{activity}/orders HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\
         Idempotency-Key: 1\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = TcpStream::connect(host).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    stream
}

async fn status(mut stream: TcpStream) -> u16 {
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
        .split(' ')
        .nth(1)
        .expect("a response")
        .parse()
        .unwrap()
}

fn retry_after(response: &Answer) -> Duration {
    Duration::from_secs(response.header("retry-after").parse().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn no_kind_of_refusal_sends_a_buyer_past_the_closing_time() {
    let shop = &Shop::open("postgres", 1, "").await;
    let terms = json!({
        "closes_at": Timestamp::now() + Duration::from_secs(300),
        "rate_limits": {"per_sku": {"rate_per_s": 0.002, "burst": 1}},
    });
    let activity = &shop.create("db-version", &[("tea", 9)], terms).await;
    shop.buy(0, activity, "ann", "1", "tea").await;

    let limited = shop.buy(0, activity, "bob", "1", "tea").await;
    let wait_s = retry_after(&limited).as_secs();
    assert!(wait_s <= 150, "{limited:?}");
    assert!(
        limited
            .header("ratelimit")
            .ends_with(&format!("t={wait_s}"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_process_books_nothing_for_callers_who_have_left_meanwhile() {
    // A base path takes purchases through the router.
    for (options, base_path) in [("", ""), ("--base-path /shop", "/shop")] {
        let mut shop = Shop::open("postgres", 1, "").await;
        let mut sales = Vec::new();
        for (strategy, terms) in [
            ("db-conditional-update", json!({})),
            ("db-for-update", json!({"batch_max": 1})),
            ("redis-set-nx", json!({})),
            ("redis-lua", json!({})),
            ("redis-lua", json!({"booking": "async"})),
        ] {
            sales.push(shop.create(strategy, &[("tea", 1000)], terms).await);
        }
        shop.start_service(&[("OPTIONS", options.to_string())])
            .await;
        shop.services.reverse();
        for sale in &sales {
            assert!(status(send(&shop, base_path, sale, "ann").await).await < 300);
        }

        shop.services[0].process.pause().await;
        let mut half_closed = Vec::new();
        for n in 0..40 * sales.len() {
            let mut stream = send(&shop, base_path, &sales[n / 40], &format!("u{n}")).await;
            if n % 2 == 0 {
                stream.shutdown().await.unwrap();
                half_closed.push(stream);
            }
        }
        shop.services[0].process.resume();
        assert_eq!(
            join_all(half_closed.into_iter().map(status)).await,
            [503; 100]
        );

        shop.services.reverse();
        for sale in &sales {
            eventually("the callers are counted", async || {
                let results = shop.get(0, &format!("/v1/activities/{sale}/results")).await;
                let abandoned = json!({"outcome": "abandoned", "status": 499, "count": 40});
                results.body["purchases"]
                    .as_array()
                    .unwrap()
                    .contains(&abandoned)
            })
            .await;
            assert_eq!(shop.rest(sale).await, [999], "{options}: {sales:?} {sale}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_busy_response_has_its_cause_in_the_problem_the_metric_and_the_results() {
    let shop = &Shop::open("postgres", 1, "").await;
    let activity = &unbatched_sale(shop, 1000).await;
    let locked = shop.lock_stock(activity).await;
    let refused = shop.click(0, activity, "ann", "1", "tea").await;
    drop(locked);
    assert_eq!(refused, "503 busy");
    assert_eq!(refused.body["cause"], "lock-wait");

    let series = |cause| {
        format!(
            r#"flashlock_purchases_total{{strategy="db-conditional-update",outcome="busy",cause="{cause}"}}"#
        )
    };
    assert_eq!(shop.metric(0, &series("lock-wait")).await, 1.0);
    assert_eq!(shop.metric(0, &series("queue-full")).await, 0.0);

    let results = shop
        .get(0, &format!("/v1/activities/{activity}/results"))
        .await;
    let busy = json!({"outcome": "busy", "status": 503, "count": 1, "causes": {"lock-wait": 1}});
    let purchases = results.body["purchases"].as_array().unwrap();
    assert!(purchases.contains(&busy), "{purchases:?}");
}

/// Other tests would slow the database further than these intend.
mod alone {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn with_the_advised_wait_impatient_callers_learn_of_their_orders() {
        let shop = &slow_shop("--queue-wait-ms 1000").await;
        let activity = &unbatched_sale(shop, 10_000).await;
        let is_confirmed = async |n: u64| {
            sleep(Duration::from_millis(10 * n)).await;
            let user = &format!("u{n}");
            for attempts_left in (0..3).rev() {
                match timeout(
                    Duration::from_secs(3),
                    shop.click(0, activity, user, "1", "tea"),
                )
                .await
                {
                    Ok(response) if response.status < 300 => return true,
                    Ok(response) if attempts_left > 0 => sleep(retry_after(&response)).await,
                    _ => {}
                }
            }
            false
        };
        let confirmed: i64 = join_all((0..600).map(is_confirmed))
            .await
            .into_iter()
            .map(i64::from)
            .sum();

        // A graceful stop finishes the purchases whose callers have gone.
        shop.services[0].process.stop().await;
        let orders = shop.live_orders(activity).await;
        assert!(
            20 * (orders - confirmed) < orders,
            "{confirmed} of {orders}"
        );
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_abandoned_purchase_does_not_take_a_unit_that_returns_after_its_retry_was_refused() {
        let shop = &Shop::open("postgres", 2, "").await;
        let activity = &shop
            .create(
                "db-conditional-update",
                &[("tea", 1), ("cup", 999)],
                json!({"batch_max": 1}),
            )
            .await;

        // Buyers of a blocked SKU take the slots of the first process.
        let mut locked = shop.pool.begin().await.unwrap();
        sqlx::query("SELECT 1 FROM activity_sku WHERE sku = 'cup' FOR UPDATE")
            .execute(&mut *locked)
            .await
            .unwrap();
        let others = join_all(
            (0..2 * SLOTS)
                .map(async |n| shop.buy_at(0, activity, &format!("u{n}"), "1", "cup").await),
        );
        let ann = async {
            let waiting = "SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
            eventually("the slots are taken", async || {
                shop.number(waiting).await >= 8
            })
            .await;
            let first = shop.click(0, activity, "ann", "1", "tea");
            timeout(Duration::from_millis(500), first)
                .await
                .unwrap_err();

            let last = shop.buy_at(1, activity, "bob", "1", "tea").await.id();
            assert_eq!(
                shop.buy_at(1, activity, "ann", "1", "tea").await,
                "409 sold-out"
            );
            assert_eq!(shop.cancel(1, &last, "bob").await, "200 CLOSED");
            drop(locked);
        };
        futures::join!(others, ann);

        shop.services[0].process.stop().await;
        assert_eq!(
            shop.number("SELECT COUNT(*) FROM orders WHERE user_id = 'ann'")
                .await,
            0
        );
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn only_purchases_that_wait_for_a_batch_are_looked_up_as_replays() {
        const TRANSACTIONS: usize = 16;
        const WAITERS: usize = 5;
        let shop = &Shop::open("postgres", 1, "").await;
        let activity = &unbatched_sale(shop, 1000).await;
        let mut locked = shop.pool.begin().await.unwrap();
        sqlx::query("SELECT 1 FROM activity_sku FOR UPDATE")
            .execute(&mut *locked)
            .await
            .unwrap();

        let lookups = || shop.metric(0, r#"flashlock_batch_orders_sum{queue="replay"}"#);
        let buy = async |n| shop.click(0, activity, &format!("u{n}"), "1", "tea").await;
        futures::join!(join_all((0..TRANSACTIONS + WAITERS).map(buy)), async {
            eventually("the waiters are looked up", async || {
                lookups().await >= WAITERS as f64
            })
            .await;
            drop(locked);
        });
        assert_eq!(lookups().await as usize, WAITERS);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn winners_who_repeat_their_purchase_receive_their_orders() {
        let shop = &slow_shop("").await;
        let activity = &unbatched_sale(shop, 10_000).await;
        let winner = async |n| {
            shop.buy(0, activity, &format!("w{n}"), "1", "tea")
                .await
                .id()
        };
        let orders = join_all((0..40).map(winner)).await;

        // The replays meet the queue both before and after it has overflowed.
        let replays = join_all((0..40).map(async |n| {
            sleep(Duration::from_millis(100 * n)).await;
            shop.click(0, activity, &format!("w{n}"), "1", "tea").await
        }));
        let (others, replays) = futures::join!(click_together(shop, activity, 700), replays);

        assert!(count(&others, "503 busy") > 0);
        assert_eq!(count(&replays, "200 PENDING_PAYMENT"), 40);
        assert_eq!(Vec::from_iter(replays.iter().map(Answer::id)), orders);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_slow_first_commit_costs_nobody_their_place() {
        let shop = &Shop::open("postgres", 1, "").await;
        let activity = &shop
            .create(
                "db-conditional-update",
                &[("tea", 700)],
                json!({"limits": true}),
            )
            .await;
        let locked = shop.lock_stock(activity).await;
        let (responses, ()) = futures::join!(click_together(shop, activity, 700), async {
            sleep(Duration::from_secs(2)).await;
            drop(locked);
        });
        assert_eq!(count(&responses, "201 PENDING_PAYMENT"), 700);
    }
}
