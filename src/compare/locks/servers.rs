//! The servers on which the libraries keep their locks. The locks of one backend share them.

use std::io;

use flashlock_analysis::plan::Plan;
use flashlock_lab::adapter::protocol::Backend;
use flashlock_lab::server::DatabaseKind;
use flashlock_lab::server::redis::{REDIS, SKEWED_CLUSTER};
use flashlock_lab::{LabError, Node};
use flashlock_trial::testbed::Servers;
use flashlock_trial::topology::{Server, Topology};

use crate::deployment::Site;

/// ZooKeeper's default. It allows sessions of 40 s, whereas the lab's usual tick ends them at 10 s.
const ZOOKEEPER_TICK: &str = "tickTime=2000";
/// Sentinel's defaults for `down-after-milliseconds` and `failover-timeout`.
const SENTINEL_TIMEOUTS: [(&str, &str); 2] = [
    ("DOWN_AFTER_MS", "30000"),
    ("FAILOVER_TIMEOUT_MS", "180000"),
];

#[derive(Default)]
pub(super) struct LockServers(Vec<(Backend, Result<Reachable, String>)>);

/// The nodes of a backend, and the addresses at which adapters reach them with the run's delay.
#[derive(Clone)]
pub(super) struct Reachable {
    pub backend: Backend,
    pub nodes: Vec<Node>,
    pub addresses: Vec<String>,
}

impl LockServers {
    /// Starts the servers of `backend` on first use.
    pub(super) async fn get(
        &mut self,
        site: Site<'_>,
        backend: Backend,
    ) -> Result<Reachable, LabError> {
        if let Some((_, known)) = self.0.iter().find(|(it, _)| *it == backend) {
            return known.clone().map_err(LabError::other);
        }
        let started = start(site, backend).await;
        let started = started.map_err(|error| error.to_string());
        self.0.push((backend, started.clone()));
        started.map_err(LabError::other)
    }
}

/// Starts new servers of `backend`. If that is the kind of the sale's database, the locks are kept there, as an
/// application would keep them.
pub(super) async fn start(site: Site<'_>, backend: Backend) -> Result<Reachable, LabError> {
    let plan = site.plan;
    let lab = site.deployment.lab()?;
    let database = &site.deployment.testbed.servers.nodes[0];
    let rtt_ms = plan.conditions.rtt_ms.unwrap_or_default();
    let mut topology = Topology {
        // The nodes of a Redis Cluster would lead their clients past the delay.
        has_latency: rtt_ms > 0.0 && backend != Backend::RedisCluster,
        ..Topology::default()
    };
    let is_database = matches!(
        (backend, plan.database),
        (Backend::Postgres, DatabaseKind::Postgres)
            | (Backend::Mysql, DatabaseKind::Mysql | DatabaseKind::Mariadb)
    );
    if !is_database {
        topology.servers.push(server(plan, backend));
    }
    let servers = Servers::start(lab, &topology).await?;
    servers.distance.set_round_trip(rtt_ms);

    let nodes = servers.nodes.first().map_or(&database[..1], Vec::as_slice);
    let address = |node| Ok(backend.address(node, servers.entry_of(lab, &topology, node)?));
    Ok(Reachable {
        backend,
        addresses: nodes.iter().map(address).collect::<io::Result<_>>()?,
        nodes: servers.nodes.concat(),
    })
}

/// The backend fixes the nodes of Redis, because an adapter must know them. ZooKeeper and etcd follow
/// `--replicated`.
fn server(plan: &Plan, backend: Backend) -> Server {
    let kind = backend.kind();
    let mut server = Server::new(match backend {
        // The nodes of a replicated Redis name each other by addresses that have the delay.
        Backend::RedisSentinel => &REDIS,
        Backend::RedisCluster => &SKEWED_CLUSTER,
        _ => kind,
    });
    if backend == Backend::RedisSentinel {
        server.replicate();
        server.env = SENTINEL_TIMEOUTS
            .map(|(name, ms)| (name, ms.to_string()))
            .into();
    } else if backend.has_sessions() && plan.conditions.replicated {
        server.replicate();
    }
    if backend == Backend::Zookeeper {
        server.add_options(ZOOKEEPER_TICK);
    }
    if let Some(level) = &plan.lock_durability {
        server.add_options(kind.keeps(level));
    }
    server
}
