//! The audit's own connection to the shop's RabbitMQ, which bypasses the proxies.

use std::time::Duration;

use lapin::options::{QueueDeclareOptions, QueuePurgeOptions};
use lapin::types::{FieldTable, ShortString};
use lapin::{Channel, Connection, ConnectionProperties};
use tokio::sync::Mutex;
use tokio::time::timeout;

const RESPONSE_MAX: Duration = Duration::from_secs(60);

pub(super) struct Broker {
    connection: Connection,
    channel: Mutex<Channel>,
}

impl Broker {
    /// Connects, and declares `queues` as durable.
    pub(super) async fn connect(url: &str, queues: &[String]) -> Result<Self, String> {
        within_limit(Self::open(url, queues)).await
    }

    async fn open(url: &str, queues: &[String]) -> Result<Self, String> {
        let connection = Connection::connect(url, ConnectionProperties::default())
            .await
            .map_err(describe)?;
        let channel = connection.create_channel().await.map_err(describe)?;
        for queue in queues {
            let name = ShortString::try_new(queue.as_str()).map_err(describe)?;
            let declared =
                channel.queue_declare(name, QueueDeclareOptions::durable(), FieldTable::default());
            declared.await.map_err(describe)?;
        }
        Ok(Self {
            connection,
            channel: Mutex::new(channel),
        })
    }

    /// Removes the messages that wait in `queue`. Returns false if it is gone, or is exclusive to
    /// another connection.
    pub(super) async fn purge(&self, queue: &str) -> Result<bool, String> {
        within_limit(self.purge_or_reopen(queue)).await
    }

    /// The broker closes the channel of a purge that it refuses.
    async fn purge_or_reopen(&self, queue: &str) -> Result<bool, String> {
        let mut channel = self.channel.lock().await;
        let name = ShortString::try_new(queue).map_err(describe)?;
        let is_purged = channel
            .queue_purge(name, QueuePurgeOptions::default())
            .await
            .is_ok();
        if !is_purged {
            *channel = self.connection.create_channel().await.map_err(describe)?;
        }
        Ok(is_purged)
    }
}

async fn within_limit<T>(request: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    timeout(RESPONSE_MAX, request)
        .await
        .map_err(|_elapsed| format!("RabbitMQ did not respond within {RESPONSE_MAX:?}"))?
}

fn describe(error: impl std::fmt::Display) -> String {
    format!("RabbitMQ: {error}")
}
