//! A testbed whose processes have the roles of a fault scenario: a victim behind proxies, a rival,
//! the database and the lock servers.

mod database;
mod lock_servers;
mod queue;
mod standby;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use flashlock_lab::partition::Partition;
use flashlock_lab::proxy::Proxy;
use flashlock_lab::server::DatabaseKind;
use flashlock_lab::server::zookeeper::{ENSEMBLE, ZOOKEEPER};
use flashlock_lab::{Lab, LabError, Node};
use flashlock_service::strategy::Flaw;
use futures::future::{LocalBoxFuture, try_join_all};
use sqlx::AnyPool;
use tokio::time::Instant;
use uuid::Uuid;
use zookeeper_client::Client;

use super::Fault;
use crate::definition::{Trial, kinds_of};
use crate::journal::{EventKind, Journal};
use crate::lifecycle::{HARNESS, Observation};
use crate::testbed::Testbed;
use crate::topology::{Layout, Server, Service, Topology};

/// A scenario measures no throughput, and these options save CPU time while a JVM starts.
const FAST_START: &str = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC";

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
    /// The victim runs with this seeded bug.
    Planted(Flaw),
}

/// A set of the victim's connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    /// The connections to the database.
    Database,
    /// The connections to this number of lock servers.
    Locks(usize),
}

/// Whether a scenario injects its fault.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Injection {
    Enabled,
    /// Skips the fault, to show that a fault without effect is never reported as confirmed.
    DryRun,
}

/// A testbed for one strategy, with servers that no other testbed uses.
#[derive(Debug)]
pub struct FaultTestbed {
    /// The database server, or the first primary if it has a standby.
    pub database: Node,
    /// The servers of the strategy's lock or gate. Empty if it needs only the database.
    pub lock_servers: Vec<Node>,
    /// The service process that faults target. All its connections go through proxies.
    pub victim: Arc<Node>,
    /// The proxy between the victim and the database.
    pub tap: Proxy,
    /// The proxies between the victim and each lock server that it reaches.
    pub lock_taps: Vec<Proxy>,
    /// The service process that serves the other buyers.
    pub rival: Arc<Node>,
    /// All processes, whatever their roles.
    pub all: Testbed,
    /// A session for inspecting locks. It is opened in advance, because creating a session is a
    /// write that can take seconds.
    pub zookeeper: Option<Client>,
    pub current: ScenarioState,
    product: DatabaseKind,
    sql: AnyPool,
}

/// The state of the scenario that is running.
#[derive(Debug)]
pub struct ScenarioState {
    pub activity: Uuid,
    /// The activity's name in its keys and locks.
    pub key_name: String,
    pub way: Way,
    pub lease: Duration,
    /// When the victim reached the injection point.
    pub held_since: Instant,
}

/// Returns the topology with a rival and a victim that sells the configuration of `subject`.
pub fn topology(
    lab: &Lab,
    database: DatabaseKind,
    subject: &Trial,
    setup: Setup,
) -> io::Result<Topology> {
    let unsupported = || io::Error::other("fault scenarios need a database server");
    let mut servers = vec![Server::new(database.server().ok_or_else(unsupported)?)];
    if database == DatabaseKind::Mariadb {
        // Replication and delayed commits need the binary log, which MySQL keeps by default.
        servers[0].add_options("--log-bin=binlog");
    }
    servers.extend(kinds_of(subject.server()).iter().map(|it| Server::new(it)));

    // Background jobs would correct the stock and hide the fault's effect, so they run only for
    // gates, which depend on them. They never run in the victim, so that every request that the
    // proxies see belongs to its purchase.
    let mut rival = Service {
        has_jobs: subject.has_gate(),
        ..Service::default()
    };
    let mut victim = Service {
        is_proxied: true,
        has_jobs: false,
        ..Service::default()
    };

    match setup {
        Setup::Plain => {}
        Setup::OwnClock => {
            let clock = lab.own_clock()?;
            for server in &mut servers {
                server.env.push(clock.clone());
            }
            victim.env.push(clock);
        }
        Setup::Ensemble => {
            servers.truncate(1);
            servers.push(Server::new(&ENSEMBLE));
        }
        Setup::Replica => {
            let no_redis = || io::Error::other("a replica needs a strategy that uses Redis");
            servers.get_mut(1).ok_or_else(no_redis)?.layout = Layout::RedisWithReplica;
        }
        Setup::Planted(bug) => {
            victim.env.push(("FLASHLOCK_FLAW", bug.to_string()));
            rival.has_jobs = false;
        }
    }

    for server in &mut servers {
        if server.layout.kind().option == ZOOKEEPER.option {
            server
                .env
                .push(("JAVA_TOOL_OPTIONS", FAST_START.to_string()));
        }
    }

    Ok(Topology {
        servers,
        services: vec![rival, victim],
        has_latency: subject.conditions.rtt_ms > 0.0,
        has_hold: subject.conditions.hold_ms > 0.0,
        records_writes: true,
        ..Topology::default()
    })
}

impl FaultTestbed {
    /// Starts a topology that has a database of `product` and a proxied service.
    pub fn start(
        lab: &Lab,
        product: DatabaseKind,
        topology: Topology,
    ) -> LocalBoxFuture<'_, Result<Self, LabError>> {
        Box::pin(async move {
            let victim = topology.services.iter().position(|it| it.is_proxied);
            let victim = victim.ok_or(LabError::other("the topology has no victim"))?;
            let all = Testbed::start(lab, topology).await?;

            let database = all.servers.nodes[0][0].clone();
            let lock_servers = all.servers.nodes.get(1).cloned().unwrap_or_default();
            let zookeeper = match lock_servers.first() {
                Some(node) if node.kind.option == ZOOKEEPER.option => {
                    let (_, url) = flashlock_lab::option(&lock_servers);
                    Some(Client::connect(&url).await.map_err(LabError::other)?)
                }
                _ => None,
            };

            sqlx::any::install_default_drivers();
            Ok(Self {
                sql: AnyPool::connect_lazy(&database.own_url()).map_err(LabError::other)?,
                database,
                lock_servers,
                victim: Arc::clone(&all.processes[victim]),
                rival: Arc::clone(&all.processes[0]),
                tap: all.proxies[0][0].clone(),
                lock_taps: all.proxies.get(1).cloned().unwrap_or_default(),
                all,
                zookeeper,
                product,
                current: ScenarioState {
                    activity: Uuid::nil(),
                    key_name: String::new(),
                    way: Way::Database,
                    lease: Duration::ZERO,
                    held_since: Instant::now(),
                },
            })
        })
    }

    /// Directs the scenario's operations at an activity that has been created.
    pub async fn focus_on(&mut self, activity: Uuid) -> Result<(), LabError> {
        let suffix = self.all.key_suffix(activity).await?;
        self.current.activity = activity;
        self.current.key_name = format!("{activity}{suffix}");
        Ok(())
    }

    /// Returns whether a replicated server has lost a node. A restart would not restore its roles.
    pub(super) fn has_failed_over(&self) -> bool {
        let is_lost = |node: &Node| !node.is_running() || node.process.is_paused();
        self.all.topology.is_replicated() && self.lock_servers.iter().any(is_lost)
    }

    /// Prepares for the next scenario: restarts any server that is down, and both services.
    pub async fn revive(&self) -> Result<(), LabError> {
        self.proxies().for_each(Proxy::open);
        // Restart the replica first, because it may have bound its master's address.
        if let Some(replica) = &self.all.servers.replica {
            replica.restart().await?;
        }
        self.revive_servers().await?;
        for node in [&self.rival, &self.victim] {
            node.process.resume();
        }
        try_join_all([self.rival.restart(), self.victim.restart()]).await?;
        Ok(())
    }

    /// Resumes paused servers and restarts those that have exited.
    pub(crate) async fn revive_servers(&self) -> Result<(), LabError> {
        for node in [&self.database].into_iter().chain(&self.lock_servers) {
            node.process.resume();
            if !node.is_running() {
                node.restart().await?;
            }
        }
        Ok(())
    }

    /// Injects `fault`, and returns what its witness saw before.
    pub async fn inject(
        &self,
        fault: &Fault,
        injection: Injection,
        journal: &Journal,
    ) -> Result<String, LabError> {
        let before = (fault.witness)(self).await?;
        journal.add(HARNESS, EventKind::Struck);
        if injection == Injection::Enabled {
            (fault.strike)(self).await?;
        }
        Ok(before)
    }

    /// Observes `fault` again, and then ends it. `before` is the result of [`Self::inject`].
    pub async fn heal(
        &self,
        fault: &Fault,
        before: &str,
        journal: &Journal,
    ) -> Result<Observation, LabError> {
        let after = (fault.witness)(self).await?;
        (fault.heal)(self).await?;
        journal.add(HARNESS, EventKind::Healed);
        Ok(Observation::new(before, &after))
    }

    /// Closes the held connections, which discards the held messages.
    pub fn cut(&self) {
        self.holding_proxies().for_each(Proxy::cut);
    }

    /// Returns whether all held connections have been closed.
    pub fn is_cut(&self) -> bool {
        self.holding_proxies().all(Proxy::is_cut)
    }

    /// Returns the number of whole leases for which the victim has been held.
    pub(crate) fn leases_kept(&self) -> u128 {
        self.current.held_since.elapsed().as_millis() / self.current.lease.as_millis().max(1)
    }

    pub(super) fn partition(&self) -> Result<&Partition, LabError> {
        let partition = self.all.servers.partition.as_ref();
        partition.ok_or(LabError::other("the topology cannot be partitioned"))
    }

    pub fn proxies(&self) -> impl Iterator<Item = &Proxy> {
        [&self.tap].into_iter().chain(&self.lock_taps)
    }

    /// Returns the proxies that hold the victim in the current scenario.
    pub(super) fn holding_proxies(&self) -> impl Iterator<Item = &Proxy> {
        let (from, count) = match self.current.way {
            Way::Database => (0, 1),
            Way::Locks(count) => (1, count),
        };
        self.proxies().skip(from).take(count)
    }
}
