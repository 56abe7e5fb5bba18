//! Opens a Redis connection for locking and checks that the server may grant locks.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::{AsyncConnectionConfig, PushInfo, PushKind, Value, from_redis_value, pipe};
use tokio::sync::broadcast;
use tokio::time::Instant;

use super::master::Master;
use super::replica_state::ReplicaState;
use super::script::{LOCK, RENEW, VOTE};
use crate::backend::CallError;
use crate::connection::Closed;

/// The minimum connection timeout. It allows for several round trips to a freshly started server.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a subscribed waiter polls, in case it has missed an offer.
const SUBSCRIBED_POLL_MS: u64 = 500;
/// How often a waiter polls if an ACL denies Pub/Sub.
const UNSUBSCRIBED_POLL_MS: u64 = 3;
const PUSH_BUFFER_SIZE: usize = 256;

/// The settings for opening a session.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) master: Master,
    /// The Pub/Sub channel on which locks are offered to this client.
    pub(super) channel: String,
    pub(super) timeout: Duration,
    pub(super) identity: Option<NodeIdentity>,
}

/// An open connection and the server's state at the time of the handshake.
#[derive(Debug)]
pub(super) struct RedisSession {
    pub(super) connection: MultiplexedConnection,
    /// Distributes Pub/Sub messages and disconnection notices to waiters.
    pub(super) pushes: broadcast::Sender<PushInfo>,
    pub(super) poll_interval_ms: u64,
    /// Changes when the server restarts or is promoted. Each epoch has its own token counter, which
    /// is seeded from the clock.
    pub(super) epoch: String,
    pub(super) run_id: String,
    pub(super) replicas: ReplicaState,
    /// `None` if an ACL denies `CLIENT INFO`.
    client: Option<ClientInfo>,
    /// The server's start time, if it may have lost locks by restarting.
    state_lost_at: Option<Instant>,
}

impl RedisSession {
    /// Returns when all leases of `ttl` from before a restart will have expired, if that is still
    /// in the future.
    pub(super) fn restart_delay_end(&self, ttl: Duration) -> Option<Instant> {
        let end = self.state_lost_at? + ttl;
        (Instant::now() < end).then_some(end)
    }
}

/// Connects, terminates the `previous` connection, loads the scripts and subscribes to offers.
pub(super) async fn open(
    target: Arc<Target>,
    previous: Option<Arc<RedisSession>>,
    closed: Closed,
) -> Result<Arc<RedisSession>, CallError> {
    let pushes = broadcast::Sender::new(PUSH_BUFFER_SIZE);
    let config = connection_config(target.timeout, pushes.clone(), closed);
    let mut connection = target
        .master
        .connect(&config)
        .await
        .map_err(CallError::unavailable)?;

    let mut commands = pipe();
    // An acquisition still in flight on the old connection must not execute after a release that is
    // sent on the new one.
    if let Some(client) = previous.as_ref().and_then(|old| old.client.as_ref()) {
        commands
            .cmd("CLIENT")
            .arg(&["KILL", "ID", &client.id, "ADDR", &client.address]);
    }
    for script in [&LOCK, &RENEW, &VOTE] {
        script.append_load(&mut commands);
    }
    commands.cmd("CLIENT").arg("INFO").cmd("INFO");

    // An ACL may deny any of these commands. Without `INFO`, the server is assumed to be durable.
    let mut replies = connection
        .req_packed_commands(&commands, 0, commands.len())
        .await
        .map_err(CallError::unavailable)?;
    let server = ServerInfo(pop_text(&mut replies));
    let client = ClientInfo::parse(&pop_text(&mut replies));

    // A cluster replica is still useful, because it redirects requests to the master.
    if server.is_replica() && server.field("cluster_enabled:") != "1" {
        return Err(CallError::unavailable("the Redis server is a replica"));
    }
    if let Some(identity) = &target.identity {
        identity.register(server.field("run_id:"))?;
    }

    let poll_interval_ms = match connection.subscribe(&target.channel).await {
        Ok(()) => SUBSCRIBED_POLL_MS,
        Err(_) => UNSUBSCRIBED_POLL_MS,
    };
    Ok(Arc::new(RedisSession {
        connection,
        pushes,
        poll_interval_ms,
        epoch: server.epoch(),
        run_id: server.field("run_id:").to_string(),
        replicas: ReplicaState::new(&server.0),
        client,
        state_lost_at: server.state_lost_at(),
    }))
}

fn connection_config(
    timeout: Duration,
    pushes: broadcast::Sender<PushInfo>,
    closed: Closed,
) -> AsyncConnectionConfig {
    AsyncConnectionConfig::new()
        .set_connection_timeout(Some(timeout.max(CONNECT_TIMEOUT)))
        .set_response_timeout(Some(timeout))
        .set_push_sender(move |push: PushInfo| {
            if push.kind == PushKind::Disconnection {
                closed.set();
            }
            pushes.send(push).map(drop)
        })
}

/// Removes the last reply and returns its text, which is empty for an error reply.
fn pop_text(replies: &mut Vec<Value>) -> String {
    replies
        .pop()
        .and_then(|reply| from_redis_value(reply).ok())
        .unwrap_or_default()
}

/// The reply to `INFO`.
struct ServerInfo(String);

impl ServerInfo {
    fn field(&self, prefix: &str) -> &str {
        self.0
            .lines()
            .find_map(|line| line.strip_prefix(prefix))
            .unwrap_or_default()
    }

    fn is_replica(&self) -> bool {
        self.field("role:") == "slave"
    }

    fn epoch(&self) -> String {
        [self.field("run_id:"), self.field("master_replid:")]
            .map(|id| id.get(..8).unwrap_or_default())
            .concat()
    }

    /// Returns the latest possible start time of a master that has no append-only file.
    fn state_lost_at(&self) -> Option<Instant> {
        if self.field("aof_enabled:") != "0" || self.is_replica() {
            return None;
        }

        // Redis subtracts whole-second timestamps, which overstates the uptime by up to a second.
        let uptime_s: u64 = self.field("uptime_in_seconds:").parse().ok()?;
        Instant::now().checked_sub(Duration::from_secs(uptime_s.saturating_sub(1)))
    }
}

/// The fields of `CLIENT INFO` that identify a connection to `CLIENT KILL`.
#[derive(Debug)]
struct ClientInfo {
    id: String,
    address: String,
}

impl ClientInfo {
    fn parse(reply: &str) -> Option<Self> {
        let field = |prefix| {
            reply
                .split_ascii_whitespace()
                .find_map(|word| word.strip_prefix(prefix))
        };
        Some(Self {
            id: field("id=")?.to_string(),
            address: field("addr=")?.to_string(),
        })
    }
}

/// A RedLock node's entry in a shared table of `run_id`s, which detects two URLs for one server.
#[derive(Debug)]
pub(crate) struct NodeIdentity {
    run_ids: Arc<Mutex<Vec<String>>>,
    index: usize,
}

impl NodeIdentity {
    /// Returns the entries for `count` nodes that must be distinct servers.
    pub(crate) fn group(count: usize) -> impl Iterator<Item = Self> {
        let run_ids = Arc::new(Mutex::new(vec![String::new(); count]));
        (0..count).map(move |index| Self {
            run_ids: run_ids.clone(),
            index,
        })
    }

    /// Records this node's `run_id`. Fails if another node of the group has the same one.
    fn register(&self, run_id: &str) -> Result<(), CallError> {
        let mut run_ids = self.run_ids.lock().unwrap_or_else(PoisonError::into_inner);
        run_ids[self.index].clear();
        if !run_id.is_empty() && run_ids.iter().any(|other| other == run_id) {
            return Err(CallError::unavailable(
                "two RedLock URLs lead to the same server",
            ));
        }

        run_ids[self.index].push_str(run_id);
        Ok(())
    }
}
