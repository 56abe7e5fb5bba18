//! Locks on Redis 6.2 or later: a single server, Sentinel or Redis Cluster.
//!
//! A free lock is acquired with `SET key owner NX PX ttl`, and a watchdog renews it with `lua/renew.lua`. Under
//! contention, `lua/lock.lua` queues the waiting processes. That script also releases the lock, if its caller still owns it.
//!
//! # Keys
//!
//! | Key | Contents | Lifetime |
//! |---|---|---|
//! | `<prefix>{<name>}:lock` | The holder's ID | Until release or lease expiry |
//! | `<prefix>{<name>}:waiting` | The wait queue | Until empty, or idle for an hour |
//! | `<prefix>{<name>}:fence` | The fencing token counter | 24 hours from its creation |
//!
//! A released lock leaves its `fence` key behind, so memory use grows with the number of distinct
//! lock names used per day.
//!
//! # Restarts and failover
//!
//! A server that restarts without an append-only file loses its locks. Clients therefore acquire
//! nothing on such a server until its uptime exceeds their [`ttl`](super::LockOptions::ttl), so all
//! clients of a lock should use the same `ttl`. An acquisition that times out during this *restart
//! delay* fails with [`Unknown`](super::AcquireError::Unknown) and states the remaining time.
//!
//! A lock is granted once every replica that is online has it (`WAIT`), or immediately if the master has
//! none or lacks that command. A replica that hangs therefore blocks new grants until the master drops it.
//! Renewals do not wait. A failover to a replica that was offline or has missed renewals can still give two
//! clients the same lock, so writes must be conditional. Tokens keep increasing across restarts and failovers, provided that the
//! servers' clocks are roughly synchronized.
//!
//! If an ACL denies `INFO`, there is neither a restart delay nor a wait for replicas.
//!
//! One sentinel's answer is enough to find the master, so a client that reaches only a partitioned sentinel
//! can use the old master. A sentinel without credentials of its own receives those of the master.

mod cluster;
mod master;
mod replica_state;
mod replica_wait;
mod replication;
mod script;
mod session;
mod stale;
mod vote;

use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use async_trait::async_trait;
use redis::aio::ConnectionLike;
use redis::{
    FromRedisValue, IntoConnectionInfo, Pipeline, ProtocolVersion, PushInfo, PushKind, RedisError,
    Value, from_redis_value, pipe,
};
use tokio::sync::{Mutex as AsyncMutex, MutexGuard, broadcast};
use tokio::time::{Instant, sleep_until, timeout};

pub use self::cluster::RedisCluster;
pub use self::master::Master;
#[doc(hidden)]
pub use self::master::{with_address, with_credentials};
#[doc(hidden)]
pub use self::replication::{Replication, lacks_wait};
use self::script::{LOCK, RENEW, Script};
pub(super) use self::session::NodeIdentity;
use self::session::{CONNECT_TIMEOUT, RedisSession, Target};
#[doc(hidden)]
pub use self::stale::is_stale;
pub(super) use self::vote::{Vote, VoteRequest};
use super::LockName;
use super::backend::{Answer, Backend, CallError, Claim, HandedOver, TURN_MIN};
use super::connection::{Connection, Session, failed_hand_over};

/// A counter below this value has not yet been seeded from the clock by `lock.lua`.
const TOKEN_MIN: i64 = 1_000_000_000_000_000;

/// A lock backend on one Redis master, at a fixed address or behind Sentinel.
#[derive(Debug)]
pub struct Redis {
    prefix: String,
    /// The prefix of the Pub/Sub channels on which released locks are offered to waiters.
    channel_prefix: String,
    /// A random eight-character ID by which the scripts identify this client.
    process: String,
    target: Arc<Target>,
    connection: Connection<Arc<RedisSession>>,
    waits_for_replicas: bool,
    /// Held while a request is enqueued on the connection, so that requests keep their order.
    send_order: AsyncMutex<()>,
    /// RedLock only: the fast path is skipped until this time, so that `vote.lua` can give other
    /// processes priority.
    yields_until: Mutex<Instant>,
}

/// The right to enqueue the next request on a session.
struct SendPermit<'a> {
    session: Session<Arc<RedisSession>>,
    /// `None` if the wait for earlier requests timed out.
    order: Option<MutexGuard<'a, ()>>,
}

/// The outcome of a combined release and acquisition.
struct Exchange {
    released: bool,
    answer: Answer,
}

impl Redis {
    /// Creates a backend whose keys start with `prefix`. It connects on first use.
    ///
    /// `timeout` limits each request. It also limits connecting, for which at least one second is
    /// allowed. Fails if the URL is invalid.
    pub fn new(
        url: impl IntoConnectionInfo,
        prefix: &str,
        timeout: Duration,
    ) -> Result<Self, RedisError> {
        Ok(Self::of(Master::new(url)?, prefix, timeout))
    }

    /// Creates a backend on `master`, which may be discovered through Sentinel. The other arguments
    /// are those of [`Redis::new`].
    pub fn of(master: Master, prefix: &str, timeout: Duration) -> Self {
        Self::node(master, prefix, timeout, None)
    }

    /// Grants locks without waiting for the master's replicas. That saves a round trip and tolerates
    /// a replica that hangs, but any failover can lose a lock that was just granted.
    #[must_use]
    pub fn without_replica_wait(mut self) -> Self {
        self.waits_for_replicas = false;
        self
    }

    /// Creates a backend that, given an `identity`, is one of the nodes of a RedLock.
    pub(super) fn node(
        mut master: Master,
        prefix: &str,
        timeout: Duration,
        identity: Option<NodeIdentity>,
    ) -> Self {
        // RESP3 reports disconnections immediately and allows Pub/Sub on the same connection.
        let settings = master.info.redis_settings().clone();
        let settings = settings.set_protocol(ProtocolVersion::RESP3);
        master.info = master.info.set_redis_settings(settings);

        let process = format!("{:08x}", rand::random::<u32>());
        let channel_prefix = format!("{prefix}offers:");
        let channel = format!("{channel_prefix}{process}");
        let target = Arc::new(Target {
            master,
            channel,
            timeout,
            identity,
        });
        let shared = Arc::clone(&target);
        let open = move |previous, closed| session::open(shared.clone(), previous, closed);

        Self {
            prefix: prefix.to_string(),
            channel_prefix,
            process,
            // The other nodes of a RedLock take the place of replicas.
            waits_for_replicas: target.identity.is_none(),
            target,
            connection: Connection::new(open),
            send_order: AsyncMutex::default(),
            yields_until: Mutex::new(Instant::now()),
        }
    }

    /// Returns the remaining restart delay for a lease of `ttl`, if the connected server has one.
    pub(super) fn restart_delay(&self, ttl: Duration) -> Option<Duration> {
        let end = self.connection.current()?.restart_delay_end(ttl)?;
        Some(end.saturating_duration_since(Instant::now()))
    }

    /// The fast path: acquires an uncontended lock without a script. Returns whether it succeeded.
    ///
    /// The two commands are not atomic. If the lease expires between them, it has also expired on
    /// the client, which discards the grant. Accepted tokens therefore still increase.
    async fn acquire_uncontended(
        &self,
        session: &RedisSession,
        claim: &mut Claim,
    ) -> Result<bool, CallError> {
        let prefix = self.key_prefix(&claim.name);
        let mut commands = set_if_absent(&[&prefix, "lock"].concat(), &claim.owner, claim.ttl);
        commands
            .cmd("HINCRBY")
            .arg(prefix + "fence")
            .arg(&session.epoch)
            .arg(1);

        let (acquired, token): (Option<String>, i64) = self.query(&commands).await?;
        claim.token = Some(token);
        Ok(acquired.is_some())
    }

    /// Runs `lock.lua` to release the lock for `previous`, then acquire or queue for `claim`.
    async fn exchange(
        &self,
        session: &RedisSession,
        previous: Option<&str>,
        claim: &mut Claim,
        turn: Duration,
    ) -> Result<Exchange, CallError> {
        // Subscribe before sending, so that an offer right after the response is not missed.
        let pushes = session.pushes.subscribe();
        let keys = ["lock", "waiting", "fence"];
        let args = [
            &*self.channel_prefix,
            &self.process,
            previous.unwrap_or_default(),
            &claim.owner,
            &ms(claim.ttl),
            &session.epoch,
            &ms(turn),
        ];

        let permit = self.permit().await?;
        let reply = self.eval(permit, &LOCK, &claim.name, &keys, &args).await?;
        let (released, token, remaining_ms): (bool, i64, i64) = match reply {
            Value::Int(token) => (true, token, 0),
            reply => from_redis_value(reply).map_err(CallError::unanswered)?,
        };
        claim.token = Some(token);

        let answer = if token > 0 {
            Answer::Granted
        } else {
            let delay_ms = u64::try_from(remaining_ms)
                .unwrap_or(u64::MAX)
                .min(session.poll_interval_ms);
            let delay = Duration::from_millis(delay_ms + rand::random_range(1..4));
            Answer::Busy(Box::pin(wait_for_offer(pushes, claim.owner.clone(), delay)))
        };
        Ok(Exchange { released, answer })
    }

    /// Returns `answer`, but a grant only once the replicas have it.
    async fn confirm(
        &self,
        session: &RedisSession,
        claim: &Claim,
        answer: Answer,
    ) -> Result<Answer, CallError> {
        if self.waits_for_replicas && matches!(answer, Answer::Granted) {
            self.replicate(session, claim).await?;
        }
        Ok(answer)
    }

    /// Runs `script` on the lock's keys that have the suffixes `keys`.
    async fn eval<T: FromRedisValue>(
        &self,
        permit: SendPermit<'_>,
        script: &Script,
        name: &LockName,
        keys: &[&str],
        args: &[&str],
    ) -> Result<T, CallError> {
        let prefix = self.key_prefix(name);
        let mut commands = pipe();
        script.append_call(&mut commands, &prefix, keys, args);

        match self.send::<[T; 1]>(permit, &commands).await {
            // The script cache has been flushed since the session was opened.
            Err(error) if server_error(&error).and_then(RedisError::code) == Some("NOSCRIPT") => {
                let mut commands = pipe();
                script.append_load(&mut commands);
                script.append_call(&mut commands, &prefix, keys, args);
                let (_hash, reply): (String, T) = self.query(&commands).await?;
                Ok(reply)
            }
            result => result.map(|[reply]| reply),
        }
    }

    /// Waits until earlier requests have been enqueued, then connects if necessary.
    ///
    /// A release must not overtake its acquisition, even while connecting. The wait is bounded so
    /// that a blocked runtime cannot stall the others.
    async fn permit(&self) -> Result<SendPermit<'_>, CallError> {
        let order = timeout(CONNECT_TIMEOUT, self.send_order.lock()).await.ok();
        let session = self.connection.get().await?;
        Ok(SendPermit { session, order })
    }

    async fn query<T: FromRedisValue>(&self, commands: &Pipeline) -> Result<T, CallError> {
        self.send(self.permit().await?, commands).await
    }

    async fn send<T: FromRedisValue>(
        &self,
        permit: SendPermit<'_>,
        commands: &Pipeline,
    ) -> Result<T, CallError> {
        let SendPermit { session, order } = permit;
        let mut connection = session.connection.clone();
        let mut request = connection.req_packed_commands(commands, 0, commands.len());

        // The first poll enqueues the request, after which the next one may proceed.
        let first_poll = futures::poll!(&mut request);
        drop(order);
        let result = match first_poll {
            Poll::Ready(result) => result,
            Poll::Pending => request.await,
        };

        let replies = result.map_err(|error| session.unanswered(error))?;
        if is_stale(Ok(&replies)) {
            session.close();
        }
        Value::Array(replies)
            .extract_error()
            .and_then(|replies| Ok(from_redis_value(replies)?))
            .map_err(CallError::unavailable)
    }

    /// Renews a lock whose key has moved to this cluster node during an unfinished slot migration.
    async fn renew_imported(&self, claim: &Claim) -> Result<bool, CallError> {
        let mut commands = pipe();
        commands
            .cmd("ASKING")
            .cmd("EVAL")
            .arg(RENEW.source)
            .arg(1)
            .arg(self.key_prefix(&claim.name) + "lock")
            .arg(&claim.owner)
            .arg(ms(claim.ttl));

        let (_ok, renewed): (String, bool) = self.query(&commands).await?;
        Ok(renewed)
    }

    /// Returns the prefix of a lock's keys. Its hash tag places them all in one cluster slot.
    fn key_prefix(&self, name: &LockName) -> String {
        [&self.prefix, "{", &name.escaped(), "}:"].concat()
    }
}

#[async_trait]
impl Backend for Redis {
    async fn acquire(&self, claim: &mut Claim) -> Result<Answer, CallError> {
        let session = self.connection.get().await?;
        if let Some(end) = session.restart_delay_end(claim.ttl) {
            // This renewal has no effect, but triggers a redirect if another node owns the slot.
            self.renew(claim).await?;
            return Ok(Answer::Wait(Box::pin(sleep_until(end))));
        }

        let acquired = claim.refusals == 0 && self.acquire_uncontended(&session, claim).await?;
        if acquired && claim.token >= Some(TOKEN_MIN) {
            return self.confirm(&session, claim, Answer::Granted).await;
        }

        match self.exchange(&session, None, claim, TURN_MIN).await {
            // The fast path has set the key. `Unanswered` makes the client release it.
            Err(error) if acquired => Err(CallError::unanswered(error)),
            result => self.confirm(&session, claim, result?.answer).await,
        }
    }

    async fn hand_over(&self, from: &Claim, to: &mut Claim) -> HandedOver {
        self.hand_over_within(from, to, TURN_MIN).await
    }

    async fn hand_over_within(&self, from: &Claim, to: &mut Claim, turn: Duration) -> HandedOver {
        let session = match self.connection.get().await {
            Ok(session) => session,
            Err(error) => return failed_hand_over(error),
        };
        if session.restart_delay_end(to.ttl).is_some() {
            return (self.release(from).await, self.acquire(to).await);
        }

        match self.exchange(&session, Some(&from.owner), to, turn).await {
            Ok(Exchange { released, answer }) => {
                (Ok(released), self.confirm(&session, to, answer).await)
            }
            Err(error) => failed_hand_over(error),
        }
    }

    async fn renew(&self, claim: &Claim) -> Result<bool, CallError> {
        let keys = ["lock"];
        let args = [&*claim.owner, &ms(claim.ttl)];
        let permit = self.permit().await?;
        self.eval(permit, &RENEW, &claim.name, &keys, &args).await
    }

    async fn release(&self, claim: &Claim) -> Result<bool, CallError> {
        let keys = ["lock", "waiting"];
        let args = [&*self.channel_prefix, &self.process, &claim.owner];
        let permit = self.permit().await?;
        self.eval(permit, &LOCK, &claim.name, &keys, &args).await
    }

    fn wait_reason(&self, _name: &LockName, ttl: Duration) -> Option<String> {
        let remaining = self.restart_delay(ttl)?;
        Some(format!(
            "Redis recently started or restarted without an append-only file; \
             waiting another {remaining:.1?} for earlier leases to expire"
        ))
    }
}

/// Waits up to `limit` for the lock to be offered to `owner`. Also returns if an offer may have
/// been missed, because the connection was lost or the push buffer overflowed.
async fn wait_for_offer(mut pushes: broadcast::Receiver<PushInfo>, owner: String, limit: Duration) {
    let owner = Value::BulkString(owner.into_bytes());
    let is_unrelated =
        |push: PushInfo| push.kind == PushKind::Message && !push.data.contains(&owner);
    let offered = async { while pushes.recv().await.is_ok_and(is_unrelated) {} };
    let _offered_or_timed_out = timeout(limit, offered).await;
}

/// Starts a pipeline with `SET key owner NX PX ttl`.
fn set_if_absent(key: &str, owner: &str, ttl: Duration) -> Pipeline {
    let mut commands = pipe();
    commands
        .cmd("SET")
        .arg(key)
        .arg(owner)
        .arg("NX")
        .arg("PX")
        .arg(ms(ttl));
    commands
}

/// Returns the Redis error behind a rejected request.
fn server_error(error: &CallError) -> Option<&RedisError> {
    match error {
        CallError::Unavailable(source) => source.downcast_ref(),
        CallError::Unanswered(_) => None,
    }
}

/// Formats `ttl` in milliseconds. The minimum is 1, because Redis rejects an expiry of zero.
fn ms(ttl: Duration) -> String {
    ttl.as_millis().max(1).to_string()
}
