//! Measures refusals per second, in a slice whose small stock is sold before the clock starts.
//!
//! The first block also counts the database's statements per winner and per loser.

use flashlock_lab::LabError;
use flashlock_trial::definition::Trial;
use flashlock_trial::journal::{EventKind, Phase};
use flashlock_trial::metrics::refusal::{LOSER_STATEMENTS, WINNER_STATEMENTS};
use flashlock_trial::record::Record;
use flashlock_trial::services::count_own_cpu;
use flashlock_trial::slice::{buy, buy_for};
use flashlock_trial::statements;
use flashlock_trial::suspension::repeat_if_suspended;

use super::deployment::{Deployment, load_activity};
use super::slice::{drain, finish, sample_cpu};

pub(super) async fn run(deployment: &Deployment, trial: &Trial) -> Result<Record, LabError> {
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
    let winners = trial.load.stock as usize;
    let before = statements::read(counted).await;
    let sold = buy(&services, &record, 0..winners).await;
    drain(deployment, &record, sold).await?;
    statements::record_since(before, journal, WINNER_STATEMENTS, counted).await;

    // The first losers prepare their statements, and set any flag.
    let warm_up = winners + usize::from(trial.load.crowd);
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
