//! An overloaded sale refuses early, keeps its gate, and answers its losers without the lock.

pub(super) mod callers;
mod deadline;

use futures::future::join_all;
use serde_json::json;

use super::shop::{Answer, Shop, strategies};

/// The purchases that an unbatched activity admits before it has booked any.
const SLOTS: usize = 32;

/// Makes each order hold its stock row for 20 ms, so that buyers queue on any machine.
async fn slow_shop(options: &str) -> Shop {
    let shop = Shop::open("postgres", 1, options).await;
    shop.execute(
        "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS \
         'BEGIN PERFORM pg_sleep(0.02); RETURN NULL; END'",
    )
    .await;
    shop.execute(
        "CREATE TRIGGER slow AFTER UPDATE OF available ON activity_sku \
         FOR EACH ROW EXECUTE FUNCTION slow()",
    )
    .await;
    shop
}

async fn click_together(shop: &Shop, activity: &str, buyers: usize) -> Vec<Answer> {
    let click = async |n| shop.click(0, activity, &format!("u{n}"), "1", "tea").await;
    join_all((0..buyers).map(click)).await
}

fn count(responses: &[Answer], brief: &str) -> usize {
    responses
        .iter()
        .filter(|response| **response == brief)
        .count()
}

#[tokio::test(flavor = "multi_thread")]
async fn queued_losers_do_not_enter_the_critical_section() {
    let shop = &slow_shop("").await;
    let batches = async || {
        let series = "flashlock_batch_orders_count{queue=\"booking\"}";
        shop.metric(0, series).await.max(0.0) as usize
    };
    for strategy in strategies("postgres") {
        let activity = &shop
            .create(strategy, &[("tea", 5)], json!({"batch_max": 1}))
            .await;
        let before = batches().await;
        let buy = async |n| shop.buy(0, activity, &format!("u{n}"), "1", "tea").await;
        let responses = join_all((0..300).map(buy)).await;

        assert_eq!(count(&responses, "409 sold-out"), 295, "{strategy}");
        assert_eq!(shop.live_orders(activity).await, 5, "{strategy}");
        // A purchase that loses a race while there is stock tries again.
        let attempts = batches().await - before;
        assert!(attempts <= 3 * SLOTS, "{strategy}: {attempts}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stale_read_refuses_nobody() {
    let shop = &Shop::open("postgres", 2, "").await;
    let activity = &shop
        .create("db-for-update", &[("tea", 1), ("cup", 9)], json!({}))
        .await;
    for n in 0..5 {
        let user = &format!("u{n}");
        let order = shop.buy_at(0, activity, user, "1", "tea").await;
        assert_eq!(order, "201 PENDING_PAYMENT");
        assert_eq!(
            shop.buy_at(0, activity, "late", "1", "tea").await,
            "409 sold-out"
        );
        assert_eq!(shop.cancel(1, &order.id(), user).await, "200 CLOSED");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purchase_that_cannot_be_booked_in_time_reserves_nothing() {
    let shop = &Shop::open("postgres", 1, "").await;
    let claim = async |strategy| {
        let activity = &shop
            .create(strategy, &[("tea", 1000)], json!({"batch_max": 1}))
            .await;
        let locked = shop.lock_stock(activity).await;
        let responses = click_together(shop, activity, 200).await;
        let holds = shop.books(activity).await["holds"]
            .as_array()
            .unwrap()
            .len();
        drop(locked);

        let undecided = count(&responses, "503 outcome-unknown");
        assert_eq!(count(&responses, "503 busy"), 200 - undecided, "{strategy}");
        assert!(
            holds <= undecided && undecided <= 2 * SLOTS,
            "{strategy}: {holds}, {undecided}"
        );

        shop.rest(activity).await;
        let refused: Vec<_> = (0..200)
            .filter(|&n| responses[n] == "503 busy")
            .map(|n| format!("'u{n}'"))
            .collect();
        let booked = format!(
            "SELECT COUNT(*) FROM orders WHERE activity_id = '{activity}' AND user_id IN ({})",
            refused.join(",")
        );
        assert_eq!(shop.number(&booked).await, 0, "{strategy}");
    };
    join_all(["redis-lua", "redis-watch", "redis-set-nx+gate"].map(claim)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocked_sku_does_not_take_the_slots_of_another() {
    let shop = &Shop::open("postgres", 1, "").await;
    let skus = [("tea", 1000), ("cup", 1)];
    let activity = &shop
        .create("redis-set-nx+sku", &skus, json!({"batch_max": 1}))
        .await;
    let mut locked = shop.pool.begin().await.unwrap();
    let lock = sqlx::query("SELECT 1 FROM activity_sku WHERE sku = 'tea' FOR UPDATE");
    lock.execute(&mut *locked).await.unwrap();

    let click = async |n| shop.click(0, activity, &format!("u{n}"), "1", "tea").await;
    let (refused, _, _queued) =
        futures::future::select_all((0..200).map(click).map(Box::pin)).await;
    assert_eq!(refused, "503 busy");
    assert_eq!(
        shop.click(0, activity, "ann", "1", "cup").await,
        "201 PENDING_PAYMENT"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_gate_without_stock_reports_sold_out() {
    let shop = &Shop::open("postgres", 1, "--without-jobs --backlog-max 1").await;
    for strategy in ["redis-lua", "redis-watch"] {
        let skus = [("tea", 1), ("cup", 1)];
        let activity = &shop
            .create(strategy, &skus, json!({"booking": "async"}))
            .await;
        assert_eq!(
            shop.buy(0, activity, "ann", "1", "tea").await,
            "202 ACCEPTED"
        );
        assert_eq!(shop.click(0, activity, "bob", "1", "cup").await, "503 busy");
        assert_eq!(
            shop.buy(0, activity, "bob", "2", "tea").await,
            "409 sold-out"
        );
    }
}

/// On a busy machine, Redis and the database can really stall.
mod alone {
    use std::time::Duration;

    use flashlock_lab::Lab;
    use flashlock_lab::distance::Distance;
    use flashlock_lab::server::redis::REDIS;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn the_retry_time_grows_with_the_backlog() {
        let shop = &slow_shop("").await;
        let terms = json!({"batch_max": 1, "limits": true});
        let activity = &shop
            .create("db-for-update", &[("tea", 10_000)], terms)
            .await;
        let responses = click_together(shop, activity, 700).await;

        let waits: Vec<u64> = responses
            .iter()
            .filter(|response| **response == "503 busy")
            .map(|response| response.header("retry-after").parse().unwrap())
            .collect();
        assert!(
            [1, 2, 3].iter().all(|wait| waits.contains(wait)),
            "{waits:?}"
        );
        assert_eq!(shop.live_orders(activity).await as usize, 700 - waits.len());
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn neither_a_process_that_falls_behind_nor_a_brief_pause_of_redis_causes_a_bypass() {
        let lab = Lab::of_process();
        let redis = lab
            .start(&REDIS, &[("OPTIONS", "--appendonly no".into())])
            .await
            .unwrap();
        let proxy = lab.address().unwrap();
        let distance = Distance::default();
        distance.set_round_trip(5.0);
        distance.lead(proxy, redis[0].ip, REDIS.port).unwrap();
        let servers = [(REDIS.option, format!("redis://{proxy}"))];
        let shop = &Shop::open_on("postgres", 1, "--without-jobs", &servers).await;

        // The second activity finds the shard's script loaded, but not its own counts.
        for (n, strategy) in ["redis-lua", "redis-watch"].into_iter().enumerate() {
            let id = json!({"id": format!("00000000-0000-4000-8000-0000000{n}0042")});
            let activity = &shop.create(strategy, &[("tea", 1_000_000)], id).await;
            let buyers = join_all((0..16).map(async |client| {
                for n in 0..u64::MAX {
                    shop.buy(0, activity, &format!("u{client}-{n}"), "1", "tea")
                        .await;
                }
            }));
            let pauses = async {
                // The longest pause exceeds the timeout of the connection.
                let service = &shop.services[0].process;
                for (process, ms) in [
                    (service, 200),
                    (service, 500),
                    (service, 1200),
                    (&redis[0].process, 200),
                ]
                .repeat(2)
                {
                    sleep(Duration::from_millis(200)).await;
                    process.pause().await;
                    sleep(Duration::from_millis(ms)).await;
                    process.resume();
                }
            };
            tokio::select! { _ = buyers => unreachable!(), () = pauses => {} }

            assert!(shop.live_orders(activity).await > 0, "{strategy}");
            assert_eq!(
                shop.metric(0, "flashlock_gate_fallbacks_total").await,
                0.0,
                "{strategy}"
            );
        }
    }
}
