//! Runs the script of one trial, and records what happens. It gives no verdict.

mod actors;
mod aftermath;
mod blocking;
mod checkup;
mod entries;
mod interference;
mod moves;
mod recovery;
mod walker;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::channel::mpsc;
use futures::{StreamExt, TryStreamExt};
use tokio::time::{Instant, timeout_at};

use self::walker::Walker;
use super::buyer::Buyer;
use super::history::{Answer, Behavior, Header, Observation};
use super::invariant;
use super::script::{Actor, Operation};
use super::testbed::{Checkpoint, Testbed};
use super::traffic::Hold;
use super::trial::{Position, Trial};

/// The pause before late buyers try again for a unit that nobody could buy.
const RETRY_DELAY: Duration = Duration::from_millis(300);
const CHANGED_ORDERS: &str = "a job changed orders from before the trial";

/// The limits of one run.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    /// At this time, the observation is returned as far as it has come.
    pub deadline: Instant,
    /// After this time, a walk only completes its purchases.
    pub last_move: Instant,
    /// How long the books of a walk may stay wrong.
    pub patience: Duration,
    /// The index of the action whose positions are recorded.
    pub traced_move: Option<usize>,
    /// How long the shop must keep working after a fault.
    pub watch: Duration,
}

impl Pace {
    pub(super) fn new(testbed: &Testbed, deadline: Instant) -> Self {
        Self {
            deadline,
            last_move: deadline,
            patience: testbed.patience(),
            traced_move: None,
            watch: Duration::ZERO,
        }
    }
}

/// A trial in progress.
struct Run<'a> {
    testbed: &'a Testbed,
    header: &'a Header,
    behavior: &'a Behavior,
    pace: Pace,
    /// The buyers of a walk. `None` is the operator's place.
    walkers: RefCell<BTreeMap<Option<usize>, Walker<'a>>>,
    /// Whether the reset has succeeded.
    has_started: Cell<bool>,
    /// Whether the rest of the script is skipped.
    has_ended: Cell<bool>,
    observation: RefCell<Observation>,
    /// The state of each actor. That of a running one is from before its current request.
    actors: RefCell<BTreeMap<Actor, Buyer<'a>>>,
    running: RefCell<BTreeSet<Actor>>,
    /// Receives the actors that start to run concurrently with the script, and where each is to be held.
    starts: mpsc::UnboundedSender<(Actor, Option<Position>)>,
    hold: RefCell<Option<Hold>>,
    /// Whether the held actor must not send its next request, although it may have its response.
    is_paused: Cell<bool>,
    has_locked_tables: Cell<bool>,
    /// The process that the script has killed, until it is restarted.
    killed: Cell<Option<usize>>,
    /// When the timeline has started.
    recording_since: Cell<Option<Instant>>,
    /// When the shop has last been disturbed, once the actors have finished.
    recovering_since: Cell<Option<Instant>>,
}

/// Whatever keeps the trial from finishing becomes the observation's doubt.
pub(super) async fn run(
    testbed: &Testbed,
    header: &Header,
    trial: &Trial,
    pace: Pace,
) -> Observation {
    let began = Instant::now();
    let (starts, started) = mpsc::unbounded();
    let run = Run {
        testbed,
        header,
        behavior: &header.behavior,
        pace,
        walkers: RefCell::default(),
        has_started: Cell::default(),
        has_ended: Cell::default(),
        observation: RefCell::new(Observation::new(trial.clone())),
        actors: RefCell::default(),
        running: RefCell::default(),
        starts,
        hold: RefCell::default(),
        is_paused: Cell::default(),
        has_locked_tables: Cell::default(),
        killed: Cell::default(),
        recording_since: Cell::default(),
        recovering_since: Cell::default(),
    };
    let actors = started
        .map(Ok)
        .try_for_each_concurrent(None, |(actor, position)| run.act(actor, position));
    let ended = timeout_at(
        pace.deadline,
        futures::future::try_join(run.perform(trial), actors),
    )
    .await;
    testbed.traffic.clear_breakpoint();
    run.end_timeline();
    let unlocked = run.unlock_tables().await;

    run.observation.borrow_mut().is_cut_short |= ended.is_err();
    let doubt = match ended {
        Ok(result) => result
            .and(unlocked)
            .err()
            .map(|error| testbed.secrets.mask(&error)),
        Err(_elapsed) => run.doubt_at_time_limit().await,
    };
    let has_timed_out = run
        .observation
        .borrow()
        .attempts
        .iter()
        .any(|it| it.answer == Answer::TimedOut);
    run.observation.borrow_mut().doubt =
        doubt.or(has_timed_out.then(|| "a request timed out".to_string()));

    let is_suspect = testbed.has_earlier_orders()
        && (run.observation.borrow().doubt.is_some()
            || !invariant::violations(header, &run.observation.borrow()).is_empty());
    let have_rows_changed = is_suspect && testbed.have_earlier_rows_changed().await;
    let checked = timeout_at(pace.deadline, run.check_shop()).await;
    if have_rows_changed || (is_suspect && run.lacks_earlier_orders(began.elapsed()).await) {
        let mut spoiled = run.observation.borrow().clone();
        let doubts = spoiled.doubt.iter().map(String::as_str);
        spoiled.doubt = Some(Vec::from_iter([CHANGED_ORDERS].into_iter().chain(doubts)).join("; "));
        testbed.spoiled_run.replace(Some(spoiled));
        // The job would change them again after each reset.
        testbed.drop_earlier_orders();
        return Box::pin(self::run(testbed, header, trial, pace)).await;
    }

    let mut observation = run.observation.borrow().clone();
    match checked {
        Ok(Ok(())) => {}
        Ok(Err(problem)) => observation.doubt = Some(testbed.secrets.mask(&problem)),
        Err(_elapsed) => observation.is_cut_short = true,
    }
    observation.duration_s = began.elapsed().as_secs_f64();
    observation.throttled_ms = testbed.throttled.take().as_millis() as u64;
    observation.silent_queues = testbed.traffic.consumers(|it| it.silent_queues());
    observation
}

impl Run<'_> {
    async fn perform(&self, trial: &Trial) -> Result<(), String> {
        let file = &self.testbed.file;
        // An action or an invariant may concern all orders, including those of the first purchases.
        let sees_all_orders = !file.actions.is_empty() || !file.invariants.is_empty();
        let checkpoint = if trial.walk.is_some() && sees_all_orders {
            Checkpoint::Unused
        } else {
            Checkpoint::Warm
        };
        self.testbed.reset_to(checkpoint, trial.stock()).await?;
        self.has_started.set(true);
        self.observation.borrow_mut().broken_before = self.testbed.broken_before();
        for operation in trial
            .script()
            .into_iter()
            .take_while(|_| !self.has_ended.get())
        {
            self.execute(operation).await?;
        }
        self.starts.close_channel();
        if trial.walk.is_none() {
            return self.close_books().await;
        }
        self.testbed.wait_for_quiet().await;
        self.close_walk();
        Ok(())
    }

    async fn execute(&self, operation: Operation) -> Result<(), String> {
        match operation {
            Operation::LogIn(actor) => {
                self.cast(actor, Buyer::new(self.testbed, actor.0).await?)?
            }
            Operation::LogInRival(actor) => {
                self.cast(actor, Buyer::rival(self.testbed, actor.0).await?)?
            }
            Operation::Copy { actor, of } => self.set(actor, self.buyer(of).again(actor.0)),
            Operation::Order(actor) => self.order(actor).await?,
            Operation::Begin(actor, flow) => self.update(actor, |buyer| buyer.begin(flow)),
            Operation::Approach(actor) => self.approach(actor).await?,
            Operation::FillCart(actor) => self.fill_cart(actor).await?,
            Operation::RenewKey(actor) => self.update(actor, Buyer::renew_key),
            Operation::Take(index, taken) => self.take(index, &taken).await?,
            Operation::Assign(actor, taken) => self.assign(actor, &taken).await?,
            Operation::Tally => self.tally().await?,
            Operation::Record => self.start_timeline().await,
            Operation::Finish(actor) => self.finish(actor).await?,
            Operation::Lockstep => self.lockstep().await?,
            Operation::RunTo(actor, position) => self.run_to(actor, position).await?,
            Operation::Race(actor, wait) => self.race(actor, wait).await?,
            Operation::Release => self.release().await?,
            Operation::Inject(fault) => self.inject(fault).await?,
            Operation::Retry(actor) => self.retry(actor).await?,
            Operation::ExpireLeases => self.expire_leases().await?,
            Operation::ExpireAbandonedLeases => self.expire_abandoned_leases().await?,
            Operation::RestartOthers => self.restart_others().await?,
            Operation::LockTables => self.lock_tables().await?,
            Operation::SellTheRest => self.sell_the_rest().await?,
        }
        Ok(())
    }

    async fn start_timeline(&self) {
        self.testbed.wait_for_quiet().await;
        self.testbed.traffic.take_events();
        self.recording_since.set(Some(Instant::now()));
    }

    fn end_timeline(&self) {
        if self.recording_since.take().is_some() {
            self.observation.borrow_mut().events = self.testbed.traffic.take_events();
        }
    }
}
