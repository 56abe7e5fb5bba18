//! The RabbitMQ sink.

use flashlock_lab::Node;
use flashlock_lab::server::rabbitmq::RABBITMQ;
use lapin::options::{BasicGetOptions, QueueDeclareOptions};
use lapin::{Channel, Connection};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;

use super::fixture::*;
use super::sinks::{Destination, Message, assert_conforms};
use crate::service::shop::{Shop, WAIT_MAX};
use crate::service::tls;

const EXCHANGE: &str = "flashlock.events";
const QUEUE: &str = "orders";
const AWAIT_STARTUP: &str = "rabbitmqctl await_startup";

struct Broker {
    node: Node,
    url: String,
}

impl Broker {
    /// Starts a broker with the documented user, and lets `doctor` create the exchange.
    async fn start() -> Self {
        let node = tls::start(&RABBITMQ).await;
        let url = format!("amqp://shop:{SECRET}@{}/", node.ip);
        let broker = Self { node, url };
        broker.administer(AWAIT_STARTUP).await;
        broker.administer(&documented("RabbitMQ user")).await;
        assert_healthy(&broker.options()).await;
        broker
    }

    /// Runs one command per line. Each starts an Erlang VM, which takes many seconds on a busy
    /// machine, so they must not share a time limit.
    async fn administer(&self, commands: &str) {
        for command in commands.lines() {
            self.node.sh(&format!(". ./env; {command}")).await.unwrap();
        }
    }

    async fn channel(&self) -> Channel {
        let connection = Connection::connect(&self.node.url(), Default::default()).await;
        connection.unwrap().create_channel().await.unwrap()
    }

    async fn bind(&self, pattern: &str) {
        let channel = self.channel().await;
        let durable = QueueDeclareOptions {
            durable: true,
            ..Default::default()
        };
        channel
            .queue_declare(QUEUE.into(), durable, Default::default())
            .await
            .unwrap();
        channel
            .queue_bind(
                QUEUE.into(),
                EXCHANGE.into(),
                pattern.into(),
                Default::default(),
                Default::default(),
            )
            .await
            .unwrap();
    }
}

impl Destination for Broker {
    fn options(&self) -> String {
        format!("--amqp-url {}", self.url)
    }

    fn fail(&self) {
        self.node.process.kill();
    }

    async fn recover(&self) {
        self.node.restart().await.unwrap();
    }

    async fn messages(&self) -> Vec<Message> {
        let channel = self.channel().await;
        let options = BasicGetOptions { no_ack: true };
        let mut messages = Vec::new();
        while let Some(message) = channel.basic_get(QUEUE.into(), options).await.unwrap() {
            let event: Value = serde_json::from_slice(&message.data).unwrap();
            assert_eq!(event["type"], message.routing_key.as_str());
            messages.push(Message {
                id: message
                    .properties
                    .message_id()
                    .as_ref()
                    .unwrap()
                    .to_string(),
                payload: String::from_utf8(message.data.clone()).unwrap(),
            });
        }
        messages
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rabbitmq_conforms_over_mutual_tls() {
    let mut broker = Broker::start().await;
    let enable_tls = "printf '%s\\n' listeners.ssl.1=$IP:5671 ssl_options.{cacertfile=$PWD/ca.pem,\
        certfile=$PWD/server.pem,keyfile=$PWD/server.key,verify=verify_peer,\
        fail_if_no_peer_cert=true} >>conf";
    broker.administer(enable_tls).await;
    broker.recover().await;
    broker.administer(AWAIT_STARTUP).await;

    let dir = broker.node.dir.display();
    broker.url = format!(
        "{}?sslrootcert={dir}/ca.pem&sslcert={dir}/client.pem&sslkey={dir}/client.key",
        broker.url.replace("amqp:", "amqps:")
    );
    // The system trusts the broker's CA, but the URL names another one.
    let doctor = format!(
        "SSL_CERT_FILE=ca.pem {} doctor {} 2>&1; echo status $?",
        env!("CARGO_BIN_EXE_flashlock"),
        broker
            .options()
            .replace("ca.pem", "other.pem")
            .replace('&', "\\&")
    );
    let output = broker.node.sh(&doctor).await.unwrap();
    assert!(
        output.contains("UnknownIssuer") && output.contains("status 1"),
        "{output}"
    );
    broker.bind("#").await;
    assert_healthy(&broker.options()).await;
    assert_conforms(&broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unroutable_event_stays_in_the_outbox() {
    let broker = Broker::start().await;
    broker.bind("order.created").await;
    let shop = Shop::open("postgres", 1, &broker.options()).await;
    let activity = &shop
        .create("db-conditional-update", &[("tea", 99)], json!({}))
        .await;
    let orders = buy_all(&shop, activity, "u", 40).await;
    wait_for_outbox(&shop, "TRUE", 0).await;

    // Routable and unroutable events are in flight together.
    for (n, order) in orders.iter().enumerate() {
        shop.pay(0, order, &format!("u{n}"), order).await;
        shop.buy(0, activity, &format!("v{n}"), "1", "tea").await;
    }
    wait_for_outbox(&shop, "last_error LIKE 'unroutable%order.paid'", 40).await;
    wait_for_outbox(&shop, "TRUE", 40).await;
    wait_for_warning(&shop, "order.paid event was unroutable").await;

    broker.bind("order.*").await;
    shop.execute("UPDATE outbox SET next_at = 0").await;
    wait_for_outbox(&shop, "TRUE", 0).await;
    let messages = broker.messages().await.into_iter();
    let ids: std::collections::HashSet<_> = messages.map(|message| message.id).collect();
    assert_eq!(ids.len(), 120);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_refuses_messages_is_reported_and_loses_none() {
    let broker = Broker::start().await;
    broker.bind("#").await;
    assert_unhealthy(&broker.options().replace('@', "-wrong@"), "ACCESS_REFUSED").await;
    for exchange in ["missing", "amq.topic"] {
        let options = format!("{} --amqp-exchange {exchange}", broker.options());
        assert_unhealthy(&options, "grant write").await;
    }

    broker
        .administer("rabbitmqctl set_vm_memory_high_watermark 0")
        .await;
    let shop = Shop::open("postgres", 1, &broker.options()).await;
    wait_for_warning(&shop, "resource alarm").await;
    let activity = &shop
        .create("db-conditional-update", &[("tea", 9)], json!({}))
        .await;
    buy_all(&shop, activity, "u", 2).await;
    wait_for_outbox(&shop, "last_error LIKE '%alarm'", 2).await;

    let room_for_one = r#"rabbitmqctl set_policy full orders '{"max-length": 1, "overflow": "reject-publish"}'
        rabbitmqctl set_vm_memory_high_watermark 0.4"#;
    broker.administer(room_for_one).await;
    wait_for_outbox(&shop, "last_error LIKE '%full' AND refusals = 0", 1).await;
    broker.administer("rabbitmqctl clear_policy full").await;
    wait_for_outbox(&shop, "TRUE", 0).await;
    assert_eq!(broker.messages().await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handshake_with_a_silent_broker_leaks_no_connection() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let options = format!("--amqp-url amqp://{}", listener.local_addr().unwrap());
    let _shop = Shop::open("sqlite", 1, &options).await;

    let mut received = Vec::new();
    let closed = async { listener.accept().await?.0.read_to_end(&mut received).await };
    tokio::time::timeout(WAIT_MAX, closed)
        .await
        .unwrap()
        .unwrap();
    assert!(received.starts_with(b"AMQP"));
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_permissions_and_few_channels_cause_no_warning() {
    let broker = Broker::start().await;
    broker.bind("#").await;
    broker
        .administer(
            r"rabbitmqctl set_topic_permissions shop flashlock.events '^order\.' '^$'
            rabbitmqctl eval 'application:set_env(rabbit, channel_max, 16).'",
        )
        .await;
    assert_healthy(&broker.options()).await;

    let shop = Shop::open("postgres", 1, &broker.options()).await;
    let activity = &shop
        .create("db-conditional-update", &[("tea", 500)], json!({}))
        .await;
    buy_all(&shop, activity, "u", 500).await;
    wait_for_outbox(&shop, "TRUE", 0).await;
    assert_eq!(broker.messages().await.len(), 500);
    assert_eq!(warnings(&shop).await, "{}");
    assert!(!shop.services[0].log().contains("not delivered"));
}
