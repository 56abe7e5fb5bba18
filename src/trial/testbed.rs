//! Starts a topology, creates the activities of trials, and reads their final state.

mod blocked;
mod hold;
mod recorder;
pub(super) mod replication;
mod servers;

use std::sync::Arc;

use flashlock_lab::proxy::Proxy;
use flashlock_lab::server::flashlock::FLASHLOCK;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, LabError, Node, Variable};
use futures::future::{BoxFuture, join_all, try_join_all};
use uuid::Uuid;

pub use self::blocked::blocked_transactions;
use self::recorder::Recorder;
pub use self::recorder::{collect_lock_events, lock_events};
pub use self::servers::{DATABASE_URL, Servers};
use crate::definition::Target;
use crate::journal::Evidence;
use crate::record::Record;
use crate::remote::Remote;
use crate::services::{Limits, Services};
use crate::topology::{Role, Service, Topology};
use crate::{final_state, ordinary, statements};

/// A running topology. Its processes end when the last clone is dropped.
#[derive(Debug, Clone)]
pub struct Testbed {
    pub topology: Topology,
    pub servers: Servers,
    /// Every service process, in the order of the topology.
    pub processes: Vec<Arc<Node>>,
    /// The client of the processes that serve the API.
    pub services: Services,
    /// For each server, the proxies between the proxied service and the nodes that it reaches.
    pub proxies: Vec<Vec<Proxy>>,
    /// The variables with which the services that are not proxied reach the servers.
    pub addresses: Vec<Variable>,
    recorder: Option<Recorder>,
}

impl Testbed {
    /// Starts the servers, and then the services.
    pub fn start(lab: &Lab, topology: Topology) -> BoxFuture<'_, Result<Self, LabError>> {
        Box::pin(async move {
            let servers = Servers::start(lab, &topology).await?;
            if topology.counts_statements {
                try_join_all(servers.nodes.iter().flatten().map(statements::install)).await?;
            }
            if topology.is_replicated() {
                replication::make_synchronous(&servers.nodes[0]).await?;
            }
            let testbed = Self::start_on(lab, servers, topology).await?;
            if testbed.topology.has_hold {
                hold::install(&testbed.servers.database_url()).await?;
            }
            Ok(testbed)
        })
    }

    /// Returns the testbed of services that are already running. It needs no lab.
    pub fn connect(target: &Target, limits: Limits) -> Result<Self, LabError> {
        Ok(Self {
            services: Services::at(Remote::new(target)?).with_limits(limits),
            topology: Topology::default(),
            servers: Servers::default(),
            processes: Vec::new(),
            proxies: Vec::new(),
            addresses: Vec::new(),
            recorder: None,
        })
    }

    /// Starts the services of `topology` on servers that are already running.
    pub fn start_on(
        lab: &Lab,
        servers: Servers,
        topology: Topology,
    ) -> BoxFuture<'_, Result<Self, LabError>> {
        Box::pin(async move {
            let database = servers.nodes.first().filter(|_| topology.records_writes);
            let recorder = database.map(|nodes| Recorder::new(&nodes[0])).transpose()?;

            let addresses = servers.addresses(lab, &topology)?;
            let mut proxies = Vec::new();
            let mut environments = Vec::new();
            for service in &topology.services {
                let mut env = service_env(&topology, service);
                env.extend(recorder.as_ref().map(Recorder::variable));
                if service.is_proxied {
                    proxies = servers
                        .add_proxied_addresses(lab, &topology, &mut env)
                        .await?;
                } else {
                    env.extend(addresses.iter().cloned());
                }
                environments.push(env);
            }
            let processes = start_processes(lab, &environments).await?;

            let mut api = Vec::new();
            for (service, process) in topology.services.iter().zip(&processes) {
                match service.role {
                    Role::Api => api.push(Arc::clone(process)),
                    Role::StoppedWorker => process.process.stop().await,
                }
            }
            // The triggers need the tables, which the services create at startup.
            if let Some(recorder) = &recorder {
                recorder.install().await?;
            }

            Ok(Self {
                services: Services::of(api)?.with_limits(topology.limits),
                topology,
                servers,
                processes,
                proxies,
                addresses,
                recorder,
            })
        })
    }

    /// Creates the activity of a trial, loads its gate, and applies the trial's delays.
    pub fn open<'a>(&'a self, record: &'a Record) -> BoxFuture<'a, Result<(), LabError>> {
        Box::pin(async move {
            self.servers.distance.set_round_trip(0.0);
            self.services.open(record.activity, &record.trial).await?;
            if self.topology.has_hold && record.trial.conditions.hold_ms > 0.0 {
                hold::apply(&self.servers.database_url(), record).await?;
            }
            self.servers
                .distance
                .set_round_trip(record.trial.conditions.rtt_ms);
            Ok(())
        })
    }

    /// Lets the gates settle, stops the services, and adds everything that the checks need to the
    /// journals: the stock, the orders, the gate, and any recorded lock events and stock writes.
    ///
    /// Fails if a replicated database has not waited for its standby.
    pub fn finish<'a>(&'a self, records: &'a [Record]) -> BoxFuture<'a, Result<(), LabError>> {
        Box::pin(async move {
            self.servers.distance.set_round_trip(0.0);
            let gated = || records.iter().filter(|record| record.trial.has_gate());

            // A gate can be briefly out of date, and only a job reconciles it.
            let services = &self.topology.services;
            let remote = self.services.remote();
            if remote.is_some() || services.iter().any(|service| service.has_jobs) {
                let activities: Vec<_> = gated().map(|record| record.activity).collect();
                join_all(
                    activities
                        .into_iter()
                        .map(|id| self.services.settle(id, usize::MAX)),
                )
                .await;
            }
            if let Some(remote) = remote {
                for record in records {
                    remote
                        .read(record.activity)
                        .await?
                        .add_to(&record.journal, None);
                    self.services.close(record.activity).await;
                }
                return Ok(());
            }
            if !self.topology.keeps_running {
                self.stop().await;
            }
            if self.topology.is_replicated() {
                replication::ensure_synchronous(&self.servers.nodes[0][0]).await?;
            }

            if let Some(recorder) = &self.recorder {
                for record in records {
                    recorder.collect(record).await?;
                }
            }
            for record in records {
                self.write_stock_back(record).await?;
            }
            let sales: Vec<_> = records.iter().map(Record::sale).collect();
            final_state::read(&self.servers.database_url(), &sales).await?;

            let redis_url = self.servers.address(REDIS.option);
            for record in records {
                if !record.trial.has_gate() {
                    continue;
                }
                record.journal.require(Evidence::Gate);
                match self.topology.flaw {
                    Some(_) => final_state::read_counter(&redis_url, &record.sale()).await?,
                    None => {
                        let suffix = self.key_suffix(record.activity).await?;
                        final_state::read_gate(&redis_url, &record.sale(), &suffix).await?;
                    }
                }
            }
            Ok(())
        })
    }

    /// Returns what follows an activity's id in the names of its keys and locks.
    pub(crate) async fn key_suffix(&self, activity: Uuid) -> Result<String, LabError> {
        final_state::key_suffix(&self.servers.database_url(), activity).await
    }

    /// Brings the stock in the database up to date, if the trial keeps it only in Redis.
    pub fn write_stock_back<'a>(
        &'a self,
        record: &'a Record,
    ) -> BoxFuture<'a, Result<(), LabError>> {
        Box::pin(async move {
            if !record.trial.trusts_redis() {
                return Ok(());
            }
            let redis_url = self.servers.address(REDIS.option);
            ordinary::write_stock_back(record, &redis_url, &self.servers.database_url()).await
        })
    }

    /// Stops all service processes.
    pub async fn stop(&self) {
        join_all(self.processes.iter().map(|node| node.process.stop())).await;
    }
}

/// Returns the environment of a service, without the addresses of the servers.
fn service_env(topology: &Topology, service: &Service) -> Vec<Variable> {
    let mut env = service.env.clone();
    env.push(("FLASHLOCK_ALLOW_CONTROL", "true".to_string()));
    env.extend(
        topology
            .flaw
            .map(|flaw| ("FLASHLOCK_FLAW", flaw.to_string())),
    );
    let statements = topology.ordinary_statements;
    env.extend(statements.map(|count| ("FLASHLOCK_ORDINARY_STATEMENTS", count.to_string())));
    if topology.accepts_data_loss {
        env.push(("FLASHLOCK_ACCEPT_DATA_LOSS", "true".to_string()));
    }
    if !service.has_jobs {
        env.push(("FLASHLOCK_WITHOUT_JOBS", "true".to_string()));
    }
    if service.role == Role::StoppedWorker {
        env.push(("SUBCOMMAND", "worker".to_string()));
    }
    env
}

/// Lets the first process create the schema, because concurrent starts on an empty database can
/// fail.
async fn start_processes(
    lab: &Lab,
    environments: &[Vec<Variable>],
) -> Result<Vec<Arc<Node>>, LabError> {
    let Some((first, others)) = environments.split_first() else {
        return Ok(Vec::new());
    };
    let first = lab.start(&FLASHLOCK, first).await?;
    let others = try_join_all(others.iter().map(|env| lab.start(&FLASHLOCK, env))).await?;
    let nodes = first.into_iter().chain(others.into_iter().flatten());
    Ok(nodes.map(Arc::new).collect())
}
