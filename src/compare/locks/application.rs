//! The processes of one row in the table of locks, each with its own adapter.

use std::io;
use std::slice::{SliceIndex, from_ref};
use std::sync::Arc;
use std::time::Duration;

use flashlock_analysis::plan::{NamedLock, Plan};
use flashlock_lab::adapter::Launch;
use flashlock_lab::adapter::protocol::{Backend, Hello, VERSION};
use flashlock_lab::{LabError, Node};
use flashlock_trial::cluster::Cluster;
use flashlock_trial::definition::{Subject, Trial};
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
/// A sale gets two leases and this time to resume, but at most [`OUTAGE_MAX`].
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
}

impl Application {
    /// Starts and warms the processes of `row`, and describes its library in `environment.json`.
    pub(super) async fn start(
        site: Site<'_>,
        servers: &mut LockServers,
        row: Trial,
        adapter_warm_up: Duration,
    ) -> Result<Self, LabError> {
        let service = Service {
            has_jobs: false,
            env: vec![(
                "FLASHLOCK_DATABASE_CONNECTIONS_MAX",
                SERVICE_CONNECTIONS.to_string(),
            )],
            ..Service::default()
        };
        let application = match site.plan.locks.iter().find(|it| it.label == row.way()) {
            Some(lock) => {
                Self::with_library(site, servers, row, lock, service, adapter_warm_up).await?
            }
            None => Self {
                deployment: (site.deployment.beside(service, row.server())).await?,
                row,
                reports: None,
                lease: Duration::ZERO,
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
        let database = &site.deployment.testbed.servers.nodes[0];
        let Reachable { nodes, addresses } = servers.get(lab, plan, database, lock.backend).await?;

        let reports = LibraryReports(lab.dir.join(format!("lock-{}", lock.label)));
        std::fs::create_dir(&reports.0)?;
        let mut setup = LibrarySetup {
            launch: launch(plan, lock, addresses)?,
            warm_up,
            reports: reports.clone(),
        };
        let to_json = |setup: &LibrarySetup| serde_json::to_string(setup).map_err(LabError::other);
        service.env.push((SETUP_VARIABLE, to_json(&setup)?));

        let started = site.deployment.beside(service, None).await;
        let mut deployment = started.map_err(|error| start_error(error, &reports, lock.backend))?;

        // Only faults follow a restart, and their outages do not depend on a warm adapter.
        setup.warm_up = Duration::ZERO;
        for node in &deployment.testbed.processes {
            node.process.set_env(SETUP_VARIABLE, &to_json(&setup)?);
        }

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
        if let Some(node) = nodes.first() {
            section.extend(node.shown().await);
            deployment.testbed.servers.nodes.push(nodes);
        }
        let name = LibraryFacts::section_name(&lock.label);
        add_to_environment(site.out, &name, section)?;

        Ok(Self {
            row,
            deployment,
            reports: Some(reports),
            lease: Duration::from_millis(facts.lease_ms),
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

    pub(super) fn backend(&self) -> Option<Backend> {
        match self.row.subject {
            Subject::Library { backend, .. } => Some(backend),
            Subject::Strategy(_) | Subject::Variant(..) | Subject::Ordinary(_) => None,
        }
    }

    /// Returns the library's server, if that can lose a node.
    pub(super) fn cluster(&self) -> Option<Cluster<'_>> {
        let nodes = self.deployment.testbed.servers.nodes.last()?;
        self.backend()?.fails_over().then_some(Cluster(nodes))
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
