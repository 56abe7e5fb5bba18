//! Pauses a service process during a sale, where the scenarios of the fault matrix cannot run.
//!
//! This needs no proxy, so it works on any database, but it cannot choose the step that it
//! interrupts. That is no test of a lease, so only the database strategies run it.

use std::path::PathBuf;
use std::time::Duration;

use flashlock_lab::{LabError, Node};
use flashlock_trial::buyers::Buyers;
use flashlock_trial::definition::{Load, Trial, Workload};
use flashlock_trial::fault::PAUSE_UNDER_LOAD;
use flashlock_trial::journal::{Cell, Event, EventKind, Journal, now};
use flashlock_trial::lifecycle::{Effect, Experiment, HARNESS, Observation, Scenario};
use flashlock_trial::record::Record;
use flashlock_trial::services::SALE_MAX;
use flashlock_trial::testbed::Testbed;
use futures::future::join;
use tokio::time::{Instant, sleep};

const PAUSE: Duration = Duration::from_millis(300);
const POLL_INTERVAL: Duration = Duration::from_millis(1);
const STOCK: u32 = 100;
const CLIENTS: u16 = 16;
/// The pause can fall between two purchases.
const ATTEMPTS_MAX: u32 = 2;
/// This exceeds the sum of the time limits of a sale's phases.
const TIMEOUT: Duration = Duration::from_secs(180);

struct PauseUnderLoad<'a>(&'a Testbed);

/// Runs the scenario with the configuration `base`, and writes its journal to `file`.
pub(super) async fn run(testbed: &Testbed, base: Trial, file: PathBuf) -> Result<(), LabError> {
    let prediction = Cell {
        name: format!(
            "{PAUSE_UNDER_LOAD}.{}.{}.load",
            base.strategy(),
            base.guard()
        )
        .into(),
        breaks: Vec::new(),
        recovery_ms_max: SALE_MAX.as_millis() as u64,
        why: "The database serializes the stock writes, and no lease can expire.".into(),
    };
    // Without batching, the process is in a transaction for most of the sale.
    let trial = Trial {
        subject: base.subject.with_batch_max(1),
        workload: Workload::Fault(format!("{PAUSE_UNDER_LOAD} under load")),
        load: Load {
            stock: STOCK,
            crowd: CLIENTS,
            rate: None,
            ..base.load
        },
        ..base
    };
    let scenario = Scenario {
        trial,
        prediction: Some(prediction),
        attempts_max: ATTEMPTS_MAX,
        timeout: TIMEOUT,
        file,
    };
    let ending = scenario.run(&mut PauseUnderLoad(testbed)).await?;
    ending.into_result()
}

impl Experiment for PauseUnderLoad<'_> {
    async fn prepare(&mut self) -> Result<Testbed, LabError> {
        self.0.services.revive().await?;
        Ok(self.0.clone())
    }

    async fn run(&mut self, record: &Record) -> Result<Option<Observation>, LabError> {
        let sale = record.sale();
        let buyers = Buyers::new(&self.0.services, &sale, &record.trial);
        let fault = pause(&self.0.processes[0], &record.journal);
        let ((), (mut observation, paused_at)) = join(buyers.sell_out(&[]), fault).await;

        observation.effect =
            has_interrupted_purchase(&record.journal, paused_at).then(Effect::default);
        Ok(Some(observation))
    }
}

/// Pauses `victim` after the first response. Returns what the kernel reported, and when it paused.
async fn pause(victim: &Node, journal: &Journal) -> (Observation, u64) {
    let started = Instant::now();
    let is_response = |Event(_, _, kind): &Event| matches!(kind, EventKind::Call(_));
    while !journal.events().iter().any(is_response) && started.elapsed() < SALE_MAX {
        sleep(POLL_INTERVAL).await;
    }

    let before = victim.describe_state();
    victim.process.pause().await;
    let paused_at = now();
    journal.add(HARNESS, EventKind::Struck);
    sleep(PAUSE).await;

    let observation = Observation::new(&before, &victim.describe_state());
    victim.process.resume();
    journal.add(HARNESS, EventKind::Healed);
    (observation, paused_at)
}

/// Returns whether a purchase was in flight for the whole pause.
fn has_interrupted_purchase(journal: &Journal, paused_at: u64) -> bool {
    let resumed_at = paused_at + PAUSE.as_nanos() as u64;
    journal.events().iter().any(|Event(at, _, kind)| {
        matches!(kind, EventKind::Call(call) if call.sent < paused_at && *at > resumed_at)
    })
}
