//! What one broker reports about the cluster and the topic.

use std::collections::BTreeMap;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use kafka_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse, TopicName};
use uuid::Uuid;

use super::error::KafkaError;

pub(super) struct Metadata {
    /// The addresses of the live brokers.
    pub brokers: Vec<String>,
    /// Changes when the topic is recreated. It is nil before Kafka 2.8.
    topic_id: Uuid,
    partitions: Result<Vec<Partition>, KafkaError>,
}

#[derive(Clone, Default)]
pub(super) struct Partition {
    /// The address of the broker that accepts its events.
    pub leader: Option<String>,
    /// Rises with each change of leader.
    epoch: i32,
}

impl Metadata {
    /// Returns a query that never creates the topic.
    pub(super) fn request(topic: &TopicName) -> MetadataRequest {
        let topic = MetadataRequestTopic::default().with_name(Some(topic.clone()));
        MetadataRequest::default()
            .with_topics(Some(vec![topic]))
            .with_allow_auto_topic_creation(false)
    }

    pub(super) fn new(response: &MetadataResponse) -> Self {
        let brokers = response.brokers.iter();
        let brokers: BTreeMap<_, _> = brokers
            .map(|broker| (broker.node_id, address(broker)))
            .collect();
        let topic = response.topics.first();
        Self {
            topic_id: topic.map(|topic| topic.topic_id).unwrap_or_default(),
            partitions: topic.map_or(Err(KafkaError::NoTopic), |topic| {
                partitions(topic, &brokers)
            }),
            brokers: brokers.into_values().collect(),
        }
    }

    /// Returns the partitions by index. There is at least one.
    pub(super) fn partitions(&self) -> Result<&[Partition], KafkaError> {
        self.partitions.as_deref().map_err(Clone::clone)
    }

    /// Returns whether this misses a change of leader that `other` shows. A broker that is cut off
    /// from the controller keeps reporting what it last knew.
    pub(super) fn is_older_than(&self, other: &Self) -> bool {
        let (Ok(ours), Ok(theirs)) = (&self.partitions, &other.partitions) else {
            return false;
        };
        let mut pairs = ours.iter().zip(theirs);
        !self.topic_id.is_nil()
            && self.topic_id == other.topic_id
            && pairs.any(|(ours, theirs)| ours.epoch < theirs.epoch)
    }
}

fn address(broker: &MetadataResponseBroker) -> String {
    let host = broker.host.trim_matches(['[', ']']);
    if host.contains(':') {
        format!("[{host}]:{}", broker.port)
    } else {
        format!("{host}:{}", broker.port)
    }
}

fn partitions(
    topic: &MetadataResponseTopic,
    brokers: &BTreeMap<BrokerId, String>,
) -> Result<Vec<Partition>, KafkaError> {
    match ResponseError::try_from_code(topic.error_code) {
        None if !topic.partitions.is_empty() => {}
        None
        | Some(ResponseError::UnknownTopicOrPartition | ResponseError::TopicAuthorizationFailed) => {
            return Err(KafkaError::NoTopic);
        }
        Some(error) => return Err(KafkaError::Refused(error)),
    }

    // A partition without a leader still counts, so that every key keeps its partition.
    let mut partitions = vec![Partition::default(); topic.partitions.len()];
    for reported in &topic.partitions {
        if let Some(partition) = partitions.get_mut(reported.partition_index as usize) {
            partition.leader = brokers.get(&reported.leader_id).cloned();
            partition.epoch = reported.leader_epoch;
        }
    }
    Ok(partitions)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::metadata_response::MetadataResponsePartition;

    use super::*;

    /// Describes a topic whose partition 0 has no leader, and whose partition 1 is on `[::1]:9092`.
    fn metadata(topic_id: u128, epoch: i32) -> Metadata {
        let partition = |index, leader| {
            MetadataResponsePartition::default()
                .with_partition_index(index)
                .with_leader_id(BrokerId(leader))
                .with_leader_epoch(epoch)
        };
        let topic = MetadataResponseTopic::default()
            .with_topic_id(Uuid::from_u128(topic_id))
            .with_partitions(vec![partition(1, 7), partition(0, -1)]);
        let broker = MetadataResponseBroker::default()
            .with_node_id(BrokerId(7))
            .with_host("::1".into())
            .with_port(9092);
        let response = MetadataResponse::default()
            .with_brokers(vec![broker])
            .with_topics(vec![topic]);
        Metadata::new(&response)
    }

    #[test]
    fn partitions_keep_their_index_with_or_without_a_leader() {
        let metadata = metadata(1, 0);
        let partitions = metadata.partitions().unwrap().iter();
        let leaders: Vec<_> = partitions.map(|it| it.leader.as_deref()).collect();
        assert_eq!(leaders, [None, Some("[::1]:9092")]);
    }

    #[test]
    fn an_earlier_epoch_is_outdated_unless_the_topic_may_have_been_recreated() {
        assert!(metadata(1, 4).is_older_than(&metadata(1, 5)));
        assert!(!metadata(1, 5).is_older_than(&metadata(1, 5)));
        assert!(!metadata(2, 0).is_older_than(&metadata(1, 5)));
        assert!(!metadata(0, 0).is_older_than(&metadata(0, 5)));
    }
}
