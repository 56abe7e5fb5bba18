//! Returns the shop to a known state before each trial.

use std::time::Duration;

use tokio::time::Instant;

use super::Testbed;
use crate::database::snapshot::Snapshot;
use crate::deployment::Deployment;
use crate::file::Reset;
use crate::file::catalog::PRODUCT;
use crate::file::step::Step;
use crate::history::{KeptMessages, Role};
use crate::traffic::{Message, wait_until};

/// Spring AMQP reconnects after 5 s.
const RECONNECT_MAX: Duration = Duration::from_secs(7);
const BUSY_MAX: Duration = Duration::from_secs(1);
/// The restorations after which a consumer that is still busy is restarted.
const ROUNDS_MAX: usize = 3;
/// The first purchases leave at least this many rows in a table of orders.
const WARM_ORDERS_MIN: u64 = 2;
const ACKNOWLEDGEMENT_MAX: Duration = Duration::from_secs(4);
const SLOW_RESTORE: Duration = Duration::from_millis(250);

/// A state to which the tables and keys can return.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Checkpoint {
    /// Before the first purchase. It has no order that a job could expire during a walk.
    Unused,
    /// After the first purchases.
    Warm,
}

impl Testbed {
    /// Saves the current state as `checkpoint`.
    pub(crate) async fn take_snapshots(&self, checkpoint: Checkpoint) -> Result<(), String> {
        let (Some(_), Some(database)) = (&self.deployment, &self.database) else {
            return Ok(());
        };
        if self.file.reset != Reset::None {
            let mut snapshots = self.snapshots.lock().await;
            let tables = Snapshot::take(database, snapshots.len()).await;
            let tables = tables.map_err(|error| format!("the tables cannot be copied: {error}"))?;
            let keys = match self.cache() {
                Some(cache) => Some(cache.snapshot().await?),
                None => None,
            };
            snapshots.insert(checkpoint, (tables, keys));
        }
        Ok(())
    }

    /// Starts a trial with `stock` units for sale.
    pub(crate) async fn reset(&self, stock: i64) -> Result<(), String> {
        self.reset_to(Checkpoint::Warm, stock).await
    }

    /// Like [`Self::reset`], from `checkpoint`. Restores nothing if that has yet to be saved.
    pub(crate) async fn reset_to(&self, checkpoint: Checkpoint, stock: i64) -> Result<(), String> {
        let checkpoint = checkpoint.min(self.latest_checkpoint.get());
        match &self.deployment {
            Some(deployment) if self.traffic.has_consumer() => {
                self.restore_with_consumers(deployment, checkpoint).await?
            }
            Some(deployment) => self.restore(deployment, checkpoint).await?,
            None => {}
        }
        self.set_stock(stock).await?;
        self.open_books(stock).await
    }

    /// Returns whether the current trial has started with the orders of the first purchases.
    pub(crate) fn has_earlier_orders(&self) -> bool {
        self.restored.get() == Some(Checkpoint::Warm)
    }

    /// Makes all later trials start without those orders.
    pub(crate) fn drop_earlier_orders(&self) {
        self.restored.take();
        self.latest_checkpoint.set(Checkpoint::Unused);
    }

    /// Returns whether a row of those orders has changed during the current trial.
    pub(crate) async fn have_earlier_rows_changed(&self) -> bool {
        let Some(database) = &self.database else {
            return false;
        };
        let snapshots = self.snapshots.lock().await;
        let [(unused, _), (warm, _)] =
            [Checkpoint::Unused, Checkpoint::Warm].map(|it| &snapshots[&it]);
        let names = self.traffic.vocabulary(|it| it.order_names());
        warm.has_changed_rows(database, &names, unused, WARM_ORDERS_MIN)
            .await
            == Ok(true)
    }

    /// Restores those orders, and returns whether one of them leaves the books within `limit` although
    /// nobody buys. This does not depend on how the shop records the end of an order.
    pub(crate) async fn do_earlier_orders_end(&self, limit: Duration) -> bool {
        // The job can also run during a reset, which then fails.
        for _ in 0..ROUNDS_MAX {
            if self.reset(1).await.is_ok() {
                let books = self.wait_for_books_until(Instant::now() + limit, |it| it.sold < 0);
                return books.await.is_ok_and(|it| it.sold < 0);
            }
        }
        false
    }

    /// Notes the messages that stay unacknowledged after the undisturbed flows that began at `since`.
    pub(crate) async fn learn_kept_messages(&self, since: Instant) {
        let queues = || self.traffic.consumers(|it| it.unacknowledged());
        let is_known = self.kept_messages.borrow().is_some();
        if is_known || wait_until(ACKNOWLEDGEMENT_MAX, || queues().is_empty()).await {
            return;
        }

        // The work of a message lies between its delivery and the next acknowledgement of the same process.
        let sent = self.traffic.sent_since(since);
        let has_worked = sent
            .iter()
            .enumerate()
            .filter(|(_, it)| it.statement.role == Role::Deliver)
            .any(|(index, delivery)| {
                let mut later = sent[index..]
                    .iter()
                    .filter(|it| it.origin.process == delivery.origin.process);
                later
                    .clone()
                    .all(|it| it.statement.role != Role::Acknowledge)
                    && later.any(|it| {
                        it.statement.role != Role::Publish
                            && it.statement.touches_books
                            && it.has_changed_data()
                    })
            });
        self.kept_messages.replace(Some(KeptMessages {
            queues: queues(),
            are_scheduled: !has_worked,
        }));
    }

    /// Returns whether a consumer holds a message that could change the books of the next trial.
    fn holds_work(&self) -> bool {
        let held = self.traffic.consumers(|it| it.unacknowledged());
        match &*self.kept_messages.borrow() {
            Some(kept) if kept.are_scheduled => !held.is_subset(&kept.queues),
            _ => !held.is_empty(),
        }
    }

    pub(crate) fn time_to_reconnect(&self) -> Duration {
        self.patience().max(RECONNECT_MAX)
    }

    /// Returns the name and the rows of the largest table, if the last reset was slow.
    pub(crate) async fn slow_table(&self) -> Option<(String, u64)> {
        let largest = self
            .snapshots
            .lock()
            .await
            .values()
            .last()?
            .0
            .largest_table();
        largest.filter(|_| self.restore_time.get() > SLOW_RESTORE)
    }

    /// Empties the queues, and restores the keys and tables.
    async fn restore(&self, deployment: &Deployment, checkpoint: Checkpoint) -> Result<(), String> {
        if let Some(broker) = &deployment.broker {
            for queue in self.traffic.consumers(|it| it.amqp_queues.clone()) {
                if !broker.purge(&queue).await? {
                    self.traffic.consumers(|it| it.amqp_queues.remove(&queue));
                }
            }
        }
        self.traffic.consumers(|it| it.message = Message::Settled);
        let mut snapshots = self.snapshots.lock().await;
        if let (Some((tables, keys)), Some(database)) =
            (snapshots.get_mut(&checkpoint), &self.database)
        {
            self.restored.set(Some(checkpoint));
            let started = Instant::now();
            // The first try may lose a deadlock with one of the shop's jobs.
            if tables.restore(database).await.is_err() {
                tables
                    .restore(database)
                    .await
                    .map_err(|error| format!("the tables cannot be restored: {error}"))?;
            }
            self.restore_time.set(started.elapsed());
            if let Some((cache, keys)) = self.cache().zip(keys.as_ref()) {
                cache.restore(keys).await?;
            }
        }
        Ok(())
    }

    /// A message that a consumer still holds would become an order of the next trial, and a consumer
    /// that has died would lose that trial's orders.
    async fn restore_with_consumers(
        &self,
        deployment: &Deployment,
        checkpoint: Checkpoint,
    ) -> Result<(), String> {
        for _ in 0..ROUNDS_MAX {
            let started = Instant::now();
            self.restore(deployment, checkpoint).await?;
            if !self.have_consumers_returned(RECONNECT_MAX).await {
                break;
            }
            wait_until(BUSY_MAX, || self.is_quiet(started)).await;
            let has_worked = self
                .traffic
                .sent_since(started)
                .iter()
                .any(|it| it.statement.touches_books);
            if !has_worked && !self.holds_work() {
                return Ok(());
            }
        }

        // The broker would pass the messages of a killed consumer on to any other.
        deployment
            .processes
            .iter()
            .for_each(|process| process.kill());
        self.wait_for_quiet().await;
        self.restore(deployment, checkpoint).await?;
        self.restart().await
    }

    /// Waits until each consumer that has met a fault reads from its queue again.
    pub(crate) async fn have_consumers_returned(&self, limit: Duration) -> bool {
        for (process, since) in self
            .traffic
            .consumers(|it| std::mem::take(&mut it.disturbed))
        {
            if !wait_until(limit, || {
                self.traffic.consumers(|it| it.is_active(process, since))
            })
            .await
            {
                return false;
            }
        }
        true
    }

    async fn set_stock(&self, stock: i64) -> Result<(), String> {
        let steps = &self.file.stock;
        self.operator.borrow_mut().set("stock", stock);
        self.operator.borrow_mut().set("trial", self.next_number());
        self.resets.update(|count| count + 1);
        self.operator
            .borrow_mut()
            .set("trial_index", self.resets.get());
        let mut totals = Vec::new();
        if steps.iter().any(|step| step.uses("total")) {
            for product in 0..self.file.catalog.stocked() {
                totals.push(self.number(&self.file.books.sold, product).await? + stock);
            }
        }

        let first_request = steps.iter().position(|step| step.request().is_some());
        let (direct, requests) = steps.split_at(first_request.unwrap_or(steps.len()));
        self.stock_products(direct, &totals).await?;
        if self.file.reset == Reset::Restart {
            self.restart().await?;
        }
        self.stock_products(requests, &totals).await?;
        self.choose_product(0)
    }

    /// Consecutive steps that use `{{product}}` run once for each product.
    async fn stock_products(&self, steps: &[Step], totals: &[i64]) -> Result<(), String> {
        for group in steps.chunk_by(|a, b| a.uses(PRODUCT) == b.uses(PRODUCT)) {
            let products = if group[0].uses(PRODUCT) {
                self.file.catalog.stocked()
            } else {
                1
            };
            for product in 0..products {
                if let Some(total) = totals.get(product) {
                    self.operator.borrow_mut().set("total", *total);
                }
                self.run_for_product(group, product).await?;
            }
        }
        Ok(())
    }

    /// Restarts all processes. Does nothing to a shop that was already running.
    pub(crate) async fn restart(&self) -> Result<(), String> {
        match &self.deployment {
            Some(deployment) => {
                deployment
                    .restart(&Vec::from_iter(0..deployment.processes.len()))
                    .await
            }
            None => Ok(()),
        }
    }
}
