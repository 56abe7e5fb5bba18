//! Appends events to a Redis stream, in batches. An event counts as delivered once the replicas have it.

use std::sync::Arc;

use async_trait::async_trait;
use redis::{RedisResult, pipe};
use tokio::sync::{mpsc, oneshot};

use super::{Failure, SendError, Sink};
use crate::gate::{REPLICATION_WAIT_MS, Redis, ReplicaSet};
use crate::store::Event;

pub(crate) const STREAM: &str = "flashlock:events";
/// The memory that Redis 7 needs for the event of an order with one line.
pub(crate) const STREAM_ENTRY_BYTES: u64 = 520;
/// The window must exceed what is booked during one cycle of leasing, sending and deleting events, or
/// delivery falls behind.
const CONCURRENCY_MAX: usize = 2048;
/// A batch of this size blocks Redis for about a millisecond.
const BATCH_SIZE: usize = 256;
const SCRIPT: &str = include_str!("../lua/append_events.lua");

#[derive(Debug)]
pub(crate) struct RedisStream(mpsc::Sender<Append>);

#[derive(Debug)]
struct Append {
    id: String,
    payload: String,
    result: oneshot::Sender<Result<(), SendError>>,
}

struct Appender {
    /// A connection of its own, because `WAIT` blocks it.
    redis: Redis,
    replicas: Arc<ReplicaSet>,
    entries_max: u64,
}

/// The result of a batch: its first `delivered` events are delivered, and `error` applies to any others.
struct Appended {
    delivered: usize,
    error: SendError,
}

impl RedisStream {
    /// Starts the task that appends the events. It ends when the sink is dropped.
    pub(crate) fn start(redis: &Redis, replicas: Arc<ReplicaSet>, entries_max: u64) -> Self {
        let (sender, receiver) = mpsc::channel(CONCURRENCY_MAX);
        let appender = Appender {
            redis: redis.take_own(),
            replicas,
            entries_max,
        };
        tokio::spawn(appender.run(receiver));
        Self(sender)
    }
}

#[async_trait]
impl Sink for RedisStream {
    async fn send(&self, event: &Event) -> Result<(), SendError> {
        let (result, appended) = oneshot::channel();
        let append = Append {
            id: event.id.to_string(),
            payload: event.payload.clone(),
            result,
        };
        self.0.send(append).await.map_err(SendError::unreachable)?;
        appended.await.map_err(SendError::unreachable)?
    }

    fn concurrency_max(&self) -> usize {
        CONCURRENCY_MAX
    }

    fn is_batching(&self) -> bool {
        true
    }
}

impl Appender {
    async fn run(mut self, mut receiver: mpsc::Receiver<Append>) {
        let mut waiting = Vec::new();
        while receiver.recv_many(&mut waiting, CONCURRENCY_MAX).await > 0 {
            // The events behind a failed batch fail with it, so that none outlasts its lease.
            let mut delivered = 0;
            let mut error = None;
            for batch in waiting.chunks(BATCH_SIZE) {
                let appended = self.append(batch).await.unwrap_or_else(|cause| Appended {
                    delivered: 0,
                    error: SendError::unreachable(cause),
                });
                delivered += appended.delivered;
                if appended.delivered < batch.len() {
                    error = Some(appended.error);
                    break;
                }
            }

            for (position, append) in waiting.drain(..).enumerate() {
                let error = error.as_ref().filter(|_| position >= delivered);
                let _sender_has_left = append.result.send(error.cloned().map_or(Ok(()), Err));
            }
        }
    }

    async fn append(&mut self, batch: &[Append]) -> RedisResult<Appended> {
        let refuse = |delivered, cause: String| Appended {
            delivered,
            error: SendError::new(Failure::Overloaded, cause),
        };
        let required = self.replicas.required().await?;
        // Each attempt would add a duplicate to the stream.
        if let Some(shortfall) = self.replicas.shortfall() {
            return Ok(refuse(0, shortfall));
        }

        let mut request = pipe();
        request
            .cmd("EVAL")
            .arg((SCRIPT, 1, STREAM, self.entries_max));
        for event in batch {
            request.arg(&event.id).arg(&event.payload);
        }
        let (appended, slowest_group): (usize, String) = if required == 0 {
            request.query_async::<(_,)>(&mut self.redis).await?.0
        } else {
            request.cmd("WAIT").arg((required, REPLICATION_WAIT_MS));
            let (reply, copies): (_, usize) = request.query_async(&mut self.redis).await?;
            if copies < required {
                let cause = format!("only {copies} of {required} replicas of Redis have the event");
                return Ok(refuse(0, cause));
            }
            reply
        };

        let cause = format!(
            "the event stream is full, because the consumer group {slowest_group:?} has not \
             acknowledged its oldest entries. Let that group catch up, destroy it, or raise \
             --event-stream-max"
        );
        Ok(refuse(appended, cause))
    }
}
