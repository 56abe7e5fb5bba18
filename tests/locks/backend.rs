//! The backends under test.

use std::time::Duration;

use flashlock::lock::LockClient;
use flashlock::lock::database::Database;
use flashlock::lock::redis::{Redis, RedisCluster};
use flashlock::lock::redlock::RedLock;
use flashlock::lock::zookeeper::ZooKeeper;
use flashlock_lab::server::{self, ServerKind};
use futures::future::BoxFuture;

/// How to set up a backend, and which optional guarantees it provides.
#[derive(Debug)]
pub(crate) struct Backend {
    pub(crate) name: &'static str,
    /// `None` for SQLite.
    pub(crate) server: Option<&'static ServerKind>,
    /// Server arguments that disable syncing. The tests kill processes, not the machine.
    pub(crate) options: &'static str,
    /// Creates an independent client, equivalent to another process.
    pub(crate) client: fn(&[String]) -> LockClient,
    /// Deletes all locks on the server, as an operator might.
    pub(crate) remove_locks: fn(Vec<String>) -> BoxFuture<'static, ()>,
    /// The minimum time for which the server keeps the lock of a crashed holder.
    pub(crate) lease_min: Duration,
    pub(crate) has_tokens: bool,
    /// Whether processes are served in FIFO order.
    pub(crate) is_fifo: bool,
}

pub(crate) const REDIS: Backend = Backend {
    name: "redis",
    server: Some(&server::redis::REDIS),
    options: "",
    client: |urls| {
        let redis = Redis::new(urls[0].as_str(), "t:", Duration::from_secs(1));
        LockClient::new(redis.unwrap())
    },
    remove_locks: |urls| Box::pin(flush(urls)),
    lease_min: Duration::ZERO,
    has_tokens: true,
    is_fifo: true,
};

pub(crate) const CLUSTER: Backend = Backend {
    name: "redis-cluster",
    server: Some(&server::redis::CLUSTER),
    client: |urls| {
        let cluster = RedisCluster::new(urls, "t:", Duration::from_secs(1));
        LockClient::new(cluster.unwrap())
    },
    ..REDIS
};

pub(crate) const REDLOCK: Backend = Backend {
    name: "redlock",
    server: Some(&server::redis::REDLOCK),
    client: |urls| LockClient::new(RedLock::new(urls, "t:").unwrap()),
    has_tokens: false,
    is_fifo: false,
    ..REDIS
};

pub(crate) const ZOOKEEPER: Backend = Backend {
    name: "zookeeper",
    server: Some(&server::zookeeper::ZOOKEEPER),
    client: |urls| LockClient::new(ZooKeeper::new(&urls.join(","), "/locks")),
    remove_locks: |urls| Box::pin(delete_nodes(urls)),
    lease_min: Duration::from_secs(4),
    ..REDIS
};

/// A three-server ensemble with leader election.
pub(crate) const ENSEMBLE: Backend = Backend {
    name: "zookeeper-ensemble",
    server: Some(&ServerKind {
        nodes: 3,
        ..server::zookeeper::ZOOKEEPER
    }),
    ..ZOOKEEPER
};

#[cfg(feature = "lock-etcd")]
pub(crate) const ETCD: Backend = Backend {
    name: "etcd",
    server: Some(&server::etcd::ETCD),
    client: |urls| {
        let etcd = flashlock::lock::etcd::Etcd::new(urls, "locks/", Default::default());
        LockClient::new(etcd)
    },
    remove_locks: |urls| Box::pin(delete_keys(urls)),
    lease_min: Duration::from_secs(2),
    ..REDIS
};

#[cfg(feature = "lock-etcd")]
pub(crate) const ETCD_CLUSTER: Backend = Backend {
    name: "etcd-cluster",
    server: Some(&ServerKind {
        nodes: 3,
        ..server::etcd::ETCD
    }),
    ..ETCD
};

pub(crate) const POSTGRES: Backend = Backend {
    name: "postgres",
    server: Some(&server::postgres::POSTGRES),
    options: "-c fsync=off",
    client: |urls| LockClient::new(Database::new(pool(&urls[0]))),
    remove_locks: |urls| Box::pin(free_rows(urls)),
    lease_min: Duration::ZERO,
    has_tokens: true,
    is_fifo: false,
};

pub(crate) const MARIADB: Backend = Backend {
    name: "mariadb",
    server: Some(&server::mariadb::MARIADB),
    options: "--innodb-flush-log-at-trx-commit=2",
    ..POSTGRES
};

pub(crate) const SQLITE: Backend = Backend {
    name: "sqlite",
    server: None,
    ..POSTGRES
};

/// The backends that a worker process can look up by name.
pub(crate) const ALL: &[&Backend] = &[
    &REDIS,
    &CLUSTER,
    &REDLOCK,
    &ZOOKEEPER,
    &ENSEMBLE,
    #[cfg(feature = "lock-etcd")]
    &ETCD,
    #[cfg(feature = "lock-etcd")]
    &ETCD_CLUSTER,
    &POSTGRES,
    &MARIADB,
    &SQLITE,
];

impl Backend {
    /// Returns the maximum time that a lock requested with `ttl` can outlive its holder.
    pub(crate) fn lease_max(&self, ttl: Duration) -> Duration {
        self.lease_min.max(ttl) + Duration::from_secs(1)
    }

    pub(crate) fn is_database(&self) -> bool {
        self.client as usize == POSTGRES.client as usize
    }
}

pub(crate) fn pool(url: &str) -> sqlx::AnyPool {
    sqlx::any::install_default_drivers();
    sqlx::pool::PoolOptions::new()
        .max_connections(4)
        .acquire_timeout(Duration::from_secs(1))
        .connect_lazy(url)
        .unwrap()
}

async fn flush(urls: Vec<String>) {
    for url in urls {
        let client = redis::Client::open(url).unwrap();
        let mut connection = client.get_multiplexed_async_connection().await.unwrap();
        let flush = redis::cmd("FLUSHALL");
        flush.exec_async(&mut connection).await.unwrap();
    }
}

async fn delete_nodes(urls: Vec<String>) {
    let zk = zookeeper_client::Client::connect(&urls[0]).await.unwrap();
    for lock in zk.list_children("/locks").await.unwrap() {
        let directory = format!("/locks/{lock}");
        // The server may already have removed an empty directory.
        for node in zk.list_children(&directory).await.unwrap_or_default() {
            drop(zk.delete(&format!("{directory}/{node}"), None).await);
        }
    }
}

#[cfg(feature = "lock-etcd")]
async fn delete_keys(urls: Vec<String>) {
    let mut etcd = etcd_client::Client::connect(&urls, None).await.unwrap();
    let all = etcd_client::DeleteOptions::new().with_prefix();
    etcd.delete("locks/", Some(all)).await.unwrap();
}

async fn free_rows(urls: Vec<String>) {
    let free = "UPDATE lock_lease SET owner = '', expires_at = 0";
    sqlx::query(free).execute(&pool(&urls[0])).await.unwrap();
}
