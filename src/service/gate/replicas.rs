//! Decides how many replicas of a Redis master must have a write before it is confirmed.
//!
//! A write waits for every replica that is online, and for at least one if this master has had one.
//! A key holds the replication id under which a replica was last online. All processes share it, and
//! a promoted replica recognizes it as its predecessor's.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use flashlock_lock::redis::{Replication, lacks_wait};
use futures::future::join_all;
use redis::aio::ConnectionLike;
use redis::{Cmd, RedisResult, Value, from_redis_value, pipe};

use super::{Redis, SHARDS};

/// The time for which `WAIT` blocks. It is shorter than the timeout of a Redis command.
pub(crate) const REPLICATION_WAIT_MS: u64 = 500;
/// A replica may be absent for this long, as while it reconnects, before it counts as missing.
const GRACE: Duration = Duration::from_secs(3);

/// The masters of a Redis deployment, each with its replicas.
#[derive(Debug)]
pub(crate) struct ReplicaSets {
    /// A connection of its own, because a master that hangs must not close that of the purchases.
    redis: Redis,
    fixed: Option<u8>,
    by_key: Mutex<BTreeMap<String, Arc<ReplicaSet>>>,
}

/// The master that serves one hash tag, and its replicas.
#[derive(Debug)]
pub struct ReplicaSet {
    redis: Redis,
    /// The key of the replication id. In a cluster, it also routes `INFO` to the right master.
    pub key: String,
    /// The number of replicas that the options require, if they do.
    fixed: Option<u8>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    last: Option<Replicas>,
    /// Whether any read has required a replica.
    was_required: bool,
    /// Since when every read has found a replica missing.
    missing_since: Option<Instant>,
}

/// One read of a master's replicas.
#[derive(Debug, Clone)]
pub(crate) struct Replicas {
    /// The number of replicas that a write must reach.
    pub required: usize,
    /// Whether some are required, and the server cannot wait for them.
    pub lacks_wait: bool,
    pub missing: Option<Missing>,
    /// The command that brings the key up to date.
    update: Option<Cmd>,
}

/// Describes the required replicas that do not respond.
#[derive(Debug, Clone)]
pub(crate) struct Missing {
    pub problem: String,
    pub remedy: String,
}

/// Returns the key for the master that serves a hash tag.
pub(crate) fn replicas_key(is_cluster: bool, tag: impl std::fmt::Display) -> String {
    if is_cluster {
        format!("flashlock:{{{tag}}}:replicas")
    } else {
        "flashlock:replicas".to_string()
    }
}

impl ReplicaSets {
    /// With `fixed`, that many replicas are required, whatever the masters have.
    pub(crate) fn new(redis: &Redis, fixed: Option<u8>) -> Self {
        let sets = Self {
            redis: redis.take_own(),
            fixed,
            by_key: Mutex::default(),
        };
        // A replica may drop out before the first activity of a shard is created.
        for shard in 0..SHARDS {
            sets.of(shard);
        }
        sets
    }

    /// Returns the set that holds the keys with this hash tag.
    pub(crate) fn of(&self, tag: impl std::fmt::Display) -> Arc<ReplicaSet> {
        let key = replicas_key(self.redis.is_cluster(), tag);
        let mut sets = lock(&self.by_key);
        let set = sets.entry(key.clone()).or_insert_with(|| {
            Arc::new(ReplicaSet {
                redis: self.redis.clone(),
                key,
                fixed: self.fixed,
                state: Mutex::default(),
            })
        });
        Arc::clone(set)
    }

    /// Reads every master again. One that is unavailable is skipped, and left to the server checks.
    pub(crate) async fn refresh(&self) {
        if self.fixed != Some(0) {
            let sets = Vec::from_iter(lock(&self.by_key).values().cloned());
            join_all(sets.iter().map(|set| set.refresh())).await;
        }
    }
}

impl ReplicaSet {
    /// Returns the number of replicas that a write must reach, if it is known without a request.
    fn known_required(&self) -> Option<usize> {
        let read = || Some(lock(&self.state).last.as_ref()?.required);
        self.fixed.map(usize::from).or_else(read)
    }

    /// Returns whether it is known that no write of this process has had to reach a replica.
    pub(crate) fn was_never_required(&self) -> bool {
        self.known_required() == Some(0) && !lock(&self.state).was_required
    }

    /// Returns the number of replicas that a write must reach.
    pub(crate) async fn required(&self) -> RedisResult<usize> {
        match self.known_required() {
            Some(required) => Ok(required),
            None => Ok(self.refresh().await?.required),
        }
    }

    /// Says why a write cannot be confirmed, and what to do about it.
    pub(crate) fn shortfall(&self) -> Option<String> {
        let state = lock(&self.state);
        let last = state.last.as_ref()?;
        if last.lacks_wait {
            return Some("Redis does not support or allow WAIT".to_string());
        }
        if state.missing_since?.elapsed() < GRACE {
            return None;
        }
        let Missing { problem, remedy } = last.missing.as_ref()?;
        Some(format!("{problem}: {remedy}"))
    }

    /// Returns the master's `INFO`.
    pub(crate) async fn info(&self) -> RedisResult<String> {
        let mut read = pipe();
        read.exists(&self.key).ignore().cmd("INFO");
        let (info,) = read.query_async(&mut self.redis.clone()).await?;
        Ok(info)
    }

    /// Reads the master again, and updates its key.
    pub(crate) async fn refresh(&self) -> RedisResult<Replicas> {
        let mut redis = self.redis.clone();
        let read = Replicas::read(&mut redis, &self.key, self.fixed).await;
        {
            let mut state = lock(&self.state);
            // A master that is unavailable is no evidence of a missing replica.
            let is_missing = read.as_ref().is_ok_and(|it| it.missing.is_some());
            let since = state.missing_since.unwrap_or_else(Instant::now);
            state.missing_since = is_missing.then_some(since);
            state.was_required |= read.as_ref().is_ok_and(|it| it.required > 0);
            state.last = Some(read.clone()?);
        }

        let replicas = read?;
        if let Some(update) = &replicas.update {
            let _retried_by_the_next_read = update.exec_async(&mut redis).await;
        }
        Ok(replicas)
    }
}

impl Replicas {
    /// Reads the master that has `key`, without changing anything.
    pub(crate) async fn read(
        redis: &mut impl ConnectionLike,
        key: &str,
        fixed: Option<u8>,
    ) -> RedisResult<Self> {
        let mut read = pipe();
        read.ignore_errors().get(key);
        read.cmd("INFO").arg("replication").cmd("WAIT").arg((0, 1));
        let (stored, info, wait): (Value, Value, Value) = read.query_async(redis).await?;
        let stored: Option<String> = from_redis_value(stored.extract_error()?)?;
        // Up to release 0.5.0, a count precedes the id.
        let stored_id = stored.as_deref().and_then(|text| text.rsplit(' ').next());

        let mut replicas = Self {
            required: fixed.map_or(stored.is_some().into(), usize::from),
            lacks_wait: false,
            missing: None,
            update: None,
        };
        // `INFO` may be denied, and just after a failover, a connection can lead to a replica.
        let info: String = from_redis_value(info).unwrap_or_default();
        let Some(master) = Replication::of_master(&info) else {
            return Ok(replicas);
        };

        if fixed.is_none() {
            let is_promoted = stored_id == Some(&master.previous_id);
            let has_had_one = stored.is_some() && !is_promoted;
            replicas.required = master.online.max(has_had_one.into());
            if master.online > 0 && stored_id != Some(&master.id) {
                replicas.update = Some(Cmd::set(key, &master.id));
            } else if is_promoted {
                replicas.update = Some(Cmd::del(key));
            }
        }
        replicas.lacks_wait = replicas.required > 0 && lacks_wait(&wait);

        if master.responsive < replicas.required {
            let remedy = match (fixed, master.online) {
                (Some(_), _) => "lower --queue-replicas".to_string(),
                (None, 0) => format!("delete the key {key}"),
                (None, _) => "wait until the master drops it".to_string(),
            };
            replicas.missing = Some(Missing {
                problem: format!(
                    "a replica of Redis is missing ({} of {} respond)",
                    master.responsive, replicas.required
                ),
                remedy: format!("restore it, or if it is gone for good, {remedy}"),
            });
        }
        Ok(replicas)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
