//! The processes of a fault scenario: two service processes, their servers, and the proxies between
//! the victim and those servers.

mod events;
mod operations;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use futures::join;
use sqlx::AnyPool;
use tokio::time::Instant;
use zookeeper_client::Client;

use crate::domain::strategy::Server;
use crate::harness::bench::plan::{Trial, Variant, kinds_of};
use crate::harness::lab::proxy::Proxy;
use crate::harness::lab::{self, Lab, LabError, Node, Variable};
use crate::harness::server::{
    flashlock::FLASHLOCK, postgres::POSTGRES, redis::REDIS, zookeeper::ENSEMBLE,
};

/// The configuration of a testbed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Setup {
    /// The default servers.
    Plain,
    /// The servers and the victim have adjustable wall clocks.
    OwnClock,
    /// ZooKeeper runs on three nodes.
    Ensemble,
    /// Redis has a replica.
    Replica,
    /// The victim runs with the named seeded bug.
    Planted(&'static str),
}

/// A set of the victim's connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    /// The connections to the database.
    Database,
    /// The connections to this number of lock servers.
    Locks(usize),
}

/// A testbed for one strategy, with servers that no other testbed uses.
#[derive(Debug)]
pub struct FaultTestbed {
    /// The PostgreSQL server.
    pub database: Node,
    sql: AnyPool,
    server: Option<Server>,
    /// The servers of the strategy's lock or gate. Empty if it needs only the database.
    pub lock_servers: Vec<Node>,
    /// A replica of the first lock server.
    replica: Option<Node>,
    /// A session for inspecting locks. It is opened in advance, because creating a session is a
    /// write that can take seconds.
    pub(super) zookeeper: Option<Client>,
    /// The service process that faults target. All its connections go through proxies.
    pub victim: Arc<Node>,
    /// The service process that connects to the servers directly.
    pub(super) rival: Arc<Node>,
    /// The file to which both service processes append their lock events.
    pub(super) lock_journal: PathBuf,
    /// The proxy between the victim and the database.
    pub tap: Proxy,
    /// The proxies between the victim and each lock server.
    pub lock_taps: Vec<Proxy>,
    pub(super) current: ScenarioState,
}

/// The state of the scenario that is running.
#[derive(Debug)]
pub(super) struct ScenarioState {
    pub(super) activity: String,
    pub(super) way: Way,
    pub(super) lease: Duration,
    /// When the victim reached the injection point.
    pub(super) held_since: Instant,
}

impl FaultTestbed {
    /// Starts the servers that `strategy` needs, the proxies and both service processes.
    pub async fn open(lab: &Lab, strategy: &str, setup: Setup) -> Result<Self, LabError> {
        Self::open_with(lab, strategy, None, setup).await
    }

    /// Like [`Self::open`], and also starts what `variant` needs.
    pub(super) async fn open_with(
        lab: &Lab,
        strategy: &str,
        variant: Option<Variant>,
        setup: Setup,
    ) -> Result<Self, LabError> {
        let subject = Trial {
            strategy: strategy.to_string(),
            variant,
            ..Trial::default()
        };
        let server = match setup {
            Setup::Ensemble => Some(Server::Zookeeper),
            _ => subject.server(),
        };
        let clock_env = match setup {
            Setup::OwnClock => vec![lab.own_clock()?],
            _ => Vec::new(),
        };

        let (database, lock_servers) = join!(
            lab.start(&POSTGRES, &clock_env),
            start_lock_servers(lab, server, setup, &clock_env)
        );
        let database = database?.remove(0);
        let lock_servers = lock_servers?;
        let replica = if setup == Setup::Replica {
            let options = format!("--replicaof {} {}", lock_servers[0].ip, REDIS.port);
            lab.start(&REDIS, &[("OPTIONS", options)]).await?.pop()
        } else {
            None
        };
        let zookeeper = if server == Some(Server::Zookeeper) {
            let (_, url) = lab::option(&lock_servers);
            Some(Client::connect(&url).await.map_err(lab_error)?)
        } else {
            None
        };

        let mut rival_env = vec![lab::option(std::slice::from_ref(&database))];
        if !lock_servers.is_empty() {
            rival_env.push(lab::option(&lock_servers));
        }
        let mut victim_env = rival_env.clone();
        let tap = start_proxy(lab, &database, &mut victim_env).await?;
        let mut lock_taps = Vec::new();
        for node in &lock_servers {
            lock_taps.push(start_proxy(lab, node, &mut victim_env).await?);
        }

        // Background jobs would correct the stock and hide the fault's effect, so they run only for
        // gates, which depend on them. They never run in the victim, so that every request that the
        // proxies see belongs to its purchase.
        let without_jobs = ("FLASHLOCK_WITHOUT_JOBS", "true".to_string());
        if !subject.has_gate() {
            rival_env.push(without_jobs.clone());
        }
        victim_env.push(without_jobs);
        victim_env.extend(clock_env);
        if let Setup::Planted(bug) = setup {
            victim_env.push(("FLASHLOCK_PLANT", bug.to_string()));
        }

        let lock_journal = database.dir.with_extension("locks");
        let rival = start_service(lab, rival_env, &lock_journal).await?;
        let victim = start_service(lab, victim_env, &lock_journal).await?;

        // The trigger needs the tables, which the services create at startup.
        sqlx::any::install_default_drivers();
        let sql = AnyPool::connect(&database.url()).await.map_err(lab_error)?;
        sqlx::raw_sql(include_str!("testbed/record_writes.sql"))
            .execute(&sql)
            .await
            .map_err(lab_error)?;

        Ok(Self {
            database,
            sql,
            server,
            lock_servers,
            replica,
            zookeeper,
            victim,
            rival,
            lock_journal,
            tap,
            lock_taps,
            current: ScenarioState {
                activity: String::new(),
                way: Way::Database,
                lease: Duration::ZERO,
                held_since: Instant::now(),
            },
        })
    }

    /// Stops both service processes and drops the servers.
    pub async fn close(self) {
        join!(self.victim.process.stop(), self.rival.process.stop());
    }

    /// Prepares for the next scenario: restarts any server that is down, and both services.
    pub(super) async fn revive(&self) -> Result<(), LabError> {
        // Restart the replica first, because it may have bound its master's address.
        if let Some(replica) = &self.replica {
            replica.restart().await?;
        }
        self.revive_servers().await?;
        for node in [&self.rival, &self.victim] {
            node.process.resume();
        }
        try_join_all([&self.rival, &self.victim].map(|node| node.restart())).await?;
        Ok(())
    }

    pub(super) fn taps(&self) -> impl Iterator<Item = &Proxy> {
        [&self.tap].into_iter().chain(&self.lock_taps)
    }

    /// Returns the proxies that hold the victim in the current scenario.
    pub(super) fn tapped(&self) -> impl Iterator<Item = &Proxy> {
        let (from, count) = match self.current.way {
            Way::Database => (0, 1),
            Way::Locks(count) => (1, count),
        };
        self.taps().skip(from).take(count)
    }
}

async fn start_lock_servers(
    lab: &Lab,
    server: Option<Server>,
    setup: Setup,
    env: &[Variable],
) -> Result<Vec<Node>, LabError> {
    if setup == Setup::Ensemble {
        return lab.start(&ENSEMBLE, env).await;
    }
    match kinds_of(server).first() {
        Some(kind) => lab.start(kind, env).await,
        None => Ok(Vec::new()),
    }
}

/// Starts a proxy in front of `node` and points the URLs in `env` at it.
async fn start_proxy(lab: &Lab, node: &Node, env: &mut [Variable]) -> Result<Proxy, LabError> {
    let address = lab.address()?;
    let tap = Proxy::start(address, node.ip, node.kind.port).await?;
    for (_, urls) in env {
        *urls = replace_ip(urls, &node.ip.to_string(), &address.to_string());
    }
    Ok(tap)
}

async fn start_service(
    lab: &Lab,
    mut env: Vec<Variable>,
    lock_journal: &Path,
) -> Result<Arc<Node>, LabError> {
    env.push(("FLASHLOCK_ALLOW_CONTROL", "true".to_string()));
    env.push(("FLASHLOCK_LOCK_JOURNAL", lock_journal.display().to_string()));
    Ok(Arc::new(lab.start(&FLASHLOCK, &env).await?.remove(0)))
}

/// Replaces `ip` with `by` in comma-separated URLs, except where `ip` is the prefix of a longer
/// address.
pub fn replace_ip(urls: &str, ip: &str, by: &str) -> String {
    let urls = urls.split(',').map(|url| match url.split_once(ip) {
        Some((before, after)) if !after.starts_with(|c: char| c.is_ascii_digit()) => {
            format!("{before}{by}{after}")
        }
        _ => url.to_string(),
    });
    urls.collect::<Vec<_>>().join(",")
}

fn lab_error(error: impl std::error::Error + Send + Sync + 'static) -> LabError {
    std::io::Error::other(error).into()
}
