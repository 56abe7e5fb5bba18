//! Appends events to a Kafka topic, with `acks=all`.
//!
//! The key is the order id, so all events of an order go to one partition. The outbox sends an event
//! only after its predecessors have been acknowledged, which keeps their first deliveries in sequence.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::try_join_all;
use rskafka::BackoffConfig;
use rskafka::chrono::DateTime;
use rskafka::client::error::Error as ClientError;
use rskafka::client::partition::UnknownTopicHandling;
use rskafka::client::producer::aggregator::RecordAggregator;
use rskafka::client::producer::{self, BatchProducer, BatchProducerBuilder};
use rskafka::client::{Client, ClientBuilder};
use rskafka::record::Record;
use serde::Deserialize;
use tokio::sync::OnceCell;
use tokio::time::timeout;

use super::{Failure, SendError, Sink};
use crate::lock::CallError;
use crate::lock::connection::{Connection, Session};
use crate::service::store::Event;
use crate::service::tls::KafkaCluster;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The client retries only briefly, because the outbox retries too.
const RETRY_TIME: Duration = Duration::from_millis(500);
/// Concurrent events of a partition share a request if they arrive within this time.
const LINGER: Duration = Duration::from_millis(2);
/// A quarter of the brokers' default `message.max.bytes`.
const BATCH_BYTES_MAX: usize = 256 << 10;
const CONCURRENCY_MAX: usize = 2048;

/// A producer that connects on first use, and reconnects after a failure.
#[derive(Debug)]
pub(crate) struct Kafka {
    pub topic: String,
    connection: Connection<Arc<Partitions>>,
    /// Why a broker refused the most recent event, if one did.
    refusal: Mutex<Option<String>>,
}

/// A client, and a producer for each partition that has been used.
struct Partitions {
    client: Client,
    /// Empty if the topic does not exist.
    producers: Vec<OnceCell<BatchProducer<RecordAggregator>>>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum KafkaError {
    #[error("{0}")]
    Unavailable(String),
    #[error("the topic does not exist, or this user may not describe it")]
    NoTopic,
    #[error("the broker refused: {0}")]
    Refused(String),
}

#[derive(Deserialize)]
struct Envelope {
    #[serde(rename = "type")]
    kind: String,
    data: Subject,
}

#[derive(Deserialize)]
struct Subject {
    id: String,
}

impl Kafka {
    pub(crate) fn new(cluster: KafkaCluster, topic: &str) -> Self {
        let name = topic.to_string();
        Self {
            topic: topic.to_string(),
            connection: Connection::new(move |_previous, _closed| {
                connect(cluster.clone(), name.clone())
            }),
            refusal: Mutex::default(),
        }
    }

    /// Connects to the leader of each partition, and returns their number. Later events also use the
    /// partitions that have been added meanwhile.
    pub(crate) async fn check_partitions(&self) -> Result<usize, KafkaError> {
        let session = self.session().await?;
        let check = async {
            let count = count_partitions(&session.client, &self.topic).await?;
            if count != session.producers.len() {
                session.close();
                return Ok(count);
            }
            try_join_all((0..count).map(|index| session.producer(&self.topic, index))).await?;
            Ok(count)
        };
        with_timeout(&session, check).await
    }

    /// Returns why a broker refused the most recent event, if one did.
    pub(crate) fn last_refusal(&self) -> Option<String> {
        self.refusal().clone()
    }

    fn refusal(&self) -> MutexGuard<'_, Option<String>> {
        self.refusal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn session(&self) -> Result<Session<Arc<Partitions>>, KafkaError> {
        let session = self.connection.get().await;
        let session = session.map_err(|error| KafkaError::Unavailable(error.to_string()))?;
        if session.producers.is_empty() {
            session.close();
            return Err(KafkaError::NoTopic);
        }
        Ok(session)
    }
}

#[async_trait]
impl Sink for Kafka {
    async fn send(&self, event: &Event) -> Result<(), SendError> {
        let Envelope { kind, data } = serde_json::from_str(&event.payload)
            .map_err(|error| SendError::new(Failure::Rejected, error))?;
        let session = self.session().await?;
        let partition = partition_of(data.id.as_bytes(), session.producers.len());

        let headers = [("id", event.id.to_string()), ("type", kind)];
        let record = Record {
            key: Some(data.id.into_bytes()),
            value: Some(event.payload.clone().into_bytes()),
            headers: headers
                .map(|(name, value)| (name.to_string(), value.into_bytes()))
                .into(),
            timestamp: DateTime::from_timestamp_millis(jiff::Timestamp::now().as_millisecond())
                .unwrap_or_default(),
        };
        let produce = async {
            let producer = session.producer(&self.topic, partition).await?;
            Ok(producer.produce(record).await?)
        };

        let result = with_timeout(&session, produce).await;
        *self.refusal() = match &result {
            Err(KafkaError::Refused(cause)) => Some(cause.clone()),
            Ok(_) | Err(_) => None,
        };
        Ok(result.map(drop)?)
    }

    fn concurrency_max(&self) -> usize {
        CONCURRENCY_MAX
    }
}

impl Partitions {
    async fn producer(
        &self,
        topic: &str,
        index: usize,
    ) -> Result<&BatchProducer<RecordAggregator>, ClientError> {
        let open = async || {
            let partition = self
                .client
                .partition_client(topic, index as i32, UnknownTopicHandling::Error)
                .await?;
            let producer = BatchProducerBuilder::new(Arc::new(partition)).with_linger(LINGER);
            Ok(producer.build(RecordAggregator::new(BATCH_BYTES_MAX)))
        };
        self.producers[index].get_or_try_init(open).await
    }
}

async fn connect(cluster: KafkaCluster, topic: String) -> Result<Arc<Partitions>, CallError> {
    let mut builder = ClientBuilder::new(cluster.brokers)
        .client_id("flashlock")
        .backoff_config(BackoffConfig {
            deadline: Some(RETRY_TIME),
            ..BackoffConfig::default()
        });
    if let Some(tls) = cluster.tls {
        builder = builder.tls_config(tls);
    }
    if let Some(sasl) = cluster.sasl {
        builder = builder.sasl_config(sasl);
    }

    let open = async {
        let client = builder.build().await?;
        let count = count_partitions(&client, &topic).await?;
        let producers = (0..count).map(|_| OnceCell::new()).collect();
        Ok::<_, ClientError>(Arc::new(Partitions { client, producers }))
    };
    timeout(CONNECT_TIMEOUT, open)
        .await
        .map_err(CallError::unavailable)?
        .map_err(CallError::unavailable)
}

/// Lists all topics, because asking for a missing one could create it with the broker's defaults.
async fn count_partitions(client: &Client, name: &str) -> Result<usize, ClientError> {
    let topics = client.list_topics().await?;
    let topic = topics.iter().find(|topic| topic.name == name);
    Ok(topic.map_or(0, |topic| topic.partitions.len()))
}

/// Chooses the partition that Kafka's Java producer would.
fn partition_of(key: &[u8], count: usize) -> usize {
    (murmur2::murmur2(key, murmur2::KAFKA_SEED) & 0x7fff_ffff) as usize % count
}

/// Replaces the client after an outage, so that it starts again from the bootstrap servers.
async fn with_timeout<T>(
    session: &Session<Arc<Partitions>>,
    call: impl Future<Output = Result<T, KafkaError>>,
) -> Result<T, KafkaError> {
    let result = timeout(CALL_TIMEOUT, call).await;
    let result = result.unwrap_or_else(|elapsed| Err(KafkaError::Unavailable(elapsed.to_string())));
    if matches!(result, Err(KafkaError::Unavailable(_))) {
        session.close();
    }
    result
}

impl From<&ClientError> for KafkaError {
    fn from(error: &ClientError) -> Self {
        match error {
            ClientError::ServerError { protocol_error, .. } => {
                Self::Refused(protocol_error.to_string())
            }
            _ => Self::Unavailable(error.to_string()),
        }
    }
}

impl From<ClientError> for KafkaError {
    fn from(error: ClientError) -> Self {
        Self::from(&error)
    }
}

impl From<producer::Error> for KafkaError {
    fn from(error: producer::Error) -> Self {
        match error {
            producer::Error::Client(error) => Self::from(&*error),
            error => Self::Unavailable(error.to_string()),
        }
    }
}

/// A broker refuses a whole batch, so no single event is to blame, and none becomes a dead letter.
impl From<KafkaError> for SendError {
    fn from(error: KafkaError) -> Self {
        match error {
            KafkaError::Unavailable(_) => Self::unreachable(error),
            KafkaError::NoTopic | KafkaError::Refused(_) => Self::new(Failure::Overloaded, error),
        }
    }
}
