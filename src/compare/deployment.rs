//! Starts the servers and service processes that a comparison needs.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flashlock_analysis::plan::{Plan, Servers};
use flashlock_lab::distance::Distance;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::server::{DatabaseKind, ServerKind};
use flashlock_lab::{Lab, LabError, Node, Variable};
use flashlock_service::domain::strategy;
use flashlock_trial::buyers::Buyers;
use flashlock_trial::definition::{Parameter, Transactions, Trial, kinds_of, servers_of};
use flashlock_trial::final_state::execute;
use flashlock_trial::journal::{Journal, now};
use flashlock_trial::probe::{self, Link};
use flashlock_trial::record::Record;
use flashlock_trial::run_directory::{
    BY_TMPDIR, Environment, FSYNC_FIELD, IN_MEMORY_FIELD, TLS_FIELD, describe, section_of,
};
use flashlock_trial::services::{Limits, Purchase, Sale, Services};
use flashlock_trial::spike;
use flashlock_trial::statements::{self, Counting};
use flashlock_trial::testbed::{DATABASE_URL, Testbed};
use flashlock_trial::topology::{Server, Service, Topology, sqlite_url};
use uuid::Uuid;

use super::external;
use super::schedule::Schedule;
use super::tables::Tables;

/// The connections that a comparison may need without any locks.
const CONNECTIONS_BASE: usize = 300;
/// This covers the pool of the transactions, that of a library, and the service's own connections.
const CONNECTIONS_PER_LOCK_PROCESS: usize = 40;

/// The testbed of a comparison.
pub(super) struct Deployment {
    pub(super) testbed: Testbed,
    /// `None` for a target, which is reached through REST alone.
    pub(super) local: Option<Local>,
}

/// What a stage runs on, and where it writes its journals.
#[derive(Clone, Copy)]
pub(super) struct Site<'a> {
    pub plan: &'a Plan,
    pub out: &'a Path,
    pub deployment: &'a Deployment,
}

/// What a comparison has if it starts the services itself.
pub(super) struct Local {
    pub(super) lab: Arc<Lab>,
    pub(super) tables: Tables,
    /// `None` for SQLite.
    link: Option<Link>,
}

impl Deployment {
    /// Starts everything, and adds its description to `environment` in `out`.
    pub(super) async fn start(
        plan: &Plan,
        schedule: &Schedule,
        out: &Path,
        mut environment: Environment,
    ) -> Result<Self, LabError> {
        if let Some(target) = &plan.target {
            describe(out, &[], environment).await?;
            return Ok(Self {
                testbed: Testbed::connect(target, Limits::Off)?,
                local: None,
            });
        }

        let lab = Arc::new(Lab::new()?);
        let topology = topology(plan, schedule, out)?;
        if plan.servers == Servers::Config {
            // This comes before the services start, because they create tables and run jobs.
            let url = value_of(&topology.external, DATABASE_URL);
            check_scheme(plan.database, &url)?;
            flashlock_service::tls::check_database_url(&url)
                .map_err(|error| io::Error::other(format!("{DATABASE_URL}: {error}")))?;
            let tables = Tables::new(plan, &url)?;
            tables.ensure_disposable().await?;

            for kind in required_servers(plan) {
                let urls = value_of(&topology.external, kind.option);
                environment.insert(section_of(kind), external::describe(kind, &urls).await);
            }
        } else {
            let is_sqlite = plan.database == DatabaseKind::Sqlite;
            let fsync_ms = probe::fsync_ms(if is_sqlite { out } else { &lab.dir })?;
            let machine = environment.entry("machine").or_default();
            machine.insert(FSYNC_FIELD.to_string(), format!("{fsync_ms:.2}"));
            if lab.is_in_memory() && !topology.servers.is_empty() {
                let cause = flashlock_lab::named_directory().map_or("default", |_| BY_TMPDIR);
                machine.insert(IN_MEMORY_FIELD.to_string(), cause.to_string());
            }
        }

        let testbed = Testbed::start(&lab, topology).await?;
        if testbed.topology.is_replicated() {
            execute(
                &testbed.servers.database_url(),
                probe::COMMIT_TABLE.to_string(),
            )
            .await?;
        }
        let link = link(&testbed)?;
        for kind in required_servers(plan) {
            let is_encrypted = match link.as_ref().filter(|_| kind.option == DATABASE_URL) {
                Some(link) => link.is_encrypted(plan.database).await,
                None => Some(probe::requires_tls(&value_of(
                    &testbed.addresses,
                    kind.option,
                ))),
            };
            if let Some(is_encrypted) = is_encrypted {
                let state = if is_encrypted { "on" } else { "off" };
                let section = environment.entry(section_of(kind)).or_default();
                section.insert(TLS_FIELD.to_string(), state.to_string());
            }
        }
        describe(out, &testbed.servers.nodes, environment).await?;
        let local = Local {
            lab,
            tables: Tables::new(plan, &testbed.servers.database_url())?,
            link,
        };
        Ok(Self {
            testbed,
            local: Some(local),
        })
    }

    pub(super) fn lab(&self) -> Result<&Lab, LabError> {
        Ok(&self.local()?.lab)
    }

    fn local(&self) -> Result<&Local, LabError> {
        let local = self.local.as_ref();
        local.ok_or_else(|| LabError::other("a target has no servers of this run"))
    }

    /// Starts as many copies of `service` as this deployment has processes. They share its database and
    /// any other `server`, have a delay of their own, and keep running between trials.
    pub(super) async fn beside(
        &self,
        service: Service,
        server: Option<strategy::Server>,
    ) -> Result<Self, LabError> {
        let Local { lab, tables, .. } = self.local()?;
        let topology = Topology {
            services: vec![service; self.testbed.processes.len()],
            keeps_running: true,
            ..self.testbed.topology.clone()
        };
        let mut servers = self.testbed.servers.clone();
        servers.nodes.retain(|nodes| is_used(&nodes[0], server));
        servers.distance = Distance::default();

        let testbed = Testbed::start_on(lab, servers, topology).await?;
        let local = Local {
            lab: Arc::clone(lab),
            tables: tables.clone(),
            link: link(&testbed)?,
        };
        Ok(Self {
            testbed,
            local: Some(local),
        })
    }

    /// Replaces the services with ones that reach the servers through the proxies that add latency,
    /// or directly. Even without any delay, a proxy would slow the results on loopback.
    pub(super) async fn reroute(&mut self, has_latency: bool) -> Result<(), LabError> {
        let differs = self.testbed.topology.has_latency != has_latency;
        let Some(local) = self.local.as_mut().filter(|_| differs) else {
            return Ok(());
        };
        self.testbed.finish(&[]).await?;
        let topology = Topology {
            has_latency,
            ..self.testbed.topology.clone()
        };
        self.testbed =
            Testbed::start_on(&local.lab, self.testbed.servers.clone(), topology).await?;
        local.link = link(&self.testbed)?;
        Ok(())
    }

    /// Restarts the services on empty tables, so that results do not depend on earlier stages.
    pub(super) async fn reset(&self) -> Result<(), LabError> {
        let Some(local) = &self.local else {
            return Ok(());
        };
        self.testbed.finish(&[]).await?;
        local.tables.clear().await?;
        self.testbed.services.revive().await
    }

    pub(super) async fn count_statements(&self, counting: Counting) -> Result<(), LabError> {
        for server in self.testbed.servers.nodes.iter().flatten() {
            statements::set_counting(server, counting).await?;
        }
        Ok(())
    }

    /// Sets the rate limits of the activities that are created from now on.
    pub(super) fn set_limits(&mut self, limits: Limits) {
        self.testbed.services = self.testbed.services.clone().with_limits(limits);
    }

    /// Creates the activity of `trial`.
    pub(super) async fn open(&self, trial: Trial) -> Result<Record, LabError> {
        let record = Record::new(trial);
        self.testbed.open(&record).await?;
        Ok(record)
    }

    /// Runs the workload of `trial` on a new activity.
    pub(super) async fn sell(&self, trial: Trial) -> Result<Record, LabError> {
        let services = self.testbed.services.for_trial(&trial);
        let record = self.open(trial).await?;
        self.measure_round_trip(&record).await?;

        let nodes = self.nodes_of(&record.trial);
        if record.trial.workload.is_sale() {
            // An ordinary shop has no such settings, so its first buyers must not wait for them.
            if record.trial.transactions() == Transactions::Ordinary {
                load_activity(&services, record.activity).await;
            }
            spike::run(&services, &record, &nodes).await;
        } else {
            Buyers::new(&services, &record.sale(), &record.trial)
                .sell_out(&nodes)
                .await;
        }
        self.testbed.services.revive().await?;
        Ok(record)
    }

    /// Records the time of a round trip to the database, if there is a network path to measure,
    /// and that of a commit if the database is replicated.
    pub(super) async fn measure_round_trip(&self, record: &Record) -> io::Result<()> {
        let Some(link) = self.local.as_ref().and_then(|local| local.link.as_ref()) else {
            return Ok(());
        };
        if self.testbed.topology.is_replicated() {
            link.measure_commit(&record.journal).await?;
        }
        link.measure(&record.journal).await
    }

    /// Returns the available units of `activity` in the database, summed over its SKUs.
    pub(super) async fn available(&self, activity: Uuid) -> Result<i64, LabError> {
        match (&self.local, self.testbed.services.remote()) {
            (Some(local), _) => Ok(local.tables.available(activity).await?),
            (None, Some(remote)) => remote.available(activity).await,
            (None, None) => unreachable!("a deployment is local or remote"),
        }
    }

    /// Returns the server nodes that `trial` uses.
    pub(super) fn nodes_of(&self, trial: &Trial) -> Vec<&Node> {
        let nodes = self.testbed.servers.nodes.iter().flatten();
        nodes.filter(|node| is_used(node, trial.server())).collect()
    }
}

/// Returns whether `node` belongs to the database or to `server`.
fn is_used(node: &Node, server: Option<strategy::Server>) -> bool {
    let mut kinds = kinds_of(server).iter();
    node.kind.option == DATABASE_URL || kinds.any(|kind| kind.name == node.kind.name)
}

/// Makes each process cache the settings of `activity`, by a purchase of a SKU that it does not have.
pub(super) async fn load_activity(services: &Services, activity: Uuid) {
    let unrecorded = Sale {
        activity,
        journal: &Journal::default(),
    };
    let purchase = Purchase {
        user: "nobody",
        key: 0,
        due: now(),
        sku: usize::MAX,
    };
    for process in 0..services.endpoints() {
        services.attempt(&unrecorded, process, &purchase).await;
    }
}

/// Writes the journals of `records` to `out`, as the block `name`.
pub(super) fn write_block(records: &[Record], out: &Path, name: &str) -> io::Result<()> {
    for (index, record) in records.iter().enumerate() {
        record.write(&journal_file(out, name, index))?;
    }
    Ok(())
}

/// Returns the file of journal number `index` in the block `name`.
pub(super) fn journal_file(out: &Path, name: &str, index: usize) -> PathBuf {
    out.join(format!("{name}-{index:02}.jsonl"))
}

/// Connects to the database as the services do.
fn link(testbed: &Testbed) -> io::Result<Option<Link>> {
    let url = value_of(&testbed.addresses, DATABASE_URL);
    (!url.starts_with("sqlite"))
        .then(|| Link::new(&url))
        .transpose()
}

fn topology(plan: &Plan, schedule: &Schedule, out: &Path) -> io::Result<Topology> {
    let mut topology = Topology {
        services: vec![Service::default(); plan.processes()],
        has_latency: plan.conditions.rtt_ms > Some(0.0),
        counts_statements: true,
        has_hold: plan.sets(Parameter::HoldMs),
        // The report describes these servers as they are configured.
        accepts_data_loss: plan.servers == Servers::Config
            || matches!(
                plan.database_durability.as_deref(),
                Some("second" | "memory")
            )
            || plan.lock_durability.as_deref() == Some("memory"),
        ordinary_statements: plan
            .has_ordinary_transactions()
            .then_some(plan.extra_statements),
        ..Topology::default()
    };
    for kind in required_servers(plan) {
        match plan.servers {
            Servers::Config => topology.external.push(from_config(kind)?),
            Servers::Lab => topology.servers.push(with_durability(plan, kind)),
        }
    }
    if let Some(database) = topology.servers.first_mut() {
        let rows = schedule.locks.rows.len() + schedule.crashes.rows.len();
        make_room_for(rows, database, plan);
    }
    if plan.conditions.replicated {
        topology.replicate();
        // Unlike the services, the nodes cannot be rerouted when a sweep comes to its delays.
        topology.has_latency = plan.sets(Parameter::RttMs);
    }
    if plan.database == DatabaseKind::Sqlite {
        topology.external.push((DATABASE_URL, sqlite_url(out)?));
    }
    Ok(topology)
}

/// Raises the database's limit of connections, because `rows` have processes of their own that stay connected.
fn make_room_for(rows: usize, database: &mut Server, plan: &Plan) {
    let processes = rows * plan.processes();
    if processes == 0 {
        return;
    }
    let limit = CONNECTIONS_BASE + processes * CONNECTIONS_PER_LOCK_PROCESS;
    database.add_options(&match plan.database {
        DatabaseKind::Postgres => format!("-c max_connections={limit}"),
        DatabaseKind::Mariadb | DatabaseKind::Mysql | DatabaseKind::Sqlite => {
            format!("--max-connections={limit}")
        }
    });
}

pub(super) fn required_servers(plan: &Plan) -> Vec<&'static ServerKind> {
    let mut kinds = Vec::from_iter(plan.database.server());
    let strategies = plan.subjects().into_iter().flat_map(servers_of);
    let needs_redis = plan.ordinary.iter().any(|design| design.needs_redis());
    for kind in strategies.copied().chain(needs_redis.then_some(&REDIS)) {
        if !kinds.iter().any(|known| known.name == kind.name) {
            kinds.push(kind);
        }
    }
    kinds
}

fn with_durability(plan: &Plan, kind: &'static ServerKind) -> Server {
    let durability = if kind.option == DATABASE_URL {
        &plan.database_durability
    } else {
        &plan.lock_durability
    };
    let mut server = Server::new(kind);
    if let Some(level) = durability {
        server.add_options(kind.keeps(level));
    }
    server
}

fn check_scheme(database: DatabaseKind, url: &str) -> io::Result<()> {
    let schemes: &[&str] = match database {
        DatabaseKind::Postgres => &["postgres"],
        DatabaseKind::Mariadb | DatabaseKind::Mysql => &["mysql", "mariadb"],
        DatabaseKind::Sqlite => &["sqlite"],
    };
    if schemes.iter().any(|scheme| url.starts_with(scheme)) {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "{DATABASE_URL} does not match --database {database}"
    )))
}

fn value_of(env: &[Variable], name: &str) -> String {
    let variable = env.iter().find(|(key, _)| *key == name);
    variable.map(|(_, value)| value.clone()).unwrap_or_default()
}

/// Reads the URL of an external server from the environment.
fn from_config(kind: &ServerKind) -> io::Result<Variable> {
    let missing = || {
        let message = format!(
            "--servers config needs {}, or --strategies that do not use that server",
            kind.option
        );
        io::Error::other(message)
    };
    let url = std::env::var(kind.option)
        .ok()
        .filter(|url| !url.is_empty());
    Ok((kind.option, url.ok_or_else(missing)?))
}
