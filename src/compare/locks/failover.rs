//! Kills or freezes the master or leader of a lock server, while every library on it holds its lock.
//!
//! Each row has a sale and a journal of its own, and all rows on a server share the fault. It counts for a row
//! that kept up with its buyers beforehand and held its lock, if another node then takes over.

use std::cell::Cell;
use std::io;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use flashlock_lab::LabError;
use flashlock_trial::cluster::{self, Cluster};
use flashlock_trial::definition::{Failover, Failure};
use flashlock_trial::driver::{Buyer, Driver, Schedule};
use flashlock_trial::history::History;
use flashlock_trial::journal::{Event, EventKind, now};
use flashlock_trial::lifecycle::{Effect, Experiment, HARNESS, Observation, Scenario};
use flashlock_trial::metrics::lock_faults::has_resumed;
use flashlock_trial::metrics::outage::LEAD_IN;
use flashlock_trial::record::Record;
use flashlock_trial::services::Purchase;
use flashlock_trial::testbed::Testbed;
use futures::StreamExt;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use futures::future::{join, try_join_all};
use tokio::sync::SetOnce;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::application::{Application, POLL_INTERVAL, SETUP_TIMEOUT};
use super::pace::Pace;
use super::stock_row::{self, BLOCK_TIME_MAX, StockRow};

/// A hold of this age is waiting for the stock row, and not about to end.
const BLOCKED_HOLD_AGE: Duration = Duration::from_millis(50);
/// How often to wait for all rows to hold their locks together.
const ATTEMPTS_MAX: usize = 5;
/// The time that those attempts may wait, in total, for all rows to keep up.
const WARM_UP_MAX: Duration = Duration::from_secs(60);
/// The time for the servers to replace the node. Sentinel is the slowest, with 30 s and an election. After a
/// split vote, it waits for six minutes.
const SUCCESSION_WAIT: Duration = Duration::from_secs(45);
const OBSERVATION_INTERVAL: Duration = Duration::from_millis(500);

/// One failure of a node.
#[derive(Clone, Copy)]
pub(super) struct Round {
    pub failover: Failover,
    pub block: u16,
}

/// How a round has ended on one cluster.
#[derive(PartialEq, Eq)]
pub(super) enum Outcome {
    /// The journals have a result, or the reason for an error.
    Final,
    /// No other node has taken over, which is not the libraries' fault.
    NoSuccessor,
}

/// A row whose buyers are arriving.
struct Selling<'a> {
    application: &'a Application,
    stock_row: StockRow,
    pace: Rc<Pace>,
}

/// The fault, as all rows have met it.
struct Injection {
    at: u64,
    /// The description of the cluster before the fault.
    before: String,
    /// The rows that had kept up, and held their lock.
    holders: Vec<String>,
}

struct SaleThroughFailover<'a, 'fault> {
    application: &'a Application,
    /// The fault waits until every row has dropped its sender.
    selling: Option<UnboundedSender<Selling<'a>>>,
    injection: &'fault SetOnce<Result<Injection, String>>,
    /// The description of the cluster once another node has taken over, or `None` if none has.
    successor: &'fault SetOnce<Option<String>>,
}

/// Runs `round` on `cluster` with `rows`, and writes the journal of each row to its file. The node does not
/// return.
pub(super) async fn run(
    round: Round,
    cluster: Cluster<'_>,
    rows: Vec<(&Application, PathBuf)>,
) -> io::Result<Outcome> {
    let injection = SetOnce::new();
    let successor = SetOnce::new();
    let (sender, selling) = unbounded();
    let trials = Vec::from_iter(rows.into_iter().map(|(application, file)| {
        let scenario = Scenario {
            trial: application.row.failover(round.failover, round.block),
            prediction: None,
            attempts_max: 1,
            timeout: WARM_UP_MAX + SUCCESSION_WAIT + application.outage_max() + SETUP_TIMEOUT,
            file,
        };
        let mut sale = SaleThroughFailover {
            application,
            selling: Some(sender.clone()),
            injection: &injection,
            successor: &successor,
        };
        async move { scenario.run(&mut sale).await }
    }));
    drop(sender);

    let fault = async {
        let result = inject(cluster, round.failover.failure, selling).await;
        let before = result.as_ref().ok().map(|it| it.before.clone());
        let _only_result = injection.set(result.map_err(|error| error.to_string()));
        let Some(before) = before else {
            return Outcome::Final;
        };
        let after = timeout(SUCCESSION_WAIT, description_after(cluster, &before))
            .await
            .ok();
        let outcome = after
            .as_ref()
            .map_or(Outcome::NoSuccessor, |_| Outcome::Final);
        let _only_result = successor.set(after);
        outcome
    };
    let (outcome, trials) = join(fault, try_join_all(trials)).await;
    trials.map(|_| outcome)
}

/// Describes the cluster once it differs from `before`. During an election, it may have no description.
async fn description_after(cluster: Cluster<'_>, before: &str) -> String {
    loop {
        match cluster.describe().await {
            Ok(description) if description != before => return description,
            _ => sleep(OBSERVATION_INTERVAL).await,
        }
    }
}

/// Fails the primary once the rows that keep up all hold their locks, or after the last attempt.
async fn inject(
    cluster: Cluster<'_>,
    failure: Failure,
    selling: UnboundedReceiver<Selling<'_>>,
) -> Result<Injection, LabError> {
    let rows: Vec<_> = selling.collect().await;
    let first = rows.first().ok_or(LabError::other("no row is selling"))?;
    let pool = stock_row::connect(&first.application.deployment.testbed).await?;
    let primary = cluster.primary().await?;
    let before = cluster.describe().await?;

    let warm_up_end = Instant::now() + WARM_UP_MAX;
    let mut attempts = 0;
    let (blocker, ready) = loop {
        let ready = rows_that_keep_up(&rows, warm_up_end).await;
        let blocker = stock_row::lock(&pool, ready.iter().map(|row| &row.stock_row)).await?;
        let all_hold = async {
            while holders(&ready, now())?.len() < ready.len() {
                sleep(POLL_INTERVAL).await;
            }
            io::Result::Ok(())
        };
        attempts += 1;
        if matches!(timeout(BLOCK_TIME_MAX, all_hold).await, Ok(Ok(()))) || attempts == ATTEMPTS_MAX
        {
            break (blocker, ready);
        }
        blocker.rollback().await.map_err(LabError::other)?;
    };

    let at = now();
    cluster::fail(primary, failure).await;
    let holders = holders(&ready, at)?;
    blocker.rollback().await.map_err(LabError::other)?;
    Ok(Injection {
        at,
        before,
        holders,
    })
}

/// Returns all rows once they keep up together, or at `deadline` those that do.
async fn rows_that_keep_up<'r, 'a>(
    rows: &'r [Selling<'a>],
    deadline: Instant,
) -> Vec<&'r Selling<'a>> {
    rows.iter().for_each(|row| row.pace.reset());
    // Every attempt waits long enough for a row to serve the required buyers.
    let deadline = deadline.max(Instant::now() + 3 * LEAD_IN);
    let all_keep_up = async {
        while !rows.iter().all(|row| row.pace.keeps_up()) {
            sleep(POLL_INTERVAL).await;
        }
    };
    let _some_are_too_slow = timeout_at(deadline, all_keep_up).await;
    Vec::from_iter(rows.iter().filter(|row| row.pace.keeps_up()))
}

/// Returns the names of the rows that hold a lock which was already blocked at the time `at`.
fn holders(rows: &[&Selling], at: u64) -> io::Result<Vec<String>> {
    let granted_by = at.saturating_sub(BLOCKED_HOLD_AGE.as_nanos() as u64);
    let mut holders = Vec::new();
    for Selling { application, .. } in rows {
        let hold = application.open_hold()?;
        if hold.is_some_and(|hold| hold.granted <= granted_by) {
            holders.push(application.row.way());
        }
    }
    Ok(holders)
}

impl Experiment for SaleThroughFailover<'_, '_> {
    async fn prepare(&mut self) -> Result<Testbed, LabError> {
        self.application.prepare_fault()
    }

    async fn run(&mut self, record: &Record) -> Result<Option<Observation>, LabError> {
        let application = self.application;
        let observation = application.unless_failed(self.sell(record)).await?;
        application.add_holds(record)?;
        Ok(Some(observation))
    }
}

impl SaleThroughFailover<'_, '_> {
    async fn sell(&mut self, record: &Record) -> Result<Observation, LabError> {
        let application = self.application;
        let services = &application.deployment.testbed.services;
        for process in 0..services.endpoints() {
            let user = format!("first{process}");
            let (_, order) = services.buy(&record.sale(), process, &user).await;
            order.ok_or(LabError::other("nothing was sold before the node failed"))?;
        }
        let pace = Rc::new(Pace::default());
        if let Some(sender) = self.selling.take() {
            let row = Selling {
                application,
                stock_row: StockRow::of(record),
                pace: Rc::clone(&pace),
            };
            let _fault_has_failed = sender.unbounded_send(row);
        }

        let injection = self.sell_until_resumed(record, &pace).await?;
        let after = self.successor.wait().await.as_ref();
        let mut observation =
            Observation::new(&injection.before, after.unwrap_or(&injection.before));
        let was_holding = injection.holders.contains(&application.row.way());
        observation.effect = was_holding.then(Effect::default);
        Ok(observation)
    }

    /// Lets buyers arrive through the fault, until the sale has resumed or its time is up. Nobody retries,
    /// because the next buyers do the same without a backlog.
    async fn sell_until_resumed(
        &self,
        record: &Record,
        pace: &Pace,
    ) -> Result<&Injection, LabError> {
        let is_over = Cell::new(false);
        let services = &self.application.deployment.testbed.services;
        let buy = async |Buyer { number, due, .. }| {
            let user = format!("u{number}");
            let purchase = Purchase {
                due,
                ..Purchase::by(&user)
            };
            let attempt = services.attempt(&record.sale(), number, &purchase).await;
            let latency = Duration::from_nanos(now().saturating_sub(due));
            pace.record(attempt.order.and(Some(latency)));
            ControlFlow::Continue(())
        };

        let driver = Driver::new(Schedule::open(&record.trial, usize::MAX, None));
        let observe = async {
            let injection = self.observe(record).await;
            is_over.set(true);
            injection
        };
        join(driver.run(|| !is_over.get(), buy), observe).await.1
    }

    async fn observe(&self, record: &Record) -> Result<&Injection, LabError> {
        let injection = self.injection.wait().await.as_ref();
        let injection = injection.map_err(|reason| LabError::other(reason.clone()))?;
        let struck = Event(injection.at, HARNESS.into(), EventKind::Struck);
        record.journal.add_event(struck);

        // The time that the servers take does not count against the library.
        let has_successor = self.successor.wait().await.is_some();
        let deadline = Instant::now() + self.application.outage_max();
        let has_resumed = || {
            let events = record.journal.events();
            has_resumed(&History::new(&record.trial, &events), injection.at, now())
        };
        while has_successor && Instant::now() < deadline && !has_resumed() {
            sleep(OBSERVATION_INTERVAL).await;
        }
        record.journal.add(HARNESS, EventKind::Healed);
        Ok(injection)
    }
}
