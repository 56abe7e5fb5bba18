//! Webhook delivery: pacing, sequence, retries and secrets.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use futures::future::join_all;
use hmac::{Hmac, KeyInit, Mac};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::edge::{Service, refusal};
use super::shop::{DATABASES, Shop, eventually, text};

#[derive(Clone)]
struct Post {
    user: String,
    kind: String,
    headers: HeaderMap,
    body: String,
}

/// A sale whose events stay in the outbox until `start_relay`, and a receiver that records every
/// post.
struct Setup {
    shop: Shop,
    activity: String,
    url: String,
    posts: Arc<Mutex<Vec<Post>>>,
}

impl Setup {
    async fn new<F>(database: &str, respond: fn(Post) -> F) -> Self
    where
        F: Future<Output: IntoResponse> + Send + 'static,
    {
        let posts = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&posts);
        let router = axum::Router::new().fallback(move |headers: HeaderMap, body: String| {
            let event: Value = serde_json::from_str(&body).unwrap();
            let post = Post {
                user: text(&event["data"]["user_id"]),
                kind: text(&event["type"]),
                headers,
                body,
            };
            recorded.lock().unwrap().push(post.clone());
            respond(post)
        });
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async { axum::serve(listener, router).await });

        let shop = Shop::open(database, 1, "").await;
        let activity = shop
            .create("db-conditional-update", &[("tea", 1000)], json!({}))
            .await;
        Self {
            shop,
            activity,
            url,
            posts,
        }
    }

    async fn start_relay(&mut self, secret: &str) {
        self.shop
            .start_service(&[(
                "OPTIONS",
                format!("--webhook-url {} --webhook-secret {secret}", self.url),
            )])
            .await;
    }

    async fn buy(&self, prefix: &str, count: usize) -> Vec<String> {
        let buy = async |n| {
            self.shop
                .buy(0, &self.activity, &format!("{prefix}{n}"), "1", "tea")
                .await
                .id()
        };
        join_all((0..count).map(buy)).await
    }

    async fn wait_for_outbox(&self, condition: &str, count: i64) {
        let select = format!("SELECT COUNT(*) FROM outbox WHERE {condition}");
        eventually(&format!("{select} is {count}"), async || {
            self.shop.number(&select).await == count
        })
        .await;
    }

    fn kinds(&self, user: &str) -> Vec<String> {
        self.posts
            .lock()
            .unwrap()
            .iter()
            .filter(|post| post.user == user)
            .map(|post| post.kind.clone())
            .collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_receiver_is_not_flooded() {
    static WORKER: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    static WAITING: AtomicUsize = AtomicUsize::new(0);
    static MOST_WAITING: AtomicUsize = AtomicUsize::new(0);
    let mut setup = Setup::new("postgres", |_| async {
        MOST_WAITING.fetch_max(WAITING.fetch_add(1, Ordering::Relaxed), Ordering::Relaxed);
        let _worker = WORKER.lock().await;
        tokio::time::sleep(Duration::from_millis(200)).await;
        WAITING.fetch_sub(1, Ordering::Relaxed);
    })
    .await;
    setup.buy("u", 80).await;
    setup.start_relay("secret").await;
    setup.start_relay("secret").await;
    // A graceful shutdown records the attempts in flight.
    setup.shop.services[1].process.stop().await;

    setup.wait_for_outbox("TRUE", 0).await;
    assert_eq!(setup.posts.lock().unwrap().len(), 80);
    assert!(MOST_WAITING.load(Ordering::Relaxed) < 40);
}

#[tokio::test(flavor = "multi_thread")]
async fn events_that_hang_do_not_block_later_ones() {
    let mut setup = Setup::new("postgres", |post| async move {
        if post.user.starts_with("hangs") {
            std::future::pending::<()>().await;
        }
    })
    .await;
    setup.buy("hangs", 10).await;
    setup.buy("u", 150).await;
    setup.start_relay("secret").await;

    setup.wait_for_outbox("TRUE", 10).await;
    assert_eq!(
        setup.shop.number("SELECT MAX(attempts) FROM outbox").await,
        0,
        "none has timed out yet"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_orders_events_are_delivered_in_sequence() {
    static IS_REPAIRED: AtomicBool = AtomicBool::new(false);
    for database in DATABASES {
        IS_REPAIRED.store(false, Ordering::Relaxed);
        let mut setup = Setup::new(database, |post| async move {
            let fails = post.user == "u0"
                && post.kind == "order.created"
                && !IS_REPAIRED.load(Ordering::Relaxed);
            if fails {
                StatusCode::INTERNAL_SERVER_ERROR
            } else {
                StatusCode::OK
            }
        })
        .await;
        for (n, order) in setup.buy("u", 10).await.iter().enumerate() {
            setup.shop.pay(0, order, &format!("u{n}"), order).await;
        }
        setup
            .shop
            .execute("UPDATE outbox SET next_at = 0 WHERE payload LIKE '%order.paid%'")
            .await;
        setup.shop.execute("UPDATE outbox SET refusals = 9").await;
        setup.start_relay("secret").await;
        setup.start_relay("secret").await;

        setup.wait_for_outbox("next_at IS NOT NULL", 1).await;
        for n in 1..10 {
            assert_eq!(
                setup.kinds(&format!("u{n}")),
                ["order.created", "order.paid"],
                "{database}"
            );
        }
        assert_eq!(setup.kinds("u0"), ["order.created"], "{database}");

        IS_REPAIRED.store(true, Ordering::Relaxed);
        let dead = text(&setup.shop.get(0, "/v1/outbox/dead").await.body["items"][0]["id"]);
        setup
            .shop
            .post(
                0,
                &format!("/v1/outbox/dead/{dead}/replay"),
                "",
                &Value::Null,
            )
            .await;
        setup.wait_for_outbox("TRUE", 0).await;
        assert_eq!(
            setup.kinds("u0"),
            ["order.created", "order.created", "order.paid"],
            "{database}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_does_not_wait_for_the_lease_of_its_predecessors_retry() {
    static POSTS: AtomicUsize = AtomicUsize::new(0);
    static RESPONSE: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    for database in DATABASES {
        POSTS.store(0, Ordering::Relaxed);
        let withheld = RESPONSE.lock().await;
        let mut setup = Setup::new(database, |_| async {
            if POSTS.fetch_add(1, Ordering::Relaxed) == 0 {
                return StatusCode::SERVICE_UNAVAILABLE;
            }
            drop(RESPONSE.lock().await);
            StatusCode::OK
        })
        .await;
        let order = &setup.buy("u", 1).await[0];
        setup.start_relay("secret").await;
        eventually("the retry is in flight", async || {
            setup.kinds("u0").len() == 2
        })
        .await;

        // Only a claim can move `next_at` past this time, and the retry's lease ends much later.
        setup.shop.pay(0, order, "u0", order).await;
        let paid_at = Timestamp::now().as_millisecond();
        let rechecked_soon = format!(
            "payload LIKE '%order.paid%' AND next_at > {paid_at} \
             AND next_at < (SELECT MAX(next_at) FROM outbox WHERE attempts = 1)"
        );
        setup.wait_for_outbox(&rechecked_soon, 1).await;

        drop(withheld);
        setup.wait_for_outbox("TRUE", 0).await;
        assert_eq!(
            setup.kinds("u0"),
            ["order.created", "order.created", "order.paid"],
            "{database}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_after_is_honoured_with_jitter_and_is_no_rejection() {
    let mut setup = Setup::new("sqlite", |post| async move {
        (
            post.user[..3].parse::<StatusCode>().unwrap(),
            [("retry-after", "36000")],
        )
    })
    .await;
    setup.buy("429", 3).await;
    setup.buy("503", 3).await;
    let earliest = Timestamp::now().as_millisecond() + 36_000_000;
    setup.start_relay("secret").await;

    setup
        .wait_for_outbox(
            &format!("attempts = 1 AND refusals = 0 AND next_at >= {earliest}"),
            6,
        )
        .await;
    assert!(
        setup
            .shop
            .number("SELECT MAX(next_at) - MIN(next_at) FROM outbox")
            .await
            > 60_000
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_event_is_retried_for_three_days() {
    let mut setup = Setup::new("sqlite", |_| async { StatusCode::INTERNAL_SERVER_ERROR }).await;
    setup.buy("u", 10).await;
    // Each event stands at a different step of the schedule.
    setup
        .shop
        .execute("UPDATE outbox SET refusals = rowid - 1")
        .await;
    setup.start_relay("secret").await;

    setup.wait_for_outbox("attempts > 0", 10).await;
    setup.wait_for_outbox("next_at IS NULL", 1).await;
    let hours = setup
        .shop
        .number("SELECT SUM(next_at / 1000 - unixepoch()) / 3600 FROM outbox")
        .await;
    assert!((72..90).contains(&hours), "{hours}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_secret_adds_a_signature_and_a_plain_one_logs_a_warning() {
    for (secret, keys) in [
        ("whsec_bmV3IQ,whsec_b2xkIQ==", &["new!", "old!"][..]),
        ("plain,text", &["plain,text"]),
    ] {
        let mut setup = Setup::new("sqlite", |_| async {}).await;
        setup.buy("u", 1).await;
        setup.start_relay(secret).await;
        setup.wait_for_outbox("TRUE", 0).await;

        let post = setup.posts.lock().unwrap().remove(0);
        let header = |name: &str| post.headers[name].to_str().unwrap();
        let signatures = keys.iter().map(|key| {
            let mut mac = Hmac::<sha2::Sha256>::new_from_slice(key.as_bytes()).unwrap();
            mac.update(
                format!(
                    "{}.{}.{}",
                    header("webhook-id"),
                    header("webhook-timestamp"),
                    post.body
                )
                .as_bytes(),
            );
            format!("v1,{}", BASE64_STANDARD.encode(mac.finalize().into_bytes()))
        });
        assert_eq!(
            header("webhook-signature"),
            signatures.collect::<Vec<_>>().join(" ")
        );
        assert_eq!(
            setup.shop.services[1].log().contains("whsec_"),
            secret.starts_with("plain")
        );
        assert!(setup.shop.services[1].log().contains("fewer than 24 bytes"));
        assert!(header("user-agent").starts_with("flashlock/"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refund_is_announced_after_its_payment() {
    static HAS_FAILED: AtomicBool = AtomicBool::new(false);
    let mut setup = Setup::new("sqlite", |post| async move {
        if post.kind == "order.paid" && !HAS_FAILED.swap(true, Ordering::Relaxed) {
            StatusCode::INTERNAL_SERVER_ERROR
        } else {
            StatusCode::OK
        }
    })
    .await;
    let order = &setup.buy("u", 1).await[0];
    setup.shop.pay(0, order, "u0", order).await;
    super::operations::refund(&setup.shop, 0, order, &Value::Null).await;

    setup.start_relay("secret").await;
    setup.wait_for_outbox("TRUE", 0).await;
    assert_eq!(
        setup.kinds("u0"),
        ["order.created", "order.paid", "order.paid", "order.closed"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_https_receiver_needs_a_ca_bundle() {
    let no_bundle = "export SSL_CERT_FILE=/dev/null FLASHLOCK_WEBHOOK_SECRET=secret";
    Service::start(no_bundle, &["--webhook-url", "http://127.0.0.1:1"]).await;
    let stderr = refusal(no_bundle, &["--webhook-url", "https://127.0.0.1:1"]).await;
    assert!(stderr.contains("CA certificates"), "{stderr}");
}
