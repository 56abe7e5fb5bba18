//! The rules of admission, as a state machine without I/O, clock or randomness.
//!
//! | Rule | Refusal |
//! |---|---|
//! | A sale takes twice its stock in concurrent purchases. Others wait for up to a second, if the queue is quick or the sell-out near | 429 |
//! | Once the oldest purchase has used a third of `--queue-wait-ms`, the queue takes newcomers only in proportion to its orders: two for each at first, and one when that wait has doubled | `queue-full` |
//! | A purchase that is in no batch a quarter of a second after `--queue-wait-ms` leaves. One that waits for the gate leaves on time | `queue-wait` or `connection-wait` |
//! | Another quarter of a second later, it also leaves a batch, unless the transaction has begun | `lock-wait` or `slow-database` |
//!
//! A purchase that the last read of the stock rules out does not wait, but is sent back to the pre-check. A batch
//! is formed only once it has its connection, so it grows while the pool is busy.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::retry::{Outlook, RETRY_MIN, RetrySchedule};
use super::rules::{LockSet, Rules, START_TIME, transactions_max};
use crate::app::batch::{BatchRun, BatchSize, QUEUE_MAX};
use crate::app::deduplicate::StockTrend;
use crate::domain::activity::Booking;
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::domain::order::NewOrder;
use crate::domain::strategy::Family;

/// The concurrent purchases for each unit of the sale's total stock.
const PURCHASES_PER_UNIT: u64 = 2;
/// Retries are spread out once the oldest purchase has used this share of the longest wait.
const OVERLOADED_SHARE: f64 = 0.05;
/// The queue is full at this share of the longest wait. The rest is for the purchases that have joined already.
const FULL_SHARE: f64 = 1.0 / 3.0;
/// In a lasting overload, the wait settles at this share of the longest one.
const TARGET_SHARE: f64 = 2.0 / 3.0;

/// Identifies a purchase, and orders it by its arrival.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Id {
    pub arrived: Instant,
    pub number: u64,
}

#[derive(Debug)]
pub(super) enum Event {
    /// A purchase asks to be admitted.
    Arrived(Id, Arc<NewOrder>),
    /// An admitted purchase, or an abandoned reservation, asks for a batch.
    Ready(Id, Arc<NewOrder>),
    /// The time that [`QueueState::deadline`] returned may have come.
    TimerFired(Id),
    /// A purchase has its response, or its caller has gone.
    Left(Id),
    /// The wait that [`Action::WaitForPool`] began is over.
    PoolReady(LockSet),
    BatchEnded {
        locks: LockSet,
        run: BatchRun,
        booked: usize,
    },
}

#[derive(Debug)]
pub(super) enum Action {
    Admit(Id),
    /// The last read of the stock rules the purchase out.
    RuleOut(Id),
    /// Refuse the purchase, unless its transaction has begun.
    Refuse(Id, Refusal),
    WaitForPool(LockSet),
    Start(Vec<(Id, Arc<NewOrder>)>),
}

/// What is known at the time of an event.
pub(super) struct Facts<'a> {
    pub now: Instant,
    pub stock: Option<&'a StockTrend>,
    pub is_pool_busy: bool,
    /// A random number from 0 to 1.
    pub jitter: f64,
}

/// The purchases of one sale that are in flight in this process.
#[derive(Debug)]
pub(super) struct QueueState {
    rules: Rules,
    purchases: HashMap<Id, Purchase>,
    over_limit: BTreeSet<Id>,
    groups: BTreeMap<LockSet, Group>,
}

#[derive(Debug)]
struct Purchase {
    order: Arc<NewOrder>,
    stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    OverLimit {
        until: Instant,
    },
    WaitsForGate,
    /// It has a permit to reserve units.
    AtGate,
    WaitsForBatch,
    InBatch,
    /// It waits for nothing here, and only counts against the concurrency limit.
    Active,
}

/// The purchases that need the same locks.
#[derive(Debug)]
struct Group {
    waiting_for_gate: BTreeSet<Id>,
    at_gate: usize,
    waiting_for_batch: BTreeSet<Id>,
    /// The newcomers that a full queue still takes. Each order adds the ratio of the target to the measured wait,
    /// so the queue grows or shrinks towards the target. The orders before it became full count too.
    credit: f64,
    is_waiting_for_pool: bool,
    running_batches: usize,
    batch_size: BatchSize,
    retries: RetrySchedule,
}

/// The handling of one event.
struct Step<'a> {
    state: &'a mut QueueState,
    facts: &'a Facts<'a>,
    actions: Vec<Action>,
}

impl QueueState {
    pub(super) fn new(rules: Rules) -> Self {
        Self {
            rules,
            purchases: HashMap::new(),
            over_limit: BTreeSet::new(),
            groups: BTreeMap::new(),
        }
    }

    pub(super) fn step(&mut self, facts: &Facts<'_>, event: Event) -> Vec<Action> {
        let mut step = Step {
            state: self,
            facts,
            actions: Vec::new(),
        };
        let affected = match event {
            Event::Arrived(id, order) => Some(step.arrive(id, order)),
            Event::Ready(id, order) => Some(step.state.put(id, order, Stage::WaitsForBatch)),
            Event::TimerFired(id) => step.expire(id),
            Event::Left(id) => step.state.remove(id),
            Event::PoolReady(locks) => Some(step.form_batch(locks)),
            Event::BatchEnded { locks, run, booked } => Some(step.end_batch(locks, run, booked)),
        };
        if let Some(locks) = affected {
            step.advance(&locks);
        }
        step.admit_up_to_limit();
        step.actions
    }

    /// Returns when the purchase's present wait runs out.
    pub(super) fn deadline(&self, id: Id) -> Option<Instant> {
        let deadline = self.rules.deadline(id.arrived);
        match self.purchases.get(&id)?.stage {
            Stage::OverLimit { until } => Some(until),
            Stage::WaitsForGate => Some(deadline - START_TIME),
            // Under overload, every purchase joins its batch at the last moment. Without time for the read
            // before the write, the pool would be spent on reads for purchases that then expire.
            Stage::WaitsForBatch => Some(deadline - START_TIME / 2),
            Stage::InBatch => Some(deadline),
            Stage::AtGate | Stage::Active => None,
        }
    }

    /// Returns whether the purchase waits for others, rather than for a server.
    pub(super) fn is_waiting(&self, id: Id) -> bool {
        let stage = self.purchases.get(&id).map(|purchase| purchase.stage);
        matches!(
            stage,
            Some(Stage::OverLimit { .. } | Stage::WaitsForGate | Stage::WaitsForBatch)
        )
    }

    /// Schedules the retry of a refused purchase, and returns the seconds until then.
    ///
    /// The wait for the sell-out counts from when the purchase `arrived`, or those that expired in the queue
    /// would be the last to receive `sold-out`.
    pub(super) fn schedule_retry(
        &mut self,
        facts: &Facts<'_>,
        order: &NewOrder,
        arrived: Instant,
    ) -> u64 {
        let Facts {
            now, stock, jitter, ..
        } = *facts;
        let outlook = |rate_per_s| Outlook {
            sells_out_in: stock
                .map_or(Duration::MAX, |it| it.sells_out_in(now, order, rate_per_s))
                .saturating_sub(now - arrived),
            closes_in: stock.map_or(Duration::MAX, |it| it.closes_in(now)),
        };
        let group = self.groups.get_mut(&self.rules.locks_of(order));
        let delay = group.map_or(Duration::ZERO, |it| {
            it.retries.schedule(now, outlook, jitter)
        });
        (delay.as_secs_f64().ceil() as u64).max(1)
    }

    fn group(&mut self, locks: &LockSet) -> &mut Group {
        let batch_max = self.rules.batch_max;
        self.groups
            .entry(locks.clone())
            .or_insert_with(|| Group::new(batch_max))
    }

    /// Moves a purchase, which may be new, to `stage`. Returns its locks.
    fn put(&mut self, id: Id, order: Arc<NewOrder>, stage: Stage) -> LockSet {
        let locks = self
            .remove(id)
            .unwrap_or_else(|| self.rules.locks_of(&order));
        self.purchases.insert(id, Purchase { order, stage });
        match stage {
            Stage::OverLimit { .. } => drop(self.over_limit.insert(id)),
            Stage::WaitsForGate => drop(self.group(&locks).waiting_for_gate.insert(id)),
            Stage::AtGate => self.group(&locks).at_gate += 1,
            Stage::WaitsForBatch => drop(self.group(&locks).waiting_for_batch.insert(id)),
            Stage::InBatch | Stage::Active => {}
        }
        locks
    }

    /// Forgets a purchase. Returns its locks, if it was known.
    fn remove(&mut self, id: Id) -> Option<LockSet> {
        let Purchase { order, stage } = self.purchases.remove(&id)?;
        let locks = self.rules.locks_of(&order);
        match stage {
            Stage::OverLimit { .. } => drop(self.over_limit.remove(&id)),
            Stage::WaitsForGate => drop(self.group(&locks).waiting_for_gate.remove(&id)),
            Stage::AtGate => self.group(&locks).at_gate -= 1,
            Stage::WaitsForBatch => drop(self.group(&locks).waiting_for_batch.remove(&id)),
            Stage::InBatch | Stage::Active => {}
        }
        Some(locks)
    }

    fn order(&self, id: Id) -> Arc<NewOrder> {
        Arc::clone(&self.purchases[&id].order)
    }
}

impl Step<'_> {
    fn arrive(&mut self, id: Id, order: Arc<NewOrder>) -> LockSet {
        if self.state.over_limit.is_empty() && self.is_below_limit() {
            return self.admit(id, order);
        }

        // The wait is no longer than the shortest `Retry-After`, and only for a response that is near.
        let Facts { now, stock, .. } = *self.facts;
        let locks = self.state.rules.locks_of(&order);
        let group = self.state.group(&locks);
        let rate_per_s = group.retries.orders_per_s(now);
        let sells_out_in =
            stock.map_or(Duration::MAX, |it| it.sells_out_in(now, &order, rate_per_s));
        if group.wait(now).min(sells_out_in) < RETRY_MIN {
            let until = (now + RETRY_MIN).min(self.state.rules.deadline(id.arrived));
            return self.state.put(id, order, Stage::OverLimit { until });
        }
        let refusal = self.limited(id, &order);
        self.actions.push(Action::Refuse(id, refusal));
        locks
    }

    /// Returns the sale's concurrency limit. A finished purchase holds nothing, so the limit cannot keep buyers
    /// from units that have been returned.
    fn limit(&self) -> u64 {
        match self.facts.stock {
            Some(stock) if self.state.rules.has_concurrency_limit => {
                stock.total.saturating_mul(PURCHASES_PER_UNIT)
            }
            _ => u64::MAX,
        }
    }

    fn is_below_limit(&self) -> bool {
        ((self.state.purchases.len() - self.state.over_limit.len()) as u64) < self.limit()
    }

    fn limited(&mut self, id: Id, order: &NewOrder) -> Refusal {
        Refusal::Limited {
            limit: "activity",
            quota: self.limit(),
            wait_s: self.state.schedule_retry(self.facts, order, id.arrived),
        }
    }

    fn admit_up_to_limit(&mut self) {
        while self.is_below_limit()
            && let Some(&id) = self.state.over_limit.first()
        {
            let locks = self.admit(id, self.state.order(id));
            self.advance(&locks);
        }
    }

    /// Takes a purchase that is within the concurrency limit, unless the queue is full.
    fn admit(&mut self, id: Id, order: Arc<NewOrder>) -> LockSet {
        let rules = self.state.rules;
        let locks = rules.locks_of(&order);
        // With async booking, the purchase waits in Redis instead.
        let is_sync = rules.booking == Booking::Sync;
        if is_sync
            && !self
                .state
                .group(&locks)
                .takes_newcomer(self.facts.now, &rules)
        {
            self.state.remove(id);
            self.actions
                .push(Action::Refuse(id, BusyCause::QueueFull.into()));
        } else if is_sync && rules.has_gate {
            self.state.put(id, order, Stage::WaitsForGate);
        } else {
            self.state.put(id, order, Stage::Active);
            self.actions.push(Action::Admit(id));
        }
        locks
    }

    /// Refuses a purchase if its wait has run out, and then returns its locks.
    fn expire(&mut self, id: Id) -> Option<LockSet> {
        if self.facts.now < self.state.deadline(id)? {
            return None;
        }
        let order = self.state.order(id);
        let locks = self.state.rules.locks_of(&order);
        let stage = self.state.purchases[&id].stage;
        let group = self.state.group(&locks);
        let refusal = match stage {
            Stage::OverLimit { .. } => self.limited(id, &order),
            Stage::InBatch => self.state.rules.batch_delay().into(),
            _ if group.is_waiting_for_pool && group.running_batches == 0 => {
                BusyCause::ConnectionWait.into()
            }
            _ => BusyCause::QueueWait.into(),
        };
        self.actions.push(Action::Refuse(id, refusal));
        Some(self.state.put(id, order, Stage::Active))
    }

    /// Returns the oldest purchase in `queue` that can still be booked, and dismisses those before it.
    fn next(&mut self, locks: &LockSet, queue: fn(&Group) -> &BTreeSet<Id>) -> Option<Id> {
        loop {
            let id = *queue(self.state.group(locks)).first()?;
            let order = &self.state.purchases[&id].order;
            if self.facts.stock.is_some_and(|stock| stock.rules_out(order)) {
                // After the sell-out, the whole queue shares a few reads, and none of it takes the lock.
                self.state.remove(id);
                self.actions.push(Action::RuleOut(id));
            } else if self.expire(id).is_none() {
                return Some(id);
            }
        }
    }

    /// Starts whatever a group's purchases no longer have to wait for.
    fn advance(&mut self, locks: &LockSet) {
        let rules = self.state.rules;
        let Facts {
            now, is_pool_busy, ..
        } = *self.facts;

        if self.next(locks, |group| &group.waiting_for_batch).is_some() {
            let group = self.state.group(locks);
            // At a busy pool, the holder of a distributed lock keeps it for long. A batch that was formed
            // meanwhile would be small, and partly expire.
            let batches_max = match rules.family {
                Family::Lock if is_pool_busy => 1,
                _ => transactions_max(rules.batch_max),
            };
            if !group.is_waiting_for_pool && group.running_batches < batches_max {
                group.is_waiting_for_pool = true;
                self.actions.push(Action::WaitForPool(locks.clone()));
            }
        }

        while let Some(id) = self.next(locks, |group| &group.waiting_for_gate)
            && self.state.group(locks).gate_permits_in_use() < rules.gate_permits()
        {
            self.state.put(id, self.state.order(id), Stage::AtGate);
            self.actions.push(Action::Admit(id));
        }

        let group = self.state.group(locks);
        if group.used_share(now, &rules) < OVERLOADED_SHARE {
            group.retries.end_overload(now);
        } else {
            group.retries.begin_overload(now, now - group.wait(now));
        }
        // The sets of SKUs are too many to keep.
        if !locks.is_empty() && group.is_idle() {
            self.state.groups.remove(locks);
        }
    }

    fn form_batch(&mut self, locks: LockSet) -> LockSet {
        let size = self.state.group(&locks).batch_size.get();
        let mut batch = Vec::new();
        while batch.len() < size
            && let Some(id) = self.next(&locks, |group| &group.waiting_for_batch)
        {
            let order = self.state.order(id);
            let purchases_left = self.facts.stock.map_or(usize::MAX, |it| it.covers(&order));
            if batch.len() >= self.state.rules.batch_max_for(purchases_left) {
                break;
            }
            self.state.put(id, Arc::clone(&order), Stage::InBatch);
            batch.push((id, order));
        }

        let group = self.state.group(&locks);
        group.is_waiting_for_pool = false;
        if !batch.is_empty() {
            group.running_batches += 1;
            self.actions.push(Action::Start(batch));
        }
        locks
    }

    fn end_batch(&mut self, locks: LockSet, run: BatchRun, booked: usize) -> LockSet {
        let rules = self.state.rules;
        let now = self.facts.now;
        let group = self.state.group(&locks);
        group.running_batches -= 1;
        group.batch_size.adapt(run);
        if booked > 0 {
            group.credit +=
                booked as f64 * TARGET_SHARE / group.used_share(now, &rules).max(FULL_SHARE);
            group.retries.record_bookings(now, booked);
        }
        locks
    }
}

impl Group {
    fn new(batch_max: usize) -> Self {
        Self {
            waiting_for_gate: BTreeSet::new(),
            at_gate: 0,
            waiting_for_batch: BTreeSet::new(),
            credit: 0.0,
            is_waiting_for_pool: false,
            running_batches: 0,
            batch_size: BatchSize::new(batch_max),
            retries: RetrySchedule::default(),
        }
    }

    /// Returns whether the queue takes another purchase, and charges the credit for it.
    fn takes_newcomer(&mut self, now: Instant, rules: &Rules) -> bool {
        let length = self.len();
        if length >= QUEUE_MAX {
            return false;
        }
        if length < rules.short_queue() || self.used_share(now, rules) < FULL_SHARE {
            // Hours of short waits must not pay for a later spike.
            self.credit = self.credit.min(length as f64);
            return true;
        }
        let has_credit = self.credit >= 1.0;
        if has_credit {
            self.credit -= 1.0;
        }
        has_credit
    }

    fn len(&self) -> usize {
        self.waiting_for_gate.len() + self.gate_permits_in_use()
    }

    fn gate_permits_in_use(&self) -> usize {
        self.at_gate + self.waiting_for_batch.len()
    }

    fn is_idle(&self) -> bool {
        self.len() == 0 && self.running_batches == 0 && !self.is_waiting_for_pool
    }

    /// Returns how long the oldest purchase has waited.
    fn wait(&self, now: Instant) -> Duration {
        let oldest = [&self.waiting_for_gate, &self.waiting_for_batch]
            .into_iter()
            .filter_map(BTreeSet::first)
            .min();
        oldest.map_or(Duration::ZERO, |oldest| now - oldest.arrived)
    }

    /// Returns the share of the longest wait that the oldest purchase has used.
    fn used_share(&self, now: Instant, rules: &Rules) -> f64 {
        self.wait(now).div_duration_f64(rules.wait_max)
    }
}
