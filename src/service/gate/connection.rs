//! The Redis client of the gate and the event stream. It reconnects through the lock library's
//! connection layer.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flashlock_lock::CallError;
use flashlock_lock::connection::{Connection, Session};
use flashlock_lock::redis::{Master, is_stale};
use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::cluster::{ClusterClient, ClusterConfig};
use redis::cluster_async::ClusterConnection;
use redis::{
    AsyncConnectionConfig, Cmd, ErrorKind, Pipeline, RedisError, RedisFuture, RedisResult, Value,
};
use tokio::time::timeout;

use super::patience;

/// Even a process that stays behind its work gives up after this multiple of the timeout.
const OVERTIME_FACTOR: u32 = 3;

/// A Redis client that replaces its connection after a disconnect, a timeout or a failover. Clones
/// share the connection.
#[derive(Clone)]
pub struct Redis {
    server: Arc<Server>,
    timeout: Duration,
    connection: Arc<Connection<Transport>>,
    /// Dedicated connections that are not in use.
    idle: Arc<Mutex<Vec<Redis>>>,
}

/// A Redis deployment.
#[derive(Debug, Clone)]
pub enum Server {
    /// A single master, addressed directly or through Sentinel.
    One(Box<Master>),
    /// A Redis Cluster. All keys of one call must have the same hash tag.
    Cluster(Box<ClusterClient>),
}

#[derive(Clone)]
enum Transport {
    One(MultiplexedConnection),
    Cluster(ClusterConnection),
}

impl Redis {
    /// Connects on first use. `timeout` bounds connecting and each response. While this process is
    /// behind its work, a response may take three times as long.
    pub fn new(server: Server, timeout: Duration) -> Self {
        let server = Arc::new(server);
        let target = Arc::clone(&server);
        let connection =
            Connection::new(move |_previous, _closed| connect(Arc::clone(&target), timeout));
        Self {
            server,
            timeout,
            connection: Arc::new(connection),
            idle: Arc::default(),
        }
    }

    /// Returns a client with a dedicated connection, as `WATCH` requires.
    pub(crate) fn take_own(&self) -> Self {
        let idle = self.idle().pop();
        idle.unwrap_or_else(|| Self::new(Server::clone(&self.server), self.timeout))
    }

    /// Keeps a client from [`Self::take_own`] for reuse.
    pub(crate) fn give_back(&self, own: Self) {
        self.idle().push(own);
    }

    pub(super) fn is_cluster(&self) -> bool {
        matches!(*self.server, Server::Cluster(_))
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Self>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn session(&self) -> RedisResult<Session<Transport>> {
        self.connection
            .get()
            .await
            .map_err(|error| (ErrorKind::Io, "cannot connect", error.to_string()).into())
    }

    /// Waits for `reply` until the task's [patience](patience::with_patience) runs out.
    async fn await_reply<T>(&self, reply: impl Future<Output = RedisResult<T>>) -> RedisResult<T> {
        tokio::select! {
            biased;
            reply = reply => reply,
            () = patience::exhausted() => {
                self.probe();
                Err(io::Error::from(io::ErrorKind::TimedOut).into())
            }
        }
    }

    /// Applies the client's timeout. That closes the connection which purchases share, so a delay in
    /// this process must not cause it.
    async fn within_timeout<T>(&self, reply: RedisFuture<'_, T>) -> RedisResult<T> {
        tokio::select! {
            biased;
            reply = reply => reply,
            () = patience::elapse(self.timeout) => Err(io::Error::from(io::ErrorKind::TimedOut).into()),
        }
    }

    /// Replaces the connection if it stays silent for the full timeout. Closing it immediately
    /// would let a later command overtake the unanswered one.
    fn probe(&self) {
        let mut redis = self.clone();
        tokio::spawn(async move { redis::cmd("PING").exec_async(&mut redis).await });
    }

    fn close_if_stale(&self, session: &Session<Transport>, outcome: Result<&[Value], &RedisError>) {
        let must_close = match **session {
            Transport::One(_) => is_stale(outcome),
            // The cluster client follows failovers itself, but does not notice an unresponsive
            // node.
            Transport::Cluster(_) => outcome.is_err_and(RedisError::is_timeout),
        };
        if must_close {
            session.close();
            // The dedicated connections lead to the same server.
            self.idle().clear();
        }
    }
}

async fn connect(server: Arc<Server>, limit: Duration) -> Result<Transport, CallError> {
    let response_max = limit.saturating_mul(OVERTIME_FACTOR);
    match &*server {
        Server::One(master) => {
            let config = AsyncConnectionConfig::new().set_response_timeout(Some(response_max));
            let connected = timeout(limit, master.connect(&config))
                .await
                .map_err(CallError::unavailable)?;
            connected
                .map(Transport::One)
                .map_err(CallError::unavailable)
        }
        Server::Cluster(client) => {
            let config = ClusterConfig::new()
                .set_connection_timeout(limit)
                .set_response_timeout(response_max);
            Ok(Transport::Cluster(
                client.get_pending_async_connection_with_config(config),
            ))
        }
    }
}

impl ConnectionLike for Redis {
    fn req_packed_command<'a>(&'a mut self, cmd: &'a Cmd) -> RedisFuture<'a, Value> {
        let client = &*self;
        Box::pin(client.await_reply(async move {
            let session = client.session().await?;
            let reply = match Transport::clone(&session) {
                Transport::One(mut one) => client.within_timeout(one.req_packed_command(cmd)).await,
                Transport::Cluster(mut cluster) => {
                    client.within_timeout(cluster.req_packed_command(cmd)).await
                }
            };
            client.close_if_stale(&session, reply.as_ref().map(std::slice::from_ref));
            reply
        }))
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        pipeline: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        let client = &*self;
        Box::pin(client.await_reply(async move {
            let session = client.session().await?;
            let replies = match Transport::clone(&session) {
                Transport::One(mut one) => {
                    client
                        .within_timeout(one.req_packed_commands(pipeline, offset, count))
                        .await
                }
                Transport::Cluster(mut cluster) => {
                    client
                        .within_timeout(cluster.req_packed_commands(pipeline, offset, count))
                        .await
                }
            };
            client.close_if_stale(&session, replies.as_deref());
            replies
        }))
    }

    fn get_db(&self) -> i64 {
        match &*self.server {
            Server::One(master) => master.info.redis_settings().db(),
            Server::Cluster(_) => 0,
        }
    }
}

impl std::fmt::Debug for Redis {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Redis")
    }
}
