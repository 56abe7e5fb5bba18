//! The queue in which the purchases of one sale wait for their batch.
//!
//! A waiting purchase is only data here. `state.rs` decides who waits, who is refused and when a batch starts,
//! and this file carries that out: it replies to the purchases, and runs each batch in a task of its own.

mod retry;
mod rules;
mod state;

use std::collections::HashMap;
use std::fmt::Debug;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use tokio_util::task::TaskTracker;

use self::rules::{LockSet, Rules};
pub(super) use self::rules::{START_TIME, transactions_max};
use self::state::{Action, Event, Facts, Id, QueueState};
use super::batch::{Part, run_in_parts};
use super::deduplicate::{Database, LastRead};
use super::lock;
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Verdict};
use crate::domain::strategy::Family;
use crate::metric;
use crate::store::{BatchPermit, StoreError, Ticket, Tickets};
use crate::strategy::Applied;

/// Runs a batch through the sale's strategy. That is `sale/writer.rs`, or a stand-in in the simulation.
#[async_trait]
pub(super) trait Booker: Debug + Send + Sync {
    /// Returns a verdict for each order. It must be safe to repeat after an error.
    async fn book(
        &self,
        permit: &BatchPermit,
        tickets: Tickets,
        orders: &[Arc<NewOrder>],
    ) -> Applied;
}

#[derive(Debug)]
pub(super) struct Queue {
    rules: Rules,
    contents: Mutex<Contents>,
    arrivals: AtomicU64,
    last_read: Arc<LastRead>,
    database: Arc<dyn Database>,
    booker: Arc<dyn Booker>,
    tasks: TaskTracker,
}

#[derive(Debug)]
struct Contents {
    state: QueueState,
    waiters: HashMap<Id, Waiter>,
}

#[derive(Debug)]
struct Waiter {
    ticket: Ticket,
    reply: oneshot::Sender<Result<Reply, Refusal>>,
}

/// The end of a wait in the queue.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "a box would cost every order an allocation"
)]
pub(super) enum Reply {
    Admitted,
    /// The last read of the stock says that the purchase has lost. That read may be stale.
    RuledOut,
    Decided(Verdict),
    /// The batch has left the purchase out, but an earlier attempt may have committed it, or may still do so.
    InDoubt,
}

/// A purchase's handle to the queue. Dropping any clone [withdraws](Self::withdraw) the purchase.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub order: Arc<NewOrder>,
    queue: Arc<Queue>,
    id: Id,
    ticket: Ticket,
}

/// A purchase in a batch.
struct Member {
    id: Id,
    order: Arc<NewOrder>,
    ticket: Ticket,
}

impl Entry {
    /// Waits until the purchase may compete for the stock. Cancel safe.
    pub(crate) async fn admission(&self) -> Result<Reply, Refusal> {
        self.wait(Event::Arrived(self.id, Arc::clone(&self.order)))
            .await
    }

    /// Waits until a batch has decided the purchase. It may be repeated after a batch has left it out.
    pub(crate) async fn next_batch(&self) -> Result<Reply, Refusal> {
        if !self.ticket.reopen() {
            return Ok(Reply::Decided(Verdict::Expired));
        }
        self.wait(Event::Ready(self.id, Arc::clone(&self.order)))
            .await
    }

    /// Takes the purchase out of the queue and out of its batch, unless its transaction has begun.
    pub(crate) fn withdraw(&self) {
        self.ticket.withdraw();
        self.queue.step(Event::Left(self.id), |contents| {
            contents.refuse(self.id, self.expiry());
        });
    }

    /// Returns the time by which the purchase's transaction must begin.
    pub(crate) fn deadline(&self) -> Instant {
        self.ticket.deadline
    }

    /// Returns the refusal for [`Verdict::Expired`].
    pub(crate) fn expiry(&self) -> Refusal {
        self.queue.rules.batch_delay().into()
    }

    /// Returns whether the purchase waits for others, rather than for a server.
    pub(crate) fn is_waiting(&self) -> bool {
        lock(&self.queue.contents).state.is_waiting(self.id)
    }

    async fn wait(&self, event: Event) -> Result<Reply, Refusal> {
        let (reply, mut receiver) = oneshot::channel();
        let ticket = self.ticket.clone();
        self.queue.step(event, |contents| {
            contents.waiters.insert(self.id, Waiter { ticket, reply });
        });

        let received = loop {
            let deadline = lock(&self.queue.contents).state.deadline(self.id);
            let Some(deadline) = deadline else {
                break receiver.await;
            };
            match timeout_at(deadline, &mut receiver).await {
                Ok(received) => break received,
                Err(_elapsed) => drop(self.queue.step(Event::TimerFired(self.id), |_| {})),
            }
        };
        received.unwrap_or(Err(Refusal::OutcomeUnknown))
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.withdraw();
    }
}

impl Queue {
    pub(crate) fn new(
        activity: &Activity,
        wait_max: Duration,
        last_read: Arc<LastRead>,
        database: Arc<dyn Database>,
        booker: Arc<dyn Booker>,
        tasks: TaskTracker,
    ) -> Self {
        let rules = Rules::new(activity, wait_max);
        Self {
            rules,
            contents: Mutex::new(Contents {
                state: QueueState::new(rules),
                waiters: HashMap::new(),
            }),
            arrivals: AtomicU64::new(0),
            last_read,
            database,
            booker,
            tasks,
        }
    }

    /// Returns the time by which the transaction of a purchase must begin.
    pub(crate) fn deadline(&self, arrived: Instant) -> Instant {
        self.rules.deadline(arrived)
    }

    pub(crate) fn entry(self: &Arc<Self>, order: Arc<NewOrder>, arrived: Instant) -> Entry {
        let number = self.arrivals.fetch_add(1, Ordering::Relaxed);
        Entry {
            order,
            queue: Arc::clone(self),
            id: Id { arrived, number },
            ticket: Ticket::new(self.deadline(arrived)),
        }
    }

    /// Schedules the retry of a purchase that was refused for overload, and returns the seconds until then.
    pub(crate) fn schedule_retry(&self, order: &NewOrder, arrived: Instant) -> u64 {
        self.with_facts(|facts| {
            lock(&self.contents)
                .state
                .schedule_retry(facts, order, arrived)
        })
    }

    fn with_facts<T>(&self, decide: impl FnOnce(&Facts<'_>) -> T) -> T {
        decide(&Facts {
            now: Instant::now(),
            stock: self.last_read.get().as_deref(),
            is_pool_busy: self.database.permits().are_taken(),
            jitter: rand::random(),
        })
    }

    /// Updates the waiters with `prepare`, passes `event` to the state machine, and carries out its actions.
    /// Returns the batch that has to start, if there is one.
    fn step(self: &Arc<Self>, event: Event, prepare: impl FnOnce(&mut Contents)) -> Vec<Member> {
        let mut batch = Vec::new();
        let mut next_batches = Vec::new();
        self.with_facts(|facts| {
            let mut contents = lock(&self.contents);
            prepare(&mut contents);
            for action in contents.state.step(facts, event) {
                match action {
                    Action::Admit(id) => contents.reply(id, Ok(Reply::Admitted)),
                    Action::RuleOut(id) => contents.reply(id, Ok(Reply::RuledOut)),
                    Action::Refuse(id, refusal) => contents.refuse(id, refusal),
                    Action::WaitForPool(locks) => next_batches.push(locks),
                    Action::Start(orders) => batch = contents.members(orders),
                }
            }
        });
        for locks in next_batches {
            // In a task of its own, a batch cannot be cancelled during COMMIT, which would release its lock.
            self.tasks.spawn(Arc::clone(self).run_batch(locks));
        }
        batch
    }

    async fn run_batch(self: Arc<Self>, locks: LockSet) {
        let permit = match self.rules.family {
            Family::Database | Family::Gate => self.database.permits().for_batch().await,
            // Nobody may hold a connection while waiting for a distributed lock, and a control must be free to race.
            Family::Lock | Family::Control => BatchPermit::default(),
        };
        let batch = self.step(Event::PoolReady(locks.clone()), |_| {});
        if batch.is_empty() {
            return;
        }
        metrics::histogram!(metric::BATCH_ORDERS, "queue" => "booking").record(batch.len() as f64);

        let mut booked = 0;
        let attempt = |part: &[Member]| {
            let tickets = Tickets(part.iter().map(|it| it.ticket.clone()).collect());
            let orders = Vec::from_iter(part.iter().map(|it| Arc::clone(&it.order)));
            let booking = async {
                let orders = orders;
                self.booker.book(&permit, tickets, &orders).await
            };
            AssertUnwindSafe(booking)
                .catch_unwind()
                .map(|ended| ended.unwrap_or(Err(StoreError::MayHaveCommitted)))
        };
        let finish = |part: Part<Member>, applied: Applied| {
            booked += applied.iter().flatten().filter_map(Verdict::order).count();
            lock(&self.contents).deliver(&part, applied);
        };
        let run = run_in_parts(batch, attempt, finish).await;

        drop(permit);
        self.step(Event::BatchEnded { locks, run, booked }, |_| {});
    }
}

impl Contents {
    fn reply(&mut self, id: Id, reply: Result<Reply, Refusal>) {
        if let Some(waiter) = self.waiters.remove(&id) {
            let _caller_left = waiter.reply.send(reply);
        }
    }

    /// Refuses a waiting purchase, unless its transaction has begun.
    fn refuse(&mut self, id: Id, refusal: Refusal) {
        if self.waiters.get(&id).is_some_and(|it| it.ticket.withdraw()) {
            self.reply(id, Err(refusal));
        }
    }

    fn members(&self, orders: Vec<(Id, Arc<NewOrder>)>) -> Vec<Member> {
        let member = |(id, order)| Member {
            id,
            order,
            ticket: self.waiters[&id].ticket.clone(),
        };
        orders.into_iter().map(member).collect()
    }

    fn deliver(&mut self, part: &Part<Member>, applied: Applied) {
        match applied {
            Ok(verdicts) => {
                for (member, verdict) in part.items.iter().zip(verdicts) {
                    let is_in_doubt = part.may_be_applied && verdict.order().is_none();
                    let reply = if is_in_doubt {
                        Reply::InDoubt
                    } else {
                        Reply::Decided(verdict)
                    };
                    self.reply(member.id, Ok(reply));
                }
            }
            Err(error) => {
                for member in &part.items {
                    self.reply(member.id, Err(error.clone().into()));
                }
            }
        }
    }
}
