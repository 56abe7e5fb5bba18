//! The lab's definition of Kafka.

use super::{Durability, SERVER_USER_ID, ServerKind};

/// One KRaft node that is both broker and controller. With more `nodes`, they form a cluster.
///
/// `$KAFKA_LIBS` names the directory of its jars, `$OPTIONS` is passed to `kafka-storage format`, and
/// a file `extra` holds further settings for a restart.
pub const KAFKA: ServerKind = ServerKind {
    name: "kafka",
    option: "FLASHLOCK_KAFKA_BROKERS",
    packages: "maven default-jre-headless",
    nodes: 1,
    user: Some(SERVER_USER_ID),
    port: 9092,
    conf: "process.roles=broker,controller
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL
log.dirs=data
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
",
    run: include_str!("conf/kafka.sh"),
    // Without the pause, polling takes the processor from the starting JVM.
    ask: "grep -q 'Kafka Server started' kafka.log || { sleep 1; exit 1; }
          sed -n 's/.*Kafka version: /version:/p' kafka.log",
    join: "",
    create: "",
    url: "$IP:9092",
    shows: &["version"],
    work: &[],
    // Kafka relies on replicas instead of fsync.
    durability: |_| Durability::Memory,
};
