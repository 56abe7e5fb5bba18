//! Destinations for order events.

mod amqp;
mod kafka;
mod stream;
mod webhook;

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use crate::service::gate::Redis;
use crate::service::store::{EVENT_LEASE, Event};
pub(crate) use amqp::{Amqp, AmqpError};
pub(crate) use kafka::{Kafka, KafkaError};
pub(crate) use stream::{STREAM, STREAM_ENTRY_BYTES};
pub(crate) use webhook::signing_keys;

pub(crate) const DEFAULT_STREAM_MAX: u64 = 1_000_000;

/// The settings of a sink that [`Receiver`] does not hold.
pub(crate) struct SinkOptions {
    /// A webhook also signs with these keys, for secret rotation.
    pub extra_keys: Vec<Vec<u8>>,
    pub stream_max: u64,
}

impl Default for SinkOptions {
    fn default() -> Self {
        Self {
            extra_keys: Vec::new(),
            stream_max: DEFAULT_STREAM_MAX,
        }
    }
}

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

/// The configured destination of events.
#[derive(Clone)]
pub enum Receiver {
    /// One `POST` per event, signed according to [Standard
    /// Webhooks](https://www.standardwebhooks.com).
    Webhook {
        client: reqwest::Client,
        url: String,
        key: Vec<u8>,
    },
    /// The Redis stream `flashlock:events`.
    Stream(Box<Redis>),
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

impl Receiver {
    /// Configures a webhook. `secret` is `whsec_` followed by a base64 key, or plain text whose
    /// bytes are the key. Of a list of `whsec_` keys, this uses the first.
    pub fn webhook(url: String, secret: &str) -> Result<Self, String> {
        let mut keys = signing_keys(secret)?;
        if keys.iter().any(|key| key.len() < webhook::KEY_BYTES_MIN) {
            tracing::warn!(
                "a webhook key has fewer than {} bytes, which is easy to guess",
                webhook::KEY_BYTES_MIN
            );
        }
        if !secret.starts_with(webhook::KEY_PREFIX) {
            tracing::warn!(
                "the webhook secret is used as plain text; Standard Webhooks libraries expect it \
                 as whsec_ followed by its base64 encoding"
            );
        }
        Ok(Self::Webhook {
            client: webhook::client(&url)?,
            url,
            key: keys.swap_remove(0),
        })
    }

    pub(crate) fn into_sink(self, options: &SinkOptions) -> Arc<dyn Sink> {
        match self {
            Self::Webhook { client, url, key } => Arc::new(webhook::Webhook {
                client,
                url,
                keys: [&[key], &options.extra_keys[..]].concat(),
            }),
            Self::Stream(redis) => Arc::new(stream::RedisStream {
                redis: *redis,
                entries_max: options.stream_max,
            }),
        }
    }
}

impl Debug for Receiver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Webhook { .. } => "Webhook",
            Self::Stream(_) => "Stream",
        })
    }
}
