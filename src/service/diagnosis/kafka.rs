//! Checks a Kafka cluster, through the connection of its sink.

use std::collections::BTreeMap;

use async_trait::async_trait;

use super::monitor::{Probe, ProbeResult};
use super::report::{Check, Report};
use crate::sink::{Kafka, KafkaError};

#[async_trait]
impl Probe for Kafka {
    async fn run(&self, report: &mut Report) -> ProbeResult {
        let topic = &self.topic;
        match self.check_partitions().await {
            Ok(partitions) => {
                report.pass(Check::Connectivity, "connected");
                report_leaders(topic, &partitions, report);
            }
            Err(error @ KafkaError::Unavailable(_)) => return Err(error.into()),
            Err(error) => {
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

fn report_leaders(topic: &str, partitions: &[Result<(), KafkaError>], report: &mut Report) {
    let mut by_cause: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (index, result) in partitions.iter().enumerate() {
        let cause = match result {
            Ok(()) => continue,
            Err(KafkaError::NoLeader) => "no leader".to_string(),
            Err(error) => format!("an unreachable leader ({error})"),
        };
        by_cause.entry(cause).or_default().push(index.to_string());
    }

    if by_cause.is_empty() {
        let count = partitions.len();
        report.pass(Check::Routing, format!("{topic} has {count} partitions"));
    }
    for (cause, indexes) in by_cause {
        let problem = match indexes.as_slice() {
            [index] => format!("partition {index} of {topic} has {cause}"),
            _ => format!("partitions {} of {topic} have {cause}", indexes.join(", ")),
        };
        let remedy = "start the brokers that hold the replicas, and check advertised.listeners";
        report.fail(Check::Routing, problem, remedy);
    }
}
