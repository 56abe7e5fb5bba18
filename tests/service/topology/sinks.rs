//! The behaviour that every event sink must have.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use axum::http::{HeaderMap, StatusCode};
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node};
use redis::AsyncCommands;
use redis::streams::StreamRangeReply;
use serde_json::{Value, json};

use super::fixture::*;
use super::sockets::assert_nodelay;
use crate::service::shop::{Shop, eventually, text};

const ORDERS: usize = 60;

pub struct Message {
    pub id: String,
    pub payload: String,
}

/// The receiving end of a sink.
pub trait Destination {
    /// Returns the options that make the service deliver here.
    fn options(&self) -> String;
    fn fail(&self);
    async fn recover(&self);
    /// Returns all messages in their order of arrival. It is called once.
    async fn messages(&self) -> Vec<Message>;
}

/// Asserts that a sale continues through an outage of the destination, and that every event
/// arrives unchanged, under its own id and in sequence for its order.
pub async fn assert_conforms(destination: &impl Destination) {
    // Without retention, only the configured sink keeps undelivered events from being purged.
    let options = format!("{} --retention-days 0", destination.options());
    let mut shop = Shop::open("postgres", 1, &options).await;
    let activity = &shop
        .create("db-conditional-update", &[("tea", 999)], json!({}))
        .await;
    for n in 0..ORDERS {
        if n == ORDERS / 3 {
            wait_for_outbox(&shop, "TRUE", 0).await;
            assert_nodelay(&shop.services[0]).await;
        } else if n == ORDERS * 2 / 3 {
            destination.fail();
        }
        let user = format!("顾客{n}");
        let order = shop.buy(0, activity, &user, "1", "tea").await.id();
        shop.pay(0, &order, &user, &order).await;
    }

    let failed = "SELECT COUNT(*) FROM outbox WHERE last_error IS NOT NULL";
    eventually("a delivery fails", async || shop.number(failed).await > 0).await;
    assert_eq!(shop.number("SELECT MAX(refusals) FROM outbox").await, 0);
    let waiting: Vec<(String, String)> = sqlx::query_as("SELECT id, payload FROM outbox")
        .fetch_all(&shop.pool)
        .await
        .unwrap();
    // A process can start and stop during the outage. The first one then has to reconnect.
    shop.start_service(&[]).await;
    shop.services[1].process.stop().await;
    destination.recover().await;
    wait_for_outbox(&shop, "TRUE", 0).await;

    let mut payloads = BTreeMap::new();
    let mut by_order: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for Message { id, payload } in destination.messages().await {
        let event: Value = serde_json::from_str(&payload).unwrap();
        match payloads.insert(id, payload.clone()) {
            Some(duplicate) => assert_eq!(duplicate, payload),
            None => by_order
                .entry(text(&event["data"]["id"]))
                .or_default()
                .push(text(&event["type"])),
        }
    }
    assert_eq!(by_order.len(), ORDERS);
    for kinds in by_order.values() {
        assert_eq!(kinds, &["order.created", "order.paid"]);
    }
    for (id, payload) in waiting {
        assert_eq!(payloads.get(&id), Some(&payload));
    }
}

#[derive(Default)]
struct Webhook {
    url: String,
    is_down: AtomicBool,
    received: Mutex<Vec<Message>>,
}

impl Destination for Webhook {
    fn options(&self) -> String {
        format!("--webhook-url {} --webhook-secret {SECRET}", self.url)
    }

    fn fail(&self) {
        self.is_down.store(true, Ordering::Relaxed);
    }

    async fn recover(&self) {
        self.is_down.store(false, Ordering::Relaxed);
    }

    async fn messages(&self) -> Vec<Message> {
        std::mem::take(&mut self.received.lock().unwrap())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_webhook_conforms() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let webhook = Arc::new(Webhook {
        url: format!("http://{}", listener.local_addr().unwrap()),
        ..Webhook::default()
    });
    let state = Arc::clone(&webhook);
    let router =
        axum::Router::new().fallback(move |headers: HeaderMap, payload: String| async move {
            if state.is_down.load(Ordering::Relaxed) {
                return StatusCode::BAD_GATEWAY;
            }
            let id = headers["webhook-id"].to_str().unwrap().to_string();
            state.received.lock().unwrap().push(Message { id, payload });
            StatusCode::OK
        });
    tokio::spawn(async { axum::serve(listener, router).await });
    assert_conforms(&*webhook).await;
}

struct Stream(Node);

impl Destination for Stream {
    fn options(&self) -> String {
        format!("--event-stream --redis-url {}", self.0.url())
    }

    fn fail(&self) {
        self.0.process.kill();
    }

    async fn recover(&self) {
        self.0.restart().await.unwrap();
    }

    async fn messages(&self) -> Vec<Message> {
        let client = redis::Client::open(self.0.url()).unwrap();
        let mut redis = client.get_multiplexed_async_connection().await.unwrap();
        let entries: StreamRangeReply = redis.xrange_all("flashlock:events").await.unwrap();
        let messages = entries.ids.iter().map(|entry| Message {
            id: entry.get("id").unwrap(),
            payload: entry.get("payload").unwrap(),
        });
        messages.collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_redis_stream_conforms() {
    let durable = [("OPTIONS", "--appendfsync always".to_string())];
    let mut nodes = Lab::of_process().start(&REDIS, &durable).await.unwrap();
    assert_conforms(&Stream(nodes.remove(0))).await;
}
