//! Publishes events to a RabbitMQ topic exchange, as persistent messages with publisher confirms.

mod transport;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use flashlock_lock::CallError;
use flashlock_lock::connection::{Connection, Session};
use lapin::options::{BasicPublishOptions, ExchangeDeclareOptions};
use lapin::types::ShortString;
use lapin::{BasicProperties, Channel, Confirmation, ErrorKind, ExchangeKind};
use serde::Deserialize;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::{Failure, SendError, Sink};
use crate::store::{EVENT_TYPES, Event};
use crate::tls::AmqpBroker;
use transport::Transport;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an unroutable key is reported. Another process may deliver the event meanwhile.
const UNROUTABLE_MEMORY: Duration = Duration::from_mins(15);
/// The delivery mode of messages that durable queues write to disk.
const PERSISTENT: u8 = 2;
const CONCURRENCY_MAX: usize = 64;
/// The channels that are left for the health check, and for one that is still closing.
const SPARE_CHANNELS: usize = 2;

/// A publisher that connects on first use, and reconnects after a failure.
#[derive(Debug)]
pub(crate) struct Amqp {
    exchange: ShortString,
    connection: Connection<Arc<Channels>>,
    /// The routing keys whose most recent message reached no queue, and when.
    unroutable: Mutex<BTreeMap<String, Instant>>,
}

/// A connection and its idle channels.
///
/// A channel carries one message at a time. A returned message has no delivery tag, so lapin
/// attaches it to the channel's next confirm, which could otherwise be that of another message.
struct Channels {
    transport: Transport,
    idle: Mutex<Vec<Channel>>,
    /// Keeps the channels within the broker's `channel_max`.
    permits: Semaphore,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum AmqpError {
    #[error("{0}")]
    Unavailable(String),
    #[error("the broker has blocked publishers because of a resource alarm")]
    Blocked,
    #[error("the broker refused: {0}")]
    Refused(String),
}

#[derive(Deserialize)]
struct Envelope {
    #[serde(rename = "type")]
    kind: String,
}

impl Amqp {
    /// `exchange` must not exceed 255 bytes.
    pub(crate) fn new(broker: AmqpBroker, exchange: &str) -> Self {
        let broker = Arc::new(broker);
        Self {
            exchange: exchange.into(),
            connection: Connection::new(move |_previous, _closed| connect(Arc::clone(&broker))),
            unroutable: Mutex::default(),
        }
    }

    /// Creates the exchange if it is missing, then publishes in a transaction and rolls it back.
    pub(crate) async fn check_publishing(&self) -> Result<(), AmqpError> {
        let session = self.session().await?;
        let rehearsal = async {
            let channel = self.open_channel(&session).await?;
            channel.tx_select().await?;
            // A topic permission may allow only the real routing keys.
            for key in EVENT_TYPES {
                let exchange = self.exchange.clone();
                let options = BasicPublishOptions::default();
                channel
                    .basic_publish(
                        exchange,
                        key.into(),
                        options,
                        b"",
                        BasicProperties::default(),
                    )
                    .await?;
            }
            channel.tx_rollback().await
        };
        with_timeout(&session, rehearsal).await
    }

    pub(crate) fn unroutable_keys(&self) -> Vec<String> {
        let mut unroutable = lock(&self.unroutable);
        unroutable.retain(|_, since| since.elapsed() < UNROUTABLE_MEMORY);
        unroutable.keys().cloned().collect()
    }

    async fn session(&self) -> Result<Session<Arc<Channels>>, AmqpError> {
        let unavailable = |error: CallError| AmqpError::Unavailable(error.to_string());
        let mut session = self.connection.get().await.map_err(unavailable)?;
        if !session.transport.connection.status().connected() {
            session.close();
            session = self.connection.get().await.map_err(unavailable)?;
        }
        if session.transport.connection.status().blocked() {
            return Err(AmqpError::Blocked);
        }
        Ok(session)
    }

    /// An existing exchange is used as it is. It may have arguments such as an alternate exchange,
    /// and the user may lack the permission to declare it.
    async fn open_channel(&self, channels: &Channels) -> lapin::Result<Channel> {
        let create = ExchangeDeclareOptions {
            durable: true,
            ..Default::default()
        };
        let look_up = ExchangeDeclareOptions {
            passive: true,
            ..create
        };
        match self.declare(channels, look_up).await {
            Ok(channel) => Ok(channel),
            Err(_missing) => self.declare(channels, create).await,
        }
    }

    async fn declare(
        &self,
        channels: &Channels,
        options: ExchangeDeclareOptions,
    ) -> lapin::Result<Channel> {
        let channel = channels.transport.connection.create_channel().await?;
        let name = self.exchange.clone();
        channel
            .exchange_declare(name, ExchangeKind::Topic, options, Default::default())
            .await?;
        Ok(channel)
    }

    async fn publish(
        &self,
        channels: &Channels,
        routing_key: ShortString,
        event: &Event,
    ) -> lapin::Result<Confirmation> {
        let idle = lock(&channels.idle).pop();
        let channel = match idle {
            Some(channel) => channel,
            None => {
                let channel = self.open_channel(channels).await?;
                channel.confirm_select(Default::default()).await?;
                channel
            }
        };

        let properties = BasicProperties::default()
            .with_message_id(event.id.to_string().into())
            .with_type(routing_key.clone())
            .with_content_type("application/json".into())
            .with_delivery_mode(PERSISTENT);
        let options = BasicPublishOptions {
            mandatory: true,
            ..Default::default()
        };
        let body = event.payload.as_bytes();
        let confirmation = channel
            .basic_publish(
                self.exchange.clone(),
                routing_key,
                options,
                body,
                properties,
            )
            .await?
            .await?;

        lock(&channels.idle).push(channel);
        Ok(confirmation)
    }
}

#[async_trait]
impl Sink for Amqp {
    async fn send(&self, event: &Event) -> Result<(), SendError> {
        let kind = serde_json::from_str::<Envelope>(&event.payload)
            .map(|envelope| envelope.kind)
            .ok()
            .filter(|kind| kind.len() <= usize::from(u8::MAX))
            .ok_or_else(|| SendError::new(Failure::Rejected, "the event has no valid type"))?;

        let session = self.session().await?;
        let _channel = session.permits.acquire().await;
        let publishing = self.publish(&session, kind.as_str().into(), event);
        match with_timeout(&session, publishing).await? {
            Confirmation::Ack(None) => {
                lock(&self.unroutable).remove(&kind);
                Ok(())
            }
            Confirmation::Ack(Some(_returned)) => {
                let message = format!("unroutable: no queue is bound for {kind}");
                lock(&self.unroutable).insert(kind, Instant::now());
                Err(SendError::new(Failure::Rejected, message))
            }
            Confirmation::Nack(_) | Confirmation::NotRequested => Err(SendError::new(
                Failure::Overloaded,
                "the broker did not confirm the message; a queue may be full",
            )),
        }
    }

    fn concurrency_max(&self) -> usize {
        CONCURRENCY_MAX
    }
}

async fn connect(broker: Arc<AmqpBroker>) -> Result<Arc<Channels>, CallError> {
    let transport = timeout(CONNECT_TIMEOUT, Transport::open(&broker))
        .await
        .map_err(CallError::unavailable)?
        .map_err(CallError::unavailable)?;
    let channels = match transport.connection.configuration().channel_max() {
        0 => CONCURRENCY_MAX,
        limit => usize::from(limit).saturating_sub(SPARE_CHANNELS).max(1),
    };
    Ok(Arc::new(Channels {
        permits: Semaphore::new(channels),
        transport,
        idle: Mutex::default(),
    }))
}

/// Replaces a silent connection, but keeps a blocked one, because a new one would be blocked too.
async fn with_timeout<T>(
    session: &Session<Arc<Channels>>,
    call: impl Future<Output = lapin::Result<T>>,
) -> Result<T, AmqpError> {
    match timeout(CALL_TIMEOUT, call).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) if session.transport.connection.status().connected() => {
            Err(AmqpError::Refused(match error.kind() {
                ErrorKind::ProtocolError(cause) => cause.get_message().to_string(),
                _ => error.to_string(),
            }))
        }
        Ok(Err(error)) => Err(AmqpError::Unavailable(error.to_string())),
        Err(_) if session.transport.connection.status().blocked() => Err(AmqpError::Blocked),
        Err(elapsed) => Err(AmqpError::Unavailable(
            session.unanswered(elapsed).to_string(),
        )),
    }
}

/// None of these errors is caused by the event, so none leads to a dead letter.
impl From<AmqpError> for SendError {
    fn from(error: AmqpError) -> Self {
        match error {
            AmqpError::Unavailable(_) => Self::unreachable(error),
            AmqpError::Blocked | AmqpError::Refused(_) => Self::new(Failure::Overloaded, error),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
