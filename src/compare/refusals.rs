//! Measures refusals per second, in a slice whose small stock is sold before the clock starts.
//!
//! The first block also counts the database's statements per winner and per loser.

use std::time::Duration;

use flashlock_lab::LabError;
use flashlock_trial::journal::{EventKind, Phase};
use flashlock_trial::metrics::refusal::{LOSER_STATEMENTS, WINNER_STATEMENTS};
use flashlock_trial::ordinary::FLAG_LIFETIME;
use flashlock_trial::plan::{Front, Trial};
use flashlock_trial::record::Record;
use flashlock_trial::services::count_own_cpu;
use flashlock_trial::suspension::repeat_if_suspended;
use flashlock_trial::{open_files, statements};

use super::deployment::{Deployment, load_activity};
use super::slice::{buy, buy_for, drain, finish, sample_cpu};

/// Losers who need no database connection of their own take more clients to saturate a design.
const CLIENTS_FACTOR: u16 = 3;
/// The winners whose statements are counted.
const COUNTED_STOCK: u32 = 64;
/// A larger stock would take long to sell.
const FLAG_STOCK_MAX: u32 = 1000;

/// `stock` is that of the run's sell-out trials.
pub(super) async fn run(
    deployment: &Deployment,
    slice: Trial,
    stock: u32,
) -> Result<Record, LabError> {
    let trial = plan(slice, stock);
    repeat_if_suspended(|| attempt(deployment, trial.clone())).await
}

async fn attempt(deployment: &Deployment, trial: Trial) -> Result<Record, LabError> {
    let services = deployment.testbed.services.for_trial(&trial);
    let mut nodes = deployment.nodes_of(&trial);
    nodes.extend(services.processes().iter().map(AsRef::as_ref));
    let counted = if trial.block == 0 { &nodes[..] } else { &[] };
    let record = deployment.open(trial).await?;
    let Record { trial, journal, .. } = &record;

    load_activity(&services, record.activity).await;
    let winners = trial.stock as usize;
    let before = statements::read(counted).await;
    let sold = buy(&services, &record, 0..winners).await;
    drain(deployment, &record, sold).await?;
    statements::record_since(before, journal, WINNER_STATEMENTS, counted).await;

    // The first losers prepare their statements, and set any flag.
    let warm_up = winners + usize::from(trial.crowd);
    buy(&services, &record, winners..warm_up).await;

    sample_cpu(&record, &nodes);
    let before = statements::read(counted).await;
    count_own_cpu(journal);
    journal.add("buyers", EventKind::Phase(Phase::Refusing));
    buy_for(&services, &record, warm_up).await;
    count_own_cpu(journal);

    finish(deployment, &record, sold, &nodes).await?;
    statements::record_since(before, journal, LOSER_STATEMENTS, counted).await;
    services.close(record.activity).await;
    Ok(record)
}

fn plan(slice: Trial, stock: u32) -> Trial {
    let mut duration = Duration::from_millis(slice.lasts_ms.unwrap_or_default());
    let mut units = if slice.block == 0 {
        COUNTED_STOCK.min(stock)
    } else {
        1
    };
    // Reloading the winners is part of the flag's cost.
    if slice.front() == Some(Front::Flag) {
        duration += FLAG_LIFETIME;
        units = stock.min(FLAG_STOCK_MAX);
    }
    let clients = if slice.is_batched()
        || slice
            .front()
            .is_some_and(|it| it.facts().losers_need_connection)
    {
        slice.crowd
    } else {
        slice.crowd.saturating_mul(CLIENTS_FACTOR)
    };
    Trial {
        crowd: usize::from(clients).min(open_files::requests_max()) as u16,
        stock: units.max(slice.skus.into()),
        lasts_ms: Some(duration.as_millis() as u64),
        ..slice
    }
}
