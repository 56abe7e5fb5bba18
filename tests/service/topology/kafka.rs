//! The Kafka sink. Kafka's own tools create the topics and read them back.

mod operations;

use std::collections::{BTreeMap, BTreeSet};

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::kafka::KAFKA;
use flashlock_lab::{Lab, Node};
use serde_json::{Value, json};

use super::fixture::*;
use super::sinks::{Destination, Message, assert_conforms};
use crate::service::shop::{Shop, eventually, text};
use crate::service::tls::write_certificates;

const TOPIC: &str = "flashlock.events";
const PARTITIONS: usize = 5;
const PASSWORD: &str = "scram-secret";
const CLUSTER: ServerKind = ServerKind { nodes: 3, ..KAFKA };

struct Broker {
    node: Node,
    address: String,
}

struct Record {
    partition: String,
    headers: String,
    key: String,
    value: String,
}

impl Broker {
    async fn start() -> Self {
        Self::start_all(&KAFKA).await.remove(0)
    }

    async fn start_all(kind: &'static ServerKind) -> Vec<Self> {
        let user = format!("--add-scram SCRAM-SHA-512=[name=shop,password={PASSWORD}]");
        let jars = std::env::var("KAFKA_LIBS").expect("scripts/topologies.sh sets KAFKA_LIBS");
        let variables = [("OPTIONS", user), ("KAFKA_LIBS", jars)];
        let nodes = Lab::of_process().start(kind, &variables).await;
        let broker = |node: Node| Self {
            address: node.url(),
            node,
        };
        nodes.unwrap().into_iter().map(broker).collect()
    }

    async fn tool(&self, class: &str, arguments: &str) -> String {
        // The lab's limit for a command is too short for a JVM on a busy machine.
        let command = format!(
            "timeout 180 java -XX:TieredStopAtLevel=1 -cp \"$KAFKA_LIBS/*\" \
             org.apache.kafka.tools.{class} --bootstrap-server $IP:9092 {arguments}"
        );
        let mut bash = tokio::process::Command::new("bash");
        bash.args(["-c", &command])
            .env("IP", self.node.ip.to_string());
        let output = bash.current_dir(&self.node.dir).output().await.unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{command}: {errors}");
        String::from_utf8(output.stdout).unwrap()
    }

    async fn create_topic(&self, topic: &str) {
        let arguments = format!("--create --topic {topic} --partitions {PARTITIONS}");
        self.tool("TopicCommand", &arguments).await;
    }

    async fn record_count(&self, topic: &str) -> usize {
        let offsets = self
            .tool("GetOffsetShell", &format!("--topic {topic}"))
            .await;
        let end_offset = |line: &str| {
            let (_partition, offset) = line.strip_prefix(topic)?.rsplit_once(':')?;
            offset.parse::<usize>().ok()
        };
        offsets.lines().filter_map(end_offset).sum()
    }

    /// Reads up to the topic's end. A silence does not mark the end, because a consumer can take
    /// long to join its group.
    async fn read(&self, topic: &str) -> Vec<Record> {
        let count = self.record_count(topic).await;
        let arguments = format!(
            "--topic {topic} --from-beginning --max-messages {count} --property print.partition=true \
             --property print.headers=true --property print.key=true \
             --consumer-property enable.auto.commit=false"
        );
        let output = self.tool("consumer.ConsoleConsumer", &arguments).await;
        let record = |line: &str| {
            let fields: Vec<_> = line.split('\t').map(str::to_string).collect();
            let [partition, headers, key, value] = fields.try_into().ok()?;
            Some(Record {
                partition,
                headers,
                key,
                value,
            })
        };
        output.lines().filter_map(record).collect()
    }
}

impl Destination for Broker {
    fn options(&self) -> String {
        format!("--kafka-brokers {}", self.address)
    }

    fn fail(&self) {
        self.node.process.kill();
    }

    async fn recover(&self) {
        self.node.restart().await.unwrap();
    }

    async fn messages(&self) -> Vec<Message> {
        let mut messages = Vec::new();
        for record in self.read(TOPIC).await {
            let event: Value = serde_json::from_str(&record.value).unwrap();
            let (id, kind) = record.headers.split_once(",type:").unwrap();
            assert_eq!(record.key, text(&event["data"]["id"]));
            assert_eq!(kind, event["type"]);
            messages.push(Message {
                id: id.strip_prefix("id:").unwrap().to_string(),
                payload: record.value,
            });
        }
        messages
    }
}

/// Three brokers. The first leads every partition, and does not return after its failure.
struct Cluster(Vec<Broker>);

impl Destination for Cluster {
    fn options(&self) -> String {
        let addresses: Vec<_> = self.0.iter().map(|broker| &*broker.address).collect();
        format!("--kafka-brokers {}", addresses.join(","))
    }

    fn fail(&self) {
        self.0[0].fail();
    }

    async fn recover(&self) {
        let describe = format!("--describe --topic {TOPIC}");
        eventually("the other brokers take over", async || {
            let partitions = self.0[1].tool("TopicCommand", &describe).await;
            partitions.contains("Leader: 2") && partitions.contains("Leader: 3")
        })
        .await;
    }

    async fn messages(&self) -> Vec<Message> {
        self.0[1].messages().await
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka"]
async fn kafka_conforms_when_its_leader_fails_over() {
    let cluster = Cluster(Broker::start_all(&CLUSTER).await);
    let create = format!(
        "--create --topic {TOPIC} --replica-assignment 1:2:3,1:3:2 --config min.insync.replicas=2"
    );
    cluster.0[0].tool("TopicCommand", &create).await;

    assert_conforms(&cluster).await;
    assert_healthy(&cluster.options()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka"]
async fn kafka_conforms_and_partitions_like_its_own_producer() {
    let broker = Broker::start().await;
    assert_unhealthy(&broker.options(), "does not exist").await;
    assert_eq!(broker.tool("TopicCommand", "--list").await.trim(), "");
    broker.create_topic(TOPIC).await;
    assert_healthy(&broker.options()).await;
    assert_conforms(&broker).await;

    let partitions = async |topic| -> BTreeSet<_> {
        let records = broker.read(topic).await.into_iter();
        records.map(|it| (it.key, it.partition)).collect()
    };
    let ours = partitions(TOPIC).await;
    let lines: String = ours.iter().map(|(key, _)| format!("{key}\tx\n")).collect();
    std::fs::write(broker.node.dir.join("keys"), lines).unwrap();
    broker.create_topic("java").await;
    let produce = "--topic java --property parse.key=true <keys";
    broker.tool("ConsoleProducer", produce).await;
    assert_eq!(partitions("java").await, ours);

    let used: BTreeMap<_, _> = ours.into_iter().map(|(key, at)| (at, key)).collect();
    assert_eq!(used.len(), PARTITIONS);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka"]
async fn kafka_works_with_tls_and_sasl_and_reports_a_missing_permission() {
    let mut broker = Broker::start().await;
    broker.create_topic(TOPIC).await;
    let scram_256 = format!(
        "--alter --entity-type users --entity-name shop \
         --add-config 'SCRAM-SHA-256=[password={PASSWORD}]'"
    );
    broker.tool("ConfigCommand", &scram_256).await;
    write_certificates(&broker.node);
    let secure = r#"cat server.key server.pem >keystore.pem; cat >extra <<END
listeners=PLAINTEXT://$IP:9092,CONTROLLER://$IP:9093,SASL_SSL://$IP:9094
ssl.keystore.type=PEM
ssl.keystore.location=keystore.pem
sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512,PLAIN
connections.max.reauth.ms=3000
listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_shop="a,b";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
END"#;
    broker.node.sh(secure).await.unwrap();
    broker.node.restart().await.unwrap();

    let ip = broker.node.ip;
    let dir = broker.node.dir.display().to_string();
    let address = |password: &str, sasl: &str, ca: &str| {
        format!("kafkas://shop:{password}@{ip}:9094?sasl={sasl}&sslrootcert={dir}/{ca}.pem")
    };
    let option = |address: String| format!("--kafka-brokers {address}");
    broker.address = address(PASSWORD, "scram-sha-512", "ca");
    let allow = |operation: &str| {
        format!("--add --allow-principal User:shop --topic {TOPIC} --operation {operation}")
    };
    assert_unhealthy(&broker.options(), "may not describe").await;
    broker.tool("AclCommand", &allow("Describe")).await;
    assert_healthy(&option(address("a,b", "plain", "ca"))).await;
    assert_healthy(&option(address(PASSWORD, "scram-sha-256", "ca"))).await;
    assert_unhealthy(&option(format!("{ip}:9094")), "whether it needs TLS").await;
    assert_unhealthy(&option(address(SECRET, "scram-sha-512", "ca")), "Sasl").await;
    assert_unhealthy(&option(address("a,b", "plain", "other")), "UnknownIssuer").await;

    let shop = Shop::open("postgres", 1, &broker.options()).await;
    let activity = &shop.create("db-version", &[("tea", 9)], json!({})).await;
    buy_all(&shop, activity, "u", 5).await;
    wait_for_warning(&shop, "TopicAuthorizationFailed").await;
    assert_eq!(shop.number("SELECT MAX(refusals) FROM outbox").await, 0);

    broker.tool("AclCommand", &allow("Write")).await;
    // While the tool ran, the delay between retries may have grown to a minute.
    shop.execute("UPDATE outbox SET next_at = 0, attempts = 0")
        .await;
    let is_delivered = async || shop.number("SELECT COUNT(*) FROM outbox").await == 0;
    eventually("the permitted events are delivered", is_delivered).await;
    assert_eq!(broker.messages().await.len(), 5);
    eventually("no warning", async || warnings(&shop).await == "{}").await;

    // Reading took longer than a SASL session lasts, so the broker closes the producer's connection.
    let unreachable = r#"flashlock_event_deliveries_total{result="unreachable"}"#;
    let before = shop.metric(0, unreachable).await;
    buy_all(&shop, activity, "v", 4).await;
    wait_for_outbox(&shop, "TRUE", 0).await;
    assert_eq!(
        shop.metric(0, unreachable).await.to_bits(),
        before.to_bits()
    );
}
