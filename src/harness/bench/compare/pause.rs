//! Pauses a service process during a sale, where the scenarios of the fault matrix cannot run.
//!
//! This needs no proxy, so it works on any database, but it cannot choose the step that it
//! interrupts. That is no test of a lease, so only the database strategies run it.

use std::time::Duration;

use futures::future::join;
use tokio::time::{Instant, sleep};

use super::deployment::Deployment;
use super::record::Record;
use crate::harness::bench::buyers::Buyers;
use crate::harness::bench::journal::{Cell, Event, EventKind, Journal, now};
use crate::harness::bench::plan::Trial;
use crate::harness::bench::services::SALE_MAX;
use crate::harness::lab::{LabError, Node};

/// The name of the fault in journals.
pub(crate) const PAUSE_UNDER_LOAD: &str = "process_pause";
const PAUSE: Duration = Duration::from_millis(300);
const POLL_INTERVAL: Duration = Duration::from_millis(1);
const STOCK: u32 = 100;
const CLIENTS: u16 = 16;

/// Like any scenario, this is repeated once if its fault is not confirmed, because the pause can
/// fall between two purchases.
pub(super) async fn run(deployment: &Deployment, base: Trial) -> Result<Record, LabError> {
    let record = attempt(deployment, base.clone()).await?;
    let is_confirmation = |Event(_, _, kind): &Event| matches!(kind, EventKind::Landed { .. });
    if record.journal.events().iter().any(is_confirmation) {
        return Ok(record);
    }
    attempt(deployment, base).await
}

async fn attempt(deployment: &Deployment, base: Trial) -> Result<Record, LabError> {
    let scenario = Cell {
        name: format!("{PAUSE_UNDER_LOAD}.{}.{}.load", base.strategy, base.guard).into(),
        breaks: Vec::new(),
        recovery_ms_max: SALE_MAX.as_millis() as u64,
        why: "The database serializes the stock writes, and no lease can expire.".into(),
    };
    // Without batching, the process is in a transaction for most of the sale.
    let trial = Trial {
        stock: STOCK,
        crowd: CLIENTS,
        batch_max: 1,
        rate: None,
        fault: Some(format!("{PAUSE_UNDER_LOAD} under load")),
        ..base
    };
    let record = Record::new(deployment.open(&trial).await?, trial);
    record.journal.add("stage", EventKind::Cell(scenario));

    let sale = record.sale();
    let buyers = Buyers::new(&deployment.shop, &sale, &record.trial);
    let victim = &deployment.shop.services[0];
    let ((), paused_at) = join(buyers.sell_out(&[]), pause(victim, &record.journal)).await;

    if paused_at.is_some_and(|at| has_interrupted_purchase(&record.journal, at)) {
        let confirmation = EventKind::Landed {
            sold: 0,
            waiting: 0,
            oversold: 0,
            is_answer_right: true,
        };
        record.journal.add("stage", confirmation);
    }
    Ok(record)
}

/// Pauses `victim` after the first response. Returns when it did, if the kernel confirms the pause.
async fn pause(victim: &Node, journal: &Journal) -> Option<u64> {
    let started = Instant::now();
    let is_response = |Event(_, _, kind): &Event| matches!(kind, EventKind::Call(_));
    while !journal.events().iter().any(is_response) && started.elapsed() < SALE_MAX {
        sleep(POLL_INTERVAL).await;
    }

    victim.process.pause().await;
    let paused_at = now();
    journal.add("stage", EventKind::Struck);
    sleep(PAUSE).await;

    let is_paused = victim.process.is_paused();
    victim.process.resume();
    journal.add("stage", EventKind::Healed);
    is_paused.then_some(paused_at)
}

/// Returns whether a purchase was in flight for the whole pause.
fn has_interrupted_purchase(journal: &Journal, paused_at: u64) -> bool {
    let resumed_at = paused_at + PAUSE.as_nanos() as u64;
    journal.events().iter().any(|Event(at, _, kind)| {
        matches!(kind, EventKind::Call(call) if call.sent < paused_at && *at > resumed_at)
    })
}
