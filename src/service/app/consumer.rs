//! Books accepted orders from an activity's queue.
//!
//! Delivery is at least once: an entry is acknowledged only after its order or rejection has been
//! committed, and the order's primary key makes a second delivery harmless.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use tokio::time::sleep;
use tokio_util::task::TaskTracker;

use super::App;
use super::backlog::Backlog;
use super::booking::{ATTEMPTS_MAX, release_refused};
use super::open_sale::OpenSale;
use super::precheck::decide;
use crate::domain::error::Refusal;
use crate::domain::order::{Change, NewOrder};
use crate::service::gate::{Delivery, Gate};

/// The most orders in one transaction.
pub(super) const BATCH_SIZE: usize = 500;
/// A consumer that has not acknowledged its entries after this time is presumed dead.
const RECLAIM_AFTER: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(250);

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
    pub(super) fn wake_consumer(&self, sale: &Arc<OpenSale>) {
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
        while !self.tasks.is_closed() {
            let batch = queue.deliver(&self.name, BATCH_SIZE, RECLAIM_AFTER).await?;
            if batch.is_empty() {
                break;
            }
            metrics::histogram!("flashlock_batch_orders", "queue" => "consumer")
                .record(batch.len() as f64);
            self.consume(&batch).await?;
            if self.backlog.depth().await? == 0 {
                break;
            }
        }
        Ok(())
    }

    /// After an error that a single order can cause, bisects the batch so that only that order
    /// stays pending. It is delivered again after [`RECLAIM_AFTER`].
    async fn consume(&self, batch: &[Delivery]) -> Result<(), Refusal> {
        let activity = self.sale.activity.id;
        for Delivery { entry, .. } in batch.iter().filter(|delivery| delivery.order.is_none()) {
            tracing::error!(%activity, entry, "discarding a queue entry that is not an order");
        }

        let mut result = Ok(());
        let mut parts = vec![batch];
        while let Some(part) = parts.pop() {
            match self.book_when_possible(part).await {
                Ok(()) => self.backlog.queue.acknowledge(part).await?,
                Err(error) if self.tasks.is_closed() => return Err(error),
                Err(_) if part.len() > 1 => {
                    let (first, second) = part.split_at(part.len() / 2);
                    parts.extend([second, first]);
                }
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Waits, at most until shutdown, while the activity is paused or the database is unavailable.
    async fn book_when_possible(&self, batch: &[Delivery]) -> Result<(), Refusal> {
        let orders: Vec<_> = batch
            .iter()
            .filter_map(|entry| entry.order.clone())
            .collect();
        loop {
            match self
                .sale
                .book_accepted(&self.backlog.queue.gate, &orders)
                .await
            {
                Err(error) if is_transient(&error) && !self.tasks.is_closed() => {
                    sleep(RETRY_DELAY).await;
                }
                result => return result,
            }
        }
    }
}

fn is_transient(error: &Refusal) -> bool {
    match error {
        Refusal::Internal => false,
        // The database's clock has stepped back since the order was accepted.
        Refusal::ActivityNotOpen { .. } => true,
        error => !error.is_final(),
    }
}

impl OpenSale {
    /// Books or rejects each of the accepted orders, also after the closing time. It is idempotent.
    pub(super) async fn book_accepted(
        &self,
        gate: &Gate,
        orders: &[Arc<NewOrder>],
    ) -> Result<(), Refusal> {
        let store = self.store.ignoring_closing_time();
        let mut undecided = orders.to_vec();
        for _ in 0..ATTEMPTS_MAX {
            match self.apply_on(&store, &Change::Book(&undecided)).await {
                Ok(booked) => {
                    let mut booked = booked.into_iter();
                    undecided.retain(|_| booked.next().flatten().is_none());
                }
                Err(Refusal::Conflict | Refusal::ActivityEnded { .. }) => {}
                Err(refusal) => return Err(refusal),
            }
            if !undecided.is_empty() {
                undecided = self.settle_left_out(gate, &undecided).await?;
            }
            if undecided.is_empty() {
                return Ok(());
            }
        }
        Err(Refusal::Conflict)
    }

    /// Settles the duplicates and the refusals among orders that a booking left out, and returns
    /// those that only lost a race.
    async fn settle_left_out(
        &self,
        gate: &Gate,
        orders: &[Arc<NewOrder>],
    ) -> Result<Vec<Arc<NewOrder>>, Refusal> {
        let activity = self.activity.id;
        let stock = self.store.ignoring_closing_time().stock(activity).await?;
        let existing = self.store.orders_of(activity, orders).await?;
        let verdicts: Vec<_> = orders
            .iter()
            .map(|order| decide(order, &stock, &existing))
            .collect();

        let mut undecided = Vec::new();
        let mut ended = Vec::new();
        let mut refused = Vec::new();
        for (order, verdict) in orders.iter().zip(&verdicts) {
            match verdict {
                Ok(Some(original)) if original.is_live() => {}
                Ok(Some(original)) => ended.push(original.into()),
                Ok(None) => undecided.push(Arc::clone(order)),
                Err(refusal) if is_transient(refusal) => return Err(refusal.clone()),
                Err(refusal) => refused.push((order.as_ref(), refusal)),
            }
        }

        if !refused.is_empty() {
            self.store.reject_all(activity, &refused).await?;
            release_refused(gate, &refused).await;
        }
        gate.ended(&ended).await;
        Ok(undecided)
    }
}
