//! Destinations for order events.

mod amqp;
mod kafka;
mod stream;
mod webhook;

use std::fmt::Debug;
use std::time::Duration;

use async_trait::async_trait;

use crate::store::{EVENT_LEASE, Event};
pub(crate) use amqp::{Amqp, AmqpError};
pub(crate) use kafka::{Kafka, KafkaError};
pub(crate) use stream::{RedisStream, STREAM, STREAM_ENTRY_BYTES};
pub(crate) use webhook::Webhook;

pub(crate) const DEFAULT_STREAM_MAX: u64 = 1_000_000;

/// A destination for events.
#[async_trait]
pub(crate) trait Sink: Debug + Send + Sync {
    /// Sends one event. It must finish well within [`Self::lease`].
    async fn send(&self, event: &Event) -> Result<(), SendError>;

    /// Returns the most events that one process may have in flight.
    fn concurrency_max(&self) -> usize;

    /// Returns the time after which another process may send an event that is in flight.
    fn lease(&self) -> Duration {
        EVENT_LEASE
    }

    /// Returns whether concurrent events share a request, so that fewer would be no faster.
    fn is_batching(&self) -> bool {
        false
    }
}

#[derive(Debug, Clone)]
pub(crate) struct SendError {
    pub kind: Failure,
    pub scope: Scope,
    pub message: String,
    /// The delay that the destination requested.
    pub retry_after: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    /// There was no response.
    Unreachable,
    /// The destination cannot take events at the moment.
    Overloaded,
    /// The destination limits the rate of all requests.
    RateLimited,
    /// The destination rejected this event. Only rejections lead to a dead letter.
    Rejected,
}

/// The events that a failure says something about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Destination,
    /// Only those of one partition. The others may still be delivered at full speed.
    Partition,
}

impl SendError {
    fn new(kind: Failure, message: impl ToString) -> Self {
        Self {
            kind,
            scope: Scope::Destination,
            message: message.to_string(),
            retry_after: None,
        }
    }

    fn unreachable(cause: impl std::fmt::Display) -> Self {
        let message = format!("the receiver is unreachable: {cause}");
        Self::new(Failure::Unreachable, message)
    }
}
