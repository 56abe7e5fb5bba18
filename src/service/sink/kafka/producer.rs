//! Sends the records for one broker in batches, with one request at a time.
//!
//! A record that cannot be sent soon fails without being sent. It then causes no duplicate, and does
//! not keep the relay from sending events to other brokers.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse, TopicName};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until};

use super::channel::Channel;
use super::error::KafkaError;
use super::record::{Record, encode_batch};

/// Concurrent records share a request if they arrive within this time.
const LINGER: Duration = Duration::from_millis(2);
/// The same after a slow request. Records that miss the next request would be refused.
const SLOW_LINGER: Duration = Duration::from_millis(500);
/// A quarter of the brokers' default `message.max.bytes`.
const REQUEST_BYTES_MAX: usize = 256 << 10;
const ACKS_ALL: i16 = -1;
/// How long the broker waits for its replicas. This is the default of Kafka's own producer.
const REPLICATION_TIMEOUT_MS: i32 = 30_000;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(35);
const QUEUE_TIME_MAX: Duration = Duration::from_secs(7);
/// Records do not queue behind a request that has taken longer than this.
const SLOW_REQUEST: Duration = Duration::from_secs(1);
/// After a request without a response, records fail immediately for this long.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);
const THROTTLE_LOG_INTERVAL: Duration = Duration::from_mins(1);

/// The handle of a task, which ends when the handle is dropped.
pub(super) struct Producer {
    /// The sink's concurrency limit bounds this queue.
    queue: mpsc::UnboundedSender<Pending>,
}

struct Pending {
    partition: i32,
    record: Record,
    send_by: Instant,
    result: oneshot::Sender<Result<(), KafkaError>>,
}

struct Task {
    channel: Channel,
    topic: TopicName,
    queue: mpsc::UnboundedReceiver<Pending>,
    /// A broker that enforces a quota ignores the connection until this time.
    throttled_until: Instant,
    linger: Duration,
    next_log_at: Instant,
}

impl Producer {
    pub(super) fn start(channel: Channel, topic: TopicName) -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        let task = Task {
            channel,
            topic,
            queue: receiver,
            throttled_until: Instant::now(),
            linger: LINGER,
            next_log_at: Instant::now(),
        };
        tokio::spawn(task.run());
        Self { queue: sender }
    }

    /// Appends `record`, and waits for its acknowledgement.
    pub(super) async fn append(&self, partition: usize, record: Record) -> Result<(), KafkaError> {
        let (sender, receiver) = oneshot::channel();
        // If the task has ended, this drops the sender.
        drop(self.queue.send(Pending {
            partition: partition as i32,
            record,
            send_by: Instant::now() + QUEUE_TIME_MAX,
            result: sender,
        }));
        let stopped = |_| Err(KafkaError::Unavailable("the producer has stopped".into()));
        receiver.await.unwrap_or_else(stopped)
    }
}

impl Pending {
    fn finish(self, result: Result<(), KafkaError>) {
        let _cancelled = self.result.send(result);
    }
}

impl Task {
    async fn run(mut self) {
        while let Some(batch) = self.next_batch().await {
            match self.send(&batch).await {
                Ok(response) => {
                    self.throttle(response.throttle_time_ms);
                    for pending in batch {
                        let result = partition_result(&response, pending.partition);
                        pending.finish(result);
                    }
                }
                Err(error) => {
                    for pending in batch {
                        pending.finish(Err(error.clone()));
                    }
                    refuse_during(sleep(RECONNECT_DELAY), &mut self.queue, &error).await;
                }
            }
        }
    }

    /// Waits for records, and until the broker accepts another request.
    async fn next_batch(&mut self) -> Option<Vec<Pending>> {
        let first = self.next_in_time().await?;
        sleep_until(self.throttled_until.max(Instant::now() + self.linger)).await;

        let mut bytes = first.record.bytes();
        let mut batch = vec![first];
        while bytes < REQUEST_BYTES_MAX
            && let Ok(pending) = self.queue.try_recv()
        {
            bytes += pending.record.bytes();
            batch.push(pending);
        }
        Some(batch)
    }

    /// Returns the first record that can be sent before its deadline, and fails those ahead of it.
    async fn next_in_time(&mut self) -> Option<Pending> {
        loop {
            let pending = self.queue.recv().await?;
            let now = Instant::now();
            if pending.send_by < now {
                pending.finish(Err(KafkaError::Busy(self.channel.address.clone())));
            } else if pending.send_by < self.throttled_until {
                pending.finish(Err(KafkaError::Throttled(self.throttled_until - now)));
            } else {
                return Some(pending);
            }
        }
    }

    async fn send(&mut self, batch: &[Pending]) -> Result<ProduceResponse, KafkaError> {
        let request = request(&self.topic, batch)?;
        let mut call = std::pin::pin!(self.channel.call(&request, REQUEST_TIMEOUT));
        if let Ok(result) = tokio::time::timeout(SLOW_REQUEST, &mut call).await {
            self.linger = LINGER;
            return result;
        }
        self.linger = SLOW_LINGER;
        let busy = KafkaError::Busy(self.channel.address.clone());
        refuse_during(call, &mut self.queue, &busy).await
    }

    /// The response that announces a delay still acknowledges its records.
    fn throttle(&mut self, delay_ms: i32) {
        let Ok(delay_ms @ 1..) = u64::try_from(delay_ms) else {
            return;
        };
        let now = Instant::now();
        self.throttled_until = now + Duration::from_millis(delay_ms);
        if now >= self.next_log_at {
            self.next_log_at = now + THROTTLE_LOG_INTERVAL;
            let broker = &self.channel.address;
            tracing::warn!(
                broker,
                delay_ms,
                "a Kafka quota slows the delivery of events"
            );
        }
    }
}

/// Fails every record in `queue` until `work` has finished.
async fn refuse_during<T>(
    work: impl Future<Output = T>,
    queue: &mut mpsc::UnboundedReceiver<Pending>,
    error: &KafkaError,
) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        tokio::select! {
            biased;
            output = &mut work => return output,
            Some(pending) = queue.recv() => pending.finish(Err(error.clone())),
        }
    }
}

fn request(topic: &TopicName, batch: &[Pending]) -> Result<ProduceRequest, KafkaError> {
    let mut by_partition: BTreeMap<i32, Vec<&Record>> = BTreeMap::new();
    for pending in batch {
        let records = by_partition.entry(pending.partition).or_default();
        records.push(&pending.record);
    }

    let mut data = TopicProduceData::default().with_name(topic.clone());
    for (index, records) in by_partition {
        let partition = PartitionProduceData::default()
            .with_index(index)
            .with_records(Some(encode_batch(&records)?));
        data.partition_data.push(partition);
    }
    Ok(ProduceRequest::default()
        .with_acks(ACKS_ALL)
        .with_timeout_ms(REPLICATION_TIMEOUT_MS)
        .with_topic_data(vec![data]))
}

fn partition_result(response: &ProduceResponse, index: i32) -> Result<(), KafkaError> {
    let topics = response.responses.iter();
    let partition = topics
        .flat_map(|topic| &topic.partition_responses)
        .find(|partition| partition.index == index)
        .ok_or_else(|| KafkaError::Unavailable("the response omits this partition".into()))?;
    match ResponseError::try_from_code(partition.error_code) {
        None => Ok(()),
        // The next metadata will show the new leader, or that the topic is gone.
        Some(
            ResponseError::NotLeaderOrFollower
            | ResponseError::LeaderNotAvailable
            | ResponseError::UnknownTopicOrPartition,
        ) => Err(KafkaError::NoLeader),
        Some(error) => Err(KafkaError::Refused(error)),
    }
}
