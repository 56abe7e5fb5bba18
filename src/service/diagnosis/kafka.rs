//! Checks a Kafka cluster, through the connection of its sink.

use async_trait::async_trait;

use super::monitor::{Probe, ProbeResult};
use super::report::{Check, Report};
use crate::service::sink::{Kafka, KafkaError};

#[async_trait]
impl Probe for Kafka {
    async fn run(&self, report: &mut Report) -> ProbeResult {
        let topic = &self.topic;
        match self.check_partitions().await {
            Ok(count) => {
                report.pass(Check::Connectivity, "connected");
                report.pass(Check::Routing, format!("{topic} has {count} partitions"));
            }
            Err(error @ KafkaError::Unavailable(_)) => return Err(error.into()),
            Err(error @ (KafkaError::NoTopic | KafkaError::Refused(_))) => {
                let remedy = format!("create the topic {topic}, and grant Write on it");
                report.fail(Check::Routing, error, &remedy);
                return Ok(());
            }
        }

        match self.last_refusal() {
            Some(cause) => report.fail(
                Check::Permissions,
                format!("the last event was refused with {cause}"),
                "grant Write on the topic, and check that enough replicas are in sync",
            ),
            None => report.unknown(Check::Permissions, "only an event can show a missing Write"),
        }
        report.unknown(
            Check::Replication,
            "the replication factor and min.insync.replicas are not checked",
        );
        Ok(())
    }
}
