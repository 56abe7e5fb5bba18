//! Appends events to a Kafka topic, with `acks=all`.
//!
//! The key is the order id, so all events of an order go to one partition. The outbox sends an event
//! only after its predecessors have been acknowledged, which keeps their first deliveries in sequence.
//! It also does the retrying, so this producer only has to fail fast where a broker is unavailable.

mod channel;
mod cluster;
mod connection;
mod error;
mod metadata;
mod producer;
mod record;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use async_trait::async_trait;

use super::{Failure, Scope, SendError, Sink};
use crate::store::Event;
use crate::tls::KafkaCluster;
use cluster::Cluster;
pub(crate) use error::KafkaError;
use record::Record;

const CONCURRENCY_MAX: usize = 2048;
/// This outlasts the waits for metadata (5 s), in the producer's queue (8 s) and for the response (35 s).
const LEASE: Duration = Duration::from_mins(1);
/// A failed event is retried within a minute. If this process has not seen it again after this long,
/// another one has delivered it.
const FORGET_FAILURE_AFTER: Duration = Duration::from_secs(75);

/// A producer that connects on first use, and reconnects after a failure.
pub(crate) struct Kafka {
    pub topic: String,
    cluster: Arc<Cluster>,
    /// The partitions whose most recent event failed.
    failures: Mutex<BTreeMap<usize, PartitionFailure>>,
}

struct PartitionFailure {
    error: KafkaError,
    at: Instant,
}

impl Kafka {
    pub(crate) fn new(settings: KafkaCluster, topic: &str) -> Self {
        Self {
            topic: topic.to_string(),
            cluster: Arc::new(Cluster::new(settings, topic)),
            failures: Mutex::default(),
        }
    }

    /// Returns, for each partition in turn, whether it has a leader that responds.
    pub(crate) async fn check_partitions(&self) -> Result<Vec<Result<(), KafkaError>>, KafkaError> {
        self.cluster.check_leaders().await
    }

    /// Returns why a broker refused the most recent event of some partition, if one did.
    pub(crate) fn last_refusal(&self) -> Option<String> {
        let failures = self.failures();
        failures.values().find_map(|failure| match failure.error {
            KafkaError::Refused(cause) => Some(cause.to_string()),
            _ => None,
        })
    }

    /// Notes the failure of one of `count` partitions, and returns whether all of them are failing.
    fn note_failure(&self, partition: usize, count: usize, error: KafkaError) -> Scope {
        let at = Instant::now();
        let mut failures = self.failures();
        failures.insert(partition, PartitionFailure { error, at });
        if failures.range(..count).count() < count {
            Scope::Partition
        } else {
            Scope::Destination
        }
    }

    fn failures(&self) -> MutexGuard<'_, BTreeMap<usize, PartitionFailure>> {
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        failures.retain(|_, failure| failure.at.elapsed() < FORGET_FAILURE_AFTER);
        failures
    }
}

#[async_trait]
impl Sink for Kafka {
    async fn send(&self, event: &Event) -> Result<(), SendError> {
        let record =
            Record::new(event).map_err(|error| SendError::new(Failure::Rejected, error))?;
        let metadata = self.cluster.metadata().await?;
        let partitions = metadata.partitions()?;
        let partition = record.partition(partitions.len());

        let result = match &partitions[partition].leader {
            Some(leader) => self.cluster.append(leader, partition, record).await,
            None => Err(KafkaError::NoLeader),
        };
        let Err(error) = result else {
            self.failures().remove(&partition);
            return Ok(());
        };

        let scope = self.note_failure(partition, partitions.len(), error.clone());
        Err(SendError {
            message: format!("partition {partition}: {error}"),
            scope: if error.needs_less_load() {
                Scope::Destination
            } else {
                scope
            },
            ..error.into()
        })
    }

    fn concurrency_max(&self) -> usize {
        CONCURRENCY_MAX
    }

    fn lease(&self) -> Duration {
        LEASE
    }

    fn is_batching(&self) -> bool {
        true
    }
}

/// A broker refuses a whole batch, so no single event is to blame, and none becomes a dead letter.
impl From<KafkaError> for SendError {
    fn from(error: KafkaError) -> Self {
        match error {
            KafkaError::Unavailable(_) => Self::unreachable(error),
            KafkaError::Throttled(delay) => Self {
                retry_after: Some(delay),
                ..Self::new(Failure::RateLimited, error)
            },
            KafkaError::Busy(_)
            | KafkaError::NoLeader
            | KafkaError::NoTopic
            | KafkaError::Refused(_) => Self::new(Failure::Overloaded, error),
        }
    }
}

impl std::fmt::Debug for Kafka {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Kafka").field(&self.topic).finish()
    }
}
