//! The clients that strategies use.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use flashlock_lock::LockClient;

use super::instruments::Instruments;
use super::rslock::Rslock;
use crate::diagnosis::Monitor;
use crate::domain::error::Refusal;
use crate::domain::strategy::{Server, StrategyKind};
use crate::gate::{Redis, ReplicaSet, ReplicaSets};
use crate::redis_health::AllRedis;
use crate::sink::Sink;
use crate::store::Connector;

/// Clients for the configured servers. Requesting a missing one returns an error that names the
/// option to set.
#[derive(Clone)]
pub struct Servers {
    pub(crate) redis: Option<Redis>,
    /// The masters of that Redis.
    pub(crate) replica_sets: Option<Arc<ReplicaSets>>,
    pub(crate) locks: HashMap<StrategyKind, LockClient>,
    pub(crate) rslock: Option<Rslock>,
    /// The destination of events, if any.
    pub(crate) sink: Option<Arc<dyn Sink>>,
    /// The Redis master that has the event stream, if events go there.
    pub(crate) stream_master: Option<Arc<ReplicaSet>>,
    /// Whether settings that can lose confirmed data are tolerated.
    pub(crate) accepts_data_loss: bool,
    pub(crate) is_sqlite: bool,
    /// Opens the database connections of the store, the database lock and the server checks.
    pub(crate) database: Connector,
    /// Monitors every server other than Redis.
    pub monitor: Monitor,
    pub(crate) instruments: Instruments,
    /// Whether configurations that oversell on purpose are allowed.
    pub allow_control: bool,
    /// Monitors the version and settings of every Redis.
    pub all_redis: AllRedis,
}

impl Servers {
    /// Returns the Redis in which `strategy` reserves stock.
    pub fn redis(&self, strategy: StrategyKind) -> Result<Redis, Refusal> {
        self.redis.clone().ok_or_else(|| missing(strategy))
    }

    /// Returns the Redis master that has the queues of a shard.
    pub fn replica_set(&self, shard: u8) -> Result<Arc<ReplicaSet>, Refusal> {
        let sets = self.replica_sets.as_ref();
        Ok(sets
            .ok_or_else(|| missing(StrategyKind::RedisLua))?
            .of(shard))
    }

    /// Returns the lock client of `strategy`.
    pub fn lock(&self, strategy: StrategyKind) -> Result<LockClient, Refusal> {
        self.locks
            .get(&strategy)
            .cloned()
            .ok_or_else(|| missing(strategy))
    }

    /// Returns the client of the `rslock` crate.
    pub(crate) fn rslock(&self, strategy: StrategyKind) -> Result<Rslock, Refusal> {
        self.rslock.clone().ok_or_else(|| missing(strategy))
    }

    /// Fails if the database lacks the locks that `strategy` needs, as SQLite and multi-writer
    /// clusters do.
    pub(crate) fn check_advisory(&self, strategy: StrategyKind) -> Result<(), Refusal> {
        if self.is_sqlite {
            return Err(Refusal::invalid_field(
                "/strategy",
                format!(
                    "{strategy} needs PostgreSQL, MariaDB or MySQL; on SQLite, use \
                 db-conditional-update"
                ),
            ));
        }
        match self.database.multi_writer() {
            Some(cluster) if strategy == StrategyKind::DbAdvisory => {
                Err(cluster.refuse_advisory_locks().into())
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Returns whether enough nodes of `server` have responded to their last probe, which repeats every 10 s.
    pub(crate) fn is_up(&self, server: Server) -> bool {
        let responses = self.monitor_of(server).responses(server.flag());
        let up = responses.iter().filter(|responds| **responds).count();
        match server {
            Server::Redlock => up > responses.len() / 2,
            Server::Redis | Server::Zookeeper | Server::Etcd => up > 0,
        }
    }

    /// Does what [`Self::is_up`] does, after a new probe.
    pub(crate) async fn probe(&self, server: Server) -> bool {
        self.monitor_of(server).probe(server.flag()).await;
        self.is_up(server)
    }

    fn monitor_of(&self, server: Server) -> &Monitor {
        match server {
            Server::Redis | Server::Redlock => &self.all_redis.monitor,
            Server::Zookeeper | Server::Etcd => &self.monitor,
        }
    }

    /// Returns the current problems of all servers, by option and address.
    pub fn warnings(&self) -> BTreeMap<String, String> {
        let mut warnings = self.monitor.warnings();
        warnings.extend(self.all_redis.warnings());
        warnings
    }
}

fn missing(strategy: StrategyKind) -> Refusal {
    let flag = strategy
        .spec()
        .server
        .map_or("--database-url", |server| server.flag());
    Refusal::invalid(format!(
        "{strategy} needs the option {flag} of flashlock serve"
    ))
}

impl std::fmt::Debug for Servers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Servers")
    }
}

#[cfg(test)]
impl Servers {
    /// Returns an SQLite database, with or without Redis.
    pub(crate) fn for_unit_tests(database: &Connector, redis: Option<Redis>) -> Self {
        Self {
            replica_sets: redis
                .as_ref()
                .map(|redis| Arc::new(ReplicaSets::new(redis, None))),
            redis,
            locks: HashMap::new(),
            rslock: None,
            sink: None,
            stream_master: None,
            accepts_data_loss: false,
            database: database.clone(),
            monitor: Monitor::default(),
            instruments: Instruments::default(),
            is_sqlite: true,
            allow_control: false,
            all_redis: AllRedis::default(),
        }
    }
}
