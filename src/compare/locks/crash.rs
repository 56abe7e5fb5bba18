//! Kills a process while it holds the lock, and buys from another until the sale resumes.
//!
//! The comparison locks the stock row, so that the victim's update waits inside its transaction. The
//! database's report of that wait confirms the hold, and so does the journal of a library's holds.

use std::io;
use std::path::PathBuf;

use flashlock_lab::LabError;
use flashlock_service::strategy::locked::journal::LockJournal;
use flashlock_trial::driver::{Backoff, GiveUp, Retry};
use flashlock_trial::journal::{Answer, EventKind, Step};
use flashlock_trial::lifecycle::{Effect, Experiment, HARNESS, Observation, Scenario};
use flashlock_trial::ordinary::OpenHold;
use flashlock_trial::record::Record;
use flashlock_trial::services::Purchase;
use flashlock_trial::testbed::{Testbed, blocked_transactions};
use futures::future::join;
use sqlx::AnyPool;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::application::{Application, POLL_INTERVAL, SETUP_TIMEOUT, SURVIVOR, VICTIM};
use super::stock_row::{self, BLOCK_TIME_MAX, StockRow};

const ATTEMPTS_MAX: usize = 5;

struct Crash<'a> {
    application: &'a Application,
    /// The database counts the blocked transactions of all rows, so only one row blocks at a time.
    turn: &'a Mutex<()>,
}

/// Runs the crash of one row, and writes its journal to `file`.
pub(super) async fn run(
    application: &Application,
    turn: &Mutex<()>,
    file: PathBuf,
) -> io::Result<()> {
    let Some(trial) = application.row.crash() else {
        return Ok(());
    };
    let scenario = Scenario {
        trial,
        prediction: None,
        attempts_max: 1,
        timeout: application.outage_max() + SETUP_TIMEOUT,
        file,
    };
    let mut crash = Crash { application, turn };
    scenario.run(&mut crash).await.map(drop)
}

impl Experiment for Crash<'_> {
    async fn prepare(&mut self) -> Result<Testbed, LabError> {
        self.application.prepare_fault()
    }

    async fn run(&mut self, record: &Record) -> Result<Option<Observation>, LabError> {
        let steps = async {
            let (holder, observation) = self.kill_holder(record).await?;
            self.sell_out(record, holder).await;
            Ok(observation)
        };
        let observation = self.application.unless_failed(steps).await?;
        self.application.add_holds(record)?;
        Ok(Some(observation))
    }
}

impl Crash<'_> {
    fn testbed(&self) -> &Testbed {
        &self.application.deployment.testbed
    }

    /// Kills the second process during a purchase. Returns that buyer, and the change of the process.
    async fn kill_holder(&self, record: &Record) -> Result<(String, Observation), LabError> {
        let _turn = self.turn.lock().await;
        let victim = self.application.client_of(VICTIM);
        let sale = record.sale();
        let survivor = self.application.client_of(SURVIVOR);
        survivor.buy(&sale, 0, "first").await;
        victim.buy(&sale, 0, "second").await;

        let pool = stock_row::connect(self.testbed()).await?;
        for attempt in 0..ATTEMPTS_MAX {
            let blocker = stock_row::lock(&pool, [&StockRow::of(record)]).await?;
            let user = format!("holder{attempt}");
            let strike = async {
                let observation = self.kill_once_blocked(record, &pool).await;
                blocker.rollback().await.map_err(LabError::other)?;
                observation
            };
            let purchase = Purchase::by(&user);
            let (_, observation) = join(victim.attempt(&sale, 0, &purchase), strike).await;
            if let Some(observation) = observation? {
                return Ok((user, observation));
            }
        }
        Err(LabError::other(
            "the process that was to be killed did not reach its stock update",
        ))
    }

    /// Returns `None`, and kills nothing, if no update blocks in time.
    async fn kill_once_blocked(
        &self,
        record: &Record,
        pool: &AnyPool,
    ) -> Result<Option<Observation>, LabError> {
        let is_postgres = self.testbed().servers.nodes[0][0].is_postgres();
        let deadline = Instant::now() + BLOCK_TIME_MAX;
        loop {
            let waiting = blocked_transactions(pool, is_postgres).await?;
            if Instant::now() > deadline {
                return Ok(None);
            }
            if waiting > 0 {
                let victim = &self.testbed().processes[VICTIM];
                let before = victim.describe_state();
                record.journal.add(HARNESS, EventKind::Struck);
                victim.process.kill();
                self.end_hold()?;

                let mut observation = Observation::new(&before, &victim.describe_state());
                observation.effect = Some(Effect {
                    waiting,
                    ..Effect::default()
                });
                return Ok(Some(observation));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Records that the victim's hold has ended with its process. Fails if it had none.
    fn end_hold(&self) -> Result<(), LabError> {
        let Some(reports) = &self.application.reports else {
            return Ok(());
        };
        let hold = reports.open_hold()?;
        let OpenHold { name, owner, .. } =
            hold.ok_or(LabError::other("the killed process did not hold the lock"))?;
        LockJournal::open(&reports.holds())?.write(name, owner, Step::Lost);
        Ok(())
    }

    /// Retries the victim's buyer on the first process, and then buys the rest of the stock there.
    async fn sell_out(&self, record: &Record, holder: String) {
        let survivor = self.application.client_of(SURVIVOR);
        let deadline = Instant::now() + self.application.outage_max();
        let retry = Retry {
            backoff: Backoff::Fixed(POLL_INTERVAL),
            give_up: GiveUp::AfterResponse(deadline),
        };
        let sale = record.sale();
        let others = (0..record.trial.load.stock).map(|number| format!("u{number}"));
        for user in [holder].into_iter().chain(others) {
            let purchase = Purchase::by(&user);
            let last = retry.run(|_| survivor.attempt(&sale, 0, &purchase)).await;
            if last.answer == Answer::SoldOut || Instant::now() > deadline {
                return;
            }
        }
    }
}
