//! The design `batch`. It mirrors `examples/shops/java/src/Batches.java`.
//!
//! The request threads bound each queue and each batch, below the limits of that class.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flashlock_service::domain::activity::Activity;
use flashlock_service::domain::busy::BusyCause;
use flashlock_service::domain::error::Refusal;
use flashlock_service::domain::order::{NewOrder, Order};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use super::Booked;
use super::pool::Pool;
use super::transaction::{Outcome, Transaction};

/// A buyer who is still queued after this time leaves the queue, and is told to try again.
const QUEUE_WAIT: Duration = Duration::from_secs(2);
/// A batch starts no further transaction after this time.
const RETRY_TIME: Duration = Duration::from_secs(2);
/// A buyer whose batch has begun waits this much longer, which covers one lock wait timeout.
const BATCH_WAIT: Duration = Duration::from_secs(4);
/// A transaction takes no further order once its extra statements have run for this long.
pub const EXTRA_STATEMENTS_TIME: Duration = Duration::from_millis(50);

/// An activity and one of its SKUs.
type Product = (Uuid, String);

#[derive(Debug)]
pub(super) struct Batches {
    pool: Arc<Pool>,
    extra_statements: u8,
    /// A product has an entry exactly while its worker runs.
    queues: Mutex<HashMap<Product, Vec<Request>>>,
}

#[derive(Debug)]
struct Request {
    order: Arc<NewOrder>,
    result: oneshot::Sender<Booked>,
}

/// The result of one transaction.
enum Attempt {
    Booked(Vec<Order>),
    /// Another process was faster.
    Conflict,
    /// The id or the user of one of these first orders already has a row.
    Duplicate {
        orders: usize,
    },
}

impl Batches {
    pub(super) fn new(pool: Arc<Pool>, extra_statements: u8) -> Arc<Self> {
        Arc::new(Self {
            pool,
            extra_statements,
            queues: Mutex::default(),
        })
    }

    pub(super) async fn buy(
        self: &Arc<Self>,
        activity: &Activity,
        order: &Arc<NewOrder>,
    ) -> Booked {
        let product = (activity.id, order.lines[0].sku.to_string());
        let (sender, mut result) = oneshot::channel();
        let start_worker = || {
            tokio::spawn(Arc::clone(self).work(activity.clone(), product.clone()));
            Vec::new()
        };
        self.queues()
            .entry(product.clone())
            .or_insert_with(start_worker)
            .push(Request {
                order: Arc::clone(order),
                result: sender,
            });

        let received = match timeout(QUEUE_WAIT, &mut result).await {
            Err(_late) if self.withdraw(&product, order) => {
                return Err(Refusal::from(BusyCause::QueueWait));
            }
            Err(_late) => timeout(BATCH_WAIT, result).await,
            received => received,
        };
        received
            .ok()
            .and_then(Result::ok)
            .ok_or(Refusal::OutcomeUnknown)?
    }

    /// Returns false if the worker has already taken the request.
    fn withdraw(&self, product: &Product, order: &Arc<NewOrder>) -> bool {
        self.queues().get_mut(product).is_some_and(|queue| {
            queue
                .extract_if(.., |it| Arc::ptr_eq(&it.order, order))
                .count()
                > 0
        })
    }

    /// Returns the next batch. If there is none, the queue is removed, and its worker must end.
    fn take(&self, product: &Product) -> Option<Vec<Request>> {
        let mut queues = self.queues();
        let batch = queues.remove(product).filter(|it| !it.is_empty())?;
        queues.insert(product.clone(), Vec::new());
        Some(batch)
    }

    async fn work(self: Arc<Self>, activity: Activity, product: Product) {
        while let Some(mut batch) = self.take(&product) {
            let refusal = self
                .decide(&activity, &mut batch)
                .await
                .err()
                .unwrap_or(Refusal::from(BusyCause::Conflicts));
            answer(&mut batch, |_| Some(Err(refusal.clone())));
        }
    }

    /// Reads and books until every request has its result, or the time for retries is over.
    async fn decide(&self, activity: &Activity, batch: &mut Vec<Request>) -> Result<(), Refusal> {
        let started = Instant::now();
        let mut winners_max = batch.len();
        while !batch.is_empty() && started.elapsed() < RETRY_TIME {
            let stock = self.refuse_losers(activity, batch).await?;
            let winners = first_users(batch, stock.min(winners_max));
            if winners.is_empty() {
                break;
            }
            match self.book(activity, &winners).await {
                Ok(Attempt::Booked(orders)) => {
                    answer_winners(batch, orders);
                    winners_max = winners_max.saturating_mul(2);
                }
                Ok(Attempt::Duplicate { orders: 1 }) => answer(batch, |order| {
                    (order.id == winners[0].id).then_some(Ok(Outcome::Duplicate))
                }),
                // The error does not name the order, so halving the transaction finds it.
                Ok(Attempt::Duplicate { orders }) => winners_max = orders / 2,
                Ok(Attempt::Conflict) | Err(Refusal::Conflict) => {}
                Err(refusal) => return Err(refusal),
            }
        }
        Ok(())
    }

    /// Answers the requests that one read decides, and returns the stock. The read has a transaction
    /// of its own, because MariaDB refuses to update a row that has changed since the snapshot.
    async fn refuse_losers(
        &self,
        activity: &Activity,
        batch: &mut Vec<Request>,
    ) -> Result<usize, Refusal> {
        let orders = first_users(batch, batch.len());
        let mut tx = Transaction::begin(&self.pool, activity, &orders[0]).await?;
        let snapshot = tx.read_stock_and_users(&orders).await?;
        tx.roll_back().await?;

        answer(batch, |order| {
            if snapshot.users_with_orders.contains(&order.user.to_string()) {
                Some(Ok(Outcome::Duplicate))
            } else {
                (snapshot.stock == 0).then_some(Ok(Outcome::SoldOut))
            }
        });
        Ok(snapshot.stock)
    }

    /// Books at least the first of `winners`. The update comes last, so it locks the row only for the commit.
    async fn book(
        &self,
        activity: &Activity,
        winners: &[Arc<NewOrder>],
    ) -> Result<Attempt, Refusal> {
        let mut tx = Transaction::begin(&self.pool, activity, &winners[0]).await?;
        let started = Instant::now();
        let mut count = 0;
        while count == 0 || (count < winners.len() && started.elapsed() < EXTRA_STATEMENTS_TIME) {
            tx.send_extra_statements(self.extra_statements).await?;
            count += 1;
        }

        let Some(orders) = tx.insert_orders_and_events(&winners[..count]).await? else {
            tx.roll_back().await?;
            return Ok(Attempt::Duplicate { orders: count });
        };
        if !tx.take_units(count).await? {
            tx.roll_back().await?;
            return Ok(Attempt::Conflict);
        }
        tx.commit().await?;
        Ok(Attempt::Booked(orders))
    }

    fn queues(&self) -> MutexGuard<'_, HashMap<Product, Vec<Request>>> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the first order of each of the `count` earliest users.
fn first_users(batch: &[Request], count: usize) -> Vec<Arc<NewOrder>> {
    let mut users = HashSet::new();
    let firsts = batch.iter().filter(|it| users.insert(&it.order.user));
    firsts.take(count).map(|it| Arc::clone(&it.order)).collect()
}

/// A winner's first request has created the order, and any other is a duplicate.
fn answer_winners(batch: &mut Vec<Request>, orders: Vec<Order>) {
    let mut by_user: HashMap<_, _> = orders
        .into_iter()
        .map(|it| (it.user_id.clone(), Some(it)))
        .collect();
    answer(batch, |order| {
        let created = by_user.get_mut(&order.user)?.take();
        Some(Ok(created.map_or(Outcome::Duplicate, Outcome::Created)))
    });
}

/// Removes the requests for which `result_of` has a result, and sends it to them.
fn answer(batch: &mut Vec<Request>, mut result_of: impl FnMut(&NewOrder) -> Option<Booked>) {
    for request in std::mem::take(batch) {
        match result_of(&request.order) {
            Some(result) => drop(request.result.send(result)),
            None => batch.push(request),
        }
    }
}
