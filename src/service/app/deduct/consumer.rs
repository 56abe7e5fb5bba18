//! Books accepted orders from an activity's queue.
//!
//! Delivery is at least once: an entry is acknowledged only after its order or rejection has been
//! committed, and the order's primary key makes a second delivery harmless.

mod spike;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

use tokio::time::sleep;
use tokio_util::task::TaskTracker;

use self::spike::SpikeWatch;
use crate::app::App;
use crate::app::checkout::ATTEMPTS_MAX;
use crate::app::deduplicate::decide;
use crate::app::reserve::backlog::Backlog;
use crate::app::reserve::release_refused;
use crate::app::sale::OpenSale;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order, OrderState, Verdict};
use crate::gate::{Delivery, Gate};
use crate::metric;
use crate::store::{Lane, Rejection, Session, StoreError};

/// The most orders in one transaction.
pub(in crate::app) const BATCH_SIZE: usize = 500;
/// A consumer that has not acknowledged its entries after this time is presumed dead.
const RECLAIM_AFTER: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// Batches are sized to take about this long, which is far from the statement timeout and from
/// [`RECLAIM_AFTER`].
const BATCH_TIME: Duration = Duration::from_secs(1);
/// After orders have failed, new entries get this many times as long before they are tried again.
const FAILURE_PAUSE_FACTOR: u32 = 4;
/// The reason of an order that is cancelled because it keeps failing. No other rejection has it.
pub(in crate::app) const STUCK: Refusal = Refusal::Conflict;

/// What to do about a batch that was not booked.
#[derive(Debug, PartialEq, Eq)]
enum Remedy {
    /// The cause is an outage, a pause or a timeout, so no order is to blame.
    Wait,
    /// One of the orders may be the cause.
    Isolate,
}

/// A process runs at most one consumer per activity, and only while the queue has entries.
#[derive(Clone)]
struct Consumer {
    name: String,
    sale: Arc<OpenSale>,
    backlog: Arc<Backlog>,
    /// This is closed at shutdown.
    tasks: TaskTracker,
}

impl App {
    /// Makes sure that a consumer reads the activity's queue after this call, if this process runs
    /// consumers.
    pub(in crate::app) fn wake_consumer(&self, sale: &Arc<OpenSale>) {
        if let (Some(name), Some(backlog)) = (&self.consumer_name, sale.backlog())
            && backlog.wakeups.fetch_add(1, SeqCst) == 0
        {
            let consumer = Consumer {
                name: name.clone(),
                sale: Arc::clone(sale),
                backlog: Arc::clone(backlog),
                tasks: self.tasks.clone(),
            };
            self.tasks.spawn(consumer.run());
        }
    }
}

impl Consumer {
    async fn run(self) {
        let wakeups = &self.backlog.wakeups;
        loop {
            let served = wakeups.load(SeqCst);
            // In its own task, a panic cannot leave `wakeups` set with no consumer running.
            let drained = tokio::spawn(self.clone().drain()).await;
            if let Ok(Err(error)) = drained {
                let activity = self.sale.activity.id;
                tracing::warn!(%activity, %error, "queued orders will be booked later");
                sleep(RETRY_DELAY).await;
            }
            if wakeups.compare_exchange(served, 0, SeqCst, SeqCst).is_ok() {
                return;
            }
        }
    }

    async fn drain(self) -> Result<(), Refusal> {
        let queue = &self.backlog.queue;
        let mut reclaims_from = Instant::now();
        // Each accepted order is a wake-up.
        let mut spike = SpikeWatch::new(&self.backlog.wakeups);
        while !self.tasks.is_closed() {
            spike.pause().await;

            // Pending entries come first, so failing ones could otherwise take all the time.
            let reclaim_after = if Instant::now() < reclaims_from {
                Duration::from_hours(24)
            } else {
                RECLAIM_AFTER
            };
            let batch = queue
                .deliver(&self.name, self.batch_size(), reclaim_after)
                .await?;
            if batch.is_empty() {
                break;
            }
            metrics::histogram!(metric::BATCH_ORDERS, "queue" => "consumer")
                .record(batch.len() as f64);

            let started = Instant::now();
            if !self.consume(&batch).await? {
                reclaims_from = Instant::now() + started.elapsed() * FAILURE_PAUSE_FACTOR;
            }
            if self.backlog.depth().await? == 0 {
                break;
            }
        }
        Ok(())
    }

    /// Books `batch`, and returns whether every order was booked or rejected.
    ///
    /// It waits, at most until shutdown, while the activity is paused or the database is
    /// unavailable. After an error that a single order can cause, it bisects the batch so that only
    /// that order stays pending. That is delivered again after [`RECLAIM_AFTER`].
    async fn consume(&self, batch: &[Delivery]) -> Result<bool, Refusal> {
        let activity = self.sale.activity.id;
        for Delivery { entry, .. } in batch.iter().filter(|delivery| delivery.order.is_none()) {
            tracing::error!(%activity, entry, "discarding a queue entry that is not an order");
        }

        let queue = &self.backlog.queue;
        let mut is_complete = true;
        let mut parts = vec![batch];
        while let Some(part) = parts.pop() {
            let (part, rest) = part.split_at(part.len().min(self.batch_size()));
            parts.extend((!rest.is_empty()).then_some(rest));
            let Err(error) = self.book(part).await else {
                queue.acknowledge(part).await?;
                continue;
            };

            match (remedy(&error), part) {
                _ if self.tasks.is_closed() || self.sale.is_outdated() => return Err(error.into()),
                (Remedy::Wait, _) => {
                    parts.push(part);
                    sleep(RETRY_DELAY).await;
                }
                (Remedy::Isolate, [alone]) => {
                    is_complete = false;
                    if let Some(order) = queue.count_failure(alone).await? {
                        tracing::error!(%order, %error, "the database keeps refusing an accepted order");
                    }
                }
                (Remedy::Isolate, _) => {
                    let (first, second) = part.split_at(part.len() / 2);
                    parts.extend([second, first]);
                }
            }
        }
        Ok(is_complete)
    }

    /// Makes one attempt, and adapts the size of later batches to its duration.
    async fn book(&self, batch: &[Delivery]) -> Result<(), StoreError> {
        let orders: Vec<_> = batch
            .iter()
            .filter_map(|entry| entry.order.clone())
            .collect();
        let started = Instant::now();
        let result = self
            .sale
            .book_accepted(&self.backlog.queue.gate, &orders)
            .await;
        let took = started.elapsed();
        let size = match &result {
            // Other errors split the batch by themselves.
            Err(error) if remedy(error) == Remedy::Wait && error.may_be_limit(took) => {
                batch.len().div_ceil(2)
            }
            _ => next_batch_size(self.batch_size(), batch.len(), took, result.is_ok()),
        };
        self.backlog.batch_limit.store(size, SeqCst);
        result
    }

    fn batch_size(&self) -> usize {
        match self.backlog.batch_limit.load(SeqCst) {
            0 => BATCH_SIZE,
            limit => limit,
        }
    }
}

/// Shrinks batches that are too slow, even if they fail, and doubles those that succeed quickly.
fn next_batch_size(current: usize, orders: usize, took: Duration, has_succeeded: bool) -> usize {
    if took > BATCH_TIME * 3 / 2 {
        (orders as f64 * BATCH_TIME.div_duration_f64(took)).ceil() as usize
    } else if has_succeeded && took < BATCH_TIME * 3 / 4 {
        current.max(orders * 2).min(BATCH_SIZE)
    } else {
        current
    }
}

fn remedy(error: &StoreError) -> Remedy {
    match error {
        StoreError::TimedOut(_) | StoreError::Unavailable(_) | StoreError::MayHaveRun => {
            Remedy::Wait
        }
        // An activity is not open yet if the database's clock has stepped back since the order was accepted.
        StoreError::Rejected(Rejection::Paused | Rejection::NotOpen { .. }) => Remedy::Wait,
        // A conflict has outlasted several attempts, so it may be a row that is in the way.
        StoreError::Rejected(_) | StoreError::Internal | StoreError::Conflict => Remedy::Isolate,
        // A deferred constraint fails the commit, and a second attempt is harmless.
        StoreError::MayHaveCommitted => Remedy::Isolate,
    }
}

impl OpenSale {
    /// Rejects an accepted order that keeps failing alone and frees its units. Returns `false` for
    /// any other accepted order, and has no effect on one that has just been booked.
    pub(in crate::app) async fn reject_if_stuck(&self, order: &Order) -> Result<bool, Refusal> {
        let Some(queue) = self.backlog().map(|backlog| &backlog.queue) else {
            return Ok(false);
        };
        if !queue.stuck().await?.contains(&order.id) {
            return Ok(false);
        }

        let purchase = NewOrder::from(order);
        self.reject(&[(&purchase, &STUCK)]).await?;
        let stored = self.store.order(order.id).await?;
        if stored.is_none_or(|stored| stored.status != OrderState::Rejected) {
            return Ok(true);
        }

        // The entry goes last. Without it, reconciliation would return the units a second time.
        queue.gate.ended(&[purchase]).await;
        let _left_to_the_consumer = queue.withdraw(order.id).await;
        Ok(true)
    }

    /// Stores the rejections of accepted orders, as tombstones if `orders` refuses them. It has no
    /// effect on an order that is already stored.
    async fn reject(&self, refused: &[(&NewOrder, &Refusal)]) -> Result<(), StoreError> {
        let refused = Vec::from_iter(refused.iter().map(|(order, why)| (*order, why.name())));
        match self.store.reject(self.activity.id, &refused).await {
            Err(error) if refused.len() > 1 || remedy(&error) == Remedy::Wait => return Err(error),
            Ok(()) | Err(_) => {}
        }

        // Some databases skip a refused row without an error, so only a read shows the result.
        let ids: Vec<_> = refused.iter().map(|(order, _)| order.id).collect();
        let stored = self.store.orders_by_id(&ids).await?;
        for (&(order, reason), stored) in refused.iter().zip(stored) {
            if stored?.is_none() {
                self.store.insert_tombstone(order, reason).await?;
            }
        }
        Ok(())
    }

    /// Books or rejects each of the accepted orders, also after the closing time. It is idempotent.
    pub(in crate::app) async fn book_accepted(
        &self,
        gate: &Gate,
        orders: &[Arc<NewOrder>],
    ) -> Result<(), StoreError> {
        let session = Session::for_backlog(&self.store, self.activity.id);
        let mut undecided = self.without_tombstones(gate, orders).await?;
        if undecided.is_empty() {
            return Ok(());
        }
        for _ in 0..ATTEMPTS_MAX {
            match self.book_in(&session, &undecided).await {
                Ok(verdicts) => {
                    let mut verdicts = verdicts.iter();
                    undecided.retain(|_| verdicts.next().and_then(Verdict::order).is_none());
                }
                Err(StoreError::Conflict | StoreError::Rejected(Rejection::Ended { .. })) => {}
                Err(error) => return Err(error),
            }
            if !undecided.is_empty() {
                undecided = self.settle_left_out(gate, &undecided).await?;
            }
            if undecided.is_empty() {
                return Ok(());
            }
        }
        Err(StoreError::Conflict)
    }

    /// Releases the orders that have a tombstone, and returns the others. Redis delivers such an
    /// order again if it has missed the cancellation, or has lost data since.
    async fn without_tombstones(
        &self,
        gate: &Gate,
        orders: &[Arc<NewOrder>],
    ) -> Result<Vec<Arc<NewOrder>>, StoreError> {
        let purchases: Vec<_> = orders.iter().map(|order| order.id.purchase).collect();
        let tombstones = self.store.tombstones(&purchases).await?;
        let ended: Vec<_> = tombstones.iter().map(Order::to_release).collect();
        gate.ended(&ended).await;

        let mut others = orders.to_vec();
        others.retain(|order| ended.iter().all(|rejected| rejected.id != order.id));
        Ok(others)
    }

    /// Settles the duplicates and the refusals among orders that a booking left out, and returns
    /// those that only lost a race.
    async fn settle_left_out(
        &self,
        gate: &Gate,
        orders: &[Arc<NewOrder>],
    ) -> Result<Vec<Arc<NewOrder>>, StoreError> {
        let activity = self.activity.id;
        let stock = Session::for_backlog(&self.store, activity)
            .stock(activity)
            .await?;
        let existing = self.store.orders_of(Lane::Shared, activity, orders).await?;
        let decisions: Vec<_> = orders
            .iter()
            .map(|order| decide(order, &stock, &existing))
            .collect();

        let mut undecided = Vec::new();
        let mut ended = Vec::new();
        let mut refused = Vec::new();
        for (order, decision) in orders.iter().zip(&decisions) {
            match decision {
                Ok(Some(original)) if original.is_live() => {}
                Ok(Some(original)) => ended.push(original.to_release()),
                Ok(None) => undecided.push(Arc::clone(order)),
                Err(Refusal::ActivityNotOpen { .. } | Refusal::ActivityPaused) => {
                    stock.check_open()?
                }
                Err(refusal) => refused.push((order.as_ref(), refusal)),
            }
        }

        if !refused.is_empty() {
            self.reject(&refused).await?;
            release_refused(gate, &refused).await;
        }
        gate.ended(&ended).await;
        Ok(undecided)
    }
}
