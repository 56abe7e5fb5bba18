//! The Kafka sink under quotas, changes to its topic, and the failure of any one broker.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use flashlock_lab::Lab;
use flashlock_lab::proxy::Proxy;
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::kafka::KAFKA;
use futures::{StreamExt, stream};
use serde_json::json;

use super::{Broker, CLUSTER, TOPIC};
use crate::service::shop::{Shop, eventually};
use crate::service::topology::fixture::*;
use crate::service::topology::sinks::Destination;

/// After a long outage, an event's next attempt can be a minute away.
const RETRY_WAIT_MAX: Duration = Duration::from_mins(3);
/// Each of three brokers leads two of six partitions.
const REPLICATED: &str =
    "--replica-assignment 1:2:3,2:3:1,3:1:2,1:3:2,2:1:3,3:2:1 --config min.insync.replicas=2";
const PROXIED_PORT: u16 = 9095;

/// A sale whose first process only sells. Its events wait until a relay starts.
struct Sale {
    shop: Shop,
    activity: String,
    orders: Vec<String>,
    /// The number of orders when the outbox was last empty.
    delivered: usize,
}

impl Sale {
    async fn open() -> Self {
        let shop = Shop::open("postgres", 1, "").await;
        let activity = shop
            .create("db-conditional-update", &[("tea", 9999)], json!({}))
            .await;
        Self {
            shop,
            activity,
            orders: Vec::new(),
            delivered: 0,
        }
    }

    /// Replaces the relay, which is process 1, with one that is given these brokers.
    async fn start_relay(&mut self, brokers: &str) {
        for relay in self.shop.services.split_off(1) {
            relay.process.stop().await;
        }
        let options = format!("--kafka-brokers {brokers}");
        self.shop.start_service(&[("OPTIONS", options)]).await;
    }

    async fn buy(&mut self, count: usize) {
        let users = stream::iter(self.orders.len()..).take(count);
        let purchases = users.map(async |n| {
            let user = format!("u{n}");
            let response = self.shop.buy(0, &self.activity, &user, "1", "tea").await;
            response.id()
        });
        let orders: Vec<_> = purchases.buffered(16).collect().await;
        self.orders.extend(orders);
    }

    async fn wait_for_delivery(&mut self) {
        self.wait_for_delivery_except(&[]).await;
        self.delivered = self.orders.len();
    }

    /// Waits until exactly the events of these partitions, out of six, remain in the outbox.
    async fn wait_for_delivery_except(&self, partitions: &[u32]) {
        let is_stuck = |order: &&String| {
            let hash = murmur2::murmur2(order.as_bytes(), murmur2::KAFKA_SEED);
            partitions.contains(&((hash & 0x7fff_ffff) % 6))
        };
        let recent = self.orders[self.delivered..].iter();
        let expected: BTreeSet<_> = recent.filter(is_stuck).cloned().collect();
        let started_at = Instant::now();
        loop {
            let select = sqlx::query_scalar("SELECT order_id FROM outbox");
            let waiting: Vec<String> = select.fetch_all(&self.shop.pool).await.unwrap();
            let count = waiting.len();
            if BTreeSet::from_iter(waiting) == expected {
                return;
            }
            assert!(
                started_at.elapsed() < RETRY_WAIT_MAX,
                "{count} events wait instead of {}\n{}",
                expected.len(),
                self.shop.services[1].log()
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Asserts that new events reach the other partitions while these have a backlog.
    async fn assert_flows_except(&mut self, partitions: &[u32]) {
        self.buy(900).await;
        self.wait_for_delivery_except(partitions).await;
        self.buy(300).await;
        self.wait_for_delivery_except(partitions).await;

        // A relay that waits for the failed partitions tries only a few events per second.
        let started_at = Instant::now();
        let retry_now = "UPDATE outbox SET next_at = 0 \
                         WHERE id IN (SELECT id FROM outbox FOR UPDATE SKIP LOCKED)";
        self.shop.execute(retry_now).await;
        self.buy(60).await;
        self.wait_for_delivery_except(partitions).await;
        let elapsed = started_at.elapsed();
        assert!(elapsed < Duration::from_secs(20), "{elapsed:?}");
    }

    async fn wait_for_readiness(&self, field: &str, text: &str) {
        eventually(&format!("{field} has {text}"), async || {
            let readiness = self.shop.get(1, "/readyz").await;
            assert_eq!(readiness.status, 200);
            readiness.body[field].to_string().contains(text)
        })
        .await;
    }

    async fn wait_for_health(&self) {
        self.wait_for_readiness("alarms", "{}").await;
        self.wait_for_readiness("servers", "{}").await;
    }

    /// Asserts that the topic has the event of each order, and returns its number of records.
    async fn assert_stored(&self, broker: &Broker) -> usize {
        let records = broker.read(TOPIC).await;
        let stored: BTreeSet<_> = records.iter().map(|record| &record.key).collect();
        assert_eq!(stored.len(), self.orders.len());
        assert_eq!(stored, self.orders.iter().collect());
        records.len()
    }
}

impl Broker {
    async fn topic_command(&self, action: &str, options: &str) -> String {
        let arguments = format!("--{action} --topic {TOPIC} {options}");
        self.tool("TopicCommand", &arguments).await
    }

    async fn wait_for_topic(&self, what: &str, is_so: impl Fn(&str) -> bool) {
        let describe = async || is_so(&self.topic_command("describe", "").await);
        eventually(what, describe).await;
    }

    async fn wait_for_replicas(&self) {
        eventually("all replicas are in sync", async || {
            let lagging = self.topic_command("describe", "--under-replicated-partitions");
            lagging.await.trim().is_empty()
        })
        .await;
    }

    /// Returns the index of the active controller.
    async fn controller(&self) -> usize {
        let status = self
            .tool("MetadataQuorumCommand", "describe --status")
            .await;
        let id = status.lines().find_map(|it| it.strip_prefix("LeaderId:"));
        id.expect(&status).trim().parse::<usize>().unwrap() - 1
    }
}

/// Lists all brokers, starting with the one at `first`.
fn list_from(brokers: &[Broker], first: usize) -> String {
    let mut addresses: Vec<_> = brokers.iter().map(|broker| &*broker.address).collect();
    addresses.rotate_left(first % brokers.len());
    addresses.join(",")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka"]
async fn a_quota_slows_delivery_and_causes_no_duplicates() {
    let broker = Broker::start().await;
    broker.create_topic(TOPIC).await;
    let quota = "--alter --entity-type clients --entity-name flashlock \
                 --add-config producer_byte_rate=20000";
    broker.tool("ConfigCommand", quota).await;
    let mut sale = Sale::open().await;
    sale.buy(1000).await;

    sale.start_relay(&broker.address).await;
    sale.wait_for_delivery().await;
    // These meet a broker that is already throttling.
    sale.buy(200).await;
    sale.wait_for_delivery().await;

    assert_eq!(sale.assert_stored(&broker).await, 1200);
    assert!(sale.shop.services[1].log().contains("a Kafka quota slows"));
    let delivered = r#"flashlock_event_deliveries_total{result="delivered"}"#;
    assert_eq!(sale.shop.metric(1, delivered).await, 1200.0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka"]
async fn batches_shrink_until_they_fit_the_topics_size_limit() {
    let broker = Broker::start().await;
    let options = "--partitions 2 --config max.message.bytes=8000";
    broker.topic_command("create", options).await;
    let mut sale = Sale::open().await;
    sale.buy(500).await;

    sale.start_relay(&broker.address).await;
    sale.wait_for_delivery().await;
    sale.assert_stored(&broker).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka"]
async fn a_missing_or_deleted_topic_raises_an_alarm_and_is_never_created() {
    // By default, a broker creates any topic that a client asks for.
    let broker = Broker::start().await;
    let mut sale = Sale::open().await;
    sale.start_relay(&broker.address).await;

    for partitions in [6, 2] {
        sale.buy(30).await;
        sale.wait_for_readiness("servers", "create the topic").await;
        let alarm = r#"\"event delivery\" makes no progress: the topic does not exist"#;
        sale.wait_for_readiness("alarms", alarm).await;
        assert!(!broker.tool("TopicCommand", "--list").await.contains(TOPIC));
        let intact = "SELECT COUNT(*) FROM outbox WHERE refusals = 0";
        assert_eq!(sale.shop.number(intact).await, 30);

        let options = format!("--partitions {partitions}");
        broker.topic_command("create", &options).await;
        sale.wait_for_delivery().await;
        sale.wait_for_health().await;
        let records = broker.read(TOPIC).await.into_iter();
        let stored: BTreeSet<_> = records.map(|record| record.key).collect();
        let latest = sale.orders.iter().rev().take(30).cloned();
        assert_eq!(stored, latest.collect());

        broker.topic_command("delete", "").await;
        let is_gone = async || !broker.tool("TopicCommand", "--list").await.contains(TOPIC);
        eventually("the topic is gone", is_gone).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka"]
async fn a_partition_without_a_leader_delays_no_other() {
    let brokers = Broker::start_all(&CLUSTER).await;
    let assignment = "--replica-assignment 1,2,1,2,1,3";
    brokers[0].topic_command("create", assignment).await;
    let mut sale = Sale::open().await;
    sale.start_relay(&list_from(&brokers, 2)).await;
    sale.buy(30).await;
    sale.wait_for_delivery().await;

    brokers[2].fail();
    let problem = format!("partition 5 of {TOPIC} has no leader");
    sale.wait_for_readiness("servers", &problem).await;
    assert_unhealthy(&brokers[0].options(), &problem).await;
    sale.assert_flows_except(&[5]).await;

    brokers[2].recover().await;
    sale.wait_for_delivery().await;
    sale.wait_for_health().await;
    sale.assert_stored(&brokers[0]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka"]
async fn discovered_brokers_replace_the_only_listed_one() {
    let brokers = Broker::start_all(&CLUSTER).await;
    let assignment = "--replica-assignment 2:3,2:3";
    brokers[0].topic_command("create", assignment).await;
    let mut sale = Sale::open().await;
    sale.start_relay(&brokers[0].address).await;
    sale.buy(30).await;
    sale.wait_for_delivery().await;

    brokers[0].fail();
    sale.buy(30).await;
    sale.wait_for_delivery().await;

    // No connection survives this, and the other discovered broker becomes the leader.
    brokers[1].recover().await;
    let has_moved = |topic: &str| topic.matches("Leader: 3").count() == 2;
    brokers[2].wait_for_topic("a new leader", has_moved).await;
    sale.buy(30).await;
    sale.wait_for_delivery().await;
    sale.wait_for_health().await;
    sale.assert_stored(&brokers[2]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka"]
async fn late_acknowledgements_count_and_cause_no_duplicates() {
    let broker = Broker::start().await;
    broker.create_topic(TOPIC).await;
    let mut sale = Sale::open().await;
    sale.start_relay(&broker.address).await;
    sale.buy(30).await;
    sale.wait_for_delivery().await;

    // The request waits in the socket, and the broker appends it when it resumes.
    for delay_s in [9, 28] {
        broker.node.process.pause().await;
        sale.buy(1).await;
        tokio::time::sleep(Duration::from_secs(delay_s)).await;
        assert_eq!(sale.shop.number("SELECT attempts FROM outbox").await, 0);
        broker.node.process.resume();
        sale.wait_for_delivery().await;
    }
    assert_eq!(sale.assert_stored(&broker).await, 32);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka"]
async fn one_responsive_ip_address_of_a_name_is_enough() {
    let broker = Broker::start().await;
    broker.create_topic(TOPIC).await;
    // The resolver prefers the addresses that are closest to the client's own.
    let hanging = tokio::net::TcpListener::bind("127.0.0.1:9092")
        .await
        .unwrap();
    let ips = [hanging.local_addr().unwrap().ip(), broker.node.ip.into()];

    // The relay runs in a mount namespace, where it has its own hosts file.
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let hosts = ips.map(|ip| format!("{ip} kafka.test\n")).concat();
    fs::write(dir.path().join("hosts"), hosts).unwrap();
    let program = dir.path().join("flashlock");
    let script = format!(
        "#!/bin/sh\nRESOLV_MULTI=on exec unshare -rm sh -c \
         'mount --bind {}/hosts /etc/hosts && exec \"$0\" \"$@\"' {} \"$@\"",
        dir.path().display(),
        env!("CARGO_BIN_EXE_flashlock")
    );
    fs::write(&program, script).unwrap();
    fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();

    let mut sale = Sale::open().await;
    let variables = [
        ("FLASHLOCK_BIN", program.display().to_string()),
        ("OPTIONS", "--kafka-brokers kafka.test:9092".to_string()),
    ];
    sale.shop.start_service(&variables).await;
    sale.buy(30).await;
    sale.wait_for_delivery().await;
    assert_eq!(sale.assert_stored(&broker).await, 30);
}

#[derive(Clone, Copy)]
enum Fault {
    Kill,
    Pause,
}

/// Fails a broker that is not the controller, and then the controller.
async fn assert_survives(fault: Fault) {
    let brokers = Broker::start_all(&CLUSTER).await;
    brokers[0].topic_command("create", REPLICATED).await;
    let mut sale = Sale::open().await;

    for distance_from_controller in [1, 0] {
        let index = (brokers[0].controller().await + distance_from_controller) % brokers.len();
        let victim = &brokers[index];
        let survivor = &brokers[(index + 1) % brokers.len()];
        let victim_first = list_from(&brokers, index);
        let victim_last = list_from(&brokers, index + 1);
        sale.start_relay(&victim_last).await;
        sale.buy(60).await;
        sale.wait_for_delivery().await;

        match fault {
            Fault::Kill => victim.fail(),
            Fault::Pause => victim.node.process.pause().await,
        }
        sale.buy(60).await;
        sale.wait_for_delivery().await;
        sale.wait_for_health().await;

        // These processes have never seen the cluster intact.
        assert_healthy(&format!("--kafka-brokers {victim_first}")).await;
        assert_healthy(&format!("--kafka-brokers {victim_last}")).await;
        sale.start_relay(&victim_first).await;
        sale.buy(60).await;
        sale.wait_for_delivery().await;

        match fault {
            Fault::Kill => victim.recover().await,
            Fault::Pause => victim.node.process.resume(),
        }
        survivor.wait_for_replicas().await;
    }
    sale.assert_stored(&brokers[0]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka"]
async fn delivery_and_doctor_survive_any_dead_broker() {
    assert_survives(Fault::Kill).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka"]
async fn delivery_and_doctor_survive_any_paused_broker() {
    assert_survives(Fault::Pause).await;
}

/// Starts a cluster whose clients reach each broker through a proxy. The brokers and Kafka's tools
/// connect directly.
async fn start_behind_proxies() -> (Vec<Broker>, Vec<Proxy>) {
    let ips = [(); 3].map(|()| Lab::of_process().address().unwrap());
    let [first, second, third] = ips;
    let run = format!(
        "proxies=({first} {second} {third})
cat >extra <<END
listeners=PLAINTEXT://$IP:9092,CONTROLLER://$IP:9093,PROXIED://$IP:{PROXIED_PORT}
advertised.listeners=PLAINTEXT://$IP:9092,PROXIED://${{proxies[N - 1]}}:{PROXIED_PORT}
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PROXIED:PLAINTEXT
END
{}",
        KAFKA.run
    );
    let kind = Box::leak(Box::new(ServerKind {
        run: run.leak(),
        ..CLUSTER
    }));

    let mut brokers = Broker::start_all(kind).await;
    let mut proxies = Vec::new();
    for (broker, ip) in brokers.iter_mut().zip(ips) {
        let proxy = Proxy::start(ip, broker.node.ip, PROXIED_PORT).await;
        proxies.push(proxy.unwrap());
        broker.address = format!("{ip}:{PROXIED_PORT}");
    }
    (brokers, proxies)
}

/// The cluster still sees this broker, so it elects no other leader.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka"]
async fn a_black_holed_broker_is_named_and_delays_only_its_partitions() {
    let (brokers, proxies) = start_behind_proxies().await;
    brokers[0].topic_command("create", REPLICATED).await;
    let index = brokers[0].controller().await;
    let victim_first = list_from(&brokers, index);
    let mut sale = Sale::open().await;
    sale.start_relay(&victim_first).await;
    sale.buy(30).await;
    sale.wait_for_delivery().await;

    proxies[index].silence();
    let led = [index as u32, index as u32 + 3];
    sale.assert_flows_except(&led).await;
    let problem = format!(
        "partitions {}, {} of {TOPIC} have an unreachable leader ({}",
        led[0], led[1], brokers[index].address
    );
    sale.wait_for_readiness("servers", &problem).await;
    for list in [victim_first, list_from(&brokers, index + 1)] {
        assert_unhealthy(&format!("--kafka-brokers {list}"), &problem).await;
    }

    proxies[index].open();
    sale.wait_for_delivery().await;
    sale.wait_for_health().await;
    sale.assert_stored(&brokers[0]).await;
}
