//! Describes the servers and service processes of a testbed, and the links between them.

use std::io;
use std::path::Path;
use std::time::Duration;

use flashlock_lab::Variable;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::server::{Consensus, ReplicaSet, ServerKind};
use flashlock_service::strategy::Flaw;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};

use crate::services::Limits;

/// The time after which the sentinels of [`Layout::Replicated`] consider a Redis to have failed.
pub const SENTINEL_DETECTION: Duration = Duration::from_secs(5);

/// What a [`Testbed`](super::testbed::Testbed) starts.
#[derive(Debug, Clone, Default)]
pub struct Topology {
    /// The servers to start. The database comes first, unless it is external.
    pub servers: Vec<Server>,
    /// The addresses of servers that the lab does not start, such as a SQLite file.
    pub external: Vec<Variable>,
    /// The service processes. The first must serve the API and survive the trial.
    pub services: Vec<Service>,
    /// Whether the services reach the servers through proxies that can add latency.
    pub has_latency: bool,
    /// Whether the database applies the `hold_ms` of a trial to its stock writes.
    pub has_hold: bool,
    /// Whether the database is prepared to count its statements.
    pub counts_statements: bool,
    /// Whether lock events and stock writes are recorded, which slows the services down.
    pub records_writes: bool,
    /// Whether the services outlive a trial. That is for services that are in use or slow to start,
    /// and requires that nothing else changes the trial's activity.
    pub keeps_running: bool,
    /// Whether the servers are meant to be used as they are, even if they can lose confirmed orders.
    pub accepts_data_loss: bool,
    /// The rate limits of the activities.
    pub limits: Limits,
    /// The flawed handler of all services. It replaces the gate with a counter of its own.
    pub flaw: Option<Flaw>,
    /// The extra statements of each ordinary transaction, if the services offer any.
    pub ordinary_statements: Option<u8>,
}

/// A standalone server or a cluster.
#[derive(Debug, Clone)]
pub struct Server {
    pub layout: Layout,
    pub env: Vec<Variable>,
}

/// The nodes of a [`Server`].
#[derive(Debug, Clone, Copy)]
pub enum Layout {
    Nodes(&'static ServerKind),
    /// One Redis, and a replica whose address the services do not know.
    RedisWithReplica,
    /// A cluster whose leader can be cut off. A proxied service reaches only the leader, and the
    /// other services reach only its followers.
    Partitioned(&'static Consensus),
    /// A server as it is deployed. Any latency of the topology also lies between its nodes, and a
    /// database waits for its standby.
    Replicated(&'static ReplicaSet),
}

/// One service process.
#[derive(Debug, Clone)]
pub struct Service {
    pub role: Role,
    /// Whether it reaches each server through a proxy that can hold and drop messages. At most one
    /// service may.
    pub is_proxied: bool,
    /// Whether it runs the background jobs, which book queued orders and correct the stock.
    pub has_jobs: bool,
    pub env: Vec<Variable>,
}

/// What a service process does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Api,
    /// `flashlock worker`, which is stopped until a workload or a fault restarts it.
    StoppedWorker,
}

impl Topology {
    /// Gives every server the replicas that it has in production.
    pub fn replicate(&mut self) {
        self.servers.iter_mut().for_each(Server::replicate);
    }

    /// Returns whether [`Self::replicate`] has given the database a standby.
    pub fn is_replicated(&self) -> bool {
        let database = self.servers.first();
        database.is_some_and(|it| matches!(it.layout, Layout::Replicated(_)))
    }
}

impl Server {
    pub fn new(kind: &'static ServerKind) -> Self {
        Self {
            layout: Layout::Nodes(kind),
            env: Vec::new(),
        }
    }

    /// Gives the server the replicas that it has in production, if it has any.
    pub fn replicate(&mut self) {
        let Some(set) = self.layout.kind().replica_set() else {
            return;
        };
        self.layout = Layout::Replicated(set);
        if set.kind.has_sentinels() {
            let detection_ms = SENTINEL_DETECTION.as_millis();
            self.env.push(("DOWN_AFTER_MS", detection_ms.to_string()));
        }
        if set.kind.name == MARIADB.name {
            // MySQL keeps and syncs its binary log by default.
            self.add_options("--log-bin=binlog --sync-binlog=1");
        }
    }

    /// Adds command-line arguments or settings. See [`ServerKind`].
    pub fn add_options(&mut self, options: &str) {
        match self.env.iter_mut().find(|(name, _)| *name == "OPTIONS") {
            Some((_, earlier)) => *earlier = format!("{earlier} {options}"),
            None => self.env.push(("OPTIONS", options.to_string())),
        }
    }
}

impl Layout {
    pub fn kind(self) -> &'static ServerKind {
        match self {
            Self::Nodes(kind) => kind,
            Self::RedisWithReplica => &REDIS,
            Self::Partitioned(cluster) => cluster.kind,
            Self::Replicated(set) => set.kind,
        }
    }
}

impl Default for Service {
    /// Returns a process as it runs in production.
    fn default() -> Self {
        Self {
            role: Role::Api,
            is_proxied: false,
            has_jobs: true,
            env: Vec::new(),
        }
    }
}

/// Returns the URL of the SQLite database in `directory`, which must exist.
pub fn sqlite_url(directory: &Path) -> io::Result<String> {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'/')
        .remove(b'.')
        .remove(b'-')
        .remove(b'_');

    // A URL parser would resolve `..` without regard to symbolic links.
    let file = directory.canonicalize()?.join("sale.db");
    let path = percent_encode(file.as_os_str().as_encoded_bytes(), ESCAPED);
    Ok(format!("sqlite:{path}"))
}

#[cfg(test)]
mod tests {
    use flashlock_service::store::{Connector, Store};
    use flashlock_service::tls::check_database_url;

    use super::*;

    #[tokio::test]
    async fn sqlite_opens_its_file_in_a_directory_of_any_name() {
        let parent = tempfile::tempdir().unwrap();
        for name in [
            "feature%2Fsale",
            "why?mode=memory",
            "#1 at 100%",
            ":memory:",
            "秒杀\\",
        ] {
            let directory = parent.path().join(name);
            std::fs::create_dir(&directory).unwrap();

            let url = sqlite_url(&directory).unwrap();
            check_database_url(&url).unwrap();
            Store::open(Connector::new(&url).expect(name), 1)
                .await
                .expect(name);
            assert!(directory.join("sale.db").metadata().expect(name).len() > 0);
        }
    }
}
