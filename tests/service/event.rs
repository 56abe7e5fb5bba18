//! Events reach their receiver despite failures.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use flashlock_lab::Lab;
use flashlock_lab::server::redis::REDIS;
use futures::{StreamExt, stream};
use hmac::{Hmac, KeyInit, Mac};
use serde_json::{Value, json};
use sha2::Sha256;
use sqlx::Row;

use super::shop::{DATABASES, Shop, eventually, text};

const KEY: &[u8] = b"a key of 24 bytes or more";
/// In place of a status: the receiver takes the event, and never answers.
const SILENT: u16 = 0;

/// A receiver as a standard library makes it: it takes what is signed.
#[derive(Default)]
struct Receiver {
    /// What it answers.
    status: AtomicU16,
    /// By id, the payload and how often it came.
    taken: Mutex<BTreeMap<String, (Value, usize)>>,
}

impl Receiver {
    async fn start() -> (Arc<Self>, String) {
        let receiver = Arc::new(Self {
            status: AtomicU16::new(200),
            ..Self::default()
        });
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
            .await
            .expect("a port");
        let options = format!(
            "--webhook-url http://{}/hook --webhook-secret whsec_{}",
            listener.local_addr().expect("an address"),
            BASE64_STANDARD.encode(KEY)
        );
        let router = axum::Router::new()
            .route("/hook", axum::routing::post(receive))
            .with_state(Arc::clone(&receiver));
        let router = router.route("/login", axum::routing::any(async || "please log in"));
        tokio::spawn(async { axum::serve(listener, router).await });
        (receiver, options)
    }

    fn types(&self, user: &str) -> Vec<String> {
        let taken = self.taken.lock().unwrap();
        let mine = taken
            .values()
            .filter(|(event, _)| event["data"]["user_id"] == user);
        let mut types: Vec<_> = mine
            .map(|(event, times)| format!("{} {times}", text(&event["type"])))
            .collect();
        types.sort();
        types
    }

    /// When the first event of this type happened.
    fn time(&self, kind: &str) -> jiff::Timestamp {
        let taken = self.taken.lock().unwrap();
        let (event, _) = taken
            .values()
            .find(|(event, _)| event["type"] == kind)
            .expect("an event");
        text(&event["timestamp"]).parse().expect("a time")
    }
}

async fn receive(
    State(receiver): State<Arc<Receiver>>,
    headers: HeaderMap,
    body: String,
) -> (StatusCode, HeaderMap) {
    let header = |name: &str| headers[name].to_str().unwrap().to_string();
    let mut mac = Hmac::<Sha256>::new_from_slice(KEY).unwrap();
    mac.update(
        format!(
            "{}.{}.{body}",
            header("webhook-id"),
            header("webhook-timestamp")
        )
        .as_bytes(),
    );
    let signature = format!("v1,{}", BASE64_STANDARD.encode(mac.finalize().into_bytes()));
    if header("webhook-signature") != signature {
        return (StatusCode::UNAUTHORIZED, HeaderMap::new());
    }
    let event: Value = serde_json::from_str(&body).unwrap();
    // It never takes what concerns this user.
    let status = if event["data"]["user_id"] == "poison" {
        500
    } else {
        receiver.status.load(Ordering::Relaxed)
    };
    if status == 200 || status == SILENT {
        receiver
            .taken
            .lock()
            .unwrap()
            .entry(header("webhook-id"))
            .or_insert((event, 0))
            .1 += 1;
    }
    if status == SILENT {
        std::future::pending::<()>().await;
    }
    let location = [(header::LOCATION, "/login".parse().unwrap())];
    (
        StatusCode::from_u16(status).unwrap(),
        location.into_iter().collect(),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_webhook_event_is_retried_until_it_is_accepted() {
    for database in DATABASES {
        let (receiver, options) = Receiver::start().await;
        let shop = &Shop::open(database, 2, &options).await;
        let activity = &shop
            .create("db-conditional-update", &[("tea", 99)], json!({}))
            .await;
        let buy = async |user: &str| shop.buy(0, activity, user, "1", "tea").await.id();
        shop.cancel(0, &buy("a").await, "a").await;
        shop.pay(0, &buy("b").await, "b", "1").await;
        eventually("all four", async || {
            receiver.types("a").len() + receiver.types("b").len() == 4
        })
        .await;
        assert_eq!(
            receiver.types("a"),
            ["order.closed 1", "order.created 1"],
            "{database}"
        );
        assert_eq!(
            receiver.types("b"),
            ["order.created 1", "order.paid 1"],
            "{database}"
        );
        let paid_at = shop.number("SELECT created_at FROM payment").await;
        assert_eq!(
            receiver.time("order.paid").as_millisecond(),
            paid_at,
            "{database}"
        );

        // A redirect to a login page is no delivery, and what is never taken stands in nobody's
        // way.
        receiver.status.store(302, Ordering::Relaxed);
        let (_, poison) = (buy("c").await, buy("poison").await);
        let refused = "SELECT COUNT(*) FROM outbox WHERE refusals > 0";
        eventually("both are refused", async || shop.number(refused).await == 2).await;
        receiver.status.store(200, Ordering::Relaxed);
        eventually("the first is taken later", async || {
            receiver.types("c") == ["order.created 1"]
        })
        .await;

        // Ten refusals are a dead letter, which is kept until an operator sends it again.
        shop.execute("UPDATE outbox SET refusals = 9, next_at = 0")
            .await;
        let dead = async || shop.get(0, "/v1/outbox/dead").await.body["items"].clone();
        eventually("it is dead", async || {
            dead().await[0]["order_id"] == *poison
        })
        .await;
        assert!(
            text(&dead().await[0]["last_error"]).contains("500"),
            "{database}"
        );
        let replay = format!("/v1/outbox/dead/{}/replay", text(&dead().await[0]["id"]));
        assert_eq!(
            shop.post(0, &replay, "", &Value::Null).await.status,
            204,
            "{database}"
        );
        assert_eq!(
            shop.post(0, &replay, "", &Value::Null).await,
            "404 not-found",
            "{database}"
        );
        eventually("it is tried again", async || {
            shop.number(refused).await == 1
        })
        .await;
    }
}

/// Starts a service that delivers events, and waits until it has postponed those behind dead letters.
async fn start_relay(shop: &mut Shop, options: &str) {
    shop.start_service(&[("OPTIONS", options.to_string())])
        .await;
    let in_five_minutes = jiff::Timestamp::now().as_millisecond() + 300_000;
    let due_soon = format!("SELECT COUNT(*) FROM outbox WHERE next_at < {in_five_minutes}");
    eventually("later events wait", async || {
        shop.number(&due_soon).await == 0
    })
    .await;
}

const KILL_FIRST_EVENTS: &str =
    "UPDATE outbox SET next_at = NULL, refusals = 10 WHERE payload LIKE '%order.created%'";

#[tokio::test(flavor = "multi_thread")]
async fn one_request_replays_thousands_of_dead_letters_and_the_events_behind_them() {
    const ORDERS: usize = 2_100;
    for database in DATABASES {
        let (receiver, options) = Receiver::start().await;
        let mut shop = Shop::open(database, 1, "--without-jobs").await;
        let activity = &shop
            .create("db-conditional-update", &[("tea", 9_999)], json!({}))
            .await;
        let purchases = stream::iter(0..ORDERS).for_each_concurrent(64, async |n| {
            let user = format!("u{n}");
            let order = shop.buy(0, activity, &user, "1", "tea").await.id();
            if n % 100 == 0 {
                shop.pay(0, &order, &user, &user).await;
            }
        });
        purchases.await;
        shop.execute(KILL_FIRST_EVENTS).await;
        start_relay(&mut shop, &options).await;

        for count in [ORDERS, 0] {
            let response = shop
                .post(0, "/v1/outbox/dead/replay", "", &Value::Null)
                .await;
            assert_eq!(response.body, json!({"replayed": count}), "{database}");
        }
        eventually("all are delivered", async || {
            shop.number("SELECT COUNT(*) FROM outbox").await == 0
        })
        .await;
        let delivered = receiver.taken.lock().unwrap().len();
        assert_eq!(delivered, ORDERS + ORDERS / 100, "{database}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn discarding_a_dead_letter_releases_the_event_behind_it_and_deletes_no_other() {
    for database in DATABASES {
        let (receiver, options) = Receiver::start().await;
        let mut shop = Shop::open(database, 1, "--without-jobs").await;
        let activity = &shop
            .create("db-conditional-update", &[("tea", 9)], json!({}))
            .await;
        for user in ["ann", "bob"] {
            let order = shop.buy(0, activity, user, "1", "tea").await.id();
            shop.pay(0, &order, user, user).await;
        }
        shop.execute(KILL_FIRST_EVENTS).await;
        start_relay(&mut shop, &options).await;

        let discard = async |id: &str| {
            let path = format!("/v1/outbox/dead/{id}/discard");
            shop.post(0, &path, "", &Value::Null).await
        };
        let select = sqlx::query("SELECT id FROM outbox WHERE next_at IS NOT NULL");
        let row = select.fetch_one(&shop.pool).await.unwrap();
        // MySQL returns text with a binary collation as bytes.
        let waiting: String = row
            .try_get(0)
            .unwrap_or_else(|_| String::from_utf8(row.get(0)).unwrap());
        assert_eq!(discard(&waiting).await, "404 not-found");
        assert_eq!(discard("all").await, "400 invalid-request");

        let letter = &shop.get(0, "/v1/outbox/dead").await.body["items"][0];
        assert_eq!(discard(&text(&letter["id"])).await, "204", "{database}");
        assert_eq!(discard(&text(&letter["id"])).await, "404 not-found");
        eventually("only the other order's events are left", async || {
            shop.number("SELECT COUNT(*) FROM outbox").await == 2
        })
        .await;
        let user = text(&letter["payload"]["data"]["user_id"]);
        assert_eq!(receiver.types(&user), ["order.paid 1"], "{database}");
    }
}

/// An unreachable receiver causes no dead letters.
#[tokio::test(flavor = "multi_thread")]
async fn events_wait_for_an_unavailable_receiver() {
    let redis = Lab::of_process().start(&REDIS, &[]).await.expect("Redis");
    let mut shop = Shop::open_on(
        "sqlite",
        1,
        "--event-stream",
        &[flashlock_lab::option(&redis)],
    )
    .await;
    redis[0].process.kill();
    let activity = &shop
        .create("db-conditional-update", &[("tea", 9)], json!({}))
        .await;
    let order = shop.buy(0, activity, "a", "1", "tea").await.id();
    eventually("it is tried", async || {
        shop.number("SELECT attempts FROM outbox").await > 0
    })
    .await;
    // After a day, too, the next attempt is a minute away at most.
    shop.execute("UPDATE outbox SET attempts = 1000, refusals = 0, last_error = NULL, next_at = 0")
        .await;
    let failed = "SELECT COUNT(*) FROM outbox WHERE last_error <> '' AND refusals = 0 \
                  AND next_at < unixepoch() * 1000 + 65000";
    eventually("it has failed", async || shop.number(failed).await == 1).await;
    // Nor are events deleted with what is old, though they are due.
    let old = &shop
        .create("db-conditional-update", &[("tea", 9)], json!({}))
        .await;
    shop.set(0, old, "close").await;
    eventually("the jobs are through with it", async || {
        shop.number("SELECT COUNT(*) FROM activity WHERE settled_at IS NOT NULL")
            .await
            == 1
    })
    .await;
    shop.execute(
        "WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 3000) \
         INSERT INTO outbox (id, order_id, payload, next_at) \
         SELECT printf('%08x-0000-4000-8000-000000000000', n), n, '{}', 0 FROM numbers",
    )
    .await;
    shop.start_service(&[("OPTIONS", "--event-stream --retention-days 0".to_string())])
        .await;
    eventually("the old sale is deleted", async || {
        shop.get(0, &format!("/v1/activities/{old}")).await.status == 404
    })
    .await;
    assert_eq!(shop.number("SELECT COUNT(*) FROM outbox").await, 3001);
    redis[0].restart().await.expect("Redis");
    eventually("it is delivered", async || {
        shop.execute("UPDATE outbox SET next_at = 0").await;
        shop.number("SELECT COUNT(*) FROM outbox").await == 0
    })
    .await;
    let stream = redis[0]
        .sh("redis-cli -h $IP XRANGE flashlock:events - +")
        .await
        .expect("a stream");
    assert!(
        stream.contains(&order) && stream.contains("order.created"),
        "{stream}"
    );
}

/// If the sender dies or pauses during delivery, another process resends the event after its lease.
#[tokio::test(flavor = "multi_thread")]
async fn an_event_whose_sender_is_gone_is_sent_again() {
    let (receiver, options) = Receiver::start().await;
    let mut shop = Shop::open("postgres", 1, &options).await;
    let activity = shop
        .create("db-conditional-update", &[("tea", 9)], json!({}))
        .await;
    for (n, user) in ["killed", "frozen"].into_iter().enumerate() {
        receiver.status.store(SILENT, Ordering::Relaxed);
        shop.buy_at(n, &activity, user, "1", "tea").await;
        eventually("it is taken", async || {
            receiver.types(user) == ["order.created 1"]
        })
        .await;
        let sender = &shop.services[n].process;
        if user == "frozen" {
            sender.pause().await
        } else {
            sender.kill()
        };
        receiver.status.store(200, Ordering::Relaxed);
        shop.start_service(&[]).await;
        // Half a minute later.
        shop.execute("UPDATE outbox SET next_at = next_at - 30000")
            .await;
        eventually("it comes again", async || {
            receiver.types(user) == ["order.created 2"]
        })
        .await;
        eventually("it is delivered", async || {
            shop.number("SELECT COUNT(*) FROM outbox").await == 0
        })
        .await;
    }
}
