//! Sends requests to one broker within a deadline, and reconnects when necessary.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::time::timeout;

use super::connection::{Call, Connection, ConnectionError};
use super::error::KafkaError;
use crate::tls::KafkaCluster;

/// A firewall may drop a connection that is idle for longer, without telling either side.
const IDLE_MAX: Duration = Duration::from_mins(1);

pub(super) struct Channel {
    pub address: String,
    settings: Arc<KafkaCluster>,
    /// A call takes the connection, and returns it only after a response. That makes it cancel safe.
    idle: Mutex<Option<Idle>>,
}

struct Idle {
    connection: Connection,
    since: Instant,
}

impl Channel {
    pub(super) fn new(address: &str, settings: &Arc<KafkaCluster>) -> Self {
        Self {
            address: address.to_string(),
            settings: Arc::clone(settings),
            idle: Mutex::default(),
        }
    }

    /// Sends `request`, possibly twice. `limit` includes the time to connect.
    pub(super) async fn call<R: Call>(
        &self,
        request: &R,
        limit: Duration,
    ) -> Result<R::Response, KafkaError> {
        timeout(limit, self.call_or_reconnect(request))
            .await
            .unwrap_or_else(|_| Err(format!("no response within {limit:?}").into()))
            .map_err(|cause| KafkaError::unavailable(&self.address, cause))
    }

    async fn call_or_reconnect<R: Call>(
        &self,
        request: &R,
    ) -> Result<R::Response, ConnectionError> {
        // A healthy broker also closes connections: after a restart, or when a SASL session expires.
        let idle = self.idle().take();
        if let Some(idle) = idle.filter(|idle| idle.since.elapsed() < IDLE_MAX)
            && let Ok(response) = self.call_on(idle.connection, request).await
        {
            return Ok(response);
        }

        let connection = Connection::open(&self.address, &self.settings).await?;
        self.call_on(connection, request).await
    }

    async fn call_on<R: Call>(
        &self,
        mut connection: Connection,
        request: &R,
    ) -> Result<R::Response, ConnectionError> {
        let response = connection.call(request).await?;
        let since = Instant::now();
        *self.idle() = Some(Idle { connection, since });
        Ok(response)
    }

    fn idle(&self) -> MutexGuard<'_, Option<Idle>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
