//! Builds clients for the servers that the options name.

use std::collections::HashMap;
use std::error::Error;
use std::sync::Arc;

use flashlock_lock::LockClient;
use flashlock_lock::backend::Backend;
use flashlock_lock::etcd::Etcd;
use flashlock_lock::redis::{Master, RedisCluster};
use flashlock_lock::redlock::RedLock;
use flashlock_lock::zookeeper::ZooKeeper;
use redis::ConnectionInfo;

use super::Config;
use crate::diagnosis::{
    self, DatabaseProbe, EtcdProbe, Monitor, RedisProbe, RedisUse, ZooKeeperProbe,
};
use crate::domain::strategy::StrategyKind;
use crate::gate::{Redis, ReplicaSets, Server};
use crate::redis_health::{AllRedis, REDIS_TIMEOUT};
use crate::sink::{Amqp, Kafka, RedisStream, STREAM, Webhook};
use crate::store::{Connector, Dialect};
use crate::strategy::locked::journal::LockJournal;
use crate::strategy::rslock::Rslock;
use crate::strategy::{Flaw, Instruments, Servers};
use crate::tls;

const LOCK_PREFIX: &str = "flashlock:lock:";
const ZOOKEEPER_ROOT: &str = "/flashlock";

impl Servers {
    /// Creates the clients. They connect on first use, so an unavailable server affects only the
    /// strategies that need it.
    pub async fn new(config: &Config, instruments: Instruments) -> Result<Self, Box<dyn Error>> {
        let mut servers = Self {
            sink: None,
            stream_master: None,
            accepts_data_loss: config.accept_data_loss,
            monitor: Monitor::default(),
            instruments,
            database: Connector::new(&config.database_url)?
                .with_url_file(config.database_url_file.0.clone())
                .accepting_data_loss(config.accept_data_loss),
            redis: None,
            replica_sets: None,
            locks: HashMap::new(),
            rslock: None,
            is_sqlite: Dialect::of_url(&config.database_url) == Dialect::Sqlite,
            allow_control: config.allow_control,
            all_redis: AllRedis::default(),
        };

        servers.add_redis(config).await?;
        servers.add_redlock(&config.redlock_urls)?;
        servers.add_database(&config.database_url, config.database_connections_max)?;
        if let Some(hosts) = &config.zookeeper_url {
            servers.add_zookeeper(hosts, config.zookeeper_auth.as_deref());
        }
        if !config.etcd_urls.is_empty() {
            servers.add_etcd(tls::EtcdCluster::parse(&config.etcd_urls)?);
        }
        if let (Some(url), Some(secret)) = (&config.webhook_url, &config.webhook_secret) {
            servers.sink = Some(Arc::new(Webhook::new(url, secret.trim())?));
        }
        if let Some(url) = &config.amqp_url {
            servers.add_amqp(tls::AmqpBroker::parse(url)?, &config.amqp_exchange);
        }
        if let Some(brokers) = &config.kafka_brokers {
            servers.add_kafka(tls::KafkaCluster::parse(brokers)?, &config.kafka_topic);
        }

        servers.journal_locks();
        Ok(servers)
    }

    fn add_lock(&mut self, strategy: StrategyKind, backend: impl Backend) {
        self.locks.insert(strategy, LockClient::new(backend));
    }

    fn add_database(&mut self, url: &str, pool_size: u32) -> Result<(), sqlx::Error> {
        let connector = self.database.clone();
        self.add_lock(StrategyKind::DbUniqueInsert, connector.lock_backend()?);
        let probe = DatabaseProbe::new(url, connector.clone(), pool_size, self.accepts_data_loss);
        self.monitor
            .add("--database-url", &connector.address(), Arc::new(probe));
        Ok(())
    }

    fn add_zookeeper(&mut self, hosts: &str, digest: Option<&str>) {
        let backend = match digest.and_then(|digest| digest.split_once(':')) {
            Some((user, password)) => ZooKeeper::with_digest(hosts, ZOOKEEPER_ROOT, user, password),
            None => ZooKeeper::new(hosts, ZOOKEEPER_ROOT),
        };
        self.add_lock(StrategyKind::Zookeeper, backend);

        let probe = ZooKeeperProbe {
            servers: hosts.to_string(),
            digest: digest.map(String::from),
            root: ZOOKEEPER_ROOT,
        };
        self.monitor.add("--zookeeper-url", hosts, Arc::new(probe));
    }

    fn add_etcd(&mut self, cluster: tls::EtcdCluster) {
        let backend = Etcd::new(&cluster.endpoints, LOCK_PREFIX, cluster.options.clone());
        self.add_lock(StrategyKind::Etcd, backend);

        let address = cluster.endpoints.join(",");
        let probe = EtcdProbe {
            cluster,
            prefix: LOCK_PREFIX,
        };
        self.monitor.add("--etcd-urls", &address, Arc::new(probe));
    }

    fn add_amqp(&mut self, broker: tls::AmqpBroker, exchange: &str) {
        let address = broker.address();
        let sink = Arc::new(Amqp::new(broker, exchange));
        self.monitor.add("--amqp-url", &address, sink.clone());
        self.sink = Some(sink);
    }

    fn add_kafka(&mut self, cluster: tls::KafkaCluster, topic: &str) {
        let address = cluster.brokers.join(",");
        let sink = Arc::new(Kafka::new(cluster, topic));
        self.monitor.add("--kafka-brokers", &address, sink.clone());
        self.sink = Some(sink);
    }

    async fn add_redis(&mut self, config: &Config) -> Result<(), Box<dyn Error>> {
        let urls = &config.redis_url;
        let stream_max = config.event_stream.then_some(config.event_stream_max);
        let fixed_replicas = (config.queue.queue_replicas).or(self.accepts_data_loss.then_some(0));
        let nodes = tls::redis_servers(urls).map_err(|error| format!("--redis-url: {error}"))?;
        let usage = match nodes.as_slice() {
            [] => return Ok(()),
            [only] if !diagnosis::is_cluster_node(only).await => RedisUse::Standalone,
            _ => RedisUse::ClusterNode,
        };
        for node in &nodes {
            let probe = RedisProbe {
                server: node.clone(),
                usage,
                stream_max,
                fixed_replicas,
                accepts_data_loss: self.accepts_data_loss,
            };
            self.all_redis.add("--redis-url", probe);
        }

        // The lock's guard covers a failover, so a sale need not stop for a replica that hangs.
        let server = match nodes.as_slice() {
            [master] if usage == RedisUse::Standalone => {
                let backend =
                    flashlock_lock::redis::Redis::of(master.clone(), LOCK_PREFIX, REDIS_TIMEOUT);
                self.add_lock(StrategyKind::RedisSetNx, backend.without_replica_wait());
                Server::One(Box::new(master.clone()))
            }
            nodes => {
                let backend = RedisCluster::new(&addresses(nodes), LOCK_PREFIX, REDIS_TIMEOUT)?;
                self.add_lock(StrategyKind::RedisSetNx, backend.without_replica_wait());
                Server::Cluster(Box::new(tls::redis_cluster(urls)?))
            }
        };
        let redis = Redis::new(server, REDIS_TIMEOUT);

        let sets = ReplicaSets::new(&redis, fixed_replicas);
        if let Some(entries_max) = stream_max {
            // A key without braces is its own hash tag.
            let master = sets.of(STREAM);
            let stream = RedisStream::start(&redis, Arc::clone(&master), entries_max);
            self.sink = Some(Arc::new(stream));
            self.stream_master = Some(master);
        }
        self.replica_sets = Some(Arc::new(sets));
        self.redis = Some(redis);
        Ok(())
    }

    fn add_redlock(&mut self, urls: &[String]) -> Result<(), Box<dyn Error>> {
        let nodes = tls::redis_servers(urls).map_err(|error| format!("--redlock-urls: {error}"))?;
        for node in &nodes {
            let probe = RedisProbe {
                server: node.clone(),
                usage: RedisUse::RedlockNode,
                stream_max: None,
                fixed_replicas: Some(0),
                accepts_data_loss: self.accepts_data_loss,
            };
            self.all_redis.add("--redlock-urls", probe);
        }

        let nodes = addresses(&nodes);
        if !nodes.is_empty() {
            self.add_lock(StrategyKind::Redlock, RedLock::new(&nodes, LOCK_PREFIX)?);
            self.rslock = Some(Rslock::new(nodes));
        }
        Ok(())
    }

    fn journal_locks(&self) {
        for client in self.locks.values() {
            if let Some(journal) = self.instruments.journal.clone() {
                client.observe(move |event| journal.add(event));
            }
        }
    }
}

impl Config {
    /// Returns the test hooks that the options enable, except for the lock adapter. Opens the lock
    /// journal.
    pub fn instruments(&self) -> Result<Instruments, String> {
        let substitute = self.flaw.and_then(Flaw::handler);
        let lock_bug = self.flaw.filter(|_| substitute.is_none());
        let journal = self.lock_journal.as_ref().map(|path| {
            LockJournal::open(path)
                .map(|journal| journal.with_bug(lock_bug))
                .map_err(|error| format!("{}: {error}", path.display()))
        });
        Ok(Instruments {
            lock_bug,
            journal: journal.transpose()?,
            lock: None,
            substitute,
        })
    }
}

fn addresses(nodes: &[Master]) -> Vec<ConnectionInfo> {
    nodes.iter().map(|node| node.info.clone()).collect()
}
