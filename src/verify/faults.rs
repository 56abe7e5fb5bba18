//! Runs the fault matrix with an adapter in place of the service's own lock.
//!
//! Nothing is known about the library, so these scenarios observe an outcome instead of predicting
//! it. One rival tries to buy while the victim is held.

mod catalogue;
mod scenario;

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use flashlock_document::progress::Progress;
use flashlock_document::text::text;
use flashlock_lab::adapter::Launch;
use flashlock_lab::adapter::protocol::Backend;
use flashlock_lab::{Lab, LabError};
use flashlock_platform::print_notice;
use flashlock_service::domain::activity::Guard;
use flashlock_trial::definition::Trial;
use flashlock_trial::fault::{FaultTestbed, Setup, topology};
use flashlock_trial::topology::Layout;
use futures::future::try_join_all;
use tokio::time::sleep;

pub(crate) use self::catalogue::{Risk, Scenario, scenarios};
use self::scenario::Runner;
use crate::service_lock::FAILURE_FILE;
use crate::{replicas, servers};

/// The lease under faults of servers and clocks. It outlasts them, so expiry cannot be the cause of
/// their outcome.
pub(crate) const LONG_LEASE_MS: u64 = 6000;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What the scenarios on one testbed have in common.
#[derive(Clone, Copy, PartialEq)]
struct GroupKey {
    setup: Setup,
    lease_ms: u64,
    /// Most faults use the plain testbed, so each guard gets its own to save time.
    guard: Option<Guard>,
}

/// Writes one journal per scenario to `out`. Fails if an adapter exits or violates the protocol.
pub(crate) async fn run(
    lab: &Lab,
    launch: &Launch,
    scenarios: &[Scenario],
    out: &Path,
) -> io::Result<()> {
    let key_of = |scenario: &Scenario| GroupKey {
        setup: scenario.fault.setup,
        lease_ms: scenario.lease_ms(launch.hello.lease_ms),
        guard: (scenario.fault.setup == Setup::Plain).then_some(scenario.guard),
    };
    let mut groups: Vec<Vec<&Scenario>> = Vec::new();
    for scenario in scenarios {
        match groups
            .iter_mut()
            .find(|group| key_of(group[0]) == key_of(scenario))
        {
            Some(group) => group.push(scenario),
            None => groups.push(vec![scenario]),
        }
    }

    let progress = Progress::start(text!("progress-faults"), scenarios.len());
    try_join_all(
        groups
            .iter()
            .map(|group| run_group(lab, launch, group, out, &progress)),
    )
    .await?;
    progress.finish();
    Ok(())
}

/// Runs scenarios on one testbed. If the testbed fails, they lack journals and are inconclusive.
async fn run_group(
    lab: &Lab,
    launch: &Launch,
    group: &[&Scenario],
    out: &Path,
    progress: &Progress,
) -> io::Result<()> {
    let warn = |error| print_notice(format_args!("A testbed failed: {error}"));
    let mut launch = launch.clone();
    launch.hello.lease_ms = group[0].lease_ms(launch.hello.lease_ms);
    let testbed = start(lab, launch.hello.backend, group[0]).await;
    let Ok(mut testbed) = testbed.map_err(warn) else {
        return Ok(());
    };

    let files = [&testbed.victim, &testbed.rival].map(|node| node.dir.join(FAILURE_FILE));
    let failure = || {
        let mut reasons = files.iter().flat_map(fs::read_to_string);
        reasons.find(|reason| !reason.is_empty())
    };
    let watch = async {
        while failure().is_none() {
            sleep(POLL_INTERVAL).await;
        }
    };
    let work = async {
        install(lab, &mut testbed, &launch).await?;
        let mut runner = Runner::new(&mut testbed);
        for scenario in group {
            runner.run(scenario, out).await?;
            progress.advance_concurrently();
        }
        Ok(())
    };
    tokio::select! {
        result = work => result.unwrap_or_else(warn),
        () = watch => {}
    }

    let failure = failure();
    testbed.victim.process.kill();
    testbed.rival.process.kill();
    failure.map_or(Ok(()), |reason| Err(io::Error::other(reason)))
}

async fn start(lab: &Lab, backend: Backend, scenario: &Scenario) -> Result<FaultTestbed, LabError> {
    let subject = Trial {
        subject: scenario.strategy.into(),
        ..Trial::default()
    };
    let database = servers::database(backend);
    let mut topology = topology(lab, database, &subject, scenario.fault.setup)?;
    if backend.has_replicas() {
        topology.servers[1].layout = Layout::Nodes(backend.kind());
    }
    // Adapters can be slow to start.
    topology.keeps_running = true;
    let testbed = FaultTestbed::start(lab, database, topology).await?;
    replicas::prevent_spontaneous_failover(backend, &testbed.lock_servers).await?;
    Ok(testbed)
}

/// Restarts both services with the adapter. The victim's gets proxies that carry no other traffic.
async fn install(lab: &Lab, testbed: &mut FaultTestbed, launch: &Launch) -> Result<(), LabError> {
    let rival = servers::direct(launch, testbed.clocked());
    let (mut victim, proxies) = servers::proxied(lab, launch, testbed.clocked()).await?;
    victim.environment.extend(testbed.victim.clock_env());
    testbed.lock_taps = proxies;
    testbed.current.lease = Duration::from_millis(launch.hello.lease_ms);

    // They start one after the other, because an adapter may create a table.
    for (node, launch) in [(&testbed.rival, rival), (&testbed.victim, victim)] {
        let launch = serde_json::to_string(&launch).map_err(io::Error::other)?;
        node.process.set_env("FLASHLOCK_LOCK_ADAPTER", &launch);
        node.restart().await?;
    }
    Ok(())
}
