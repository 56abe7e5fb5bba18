//! Runs the scripted checks and the exploration concurrently, on several testbeds.

mod agenda;
mod batch;

use std::cell::{Cell, RefCell};
use std::error::Error;
use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use tokio::time::{Instant, sleep, timeout_at};

use self::agenda::Agenda;
pub(super) use self::agenda::Exploration;
use self::batch::Batch;
use super::history::Contract;
use super::lane::Lane;
use super::record::{Finding, Group, Record};
use super::sequence::Sequence;
use super::trace::Trace;

/// The time in which a batch that has started may finish, once exploration has ended.
pub(super) const GRACE: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const TRACES_MAX: usize = 2;

/// Runs the checks of `groups`, explores, and adds each result to `record` as it arrives. Returns the
/// explored sequences that have shown a defect.
pub(super) async fn run(
    lanes: &mut [Lane<'_>],
    groups: &[Group],
    exploration: Option<Exploration>,
    record: &mut Record,
    dir: &Path,
) -> Result<Vec<Sequence>, Box<dyn Error>> {
    let agenda = RefCell::new(Agenda::new(groups, exploration, record, dir));
    // A lane that is busy may still add work. The first one starts with the trace.
    let busy = Cell::new(1);
    let work = async |(index, lane): (usize, &mut Lane)| {
        if index == 0 {
            trace(lane, &agenda).await?;
            busy.update(|count| count - 1);
        }
        loop {
            let next = agenda.borrow_mut().next_batch()?;
            match next {
                Some(batch) => {
                    busy.update(|count| count + 1);
                    run_batch(lane, batch, &agenda).await?;
                    busy.update(|count| count - 1);
                }
                None if busy.get() == 0 => return Ok::<(), Box<dyn Error>>(()),
                None => sleep(POLL_INTERVAL).await,
            }
        }
    };
    try_join_all(lanes.iter_mut().enumerate().map(work)).await?;

    let mut agenda = agenda.into_inner();
    agenda.finish();
    Ok(agenda.failures)
}

/// Learns the library's commands, if anything that is selected needs them.
async fn trace(lane: &mut Lane<'_>, agenda: &RefCell<Agenda<'_>>) -> Result<(), Box<dyn Error>> {
    let contract = agenda.borrow().contract;
    let needing = agenda.borrow().check_with_position();
    let mut positions = Vec::new();
    if let Some(check) = needing {
        let trace = Trace::new(contract);
        for attempt in 1..=TRACES_MAX {
            let stored = lane.run(contract, &trace.rounds()).await?;
            positions = trace.positions(&stored.history);
            let mut results = (0..stored.begun).map(|part| stored.result(check, part));
            let Some(result) = results.find(|it| matches!(it.finding, Finding::Inconclusive(_)))
            else {
                break;
            };
            if attempt == TRACES_MAX {
                agenda.borrow_mut().add(result);
            }
        }
    }
    agenda.borrow_mut().plan(&positions);
    Ok(())
}

async fn run_batch(
    lane: &mut Lane<'_>,
    batch: Batch,
    agenda: &RefCell<Agenda<'_>>,
) -> Result<(), Box<dyn Error>> {
    let contract = Contract {
        lease_ms: batch.first().lease_ms,
        ..agenda.borrow().contract
    };
    let rounds = batch.0.iter();
    let rounds: Vec<Vec<&Sequence>> = rounds
        .map(|round| round.iter().map(|trial| &trial.sequence).collect())
        .collect();
    let exploration = agenda
        .borrow()
        .exploration
        .filter(|it| batch.is_optional() && it.requested.is_none());

    let run = lane.run(contract, &rounds);
    let stored = match exploration.map(|it| it.coverage_until.max(Instant::now()) + GRACE) {
        Some(deadline) => match timeout_at(deadline, run).await {
            Ok(stored) => stored?,
            Err(_elapsed) => return Ok(()),
        },
        None => run.await?,
    };
    Ok(agenda.borrow_mut().complete(batch, &stored)?)
}
