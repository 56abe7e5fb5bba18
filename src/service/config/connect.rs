//! Builds clients for the servers that the options name.

use std::collections::HashMap;
use std::error::Error;
use std::path::Path;
use std::time::Duration;

use redis::ConnectionInfo;

use super::Config;
use crate::domain::strategy::StrategyKind;
use crate::lock::backend::Backend;
use crate::lock::database::Database;
use crate::lock::etcd::Etcd;
use crate::lock::redis::{Master, RedisCluster};
use crate::lock::redlock::RedLock;
use crate::lock::zookeeper::ZooKeeper;
use crate::lock::{self, LockClient};
use crate::service::gate::{Redis, Server};
use crate::service::redis_health::{AllRedis, REDIS_TIMEOUT};
use crate::service::store::{self, Dialect};
use crate::service::strategy::Servers;
use crate::service::strategy::locked::journal::{JOURNAL, LockJournal};
use crate::service::strategy::rslock::Rslock;
use crate::service::tls;

const LOCK_PREFIX: &str = "flashlock:lock:";
/// The database lock has its own pool, so that a renewal never queues behind purchases.
const LOCK_POOL_SIZE: u32 = 8;

impl Servers {
    /// Creates the clients. They connect on first use, so an unavailable server affects only the
    /// strategies that need it.
    pub async fn new(config: &Config) -> Result<Self, Box<dyn Error>> {
        let mut servers = Self {
            redis: None,
            locks: HashMap::new(),
            rslock: None,
            is_sqlite: Dialect::of_url(&config.database_url) == Dialect::Sqlite,
            allow_control: config.allow_control,
            all_redis: AllRedis::default(),
        };

        servers.add_redis(&config.redis_url)?;
        servers.add_redlock(&config.redlock_urls)?;
        if let Some(hosts) = &config.zookeeper_url {
            servers.add_lock(StrategyKind::Zookeeper, ZooKeeper::new(hosts, "/flashlock"));
        }
        if !config.etcd_urls.is_empty() {
            let etcd = Etcd::new(&config.etcd_urls, LOCK_PREFIX, Default::default());
            servers.add_lock(StrategyKind::Etcd, etcd);
        }
        let pool = store::pool_options(&config.database_url)
            .max_connections(LOCK_POOL_SIZE)
            .acquire_timeout(Duration::from_secs(1))
            .connect_lazy(&config.database_url)?;
        servers.add_lock(StrategyKind::DbUniqueInsert, Database::new(pool));

        if let Some(path) = &config.lock_journal {
            servers.journal_locks(path)?;
        }
        Ok(servers)
    }

    fn add_lock(&mut self, strategy: StrategyKind, backend: impl Backend) {
        self.locks.insert(strategy, LockClient::new(backend));
    }

    fn add_redis(&mut self, urls: &[String]) -> Result<(), Box<dyn Error>> {
        let server = match self.parse_and_monitor("--redis-url", urls)?.as_slice() {
            [] => return Ok(()),
            [master] => {
                let backend = lock::redis::Redis::of(master.clone(), LOCK_PREFIX, REDIS_TIMEOUT);
                self.add_lock(StrategyKind::RedisSetNx, backend);
                Server::One(Box::new(master.clone()))
            }
            nodes => {
                let backend = RedisCluster::new(&addresses(nodes), LOCK_PREFIX, REDIS_TIMEOUT)?;
                self.add_lock(StrategyKind::RedisSetNx, backend);
                Server::Cluster(Box::new(tls::redis_cluster(urls)?))
            }
        };
        self.redis = Some(Redis::new(server, REDIS_TIMEOUT));
        Ok(())
    }

    fn add_redlock(&mut self, urls: &[String]) -> Result<(), Box<dyn Error>> {
        let nodes = addresses(&self.parse_and_monitor("--redlock-urls", urls)?);
        if !nodes.is_empty() {
            self.add_lock(StrategyKind::Redlock, RedLock::new(&nodes, LOCK_PREFIX)?);
            self.rslock = Some(Rslock::new(nodes));
        }
        Ok(())
    }

    fn parse_and_monitor(&mut self, flag: &str, urls: &[String]) -> Result<Vec<Master>, String> {
        let nodes = tls::redis_servers(urls).map_err(|error| format!("{flag}: {error}"))?;
        for node in &nodes {
            self.all_redis.add(flag, node.clone());
        }
        Ok(nodes)
    }

    fn journal_locks(&self, path: &Path) -> Result<(), String> {
        let journal =
            LockJournal::open(path).map_err(|error| format!("{}: {error}", path.display()))?;
        let journal = JOURNAL.get_or_init(|| journal);
        for client in self.locks.values() {
            client.observe(|event| journal.add(event));
        }
        Ok(())
    }
}

fn addresses(nodes: &[Master]) -> Vec<ConnectionInfo> {
    nodes.iter().map(|node| node.info.clone()).collect()
}
