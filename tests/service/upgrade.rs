//! This version continues from the state that released versions left behind.
//!
//! This file has the sale of release 222d87d. `tests/fixtures/record/sale.sh` shows how each of its
//! orders came about.

mod designs;
mod runs;

use std::collections::BTreeMap;

use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node};
use futures::future::join_all;
use redis::AsyncTypedCommands;
use redis::aio::MultiplexedConnection;
use reqwest::Method;
use serde_json::{Value, json};
use sqlx::Row;

use super::fixture::{Fixture, RELEASE_222D87D};
use super::results::{results, results_with};
use super::shop::{DATABASES, Shop, WAIT_MAX, eventually, final_answer, text};

const PLAIN: &str = "00000000-0000-7000-8000-000000000001";
const FENCED: &str = "00000000-0000-7000-8000-000000000002";
const GATED: &str = "00000000-0000-7000-8000-000000000003";
const EXPIRING: &str = "00000000-0000-7000-8000-000000000004";
const PAUSED: &str = "00000000-0000-7000-8000-000000000005";
const CLOSED: &str = "00000000-0000-7000-8000-000000000006";

/// The restored database and Redis of a sale whose service was killed.
struct Sale {
    release: Fixture,
    database: &'static str,
    shop: Shop,
    redis: MultiplexedConnection,
    _redis_server: Vec<Node>,
}

impl Sale {
    async fn restore(release: Fixture, database: &'static str, options: &str) -> Self {
        println!("restoring {database} of {}", release.release);

        // All fixtures use the same activity ids, so they cannot share a Redis.
        let server = Lab::of_process()
            .start(&REDIS, &[])
            .await
            .expect("Redis starts");
        let client = redis::Client::open(server[0].url()).expect("the URL is valid");
        let config = redis::AsyncConnectionConfig::new().set_response_timeout(Some(WAIT_MAX));
        let mut redis = client
            .get_multiplexed_async_connection_with_config(&config)
            .await
            .expect("Redis connects");

        let hashes: BTreeMap<String, BTreeMap<String, String>> =
            release.json(&format!("{database}.redis.json"));
        for (key, fields) in hashes {
            redis
                .hset_multiple(key, &Vec::from_iter(fields))
                .await
                .expect("the hash is restored");
        }

        let shop = release
            .restore(database, options, &[flashlock_lab::option(&server)])
            .await;
        Self {
            release,
            database,
            shop,
            redis,
            _redis_server: server,
        }
    }

    /// Moves pending deadlines so that the service appears to have been killed a minute ago,
    /// whatever today's date is.
    async fn move_deadlines_to_today(&self) {
        let killed_at_ms = self.shop.number("SELECT MAX(created_at) FROM orders").await;
        let shift_ms = jiff::Timestamp::now().as_millisecond() - 60_000 - killed_at_ms;

        let deadlines =
            format!("pay_deadline = pay_deadline + {shift_ms}, due_at = due_at + {shift_ms}");
        self.shop
            .execute(&format!(
                "UPDATE orders SET {deadlines} WHERE state = 'PENDING_PAYMENT'"
            ))
            .await;
        self.shop
            .execute(&format!("UPDATE outbox SET next_at = next_at + {shift_ms}"))
            .await;
        self.shop
            .execute(&format!(
                "UPDATE lock_lease SET expires_at = expires_at + {shift_ms}"
            ))
            .await;
        self.shop
            .execute(&format!(
                "UPDATE activity SET settled_at = settled_at + {shift_ms}"
            ))
            .await;
    }

    /// Asserts that the first service gives the responses that the release gave for this state.
    async fn assert_reads_as_recorded(&self) {
        let database = self.database;
        let responses: BTreeMap<String, Value> =
            self.release.json(&format!("{database}.responses.json"));
        for (path, recorded) in responses {
            let mut current = final_answer(async |_| self.shop.get(0, &path).await)
                .await
                .body;
            // The order of holds is unspecified.
            if let Some(Value::Array(holds)) = current.get_mut("holds") {
                holds.sort_by_key(|hold| text(&hold["id"]));
            }
            assert_includes(&current, &recorded, &format!("{database} {path}"));
        }
    }

    /// Returns the payloads in the event stream by event id.
    async fn delivered_events(&self) -> BTreeMap<String, String> {
        let stream = self
            .redis
            .clone()
            .xrange_all("flashlock:events")
            .await
            .expect("the stream is readable");
        stream
            .ids
            .iter()
            .filter_map(|entry| entry.get("id").zip(entry.get("payload")))
            .collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn released_data_reads_as_it_did_before_the_upgrade() {
    for database in DATABASES {
        let mut sale = Sale::restore(RELEASE_222D87D, database, "--without-jobs").await;
        sale.shop.start_service(&[]).await;
        sale.assert_reads_as_recorded().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_sale_has_its_orders_but_no_record_until_its_next_purchase() {
    for database in DATABASES {
        let mut sale = Sale::restore(RELEASE_222D87D, database, "--without-jobs").await;
        sale.shop.start_service(&[]).await;
        let shop = &sale.shop;

        let before = results(shop, 0, PLAIN).await;
        let fields = Vec::from_iter(before.as_object().unwrap().keys());
        assert_eq!(fields, ["activity", "orders", "read_at", "record", "speed"]);
        assert_eq!(before["record"], "none");
        let orders = format!("SELECT COUNT(*) FROM orders WHERE activity_id = '{PLAIN}'");
        assert_eq!(before["speed"]["orders"], shop.number(&orders).await);
        assert!(before["speed"]["timeline"][0].get("refusals").is_none());

        shop.click(0, PLAIN, "newcomer", "1", "tea").await;
        assert_eq!(results_with(shop, PLAIN, 1).await["record"], "partial");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_sale_finishes_with_exact_books() {
    for database in DATABASES {
        let mut sale = Sale::restore(RELEASE_222D87D, database, "").await;
        sale.move_deadlines_to_today().await;
        sale.shop.start_service(&[]).await;
        sale.shop.start_service(&[]).await;
        let shop = &sale.shop;

        eventually("the accepted orders are booked", async || {
            shop.live_orders(GATED).await == 3
        })
        .await;
        eventually("the overdue order is closed", async || {
            shop.live_orders(EXPIRING).await == 0
        })
        .await;
        assert_eq!(shop.rest(EXPIRING).await, [10]);

        let raised = "SELECT COUNT(*) FROM activity WHERE min_reader_version > 1";
        assert_eq!(shop.number(raised).await, 1, "only the async activity");

        replay_purchases(shop).await;
        replay_payments(shop).await;
        replay_restock(shop).await;
        settle_open_orders(shop).await;

        assert_eq!(
            shop.buy(0, CLOSED, "late", "k1", "tea").await,
            "410 activity-ended"
        );
        assert_eq!(
            shop.click(0, PAUSED, "late", "k1", "tea").await,
            "503 activity-paused"
        );
        assert_eq!(shop.set(0, PAUSED, "resume").await.status, 200);

        for (activity, units_left) in [(PLAIN, 12), (FENCED, 10), (GATED, 6), (PAUSED, 9)] {
            sell_out(shop, activity, units_left).await;
        }
        assert_eq!(
            shop.number("SELECT COUNT(*) FROM correction WHERE kind = 'stock'")
                .await,
            0
        );
    }
}

async fn replay_purchases(shop: &Shop) {
    assert_eq!(
        shop.buy(0, PLAIN, "pending", "k1", "tea=2").await,
        "200 PENDING_PAYMENT"
    );
    assert_eq!(
        shop.buy(0, PLAIN, "pending", "k1", "tea").await,
        "422 idempotency-key-reused"
    );
    assert_eq!(
        shop.buy(0, PLAIN, "pending", "k2", "tea").await,
        "409 already-purchased"
    );
    assert_eq!(shop.buy(0, PLAIN, "张三", "k1", "tea").await, "200 PAID");
    assert_eq!(
        shop.buy(0, PLAIN, "cancelled", "k1", "tea").await,
        "200 CLOSED"
    );
    assert_eq!(
        shop.buy(0, EXPIRING, "expired", "k1", "tea").await,
        "200 CLOSED"
    );

    // A replay may receive 202 until the gate has dropped its hold.
    shop.rest(GATED).await;
    assert_eq!(
        shop.buy(0, GATED, "accepted", "k1", "tea=2").await,
        "200 PENDING_PAYMENT"
    );
    assert_eq!(
        shop.buy(0, GATED, "李四", "k1", "tea").await,
        "200 PENDING_PAYMENT"
    );
    assert_eq!(
        shop.buy(0, GATED, "booked", "k2", "tea").await,
        "200 REJECTED"
    );
}

async fn replay_payments(shop: &Shop) {
    let paid = shop.buy(0, PLAIN, "张三", "k1", "tea").await.id();
    assert_eq!(shop.pay(0, &paid, "张三", "applied").await, "200 APPLIED");
    assert_eq!(shop.pay(0, &paid, "张三", "refunded").await, "200 REFUNDED");

    let cancelled = shop.buy(0, PLAIN, "cancelled", "k1", "tea").await.id();
    assert_eq!(
        shop.pay(0, &cancelled, "cancelled", "refund-due").await,
        "200 REFUND_DUE"
    );
    assert_eq!(shop.number("SELECT COUNT(*) FROM payment").await, 3);
}

async fn replay_restock(shop: &Shop) {
    let path = format!("/v1/activities/{PLAIN}");
    let change = json!({"add": [{"sku": "tea", "units": 5}]});

    let replayed =
        final_answer(async |_| shop.send(Method::PATCH, 0, &path, "restock", &change).await).await;
    assert_eq!(replayed.status, 200, "{replayed:?}");
    assert_eq!(
        shop.books(PLAIN).await["stock"][0]["total"],
        15,
        "the replay added stock again"
    );
}

/// Pays one old order, cancels another, and completes the due refund.
async fn settle_open_orders(shop: &Shop) {
    let pending = shop.buy(0, PLAIN, "pending", "k1", "tea=2").await.id();
    assert_eq!(
        shop.pay(0, &pending, "pending", "after-upgrade").await,
        "200 APPLIED"
    );

    let fenced = shop.buy(0, FENCED, "josé", "k1", "tea").await;
    assert_eq!(fenced, "200 PENDING_PAYMENT");
    assert_eq!(shop.cancel(0, &fenced.id(), "josé").await, "200 CLOSED");

    let refund = text(&shop.get(0, "/v1/refunds").await.body["items"][0]["id"]);
    shop.post(0, &format!("/v1/refunds/{refund}/done"), "", &Value::Null)
        .await;
    assert_eq!(shop.get(0, "/v1/refunds").await.body["items"], json!([]));
}

/// Sends more buyers than there are units, and checks that exactly `units_left` of them get an
/// order.
async fn sell_out(shop: &Shop, activity: &str, units_left: i64) {
    assert_eq!(shop.rest(activity).await, [units_left], "{activity}");
    let orders_before = shop.live_orders(activity).await;

    let purchases =
        (0..16).map(async |n| shop.buy(n, activity, &format!("new{n}"), "k1", "tea").await);
    for response in join_all(purchases).await {
        assert!(
            response.status < 300 || response == "409 sold-out",
            "{activity}: {response:?}"
        );
    }

    assert_eq!(shop.rest(activity).await, [0], "{activity}");
    assert_eq!(
        shop.live_orders(activity).await,
        orders_before + units_left,
        "{activity}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn released_events_are_delivered_unchanged() {
    for database in DATABASES {
        let mut sale = Sale::restore(RELEASE_222D87D, database, "--event-stream").await;
        sale.move_deadlines_to_today().await;
        let outbox = sqlx::query("SELECT id, payload FROM outbox")
            .fetch_all(&sale.shop.pool)
            .await;
        let outbox = outbox.expect("the outbox is readable");
        assert!(
            outbox.len() > 1,
            "the fixture has a dead letter and unsent events"
        );
        sale.shop.start_service(&[]).await;

        let dead_letter = text(&sale.shop.get(0, "/v1/outbox/dead").await.body["items"][0]["id"]);
        let replayed = sale
            .shop
            .post(
                0,
                &format!("/v1/outbox/dead/{dead_letter}/replay"),
                "",
                &Value::Null,
            )
            .await;
        assert!(replayed.status < 300, "{replayed:?}");

        for row in outbox {
            let id: String = row.get("id");
            eventually("the event is delivered", async || {
                sale.delivered_events().await.contains_key(&id)
            })
            .await;
            assert_eq!(
                sale.delivered_events().await[&id],
                row.get::<String, _>("payload")
            );
        }
    }
}

/// Asserts that `current` equals `recorded`, except for added object fields, floating-point rounding,
/// and the trailing zeros of times.
fn assert_includes(current: &Value, recorded: &Value, path: &str) {
    match (current, recorded) {
        (Value::Object(current), Value::Object(recorded)) => {
            for (name, recorded) in recorded {
                let current = current
                    .get(name)
                    .unwrap_or_else(|| panic!("{path}.{name} is missing in {current:?}"));
                assert_includes(current, recorded, &format!("{path}.{name}"));
            }
        }
        (Value::Array(current), Value::Array(recorded)) if current.len() == recorded.len() => {
            for (index, (current, recorded)) in current.iter().zip(recorded).enumerate() {
                assert_includes(current, recorded, &format!("{path}[{index}]"));
            }
        }
        (Value::Number(current), Value::Number(recorded)) => {
            let current = current.as_f64().expect("a finite number");
            let recorded = recorded.as_f64().expect("a finite number");
            assert!(
                (current - recorded).abs() <= 1e-9 * recorded.abs(),
                "{path} is {current}, but was {recorded}"
            );
        }
        (Value::String(current), Value::String(recorded)) if current != recorded => {
            let time = recorded.parse::<jiff::Timestamp>();
            let expected = time.map_or(recorded.clone(), |time| format!("{time:.3}"));
            assert_eq!(*current, expected, "{path}");
        }
        _ => assert_eq!(current, recorded, "{path}"),
    }
}
