//! The processes of one row in the table of locks, each with its own adapter.

use std::io;
use std::slice::{SliceIndex, from_ref};
use std::sync::Arc;
use std::time::Duration;

use flashlock_analysis::plan::{NamedLock, Plan};
use flashlock_lab::adapter::Launch;
use flashlock_lab::adapter::protocol::{Backend, Hello, VERSION};
use flashlock_lab::{LabError, Node};
use flashlock_trial::definition::{Failover, Trial};
use flashlock_trial::journal::Answer;
use flashlock_trial::ordinary::{LibraryReports, LibrarySetup, OpenHold};
use flashlock_trial::record::Record;
use flashlock_trial::run_directory::{LibraryFacts, add_to_environment};
use flashlock_trial::services::Services;
use flashlock_trial::suspension::repeat_if_suspended;
use flashlock_trial::testbed::{Testbed, collect_lock_events};
use flashlock_trial::topology::Service;
use futures::future::try_join_all;
use tokio::time::sleep;

use super::servers::{LockServers, Reachable};
use crate::deployment::{Deployment, Site};
use crate::slice;

/// The lease of an adapter that cannot use its library's default. It is the longest that `verify` requests.
const REQUESTED_LEASE_MS: u64 = 8000;
/// The service's own pool only serves payments, cancellations and pages here.
const SERVICE_CONNECTIONS: &str = "2";
const FAILURE_POLL_INTERVAL: Duration = Duration::from_millis(200);
const SETUP_VARIABLE: &str = "FLASHLOCK_ORDINARY_LOCK";

/// The process that a fault pauses or kills, and the one that then sells.
pub(super) const VICTIM: usize = 1;
pub(super) const SURVIVOR: usize = 0;
/// A sale gets two leases and this time to resume on healthy servers, but at most [`OUTAGE_MAX`].
const OUTAGE_MARGIN: Duration = Duration::from_secs(60);
pub(super) const OUTAGE_MAX: Duration = Duration::from_secs(300);
/// The time for everything in a fault's trial but the outage, including the wait for the other rows.
pub(super) const SETUP_TIMEOUT: Duration = Duration::from_secs(120);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct Application {
    /// The row's sell-out trial.
    pub row: Trial,
    pub deployment: Deployment,
    /// `None` for an ordinary transaction without a library.
    pub reports: Option<LibraryReports>,
    /// The library's lease, or zero if there is no library.
    pub lease: Duration,
    library: Option<Library>,
}

/// What it takes to start a row's adapters on other servers.
struct Library {
    setup: LibrarySetup,
    /// The servers of the row's own backend, none of which ever fails.
    home: Reachable,
    /// The servers that the adapters use now, which run for as long as any row does so.
    current: Reachable,
    supports_redis_cluster: bool,
}

impl Application {
    /// Starts and warms the processes of `row`, and describes its library in `environment.json`.
    pub(super) async fn start(
        site: Site<'_>,
        servers: &mut LockServers,
        row: Trial,
        adapter_warm_up: Duration,
    ) -> Result<Self, LabError> {
        let mut service = Service {
            has_jobs: false,
            env: vec![(
                "FLASHLOCK_DATABASE_CONNECTIONS_MAX",
                SERVICE_CONNECTIONS.to_string(),
            )],
            ..Service::default()
        };
        // Otherwise, the rows that await their turn would query the database and slow down the one that is timed.
        if row.design().is_some() || row.subject.is_library() {
            let variable = ("FLASHLOCK_ORDINARY_ONLY", "true".to_string());
            service.env.push(variable);
        }
        let application = match site.plan.locks.iter().find(|it| it.label == row.way()) {
            Some(lock) => {
                Self::with_library(site, servers, row, lock, service, adapter_warm_up).await?
            }
            None => Self {
                deployment: (site.deployment.beside(service, row.server())).await?,
                row,
                reports: None,
                lease: Duration::ZERO,
                library: None,
            },
        };
        let warm_up = slice::warm_up(&application.deployment, &application.row);
        application.unless_failed(warm_up).await?;
        Ok(application)
    }

    async fn with_library(
        site: Site<'_>,
        servers: &mut LockServers,
        row: Trial,
        lock: &NamedLock,
        mut service: Service,
        warm_up: Duration,
    ) -> Result<Self, LabError> {
        let plan = site.plan;
        let lab = site.deployment.lab()?;
        let home = servers.get(site, lock.backend).await?;

        let reports = LibraryReports(lab.dir.join(format!("lock-{}", lock.label)));
        std::fs::create_dir(&reports.0)?;
        let mut setup = LibrarySetup {
            launch: launch(plan, lock, home.addresses.clone())?,
            warm_up,
            reports: reports.clone(),
        };
        service.env.push((SETUP_VARIABLE, to_json(&setup)?));

        let started = site.deployment.beside(service, None).await;
        let mut deployment = started.map_err(|error| start_error(error, &reports, lock.backend))?;

        // Only faults follow a restart, and their outages do not depend on a warm adapter.
        setup.warm_up = Duration::ZERO;
        set_setup(&deployment, &setup)?;

        let library = reports.library()?;
        let requested_lease_ms = plan.lease_ms.unwrap_or(REQUESTED_LEASE_MS);
        let facts = LibraryFacts {
            lease_ms: library.lease_ms.unwrap_or(requested_lease_ms),
            is_default_lease: library.lease_ms.is_some() && plan.lease_ms.is_none(),
            is_renewed: Some(library.capabilities.renewal),
            name: library.name,
            version: library.version,
            settings: library.settings,
        };
        let mut section = facts.to_section();
        if let Some(node) = home.nodes.first() {
            section.extend(node.shown().await);
            deployment.testbed.servers.nodes.push(home.nodes.clone());
        }
        let name = LibraryFacts::section_name(&lock.label);
        add_to_environment(site.out, &name, section)?;

        Ok(Self {
            row,
            deployment,
            reports: Some(reports),
            lease: Duration::from_millis(facts.lease_ms),
            library: Some(Library {
                setup,
                current: home.clone(),
                home,
                supports_redis_cluster: library.capabilities.redis_cluster,
            }),
        })
    }

    /// Awaits `step`, or abandons it once an adapter has hung, exited or violated the protocol.
    pub(super) async fn unless_failed<T>(
        &self,
        step: impl Future<Output = Result<T, LabError>>,
    ) -> Result<T, LabError> {
        let failure = || self.reports.as_ref()?.failure().map(LabError::other);
        let watch = async {
            loop {
                sleep(FAILURE_POLL_INTERVAL).await;
                if let Some(error) = failure() {
                    return error;
                }
            }
        };
        tokio::select! {
            result = Box::pin(step) => failure().map_or(result, Err),
            error = watch => Err(error),
        }
    }

    pub(super) async fn sell_out(&self, trial: Trial) -> Result<Record, LabError> {
        let record = repeat_if_suspended(|| self.deployment.sell(trial.clone())).await?;
        self.deployment.testbed.finish(from_ref(&record)).await?;
        self.complete(record)
    }

    pub(super) async fn run_slice(&self, trial: Trial) -> Result<Record, LabError> {
        self.complete(slice::run(&self.deployment, trial).await?)
    }

    /// Fails if the trial has no order, because every later one would only wait for its time limit.
    fn complete(&self, record: Record) -> Result<Record, LabError> {
        let events = record.journal.events();
        let mut calls = events.iter().filter_map(|it| it.2.try_as_call_ref());
        if !calls.any(|call| call.answer == Answer::Booked) {
            return Err(LabError::other("no buyer of a trial received an order"));
        }
        self.add_holds(&record)?;
        Ok(record)
    }

    /// Returns the backend on which the row meets `failover`, if it does. A database keeps running, and nothing
    /// promotes the replica of a pair.
    pub(super) fn backend_in(&self, failover: Failover) -> Option<Backend> {
        let library = self.library.as_ref()?;
        let backend = library.home.backend;
        let meets = match backend {
            Backend::RedisSentinel if failover.is_on_redis_cluster => {
                return library
                    .supports_redis_cluster
                    .then_some(Backend::RedisCluster);
            }
            Backend::RedisSentinel | Backend::Redlock | Backend::Zookeeper | Backend::Etcd => {
                !failover.is_on_redis_cluster
            }
            Backend::RedisCluster => failover.is_on_redis_cluster,
            Backend::Redis | Backend::RedisReplica | Backend::Postgres | Backend::Mysql => false,
        };
        meets.then_some(backend)
    }

    /// Restarts the processes with their locks on `servers`.
    pub(super) async fn move_to(&mut self, servers: &Reachable) -> Result<(), LabError> {
        let Some(Library { setup, current, .. }) = &mut self.library else {
            return Ok(());
        };
        if current.addresses == servers.addresses {
            return Ok(());
        }
        let _until_restarted = std::mem::replace(current, servers.clone());
        let hello = &mut setup.launch.hello;
        hello.backend = servers.backend;
        hello.servers.clone_from(&servers.addresses);
        set_setup(&self.deployment, setup)?;
        self.restart(..).await
    }

    /// Undoes [`Self::move_to`].
    pub(super) async fn move_home(&mut self) -> Result<(), LabError> {
        match self.library.as_ref().map(|it| it.home.clone()) {
            Some(home) => self.move_to(&home).await,
            None => Ok(()),
        }
    }

    /// Returns a client for one of the processes.
    pub(super) fn client_of(&self, process: usize) -> Services {
        let testbed = &self.deployment.testbed;
        let process = &testbed.processes[process];
        testbed.services.through(from_ref(process))
    }

    /// Returns the time within which a sale must resume after a fault.
    pub(super) fn outage_max(&self) -> Duration {
        (2 * self.lease.min(OUTAGE_MAX) + OUTAGE_MARGIN).min(OUTAGE_MAX)
    }

    /// Returns the testbed for the trial of a fault.
    pub(super) fn prepare_fault(&self) -> Result<Testbed, LabError> {
        if let Some(reports) = &self.reports {
            reports.begin_fault()?;
        }
        Ok(self.deployment.testbed.clone())
    }

    pub(super) fn open_hold(&self) -> io::Result<Option<OpenHold>> {
        let reports = self.reports.as_ref();
        reports.map_or(Ok(None), LibraryReports::open_hold)
    }

    /// Replaces `processes` and their adapters, if the row has a library.
    pub(super) async fn restart(
        &mut self,
        processes: impl SliceIndex<[Arc<Node>], Output = [Arc<Node>]>,
    ) -> Result<(), LabError> {
        if self.reports.is_none() {
            return Ok(());
        }
        let nodes = &self.deployment.testbed.processes[processes];
        let restarts = try_join_all(nodes.iter().map(|node| node.restart()));
        self.unless_failed(restarts).await?;

        // The old client would find its closed connections one request at a time.
        let testbed = &mut self.deployment.testbed;
        let services = Services::of(testbed.processes.clone())?;
        testbed.services = services.with_limits(testbed.topology.limits);
        Ok(())
    }

    /// Copies the trial's holds into its journal.
    pub(super) fn add_holds(&self, record: &Record) -> Result<(), LabError> {
        match &self.reports {
            Some(reports) => collect_lock_events(&reports.holds(), record),
            None => Ok(()),
        }
    }
}

fn to_json(setup: &LibrarySetup) -> Result<String, LabError> {
    serde_json::to_string(setup).map_err(LabError::other)
}

/// The processes of `deployment` read `setup` when they next start.
fn set_setup(deployment: &Deployment, setup: &LibrarySetup) -> Result<(), LabError> {
    for node in &deployment.testbed.processes {
        node.process.set_env(SETUP_VARIABLE, &to_json(setup)?);
    }
    Ok(())
}

/// Prefers the adapter's own failure to the `error` with which its process has ended.
fn start_error(error: LabError, reports: &LibraryReports, backend: Backend) -> LabError {
    match reports.failure() {
        Some(reason) if backend == Backend::RedisSentinel => LabError::other(format!(
            "{reason}\nIts backend is redis-sentinel, as that of every lock on Redis is with --replicated. \
             The adapter must ask those sentinels for the master \"flashlock\"."
        )),
        Some(reason) => LabError::other(reason),
        None => error,
    }
}

fn launch(plan: &Plan, lock: &NamedLock, servers: Vec<String>) -> Result<Launch, LabError> {
    let (program, arguments) = lock.program().map_err(LabError::other)?;
    let hello = Hello {
        protocol: VERSION,
        backend: lock.backend,
        servers,
        lease_ms: plan.lease_ms.unwrap_or(REQUESTED_LEASE_MS),
        defaults: true,
        fixed_lease: plan.lease_ms.is_some(),
    };
    let timeout = plan.reply_timeout;
    Ok(Launch::new(&program, &arguments, hello, timeout)?)
}
