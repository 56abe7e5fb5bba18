//! Runs probes concurrently, and keeps their latest warnings.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use tokio::time::{sleep, timeout};

use super::report::{Check, Report};

/// The checks repeat, because a server may come back, be reconfigured or be replaced.
const INTERVAL: Duration = Duration::from_secs(10);
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) type ProbeResult = Result<(), Box<dyn Error + Send + Sync>>;

/// The checks of one server.
#[async_trait]
pub trait Probe: Send + Sync {
    /// Adds findings to `report`. An error means that the server is unavailable.
    async fn run(&self, report: &mut Report) -> ProbeResult;
}

/// A set of probes, named by option and address. Clones share their warnings.
#[derive(Clone, Default)]
pub struct Monitor {
    probes: BTreeMap<String, Arc<dyn Probe>>,
    warnings: Arc<Mutex<BTreeMap<String, String>>>,
    /// The servers that did not respond to their last probe.
    down: Arc<Mutex<BTreeSet<String>>>,
}

impl Monitor {
    /// Adds a probe. `address` is published, so it must not contain credentials.
    pub fn add(&mut self, option: &str, address: &str, probe: Arc<dyn Probe>) {
        // One address can occur twice, for example with two database numbers.
        let mut name = format!("{option} {address}");
        let earlier = self
            .probes
            .keys()
            .filter(|other| other.split(" #").next() == Some(&name));
        if let count @ 1.. = earlier.count() {
            name = format!("{name} #{}", count + 1);
        }
        self.probes.insert(name, probe);
    }

    /// Returns the problems that the last [`Self::refresh`] found, by server.
    pub fn warnings(&self) -> BTreeMap<String, String> {
        self.lock().clone()
    }

    /// Returns for each server of `option` whether it has responded to its last probe, or has had none yet.
    pub(crate) fn responses(&self, option: &str) -> Vec<bool> {
        let down = self.down.lock().unwrap_or_else(PoisonError::into_inner);
        let probes = self.probes_of(option);
        probes.map(|(name, _)| !down.contains(name)).collect()
    }

    /// Updates [`Self::responses`] for the servers of `option`.
    pub(crate) async fn probe(&self, option: &str) {
        let probes = self.probes_of(option).map(|(name, probe)| async move {
            self.record_response(name, &run(Arc::clone(probe)).await);
        });
        join_all(Vec::from_iter(probes)).await;
    }

    fn probes_of(&self, option: &str) -> impl Iterator<Item = (&String, &Arc<dyn Probe>)> {
        let probes = self.probes.iter();
        probes.filter(move |(name, _)| name.split(' ').next() == Some(option))
    }

    fn record_response(&self, server: &str, report: &Report) {
        let mut down = self.down.lock().unwrap_or_else(PoisonError::into_inner);
        if report.has_connected() {
            down.remove(server);
        } else {
            down.insert(server.to_string());
        }
    }

    /// Runs every probe once.
    pub async fn examine(&self) -> BTreeMap<String, Report> {
        let running: Vec<_> = self.probes.values().cloned().map(run).collect();
        let reports = join_all(running).await;
        let mut reports = self.probes.keys().cloned().zip(reports).collect();
        check_independence(&mut reports);
        reports
    }

    /// Runs every probe once, stores the warnings and logs those that have changed.
    pub(crate) async fn refresh(&self) -> BTreeMap<String, Report> {
        let reports = self.examine().await;
        let mut warnings = self.lock();
        for (server, report) in &reports {
            self.record_response(server, report);
            match report.problems() {
                unchanged if unchanged.as_ref() == warnings.get(server) => {}
                Some(problems) => {
                    tracing::warn!(server, "{problems}");
                    warnings.insert(server.clone(), problems);
                }
                None => {
                    tracing::info!(server, "it now passes all checks");
                    warnings.remove(server);
                }
            }
        }
        reports
    }

    /// Calls [`Self::refresh`] after every interval, until the future is dropped.
    pub async fn watch(self) {
        loop {
            sleep(INTERVAL).await;
            self.refresh().await;
        }
    }

    /// Refreshes in the background, starting immediately.
    pub fn start(&self) {
        let monitor = self.clone();
        tokio::spawn(async move {
            monitor.refresh().await;
            monitor.watch().await;
        });
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.warnings.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn run(probe: Arc<dyn Probe>) -> Report {
    let mut report = Report::default();
    match timeout(PROBE_TIMEOUT, probe.run(&mut report)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => report.unreachable(error),
        Err(_elapsed) => report.unreachable(format!("no response within {PROBE_TIMEOUT:?}")),
    }
    report
}

fn check_independence(reports: &mut BTreeMap<String, Report>) {
    let mut names = HashMap::new();
    for (name, report) in reports {
        let Some(id) = report.exclusive_id.clone() else {
            continue;
        };
        if let Some(other) = names.insert(id, name) {
            report.fail(
                Check::Topology,
                format!("it is the same server as {other}"),
                "list independent servers",
            );
        }
    }
}

impl std::fmt::Debug for Monitor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.probes.keys()).finish()
    }
}
