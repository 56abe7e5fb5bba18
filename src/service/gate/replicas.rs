//! Tracks how many replicas of a Redis master must have a write before it is confirmed.
//!
//! A failover may promote any replica, including one that has hung or disconnected. The number
//! therefore never falls when a replica drops out. It is recorded in Redis, where all processes share
//! it and where it outlives them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::future::join_all;
use redis::{AsyncCommands, InfoDict, RedisResult, Value, cmd, from_redis_value, pipe};

use super::{Redis, SHARDS};

/// The time for which `WAIT` blocks. It is shorter than the timeout of a Redis command.
pub(crate) const REPLICATION_WAIT_MS: u64 = 500;
/// A replica may be absent for this long, as while it reconnects, before it counts as missing.
const GRACE: Duration = Duration::from_secs(3);
/// A healthy replica acknowledges once a second.
const LAG_MAX_S: u64 = 1;

/// The masters of a Redis deployment, each with its replicas.
#[derive(Debug)]
pub(crate) struct ReplicaSets {
    /// A connection of its own, because a master that hangs must not close that of the purchases.
    redis: Redis,
    fixed: Option<u8>,
    by_record_key: Mutex<BTreeMap<String, Arc<ReplicaSet>>>,
}

/// The master that serves one hash tag, and its replicas.
#[derive(Debug)]
pub struct ReplicaSet {
    redis: Redis,
    /// The key of the [`Record`]. In a cluster, it also routes `INFO` to the right master.
    pub record_key: String,
    /// The number of replicas that the options require, if they do.
    fixed: Option<u8>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// `None` until it has been read.
    required: Option<u8>,
    responsive: u8,
    /// The last time at which no replica was known to be absent.
    complete_at: Instant,
    is_missing: bool,
}

/// The most replicas that a master has had, stored as `COUNT REPLICATION_ID`.
#[derive(Debug, Default, PartialEq, Eq)]
struct Record {
    replicas: u8,
    replication_id: String,
}

/// What a master reports in `INFO replication`.
#[derive(Debug)]
struct Replication {
    id: String,
    /// The id of the master that this one replicated before its promotion.
    previous_id: String,
    /// The seconds since each replica that is in sync has acknowledged.
    lags_s: Vec<u64>,
}

impl ReplicaSets {
    /// With `fixed`, that many replicas are required, whatever the masters have.
    pub(crate) fn new(redis: &Redis, fixed: Option<u8>) -> Self {
        let sets = Self {
            redis: redis.take_own(),
            fixed,
            by_record_key: Mutex::default(),
        };
        // A replica may drop out before the first activity of a shard is created.
        for shard in 0..SHARDS {
            sets.of(shard);
        }
        sets
    }

    /// Returns the set that holds the keys with this hash tag.
    pub(crate) fn of(&self, tag: impl std::fmt::Display) -> Arc<ReplicaSet> {
        let record_key = if self.redis.is_cluster() {
            format!("flashlock:{{{tag}}}:replicas")
        } else {
            "flashlock:replicas".to_string()
        };
        let mut sets = lock(&self.by_record_key);
        let set = sets.entry(record_key.clone()).or_insert_with(|| {
            Arc::new(ReplicaSet {
                redis: self.redis.clone(),
                record_key,
                fixed: self.fixed,
                state: Mutex::new(State {
                    required: self.fixed,
                    responsive: 0,
                    complete_at: Instant::now(),
                    is_missing: false,
                }),
            })
        });
        Arc::clone(set)
    }

    /// Reads every master again. One that is unavailable is skipped, and left to the server checks.
    pub(crate) async fn refresh(&self) {
        if self.fixed != Some(0) {
            let sets = Vec::from_iter(lock(&self.by_record_key).values().cloned());
            join_all(sets.iter().map(|set| set.refresh())).await;
        }
    }
}

impl ReplicaSet {
    /// Returns whether a write is known to need no replica.
    pub(crate) fn needs_none(&self) -> bool {
        lock(&self.state).required == Some(0)
    }

    /// Returns the number of replicas that a write must reach.
    pub(crate) async fn required(&self) -> RedisResult<u8> {
        let known = lock(&self.state).required;
        match known {
            Some(required) => Ok(required),
            None => self.refresh().await,
        }
    }

    /// Returns whether a required replica has been absent for seconds.
    pub(crate) fn is_missing_one(&self) -> bool {
        lock(&self.state).is_missing
    }

    /// Describes the missing replicas and the remedy, if any is missing.
    pub(crate) fn shortfall(&self) -> Option<String> {
        let state = lock(&self.state);
        let required = state.required.filter(|_| state.is_missing)?;
        let remedy = match self.fixed {
            Some(_) => "lower --queue-replicas".to_string(),
            None => format!("delete the key {}", self.record_key),
        };
        Some(format!(
            "a replica of Redis is missing ({} of {required} respond). Restore it, or if it is gone \
             for good, {remedy}",
            state.responsive
        ))
    }

    /// Returns the master's `INFO`.
    pub(crate) async fn info(&self) -> RedisResult<String> {
        let mut read = pipe();
        read.exists(&self.record_key).ignore().cmd("INFO");
        let (info,) = read.query_async(&mut self.redis.clone()).await?;
        Ok(info)
    }

    /// Reads the master, and returns the number of required replicas.
    pub(crate) async fn refresh(&self) -> RedisResult<u8> {
        let read = self.read().await;
        let now = Instant::now();
        let mut state = lock(&self.state);
        match read {
            Ok((required, Some(responsive))) if responsive < required => {
                state.responsive = responsive;
            }
            // A master that is unavailable, or hides its replicas, is no evidence of a missing one.
            Ok(_) | Err(_) => state.complete_at = now,
        }
        state.is_missing = now - state.complete_at >= GRACE;
        let (required, _) = read?;
        state.required = Some(required);
        Ok(required)
    }

    /// Returns the number of required replicas, and of responsive ones if the master reports them.
    async fn read(&self) -> RedisResult<(u8, Option<u8>)> {
        let mut redis = self.redis.clone();
        let mut read = pipe();
        read.ignore_errors().get(&self.record_key);
        read.add_command(cmd("INFO").arg("replication").take());
        let (stored, info): (Value, Value) = read.query_async(&mut redis).await?;
        let stored: Option<String> = from_redis_value(stored.extract_error()?)?;
        let stored = stored
            .as_deref()
            .and_then(Record::parse)
            .unwrap_or_default();

        let info = from_redis_value::<InfoDict>(info).ok();
        let Some(replication) = info.as_ref().and_then(Replication::of_master) else {
            return Ok((self.fixed.unwrap_or(stored.replicas), None));
        };
        let responsive = Some(replication.count(LAG_MAX_S));
        if let Some(fixed) = self.fixed {
            return Ok((fixed, responsive));
        }

        let record = stored.after(&replication);
        if record != stored && record.replicas > 0 {
            let text = format!("{} {}", record.replicas, record.replication_id);
            let _retried_by_the_next_read: RedisResult<()> =
                redis.set(&self.record_key, text).await;
        } else if record != stored && stored.replicas > 0 {
            let _retried_by_the_next_read: RedisResult<()> = redis.del(&self.record_key).await;
        }
        Ok((record.replicas, responsive))
    }
}

impl Record {
    fn parse(text: &str) -> Option<Self> {
        let (replicas, replication_id) = text.split_once(' ')?;
        Some(Self {
            replicas: replicas.parse().ok()?,
            replication_id: replication_id.to_string(),
        })
    }

    /// Returns the record for a master's current state. A promotion is the only thing that lowers it,
    /// because the new master was one of the replicas.
    fn after(&self, master: &Replication) -> Self {
        let is_promoted = master.previous_id == self.replication_id;
        let remaining = self.replicas.saturating_sub(u8::from(is_promoted));
        Self {
            replicas: remaining.max(master.count(u64::MAX)),
            replication_id: master.id.clone(),
        }
    }
}

impl Replication {
    /// Returns `None` for a replica, which a connection can lead to just after a failover.
    fn of_master(info: &InfoDict) -> Option<Self> {
        info.get::<String>("role").filter(|role| role == "master")?;
        let replicas = (0..).map_while(|n| info.get::<String>(&format!("slave{n}")));
        Some(Self {
            id: info.get("master_replid")?,
            previous_id: info.get("master_replid2")?,
            lags_s: replicas.filter_map(|fields| lag_s(&fields)).collect(),
        })
    }

    fn count(&self, lag_max_s: u64) -> u8 {
        let replicas = self.lags_s.iter().filter(|lag_s| **lag_s <= lag_max_s);
        u8::try_from(replicas.count()).unwrap_or(u8::MAX)
    }
}

/// Parses `ip=…,port=6379,state=online,offset=…,lag=0`. A client that is still loading, or that has no
/// port, such as a backup tool, cannot be promoted.
fn lag_s(fields: &str) -> Option<u64> {
    let fields: BTreeMap<_, _> = fields
        .split(',')
        .filter_map(|it| it.split_once('='))
        .collect();
    let can_be_promoted =
        fields.get("state") == Some(&"online") && fields.get("port") != Some(&"0");
    fields.get("lag")?.parse().ok().filter(|_| can_be_promoted)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn master(id: &str, previous_id: &str, replicas: &[&str]) -> Replication {
        let mut info = format!("role:master\nmaster_replid:{id}\nmaster_replid2:{previous_id}\n");
        for (n, fields) in replicas.iter().enumerate() {
            info += &format!("slave{n}:ip=10.0.0.{n},{fields}\n");
        }
        Replication::of_master(&InfoDict::new(&info)).unwrap()
    }

    #[test]
    fn only_a_promotion_lowers_the_number_of_replicas() {
        let online = "port=6379,state=online,offset=9,lag=0";
        let hung = "port=6379,state=online,offset=1,lag=40";
        let mut record = Record::default();
        for (event, master, replicas) in [
            ("a start", master("a", "0", &[online, online, hung]), 3),
            ("a disconnect", master("a", "0", &[online]), 3),
            ("a restart", master("b", "0", &[]), 3),
            ("a promotion", master("c", "b", &[]), 2),
            ("the next read", master("c", "b", &[online]), 2),
            ("a return", master("c", "b", &[online; 3]), 3),
        ] {
            record = record.after(&master);
            assert_eq!(record.replicas, replicas, "after {event}");
        }
    }

    #[test]
    fn a_backup_is_no_replica() {
        let clients = [
            "port=0,state=online,offset=0,lag=0",
            "port=6379,state=send_bulk,offset=0,lag=0",
        ];
        assert_eq!(master("a", "0", &clients).count(u64::MAX), 0);
    }
}
