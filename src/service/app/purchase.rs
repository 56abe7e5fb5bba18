//! The way of a purchase: looked at, admitted, booked, answered.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio_util::task::TaskTracker;
use tracing::Instrument;

use super::App;
use super::open_sale::OpenSale;
use crate::domain::activity::Booking;
use crate::domain::error::Refusal;
use crate::domain::order::{Line, NewOrder, Order, OrderId, OrderState};
use crate::service::gate::{Admission, Gate};
use crate::service::strategy::check_control;

/// Below what a buyer's client waits.
const ANSWER_WAIT: Duration = Duration::from_secs(10);
/// How often a purchase is tried when others are faster.
const TRIES_MAX: u32 = 5;

/// How a purchase went well. How it did not is a `Refusal`.
#[derive(Debug)]
pub enum Outcome {
    Booked(Order),
    /// Admitted, and booked after the answer (`booking = async`).
    Accepted(Order),
    /// The same key came before: that order as it stands now.
    Replayed(Order),
}

impl App {
    /// Buys, or says why not. The same key may be sent again at any time, and buys once.
    pub async fn purchase(&self, order: NewOrder) -> Result<Outcome, Refusal> {
        let sale = self.sale(order.id.activity).await?;
        let strategy = sale.activity.strategy;
        let outcome = self.try_purchase(sale, Arc::new(order)).await;
        let name = match &outcome {
            Ok(Outcome::Booked(_)) => "booked",
            Ok(Outcome::Accepted(_)) => "accepted",
            Ok(Outcome::Replayed(_)) => "replayed",
            Err(refusal) => refusal.name(),
        };
        let labels = [("strategy", strategy.into()), ("outcome", name)];
        metrics::counter!("flashlock_purchases_total", &labels).increment(1);
        outcome
    }

    async fn try_purchase(
        &self,
        sale: Arc<OpenSale>,
        order: Arc<NewOrder>,
    ) -> Result<Outcome, Refusal> {
        if sale.activity.is_control() {
            check_control(&self.servers)?;
        }
        sale.check(&order)?;
        let buying = async {
            // The pre-check also refuses an id that the database cannot store, before the gate could accept it.
            if (!sale.is_trusted() || !self.store.can_encode(order.user.as_ref()))
                && let Some(same) = sale.look_first(&order).await?
            {
                return Ok(Outcome::Replayed(same));
            }
            self.start_buying(Arc::clone(&sale), Arc::clone(&order))
                .await
                .unwrap_or(Err(Refusal::OutcomeUnknown))
        };
        tokio::time::timeout(ANSWER_WAIT, buying)
            .await
            .unwrap_or(Err(Refusal::OutcomeUnknown))
    }

    /// In a task of its own: from here on it may be sold, so it goes on though the buyer leaves.
    fn start_buying(
        &self,
        sale: Arc<OpenSale>,
        order: Arc<NewOrder>,
    ) -> JoinHandle<Result<Outcome, Refusal>> {
        self.tasks
            .spawn(buy(sale, order, self.tasks.clone()).in_current_span())
    }
}

async fn buy(
    sale: Arc<OpenSale>,
    order: Arc<NewOrder>,
    tasks: TaskTracker,
) -> Result<Outcome, Refusal> {
    let _in_flight = sale
        .activity
        .limits
        .then(|| sale.limits.enter())
        .transpose()?;
    Arc::clone(&sale).admit_and_book(order, tasks).await
}

impl OpenSale {
    async fn admit_and_book(
        self: Arc<Self>,
        order: Arc<NewOrder>,
        tasks: TaskTracker,
    ) -> Result<Outcome, Refusal> {
        let is_async = self.activity.booking == Booking::Async;
        match self.admit(&order).await {
            Admission::Admitted if is_async => {
                // Promised only while the gate holds it: should this process die, another books it.
                let accepted = order.into_order(OrderState::Accepted, jiff::Timestamp::now());
                tasks.spawn(async move { self.book(order, true).await });
                Ok(Outcome::Accepted(accepted))
            }
            Admission::Admitted => self.book(order, true).await,
            Admission::Unknown => self.book(order, false).await,
            Admission::Full => Err(Refusal::Busy),
            // A hold is looked for before the row that it becomes.
            Admission::Replay => match self
                .accepted(order.id)
                .await
                .map_err(|_may_be_held| Refusal::OutcomeUnknown)?
            {
                Some(same) if same.lines != order.lines => Err(Refusal::IdempotencyKeyReused),
                Some(same) if is_async => Ok(Outcome::Accepted(same)),
                Some(_) => self.book(order, true).await,
                None => self.look_and_book(order).await,
            },
            Admission::Buyer(purchase) => match self
                .accepted(OrderId {
                    purchase,
                    ..order.id
                })
                .await?
            {
                // After a data loss in Redis, only the database knows whether this is a replay.
                Some(other) if is_async => match self.look_up(&order).await {
                    Ok(Some(same)) => Ok(Outcome::Replayed(same)),
                    Err(Refusal::IdempotencyKeyReused) => Err(Refusal::IdempotencyKeyReused),
                    Ok(None) | Err(_) => Err(Refusal::AlreadyPurchased {
                        order_id: other.id,
                        status: other.status,
                    }),
                },
                Some(_) | None => self.look_and_book(order).await,
            },
            // Only the database refuses: it knows the orders that a gate may have forgotten.
            Admission::SoldOut(sku) => match self.look_up(&order).await? {
                Some(same) => Ok(Outcome::Replayed(same)),
                // What the database has left was promised to others.
                None => Err(Refusal::SoldOut { sku, left: 0 }),
            },
        }
    }

    async fn look_and_book(&self, order: Arc<NewOrder>) -> Result<Outcome, Refusal> {
        match self.look_up(&order).await? {
            Some(same) => Ok(Outcome::Replayed(same)),
            None => self.book(order, false).await,
        }
    }

    /// An order that the gate holds, as its buyer may see it.
    pub async fn accepted(&self, id: OrderId) -> Result<Option<Order>, Refusal> {
        let Some(gate) = &self.gate else {
            return Ok(None);
        };
        let hold = gate.hold(id).await?;
        Ok(hold.map(|hold| {
            hold.order
                .into_order(OrderState::Accepted, hold.admitted_at)
        }))
    }

    /// Carries an order to its end. If the gate holds it, it hears what became of it.
    pub async fn book(&self, order: Arc<NewOrder>, is_held: bool) -> Result<Outcome, Refusal> {
        let ended = self.book_or_replay(&order).await;
        let Some(gate) = &self.gate else { return ended };
        match &ended {
            Ok(Outcome::Booked(booked)) if !is_held => gate.remember(&booked.user_id, booked.id),
            // A gate that did not answer in time may hold it all the same, and another process would book it. An async
            // hold may be a promise: that ends with an order, or with a record of why not.
            Err(refusal)
                if !is_held && refusal.is_final() && self.activity.booking == Booking::Sync =>
            {
                let (gate, order) = (gate.clone(), to_put_back(&order, refusal));
                tokio::spawn(async move { gate.ended(&[order]).await });
            }
            // Units that come back may still be its own.
            Err(Refusal::SoldOut { .. }) if !is_held && self.activity.booking == Booking::Async => {
                return Err(Refusal::OutcomeUnknown);
            }
            // Of a purchase that the gate may hold, no answer says that nothing was done.
            Err(Refusal::Busy | Refusal::Conflict | Refusal::Unavailable { .. }) => {
                return Err(Refusal::OutcomeUnknown);
            }
            _ if !is_held => {}
            Ok(Outcome::Replayed(same)) if !same.is_live() => gate.ended(&[same.into()]).await,
            Ok(Outcome::Replayed(same)) => gate.booked([same].into_iter()),
            // Its batch has ended the hold.
            Ok(Outcome::Booked(_) | Outcome::Accepted(_)) => {}
            Err(refusal) if refusal.is_final() => self.refuse(gate, &order, refusal).await,
            // What was accepted waits until the sale goes on.
            Err(Refusal::ActivityPaused) if self.activity.booking == Booking::Async => {}
            Err(Refusal::ActivityPaused) => gate.ended(&[NewOrder::clone(&order)]).await,
            // Not decided: the gate holds it until a job has booked it.
            Err(_) => return Err(Refusal::OutcomeUnknown),
        }
        ended
    }

    /// Ends a hold whose order the database refuses.
    async fn refuse(&self, gate: &Gate, order: &NewOrder, refusal: &Refusal) {
        if self.activity.booking == Booking::Async
            && self.store.reject(order, refusal).await.is_err()
        {
            return; // It is still held, and will be refused again.
        }
        gate.ended(&[to_put_back(order, refusal)]).await;
        if let Refusal::AlreadyPurchased { order_id, .. } = refusal {
            gate.remember(&order.user, *order_id);
        }
    }

    /// Tries again where another was faster.
    async fn book_or_replay(&self, order: &Arc<NewOrder>) -> Result<Outcome, Refusal> {
        for _ in 0..TRIES_MAX {
            if let Some(booked) = self.try_to_book(order).await? {
                return Ok(Outcome::Booked(booked));
            }
            if let Some(same) = self.look_up(order).await? {
                return Ok(Outcome::Replayed(same));
            }
        }
        Err(Refusal::Conflict)
    }
}

/// What a gate has to put back of a refused order. Of the SKU of which it had more than the database, nothing.
fn to_put_back(order: &NewOrder, refusal: &Refusal) -> NewOrder {
    let is_short =
        |line: &&Line| matches!(refusal, Refusal::SoldOut { sku, .. } if *sku == line.sku);
    NewOrder {
        lines: order
            .lines
            .iter()
            .filter(|line| !is_short(line))
            .cloned()
            .collect(),
        ..order.clone()
    }
}
