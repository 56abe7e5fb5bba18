//! Async booking through the queue. Most tests start without a consumer, so that a backlog forms.

mod busy;
mod cancellation;

use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node};
use flashlock_service::gate::shard;
use futures::future::join_all;
use futures::{StreamExt, stream};
use jiff::{SignedDuration, Timestamp};
use reqwest::Method;
use serde_json::json;

use self::busy::assert_busy;
use super::shop::{Answer, DATABASES, Shop, eventually};

const GATES: [&str; 2] = ["redis-lua", "redis-watch"];

/// One process that only serves requests, and a Redis of its own.
struct Fixture {
    shop: Shop,
    redis: Node,
}

impl Fixture {
    async fn start(database: &str, options: &str) -> Self {
        let mut redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
        let options = format!("--without-jobs {options}");
        let shop = Shop::open_on(database, 1, &options, &[flashlock_lab::option(&redis)]).await;
        let redis = redis.remove(0);
        Self { shop, redis }
    }

    async fn start_worker(&mut self) {
        let env = [("SUBCOMMAND", "worker".into()), ("OPTIONS", String::new())];
        self.shop.start_service(&env).await;
    }

    async fn create(&self, strategy: &str, stock: i64) -> String {
        let settings = json!({"booking": "async", "pay_window_s": 600});
        self.shop
            .create(strategy, &[("tea", stock)], settings)
            .await
    }

    async fn click(&self, activity: &str, user: &str) -> Answer {
        self.shop.click(0, activity, user, "1", "tea").await
    }

    /// Queues one order for each of the users `u0`, `u1` and so on, and returns the order ids.
    async fn fill(&self, activity: &str, count: usize) -> Vec<String> {
        let purchases = stream::iter(0..count).map(async |n| {
            let response = self
                .shop
                .buy_at(0, activity, &format!("u{n}"), "1", "tea")
                .await;
            assert_eq!(response, "202 ACCEPTED");
            response.id()
        });
        purchases.buffered(32).collect().await
    }

    async fn redis(&self, command: &str) -> String {
        let output = self
            .redis
            .sh(&format!("redis-cli -e -h $IP {command}"))
            .await;
        output.unwrap().trim().to_string()
    }

    async fn metric(&self, name: &str) -> f64 {
        self.shop.metric(0, name).await
    }

    async fn activity_matches(&self, activity: &str, condition: &str) -> bool {
        let count =
            format!("SELECT COUNT(*) FROM activity WHERE id = '{activity}' AND {condition}");
        self.shop.number(&count).await == 1
    }

    async fn wait_until(&self, activity: &str, condition: &str) {
        eventually(condition, async || {
            self.activity_matches(activity, condition).await
        })
        .await;
    }

    async fn reach_closing_time(&self, activity: &str) {
        let closes_at = Timestamp::now() + SignedDuration::from_secs(2);
        let path = format!("/v1/activities/{activity}");
        let change = json!({"closes_at": closes_at});
        let changed = self.shop.send(Method::PATCH, 0, &path, "1", &change).await;
        assert_eq!(changed.status, 200, "{changed:?}");
        eventually("the closing time", async || Timestamp::now() > closes_at).await;
    }
}

fn key(activity: &str, name: &str) -> String {
    format!(
        "flashlock:{{{}}}:{activity}:{name}",
        shard(activity.parse().unwrap())
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_books_a_backlog_that_reconciliation_counts_without_a_scan() {
    let mut fixture = Fixture::start("postgres", "").await;
    let activity = &fixture.create("redis-lua", 4200).await;
    let orders = fixture.fill(activity, 4100).await;
    assert!(
        fixture
            .activity_matches(activity, "min_reader_version = 2")
            .await
    );
    assert_eq!(fixture.shop.state(&orders[4099]).await, "200 ACCEPTED");
    eventually("the depth", async || {
        fixture.metric("flashlock_backlog_depth").await == 4100.0
    })
    .await;
    assert!(fixture.metric("flashlock_backlog_age_seconds").await > 0.0);

    for wrong in [0, 4200] {
        fixture
            .redis(&format!("HSET {} tea {wrong}", key(activity, "left")))
            .await;
        let path = format!("/v1/activities/{activity}/reconciliation");
        let report = fixture.shop.post(0, &path, "", &json!(null)).await.body;
        assert_eq!(report["gate"]["tea"], 100, "{}", report["gate_error"]);
    }

    fixture.start_worker().await;
    let shop = &fixture.shop;
    assert_eq!(shop.get(1, "/readyz").await.status, 200);
    assert_eq!(
        shop.click(1, activity, "ann", "1", "tea").await,
        "404 not-found"
    );
    eventually("the backlog drains", async || {
        fixture.metric("flashlock_backlog_depth").await == 0.0
    })
    .await;
    assert_eq!(shop.rest(activity).await, [100]);
    assert_eq!(shop.number("SELECT COUNT(*) FROM outbox").await, 4100);
    assert_eq!(shop.number("SELECT COUNT(*) FROM correction").await, 2);
    assert_eq!(
        fixture
            .redis(&format!("EXISTS {}", key(activity, "queue-index")))
            .await,
        "0"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_backlog_or_a_full_redis_refuses_buyers_and_still_drains() {
    for strategy in GATES {
        let mut fixture = Fixture::start("sqlite", "--backlog-max 3").await;
        let full = &fixture.create(strategy, 9).await;
        let roomy = &fixture.create(strategy, 9).await;
        fixture.fill(full, 3).await;
        fixture.fill(roomy, 1).await;
        let past_the_bound = fixture.click(full, "late").await;
        assert_eq!(fixture.click(full, "u0").await, "202 ACCEPTED");

        fixture.redis("CONFIG SET maxmemory 1").await;
        for refused in [past_the_bound, fixture.click(roomy, "late").await] {
            assert_busy(&refused, &["wait to be booked", "Redis is out of memory"]);
            assert_eq!(refused.header("retry-after"), "1");
        }
        fixture.start_worker().await;
        assert_eq!(fixture.shop.rest(full).await, [6]);
        assert_eq!(fixture.shop.rest(roomy).await, [8]);
        fixture.shop.set(0, roomy, "close").await;
        fixture.wait_until(roomy, "settled_at > 0").await;

        fixture.redis("CONFIG SET maxmemory 0").await;
        assert_eq!(fixture.click(full, "late").await, "202 ACCEPTED");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_outlasts_the_closing_time_and_a_pause_but_not_a_close() {
    join_all(DATABASES.map(async |database| {
        let mut fixture = Fixture::start(database, "").await;
        let ended = &fixture.create("redis-lua", 9).await;
        let paused = &fixture.create("redis-watch", 9).await;
        let closed = &fixture.create("redis-lua", 9).await;
        for activity in [ended, paused, closed] {
            fixture.fill(activity, 4).await;
        }
        fixture.shop.set(0, paused, "pause").await;
        fixture.shop.set(0, closed, "close").await;
        join_all([ended, paused].map(|activity| fixture.reach_closing_time(activity))).await;
        assert_eq!(fixture.click(ended, "late").await, "410 activity-ended");
        assert_eq!(fixture.click(ended, "u0").await, "202 ACCEPTED");

        let earliest_deadline = Timestamp::now().as_millisecond() + 600_000;
        fixture.start_worker().await;
        let shop = &fixture.shop;
        for activity in [ended, closed] {
            fixture.wait_until(activity, "settled_at > 0").await;
        }
        assert_eq!(shop.check_books(ended).await, [5]);
        assert!(shop.number("SELECT MIN(pay_deadline) FROM orders").await >= earliest_deadline);
        assert_eq!(shop.check_books(closed).await, [9]);
        let rejected = fixture.click(closed, "u0").await;
        assert_eq!(rejected, "200 REJECTED");
        assert_eq!(rejected.body["reason"], "activity-ended");
        assert_eq!(shop.number("SELECT COUNT(*) FROM outbox").await, 8);
        assert_eq!(
            shop.cancel(0, &rejected.id(), "u0").await,
            "409 not-allowed-in-state"
        );
        assert_eq!(
            shop.pay(0, &rejected.id(), "u0", "late").await,
            "200 REFUND_DUE"
        );

        assert_eq!(fixture.click(paused, "u0").await, "202 ACCEPTED");
        assert!(fixture.activity_matches(paused, "settled_at IS NULL").await);
        assert_eq!(shop.set(0, paused, "resume").await.status, 200);
        fixture.wait_until(paused, "settled_at > 0").await;
        assert_eq!(shop.check_books(paused).await, [5]);
        // The lease on reconciling expires by itself.
        eventually("no key is left", async || {
            fixture.redis("KEYS 'flashlock:*:*:*'").await.is_empty()
        })
        .await;
    }))
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_checks_the_closing_time_by_its_own_clock() {
    let lab = Lab::of_process();
    let redis = lab
        .start(&REDIS, &[lab.own_clock().unwrap()])
        .await
        .unwrap();
    let shop = Shop::open_on(
        "sqlite",
        1,
        "--without-jobs",
        &[flashlock_lab::option(&redis)],
    )
    .await;
    redis[0].sh("echo 600 >ahead_s").await.unwrap();
    for strategy in GATES {
        for (minutes, expected) in [(5, "503 busy"), (15, "202 ACCEPTED")] {
            let closes_at = Timestamp::now() + SignedDuration::from_mins(minutes);
            let settings = json!({"booking": "async", "closes_at": closes_at});
            let activity = shop.create(strategy, &[("tea", 9)], settings).await;
            let response = shop.click(0, &activity, "ann", "1", "tea").await;
            assert_eq!(response, expected, "{strategy}");
            if response.status == 503 {
                assert_busy(&response, &["its clock"]);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn without_redis_only_an_activity_with_a_backlog_stops_selling() {
    let mut fixture = Fixture::start("postgres", "").await;
    let promised = &fixture.create("redis-lua", 3).await;
    let idle = &fixture.create("redis-lua", 3).await;
    fixture.fill(promised, 3).await;
    fixture.wait_until(promised, "has_backlog = 1").await;
    fixture.redis.process.stop().await;

    // The second process has never seen the queue.
    fixture.shop.start_service(&[]).await;
    for (service, user) in [(0, "ann"), (1, "bob")] {
        let click = async |activity| {
            fixture
                .shop
                .click(service, activity, user, "1", "tea")
                .await
        };
        assert_eq!(click(promised).await, "503 outcome-unknown");
        assert_eq!(click(idle).await, "201 PENDING_PAYMENT");
    }
    fixture.reach_closing_time(promised).await;
    assert_eq!(fixture.click(promised, "u0").await, "503 outcome-unknown");

    fixture.redis.restart().await.unwrap();
    fixture.start_worker().await;
    fixture.wait_until(promised, "settled_at > 0").await;
    for user in ["u0", "u1", "u2"] {
        assert_eq!(fixture.click(promised, user).await, "200 PENDING_PAYMENT");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_a_purchase_nor_its_replay_is_accepted_before_it_is_replicated() {
    let fixture = Fixture::start("sqlite", "--queue-replicas 1").await;
    let activity = &fixture.create("redis-lua", 9).await;
    for _ in 0..2 {
        assert_eq!(fixture.click(activity, "u0").await.status, 503);
    }

    let options = [("OPTIONS", format!("--replicaof {} 6379", fixture.redis.ip))];
    let replica = Lab::of_process().start(&REDIS, &options).await.unwrap();
    fixture.fill(activity, 5).await;
    fixture.redis.process.kill();
    let length = format!("redis-cli -h $IP XLEN {}", key(activity, "queue"));
    assert_eq!(replica[0].sh(&length).await.unwrap().trim(), "5");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_queue_blocks_neither_orders_nor_units() {
    let mut fixture = Fixture::start("postgres", "").await;
    let mut sales = Vec::new();
    for (command, name, arguments, left) in [
        ("XADD", "queue", "'*' not an-order", 6),
        ("DEL", "queue-index", "", 6),
        ("DEL", "queue-state", "", 6),
        ("DEL", "queue", "", 9),
    ] {
        let activity = fixture.create("redis-lua", 9).await;
        fixture.fill(&activity, 3).await;
        fixture
            .redis(&format!("{command} {} {arguments}", key(&activity, name)))
            .await;
        sales.push((activity, left));
    }

    fixture.start_worker().await;
    for (activity, left) in sales {
        let length = format!("XLEN {}", key(&activity, "queue"));
        eventually("the queue drains", async || {
            fixture.redis(&length).await == "0"
        })
        .await;
        assert_eq!(fixture.shop.rest(&activity).await, [left]);
        assert_eq!(
            fixture.click(&activity, "u0").await.body["status"],
            "PENDING_PAYMENT"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_bypasses_a_redis_that_lacks_its_counts_or_has_missed_a_cancellation() {
    let fixture = Fixture::start("sqlite", "").await;
    for strategy in GATES {
        let activity = &fixture.create(strategy, 20).await;
        fixture
            .redis(&format!("DEL {}", key(activity, "left")))
            .await;
        fixture
            .redis(&format!("HSET {} u0 {activity}", key(activity, "buyers")))
            .await;
        assert_busy(&fixture.click(activity, "u0").await, &["previous order"]);
        fixture.fill(activity, 20).await;
        assert_eq!(fixture.click(activity, "late").await, "409 sold-out");
    }
}
