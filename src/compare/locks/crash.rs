//! Kills a process while it holds the lock, and buys from another until the sale resumes.
//!
//! The comparison locks the stock row, so that the victim's update waits inside its transaction. The
//! database's report of that wait confirms the hold, and so does the journal of a library's holds.

use std::io;
use std::path::PathBuf;
use std::slice::from_ref;
use std::time::Duration;

use flashlock_lab::LabError;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_service::strategy::locked::journal::LockJournal;
use flashlock_trial::driver::{Backoff, GiveUp, Retry};
use flashlock_trial::final_state::driver_url;
use flashlock_trial::journal::{Answer, Event, EventKind, LockStep, Step};
use flashlock_trial::lifecycle::{Effect, Experiment, HARNESS, Observation, Scenario};
use flashlock_trial::record::Record;
use flashlock_trial::services::{Purchase, Services, sku_name};
use flashlock_trial::testbed::{Testbed, blocked_transactions, lock_events};
use futures::future::join;
use sqlx::any::AnyPoolOptions;
use sqlx::{AnyPool, AssertSqlSafe};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::application::Application;

/// The victim's update must block within this time, because it gives up after three seconds.
const BLOCK_WAIT: Duration = Duration::from_secs(2);
const ATTEMPTS_MAX: usize = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The survivor's buyer gives up after two leases and this time, or after [`OUTAGE_MAX`].
const OUTAGE_MARGIN: Duration = Duration::from_secs(30);
const OUTAGE_MAX: Duration = Duration::from_secs(300);
/// The time for everything but the outage, including the turns of the other rows.
const SETUP_TIMEOUT: Duration = Duration::from_secs(120);

struct Crash<'a> {
    application: &'a Application,
    /// The database counts the blocked transactions of all rows, so only one row blocks at a time.
    turn: &'a Mutex<()>,
    outage_max: Duration,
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
    let outage_max = (2 * application.lease.min(OUTAGE_MAX) + OUTAGE_MARGIN).min(OUTAGE_MAX);
    let scenario = Scenario {
        trial,
        prediction: None,
        attempts_max: 1,
        timeout: outage_max + SETUP_TIMEOUT,
        file,
    };
    let mut crash = Crash {
        application,
        turn,
        outage_max,
    };
    scenario.run(&mut crash).await.map(drop)
}

impl Experiment for Crash<'_> {
    async fn prepare(&mut self) -> Result<Testbed, LabError> {
        Ok(self.testbed().clone())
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

    fn client_of(&self, process: usize) -> Services {
        let testbed = self.testbed();
        (testbed.services).through(from_ref(&testbed.processes[process]))
    }

    /// Kills the second process during a purchase. Returns that buyer, and the change of the process.
    async fn kill_holder(&self, record: &Record) -> Result<(String, Observation), LabError> {
        let _turn = self.turn.lock().await;
        let victim = self.client_of(1);
        let sale = record.sale();
        (self.client_of(0).buy(&sale, 0, "first")).await;
        victim.buy(&sale, 0, "second").await;

        let url = driver_url(&self.testbed().servers.database_url())?;
        let pool = AnyPoolOptions::new().max_connections(2).connect(&url).await;
        let pool = pool.map_err(LabError::other)?;
        for attempt in 0..ATTEMPTS_MAX {
            let mut blocker = pool.begin().await.map_err(LabError::other)?;
            let locking = sqlx::raw_sql(AssertSqlSafe(lock_stock(record)));
            (locking.execute(&mut *blocker).await).map_err(LabError::other)?;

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
        let deadline = Instant::now() + BLOCK_WAIT;
        loop {
            let waiting = blocked_transactions(pool, is_postgres).await?;
            if Instant::now() > deadline {
                return Ok(None);
            }
            if waiting > 0 {
                let victim = &self.testbed().processes[1];
                let before = victim.describe_state();
                record.journal.add(HARNESS, EventKind::Struck);
                victim.process.kill();
                self.end_hold(record)?;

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
    fn end_hold(&self, record: &Record) -> Result<(), LabError> {
        let Some(reports) = &self.application.reports else {
            return Ok(());
        };
        match lock_events(&reports.holds(), record)?.pop() {
            Some(Event(
                _,
                _,
                EventKind::Lock(LockStep {
                    name,
                    owner,
                    step: Step::Granted { .. },
                }),
            )) => {
                LockJournal::open(&reports.holds())?.write(name, owner, Step::Lost);
                Ok(())
            }
            _ => Err(LabError::other("the killed process did not hold the lock")),
        }
    }

    /// Retries the victim's buyer on the first process, and then buys the rest of the stock there.
    async fn sell_out(&self, record: &Record, holder: String) {
        let survivor = self.client_of(0);
        let deadline = Instant::now() + self.outage_max;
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

fn lock_stock(record: &Record) -> String {
    let table = match record.trial.strategy() {
        StrategyKind::DbBuckets => "stock_bucket",
        _ => "activity_sku",
    };
    let activity = record.activity;
    let sku = sku_name(0);
    format!("SELECT 1 FROM {table} WHERE activity_id = '{activity}' AND sku = '{sku}' FOR UPDATE")
}
