//! One Redis, 6.2 or later. What the server does is in `lock.lua`.
//!
//! A Redis that restarts without its data has forgotten who holds a lock. Unless it writes an append-only
//! file, it is therefore left alone until it has run for a whole lease: for as long as `LockOptions::ttl` after
//! its start, it grants no lock. All clients of a lock should use the same `ttl`. After a failover to a replica
//! that had not got the last writes, two can hold a lock at once, and a fencing token is what protects your
//! data: it rises across restarts and failovers, as long as the servers' clocks do not differ much.

mod cluster;
mod master;
mod stale;

use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use async_trait::async_trait;
use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::{
    AsyncConnectionConfig, FromRedisValue, IntoConnectionInfo, Pipeline, ProtocolVersion, PushInfo,
    PushKind,
};
use redis::{RedisError, Script, Value, from_redis_value, pipe};
use tokio::sync::{Mutex as Turns, MutexGuard, broadcast};
use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep_until, timeout};

pub use self::cluster::RedisCluster;
pub use self::master::Master;
pub(crate) use self::stale::is_stale;
use super::LockName;
use super::backend::{Answer, Backend, CallError, Claim, HandedOver};
use super::connection::{Closed, Connection, Session, neither};

static LOCK: LazyLock<Lua> = LazyLock::new(|| Lua::new(include_str!("../../lua/lock.lua")));
static RENEW: LazyLock<Lua> = LazyLock::new(|| Lua::new(include_str!("../../lua/renew.lua")));
static VOTE: LazyLock<Lua> = LazyLock::new(|| Lua::new(include_str!("../../lua/vote.lua")));
/// A lower one was counted without `lock.lua`, which begins at the clock.
const TOKEN_MIN: i64 = 1_000_000_000_000_000;
/// `PAUSE_MS` of `vote.lua`.
const YIELDS: Duration = Duration::from_millis(25);
/// A new connection takes several round trips, and a server that has just started its time.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A lock on one Redis.
#[derive(Debug)]
pub struct Redis {
    prefix: String,
    /// What the channels begin with on which locks are offered to processes.
    offers: String,
    /// Eight characters, by which scripts tell processes apart.
    process: String,
    connection: Connection<Arc<RedisSession>>,
    /// Held while a call joins the queue of the connection: calls arrive in their order.
    turns: Turns<()>,
    /// In RedLock: until then, others who wait for a lock come first, and `vote.lua` knows which.
    yields_until: Mutex<Instant>,
}

/// To put a call into the queue of the connection, before others do.
type Turn<'a> = (
    Session<Arc<RedisSession>>,
    Result<MutexGuard<'a, ()>, Elapsed>,
);

#[derive(Debug)]
struct RedisSession {
    connection: MultiplexedConnection,
    pushes: broadcast::Sender<PushInfo>,
    /// Longest wait before it is asked again, in milliseconds: short where Redis does not let us listen.
    wait_max_ms: u64,
    /// What `CLIENT KILL` ends it by, if the server says.
    id: Option<[String; 4]>,
    /// Changes when the server starts, and when it takes over. From then on, tokens are counted anew, from the clock on.
    server: String,
    /// When the server started, if it may have lost what it had granted before.
    forgot_at: Option<Instant>,
}

/// What a new session is made of.
#[derive(Debug)]
struct Target {
    master: Master,
    /// Where locks are offered to this process.
    channel: String,
    timeout: Duration,
    node: Node,
}

/// One of several that must be servers of their own: their `run_id`s, and its place among them.
pub(super) type Node = (Arc<Mutex<Vec<String>>>, usize);

#[derive(Debug)]
struct Lua {
    source: &'static str,
    hash: String,
}

impl Redis {
    /// Connects on first use. `timeout` bounds that, and every answer.
    pub fn new(
        url: impl IntoConnectionInfo,
        prefix: &str,
        timeout: Duration,
    ) -> Result<Self, RedisError> {
        Ok(Self::of(Master::new(url)?, prefix, timeout))
    }

    /// The same for a master that sentinels know.
    pub fn of(master: Master, prefix: &str, timeout: Duration) -> Self {
        Self::node(
            master,
            prefix,
            timeout,
            (Arc::new(Mutex::new(vec![String::new()])), 0),
        )
    }

    pub(super) fn node(mut master: Master, prefix: &str, timeout: Duration, node: Node) -> Self {
        // RESP3 tells at once that a connection is lost, and carries messages beside answers.
        let resp3 = master
            .info
            .redis_settings()
            .clone()
            .set_protocol(ProtocolVersion::RESP3);
        master.info = master.info.set_redis_settings(resp3);
        let process = format!("{:08x}", rand::random::<u32>());
        let offers = format!("{prefix}offers:");
        let channel = format!("{offers}{process}");
        let target = Arc::new(Target {
            master,
            channel,
            timeout,
            node,
        });
        Self {
            prefix: prefix.to_string(),
            offers,
            process,
            connection: Connection::new(move |last, closed| open(target.clone(), last, closed)),
            turns: Turns::default(),
            yields_until: Mutex::new(Instant::now()),
        }
    }

    /// Takes a lock that is free, as most are, without a script. Should the lease end between the two
    /// commands, the answer comes too late to be believed: tokens rise all the same.
    async fn take_free(
        &self,
        session: &RedisSession,
        claim: &mut Claim,
    ) -> Result<bool, CallError> {
        let mut take = pipe();
        let tag = self.tag(&claim.name);
        take.cmd("SET")
            .arg([&tag, "lock"].concat())
            .arg(&claim.owner)
            .arg("NX")
            .arg("PX")
            .arg(ms(claim.ttl));
        take.cmd("HINCRBY")
            .arg(tag + "fence")
            .arg(&session.server)
            .arg(1);
        let (taken, token): (Option<String>, i64) = self.ask(&take).await?;
        claim.token = Some(token);
        Ok(taken.is_some())
    }

    async fn exchange(
        &self,
        session: &RedisSession,
        previous: &str,
        claim: &mut Claim,
    ) -> Result<(bool, Answer), CallError> {
        // Before the question: an offer that follows its answer is not missed.
        let mut pushes = session.pushes.subscribe();
        let args = [
            &*self.offers,
            &self.process,
            previous,
            &claim.owner,
            &ms(claim.ttl),
            &session.server,
        ];
        let keys = ["lock", "waiting", "fence"];
        let (released, token, left_ms) = match self
            .run::<Value>(self.turn().await?, &LOCK, &claim.name, &keys, &args)
            .await?
        {
            Value::Int(token) => (true, token, 0),
            said => from_redis_value::<(bool, i64, i64)>(said).map_err(CallError::unanswered)?,
        };
        claim.token = Some(token);
        if token > 0 {
            return Ok((released, Answer::Granted));
        }
        let owner = Value::BulkString(claim.owner.clone().into_bytes());
        let offered = async move {
            // Ends also when the connection is lost, or more was pushed than is kept.
            let is_other =
                |push: PushInfo| push.kind == PushKind::Message && !push.data.contains(&owner);
            while pushes.recv().await.is_ok_and(&is_other) {}
        };
        let pause = u64::try_from(left_ms)
            .unwrap_or(u64::MAX)
            .min(session.wait_max_ms);
        let pause = Duration::from_millis(pause + rand::random_range(1..4));
        let wait = async move { drop(timeout(pause, offered).await) };
        Ok((released, Answer::Busy(Box::pin(wait))))
    }

    /// Its vote in RedLock: whether it released for `previous`, whether it acquired for `owner`, and whether another
    /// holds the lock.
    pub(super) async fn vote(
        &self,
        claim: &Claim,
        process: &str,
        previous: &str,
        owner: &str,
    ) -> Result<[bool; 3], CallError> {
        let turn = self.turn().await?;
        let owner = if turn.0.forgets_until(claim.ttl).is_some() {
            ""
        } else {
            owner
        };
        let is_first = claim.refusals == 0 && previous.is_empty() && !owner.is_empty();
        if is_first
            && Instant::now()
                >= *self
                    .yields_until
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
        {
            let mut take = pipe();
            let lock = self.tag(&claim.name) + "lock";
            take.cmd("SET")
                .arg(lock)
                .arg(owner)
                .arg("NX")
                .arg("PX")
                .arg(ms(claim.ttl));
            let [taken]: [Option<String>; 1] = self.ask_in(turn, &take).await?;
            return Ok([false, taken.is_some(), taken.is_none()]);
        }
        let args = [process, previous, owner, &ms(claim.ttl)];
        let said: u8 = self
            .run(turn, &VOTE, &claim.name, &["lock", "waiting"], &args)
            .await?;
        if said & 8 != 0 {
            let until = Instant::now() + YIELDS;
            *self
                .yields_until
                .lock()
                .unwrap_or_else(PoisonError::into_inner) = until;
        }
        Ok([1, 2, 4].map(|bit| said & bit != 0))
    }

    async fn run<T: FromRedisValue>(
        &self,
        turn: Turn<'_>,
        script: &Lua,
        name: &LockName,
        keys: &[&str],
        args: &[&str],
    ) -> Result<T, CallError> {
        let tag = self.tag(name);
        let call = |mut calls: Pipeline| {
            calls.cmd("EVALSHA").arg(&script.hash).arg(keys.len());
            for key in keys {
                calls.arg([&tag, *key].concat());
            }
            calls.arg(args);
            calls
        };
        match self.ask_in::<[T; 1]>(turn, &call(pipe())).await {
            // Someone has flushed the scripts.
            Err(error) if refusal(&error).and_then(RedisError::code) == Some("NOSCRIPT") => {
                let mut load = pipe();
                load.cmd("SCRIPT").arg("LOAD").arg(script.source);
                let (_hash, answer): (String, T) = self.ask(&call(load)).await?;
                Ok(answer)
            }
            answer => answer.map(|[answer]| answer),
        }
    }

    /// Also while it connects, a release must not overtake what it releases; but a runtime that stands still must not
    /// stop the others.
    async fn turn(&self) -> Result<Turn<'_>, CallError> {
        let turn = timeout(CONNECT_TIMEOUT, self.turns.lock()).await;
        Ok((self.connection.get().await?, turn))
    }

    async fn ask<T: FromRedisValue>(&self, commands: &Pipeline) -> Result<T, CallError> {
        self.ask_in(self.turn().await?, commands).await
    }

    async fn ask_in<T: FromRedisValue>(
        &self,
        turn: Turn<'_>,
        commands: &Pipeline,
    ) -> Result<T, CallError> {
        let (session, turn) = turn;
        let mut connection = session.connection.clone();
        let mut answers = connection.req_packed_commands(commands, 0, commands.len());
        // The first step puts it into the queue of the connection.
        let first = futures::poll!(&mut answers);
        drop(turn);
        let answers = match first {
            Poll::Ready(answers) => answers,
            Poll::Pending => answers.await,
        };
        let answers = answers.map_err(|error| session.unanswered(error))?;
        if is_stale(Ok(&answers)) {
            session.close();
        }
        let answers = Value::Array(answers)
            .extract_error()
            .and_then(|answers| Ok(from_redis_value(answers)?));
        answers.map_err(CallError::unavailable)
    }

    /// Renews a lock that has gone to this node of a cluster ahead of its slot.
    async fn renew_ahead(&self, claim: &Claim) -> Result<bool, CallError> {
        let mut calls = pipe();
        calls
            .cmd("ASKING")
            .cmd("EVAL")
            .arg(RENEW.source)
            .arg(1)
            .arg(self.tag(&claim.name) + "lock");
        calls.arg(&claim.owner).arg(ms(claim.ttl));
        let (_ok, is_mine): (String, bool) = self.ask(&calls).await?;
        Ok(is_mine)
    }

    /// What the keys of a lock begin with. The braces put them into one slot of a cluster.
    fn tag(&self, name: &LockName) -> String {
        [&self.prefix, "{", &name.escaped(), "}:"].concat()
    }
}

#[async_trait]
impl Backend for Redis {
    async fn acquire(&self, claim: &mut Claim) -> Result<Answer, CallError> {
        let session = self.connection.get().await?;
        if let Some(time) = session.forgets_until(claim.ttl) {
            // In a cluster, it may be another's lock: then this names the node.
            self.renew(claim).await?;
            return Ok(Answer::Wait(Box::pin(sleep_until(time))));
        }
        let is_taken = claim.refusals == 0 && self.take_free(&session, claim).await?;
        if is_taken && claim.token >= Some(TOKEN_MIN) {
            return Ok(Answer::Granted);
        }
        match self.exchange(&session, "", claim).await {
            // It has to be released.
            Err(error) if is_taken => Err(CallError::unanswered(error)),
            exchanged => Ok(exchanged?.1),
        }
    }

    async fn hand_over(&self, from: &Claim, to: &mut Claim) -> HandedOver {
        let session = match self.connection.get().await {
            Ok(session) => session,
            Err(error) => return neither(error),
        };
        if session.forgets_until(to.ttl).is_some() {
            return (self.release(from).await, self.acquire(to).await);
        }
        match self.exchange(&session, &from.owner, to).await {
            Ok((released, answer)) => (Ok(released), Ok(answer)),
            Err(error) => neither(error),
        }
    }

    async fn renew(&self, claim: &Claim) -> Result<bool, CallError> {
        self.run(
            self.turn().await?,
            &RENEW,
            &claim.name,
            &["lock"],
            &[&claim.owner, &ms(claim.ttl)],
        )
        .await
    }

    async fn release(&self, claim: &Claim) -> Result<bool, CallError> {
        let args = [&*self.offers, &self.process, &claim.owner];
        self.run(
            self.turn().await?,
            &LOCK,
            &claim.name,
            &["lock", "waiting"],
            &args,
        )
        .await
    }
}

// === impl RedisSession ===

impl RedisSession {
    /// Until when a lock of this length may be held by a client that the server has forgotten.
    fn forgets_until(&self, ttl: Duration) -> Option<Instant> {
        let until = self.forgot_at? + ttl;
        (Instant::now() < until).then_some(until)
    }
}

// === impl Lua ===

impl Lua {
    fn new(source: &'static str) -> Self {
        Self {
            source,
            hash: Script::new(source).get_hash().to_string(),
        }
    }
}

/// What the server has said in place of an answer.
fn refusal(error: &CallError) -> Option<&RedisError> {
    match error {
        CallError::Unavailable(source) => source.downcast_ref(),
        CallError::Unanswered(_) => None,
    }
}

/// Connects, and has the server end the connection before: what still lies on its way there must not
/// be carried out after the release that is sent on this one.
async fn open(
    target: Arc<Target>,
    last: Option<Arc<RedisSession>>,
    closed: Closed,
) -> Result<Arc<RedisSession>, CallError> {
    let pushes = broadcast::Sender::new(256);
    let heard = pushes.clone();
    let config = AsyncConnectionConfig::new().set_push_sender(move |push: PushInfo| {
        if push.kind == PushKind::Disconnection {
            closed.set();
        }
        heard.send(push).map(drop)
    });
    let config = config
        .set_connection_timeout(Some(target.timeout.max(CONNECT_TIMEOUT)))
        .set_response_timeout(Some(target.timeout));
    let mut connection = target
        .master
        .connect(&config)
        .await
        .map_err(CallError::unavailable)?;
    let mut calls = pipe();
    if let Some(id) = last.as_ref().and_then(|last| last.id.as_ref()) {
        calls.cmd("CLIENT").arg("KILL").arg(id);
    }
    for script in [&LOCK, &RENEW, &VOTE] {
        calls.cmd("SCRIPT").arg("LOAD").arg(script.source);
    }
    calls.cmd("CLIENT").arg("INFO").cmd("INFO");
    let count = calls.len();
    let answers = connection.req_packed_commands(&calls, 0, count).await;
    // It may refuse one or the other. Without `INFO`, it is trusted to keep what it grants.
    let answers = answers.map_err(CallError::unavailable)?.into_iter();
    let mut answers = answers
        .rev()
        .map(|answer| from_redis_value::<String>(answer).unwrap_or_default());
    let [info, client] = [0; 2].map(|_| answers.next().unwrap_or_default());
    let says = |name: &str| {
        info.lines()
            .find_map(|line| line.strip_prefix(name))
            .unwrap_or_default()
    };
    let is_replica = says("role:") == "slave";
    // In a cluster, it names the master of a slot.
    if is_replica && says("cluster_enabled:") != "1" {
        return Err(CallError::unavailable("it is a replica"));
    }
    let run_id = says("run_id:");
    {
        let (servers, n) = &target.node;
        let mut servers = servers.lock().unwrap_or_else(PoisonError::into_inner);
        servers[*n].clear();
        if !run_id.is_empty() && servers.iter().any(|other| other == run_id) {
            return Err(CallError::unavailable(
                "another of the URLs leads to the same server",
            ));
        }
        servers[*n].push_str(run_id);
    }
    let field = |name| {
        client
            .split_ascii_whitespace()
            .find_map(|word| word.strip_prefix(name))
    };
    let id = field("id=").zip(field("addr="));
    // In whole seconds of the clock: it may say one when a tenth has passed.
    let uptime: Option<u64> = says("uptime_in_seconds:").parse().ok();
    let uptime = uptime.filter(|_| says("aof_enabled:") == "0" && !is_replica);
    let uptime = uptime.map(|s| Duration::from_secs(s.saturating_sub(1)));
    let is_listening = connection.subscribe(&target.channel).await.is_ok();
    Ok(Arc::new(RedisSession {
        connection,
        pushes,
        wait_max_ms: if is_listening { 500 } else { 3 },
        id: id.map(|(id, addr)| ["ID", id, "ADDR", addr].map(str::to_string)),
        server: [run_id, says("master_replid:")]
            .map(|id| id.get(..8).unwrap_or_default())
            .concat(),
        forgot_at: uptime.and_then(|uptime| Instant::now().checked_sub(uptime)),
    }))
}

/// Redis refuses an expiry of zero.
fn ms(ttl: Duration) -> String {
    ttl.as_millis().max(1).to_string()
}
