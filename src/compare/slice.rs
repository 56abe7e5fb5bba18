//! Measures throughput in a *slice*: a short closed loop of purchases on warm services, with more
//! stock than it can sell. A slice with an arrival rate is an open loop, and measures latency.

use std::collections::BTreeMap;
use std::time::Duration;

use flashlock_lab::{LabError, Node};
use flashlock_trial::definition::{Conditions, Load, Trial, UNLIMITED_STOCK, Workload};
use flashlock_trial::journal::{EventKind, Phase, REST};
use flashlock_trial::record::Record;
use flashlock_trial::services::{SALE_MAX, count_own_cpu};
use flashlock_trial::slice::{buy, buy_for, buy_steadily};
use flashlock_trial::suspension::repeat_if_suspended;
use tokio::time::{Instant, sleep};

use super::deployment::Deployment;
use super::schedule::STEADY_BUYERS;

/// Reading the servers' CPU time is slow, so only one in this many blocks does it.
const CPU_EVERY: u16 = 4;
const WARM_UP_MS: u64 = 300;
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Runs a slice, and returns once all its orders are in the database.
pub(super) async fn run(deployment: &Deployment, trial: Trial) -> Result<Record, LabError> {
    repeat_if_suspended(|| attempt(deployment, trial.clone())).await
}

async fn attempt(deployment: &Deployment, trial: Trial) -> Result<Record, LabError> {
    let services = deployment.testbed.services.for_trial(&trial);
    let mut nodes = deployment.nodes_of(&trial);
    nodes.extend(services.processes().iter().map(AsRef::as_ref));
    let record = deployment.open(trial).await?;
    let journal = &record.journal;

    // One purchase through each process makes it load the activity before the clock starts.
    let warm_up = services.endpoints();
    let mut sold = buy(&services, &record, 0..warm_up).await;
    drain(deployment, &record, sold).await?;

    deployment.measure_round_trip(&record).await?;
    sample_cpu(&record, &nodes);
    count_own_cpu(journal);
    journal.add("buyers", EventKind::Phase(Phase::Selling));
    sold += match record.trial.load.rate {
        Some(_) => buy_steadily(&services, &record, warm_up..warm_up + STEADY_BUYERS).await,
        None => buy_for(&services, &record, warm_up).await,
    };
    count_own_cpu(journal);

    finish(deployment, &record, sold, &nodes).await?;
    services.close(record.activity).await;
    Ok(record)
}

/// Records the final stock and the state of `nodes`, and restarts any service that has died.
pub(super) async fn finish(
    deployment: &Deployment,
    record: &Record,
    sold: usize,
    nodes: &[&Node],
) -> Result<(), LabError> {
    let services = &deployment.testbed.services;
    let journal = &record.journal;
    let stock = drain(deployment, record, sold).await?;
    journal.add(services.remote().map_or("database", |_| REST), stock);
    sample_cpu(record, nodes);
    for node in nodes.iter().filter(|node| node.process.ended().is_some()) {
        journal.add(node.kind.name, EventKind::Died);
    }
    journal.add("buyers", EventKind::Phase(Phase::Over));
    services.revive().await
}

/// Opens the connections that the configuration of `trial` needs, with a slice that is discarded.
pub(super) async fn warm_up(deployment: &Deployment, trial: &Trial) -> Result<(), LabError> {
    let slice = Trial {
        workload: Workload::Slice,
        load: Load {
            stock: UNLIMITED_STOCK,
            lasts_ms: Some(WARM_UP_MS),
            rate: None,
            ..trial.load
        },
        conditions: Conditions {
            hold_ms: 0.0,
            ..trial.conditions
        },
        ..trial.clone()
    };
    run(deployment, slice).await.map(drop)
}

/// Waits until the database has deducted `sold` units, and returns its stock. Otherwise the backlog
/// of async booking would slow the next slice. Gives up after [`SALE_MAX`].
pub(super) async fn drain(
    deployment: &Deployment,
    record: &Record,
    sold: usize,
) -> Result<EventKind, LabError> {
    let total = i64::from(record.trial.load.stock);
    let started = Instant::now();
    deployment.testbed.write_stock_back(record).await?;
    loop {
        let available = deployment.available(record.activity).await?;
        if total - available >= sold as i64 || started.elapsed() > SALE_MAX {
            return Ok(EventKind::Stock { total, available });
        }
        sleep(DRAIN_POLL_INTERVAL).await;
    }
}

pub(super) fn sample_cpu(record: &Record, nodes: &[&Node]) {
    if record.trial.block.is_multiple_of(CPU_EVERY) {
        for node in nodes {
            let counters = BTreeMap::from([("cpu_us".into(), node.process.cpu_us())]);
            record
                .journal
                .add(node.kind.name, EventKind::Work(counters));
        }
    }
}
