//! Pauses a process and its adapter between the read and the update of the last unit, while another
//! process tries to sell that unit.
//!
//! The kernel's state of the process confirms the pause, and the journal of holds confirms the lock of a library.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use flashlock_lab::LabError;
use flashlock_lab::server::redis::REDIS;
use flashlock_trial::definition::Deduction;
use flashlock_trial::driver::{Backoff, GiveUp, Retry};
use flashlock_trial::journal::{Answer, EventKind};
use flashlock_trial::lifecycle::{Effect, Experiment, HARNESS, Observation, Scenario};
use flashlock_trial::ordinary::{PAUSED_BUYER, is_before_write};
use flashlock_trial::record::Record;
use flashlock_trial::services::{Purchase, SALE_MAX};
use flashlock_trial::testbed::Testbed;
use futures::future::join;
use tokio::time::{Instant, sleep, timeout};

use super::application::{Application, OUTAGE_MAX, POLL_INTERVAL, SETUP_TIMEOUT, SURVIVOR, VICTIM};

/// The pause ends this long after the lease, unless the other process has sold the unit earlier.
const LEASE_MARGIN: Duration = Duration::from_secs(10);

struct HolderPause<'a> {
    application: &'a Application,
    pause_max: Duration,
}

/// Returns whether the row sells under the lock of a library, or under the ordinary Redis lock. The fault
/// scenarios pause the holders of the service's locks.
pub(super) fn applies_to(application: &Application) -> bool {
    application.reports.is_some() || application.row.deduction() == Some(Deduction::RedisLock)
}

/// Runs the pause of one row if that has a holder, and writes its journal to `file`.
pub(super) async fn run(application: &Application, file: PathBuf) -> io::Result<()> {
    if !applies_to(application) {
        return Ok(());
    }
    let pause_max = application.lease.min(OUTAGE_MAX) + LEASE_MARGIN;
    let scenario = Scenario {
        trial: application.row.holder_pause(),
        prediction: None,
        attempts_max: 1,
        timeout: pause_max + SETUP_TIMEOUT,
        file,
    };
    let mut pause = HolderPause {
        application,
        pause_max,
    };
    scenario.run(&mut pause).await.map(drop)
}

impl Experiment for HolderPause<'_> {
    async fn prepare(&mut self) -> Result<Testbed, LabError> {
        self.application.prepare_fault()
    }

    async fn run(&mut self, record: &Record) -> Result<Option<Observation>, LabError> {
        let steps = self.sell_last_unit(record);
        let observation = self.application.unless_failed(steps).await?;
        self.application.add_holds(record)?;
        Ok(Some(observation))
    }
}

impl HolderPause<'_> {
    async fn sell_last_unit(&self, record: &Record) -> Result<Observation, LabError> {
        let sale = record.sale();
        let survivor = self.application.client_of(SURVIVOR);
        let victim = self.application.client_of(VICTIM);
        survivor.buy(&sale, 0, "first").await;
        victim.buy(&sale, 0, "second").await;

        let purchase = Purchase::by(PAUSED_BUYER);
        let (_, observation) = join(victim.attempt(&sale, 0, &purchase), self.pause(record)).await;
        let observation = observation?;

        // The victim's request may have timed out, but its transaction continues.
        wait_until(
            async || Ok(self.application.open_hold()?.is_none()),
            "release its lock",
        )
        .await?;
        survivor.buy(&sale, 0, "last").await;
        Ok(observation)
    }

    /// Pauses the victim before its write, until the other process has sold the unit or the time is up.
    async fn pause(&self, record: &Record) -> Result<Observation, LabError> {
        wait_until(
            async || self.is_before_write(record).await,
            "read the stock",
        )
        .await?;
        let victim = &self.application.deployment.testbed.processes[VICTIM];
        let before = victim.describe_state();
        victim.process.pause().await;
        record.journal.add(HARNESS, EventKind::Struck);

        let mut observation = Observation::new(&before, &victim.describe_state());
        let is_held = self.application.reports.is_none()
            || (self.application.open_hold()).is_ok_and(|hold| hold.is_some());

        let mut rival = Box::pin(self.buy_from_survivor(record));
        let answer = timeout(self.pause_max, &mut rival).await.ok();
        // A request can time out as the lease ends, and its retry then finds the order.
        let has_order = matches!(answer, Some(Answer::Booked | Answer::Replayed));
        observation.effect = is_held.then(|| Effect {
            sold: has_order.into(),
            ..Effect::default()
        });
        record.journal.add(HARNESS, EventKind::Healed);
        victim.process.resume();
        if answer.is_none() {
            rival.await;
        }
        Ok(observation)
    }

    async fn is_before_write(&self, record: &Record) -> Result<bool, LabError> {
        if let Some(reports) = &self.application.reports {
            return Ok(reports.is_before_write());
        }
        let servers = &self.application.deployment.testbed.servers;
        is_before_write(&servers.address(REDIS.option), record.activity).await
    }

    async fn buy_from_survivor(&self, record: &Record) -> Answer {
        let retry = Retry {
            backoff: Backoff::Fixed(POLL_INTERVAL),
            give_up: GiveUp::AfterResponse(Instant::now() + self.pause_max + SALE_MAX),
        };
        let survivor = self.application.client_of(SURVIVOR);
        let sale = record.sale();
        let purchase = Purchase::by("rival");
        let last = retry.run(|_| survivor.attempt(&sale, 0, &purchase)).await;
        last.answer
    }
}

/// Waits for the victim to do what `step` describes.
async fn wait_until(
    is_done: impl AsyncFn() -> Result<bool, LabError>,
    step: &str,
) -> Result<(), LabError> {
    let deadline = Instant::now() + SALE_MAX;
    while !is_done().await? {
        if Instant::now() > deadline {
            return Err(LabError::other(format!(
                "the process of the paused buyer did not {step}"
            )));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
