//! The steps of a purchase that call the gate, and what each of its replies means.
//!
//! Redis is read before the database, so that an order which moves from one to the other is not missed. Redis
//! may have lost data, so it refuses nobody before the database has ruled out a replay.

use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;

use jiff::Timestamp;
use tokio::time::Instant;

use super::Checkout;
use crate::app::queue::Entry;
use crate::app::reserve::backlog::Backlog;
use crate::app::reserve::gate_client::GateClient;
use crate::app::reserve::{Reservation, Reserver, Settlement};
use crate::domain::activity::Sku;
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order, OrderId, OrderState};
use crate::domain::outcome::Outcome;
use crate::gate::Admission;
use crate::metric;

impl Checkout {
    /// Reserves the units of a gated purchase. It continues to the database, unless it is a replay or refused.
    pub(super) async fn reserve(
        &self,
        gate: &dyn Reserver,
        entry: &Entry,
    ) -> Result<ControlFlow<Outcome, Reservation>, Refusal> {
        let order = &entry.order;
        let requested_at = Instant::now();
        match gate.admit(order, entry.deadline()).await? {
            Some(Admission::Admitted) => Ok(Continue(Reservation::New { requested_at })),
            Some(Admission::SoldOut(sku)) => self.sold_out(gate, entry, sku).await.map(Break),
            Some(Admission::Full) => Err(BusyCause::GateFull.into()),
            Some(Admission::Replay) if reserved(gate, order).await?.is_some() => {
                Ok(Continue(Reservation::Held))
            }
            // Redis has seen this user before, and only the database knows what became of that.
            Some(Admission::Replay | Admission::Buyer(_)) => {
                Ok(match self.precheck.check(order).await? {
                    Some(original) => Break(Outcome::Replayed(original)),
                    None => Continue(Reservation::Unconfirmed),
                })
            }
            Some(Admission::Unknown) | None => {
                metrics::counter!(metric::GATE_FALLBACKS).increment(1);
                Ok(Continue(Reservation::Unconfirmed))
            }
        }
    }

    /// Makes Redis agree with the `result` of a booking, and returns the response.
    pub(super) async fn settle(
        &self,
        gate: &dyn Reserver,
        order: &NewOrder,
        reservation: Reservation,
        result: Result<Outcome, Refusal>,
    ) -> Result<Outcome, Refusal> {
        // Otherwise, the job would book the purchase long after its deadline.
        if let (Reservation::New { requested_at }, Err(Refusal::Busy { .. })) =
            (reservation, &result)
            && gate.withdraw(order, requested_at).await
        {
            return result;
        }
        match Settlement::of(order, reservation, self.activity.booking, &result) {
            Settlement::Nothing => {}
            Settlement::LeaveUndecided => return Err(Refusal::OutcomeUnknown),
            settlement => gate.settle(order, settlement).await,
        }
        result
    }

    /// Queues a purchase in Redis. It continues to the database only if Redis cannot decide it.
    pub(super) async fn enqueue(
        &self,
        gate: &GateClient,
        backlog: &Backlog,
        entry: &Entry,
    ) -> Result<ControlFlow<Outcome>, Refusal> {
        let order = &entry.order;
        if backlog.replicas.shortfall().is_some() {
            let server = "a replica of Redis";
            return self
                .replay_or(order, Refusal::Unavailable { server })
                .await
                .map(Break);
        }

        let outcome = match gate.admit(order, entry.deadline()).await? {
            Some(Admission::Admitted) => {
                let accepted = order.into_order(OrderState::Accepted, Timestamp::now());
                self.wait_until_durable(backlog, order).await?;
                Outcome::Accepted(accepted)
            }
            Some(Admission::SoldOut(sku)) => self.sold_out(gate, entry, sku).await?,
            Some(Admission::Full) => return Err(BusyCause::GateFull.into()),
            Some(Admission::Replay) => match reserved(gate, order).await? {
                Some(original) => {
                    self.wait_until_durable(backlog, order).await?;
                    Outcome::AcceptedAgain(original)
                }
                None => match self.precheck.check(order).await? {
                    Some(original) => Outcome::Replayed(original),
                    None => return self.check_bypass(gate, backlog, order).await,
                },
            },
            Some(Admission::Buyer(purchase)) => {
                let earlier = OrderId {
                    purchase,
                    ..order.id
                };
                self.buy_again(gate, order, earlier).await?
            }
            // Redis is about to promise these units, so a bypass would get accepted orders rejected.
            Some(Admission::Unknown) => {
                self.replay_or(order, BusyCause::GateOutdated.into())
                    .await?
            }
            None => {
                metrics::counter!(metric::GATE_FALLBACKS).increment(1);
                return self.check_bypass(gate, backlog, order).await;
            }
        };
        Ok(Break(outcome))
    }

    async fn sold_out(
        &self,
        gate: &dyn Reserver,
        entry: &Entry,
        sku: Sku,
    ) -> Result<Outcome, Refusal> {
        // The next purchase need not wait for this one's read.
        entry.withdraw();
        if let Some(original) = self.precheck.check(&entry.order).await? {
            return Ok(Outcome::Replayed(original));
        }
        // The database's other units are reserved for others.
        let left = gate.units_left(&entry.order, &sku).await;
        Err(Refusal::SoldOut { sku, left })
    }

    /// Waits until a queued purchase is on the required replicas, or in the database.
    async fn wait_until_durable(
        &self,
        backlog: &Backlog,
        order: &Arc<NewOrder>,
    ) -> Result<(), Refusal> {
        backlog.note_entries();
        let is_durable = backlog.is_replicated(order).await
            || matches!(self.precheck.check(order).await, Ok(Some(_)));
        if !is_durable {
            return Err(Refusal::OutcomeUnknown);
        }
        Ok(())
    }

    /// Lets a purchase bypass the backlog, unless it could take units that are promised to others, or has been
    /// cancelled. A booking would not notice the tombstone that a cancellation leaves.
    async fn check_bypass(
        &self,
        gate: &GateClient,
        backlog: &Backlog,
        order: &Arc<NewOrder>,
    ) -> Result<ControlFlow<Outcome>, Refusal> {
        // In both failures, Redis may have queued the purchase without confirming it.
        if gate.has_backlog().await? {
            return self
                .replay_or(order, Refusal::OutcomeUnknown)
                .await
                .map(Break);
        }
        match backlog.tombstone(order.id).await {
            Ok(None) => Ok(Continue(())),
            Ok(Some(original)) => Ok(Break(Outcome::Replayed(order.replay_of(original)?))),
            Err(_) => Err(Refusal::OutcomeUnknown),
        }
    }

    /// Handles a purchase by a user for whom Redis has queued a different, `earlier` one.
    async fn buy_again(
        &self,
        gate: &GateClient,
        order: &Arc<NewOrder>,
        earlier: OrderId,
    ) -> Result<Outcome, Refusal> {
        if gate.accepted(earlier).await?.is_some() {
            return match self.precheck.check(order).await {
                Ok(Some(original)) => Ok(Outcome::Replayed(original)),
                Err(Refusal::IdempotencyKeyReused) => Err(Refusal::IdempotencyKeyReused),
                Ok(None) | Err(_) => Err(Refusal::AlreadyPurchased {
                    order_id: earlier,
                    status: OrderState::Accepted,
                }),
            };
        }
        if let Some(original) = self.precheck.check(order).await? {
            return Ok(Outcome::Replayed(original));
        }

        // Redis has missed the end of the earlier order. Reconciliation returns its units, and the buyer's retry
        // is admitted.
        let ended = NewOrder {
            id: earlier,
            user: order.user.clone(),
            lines: Vec::new(),
        };
        gate.gate.ended(&[ended]).await;
        Err(BusyCause::EarlierOrder.into())
    }

    /// Returns the database's decision on a purchase that cannot proceed now, or else `refusal`.
    async fn replay_or(&self, order: &Arc<NewOrder>, refusal: Refusal) -> Result<Outcome, Refusal> {
        let original = self.precheck.check_on_arrival(order).await?;
        original.map(Outcome::Replayed).ok_or(refusal)
    }
}

/// Returns the order that an earlier request with the same key has reserved, if Redis still holds it.
async fn reserved(gate: &dyn Reserver, order: &NewOrder) -> Result<Option<Order>, Refusal> {
    let original = gate
        .accepted(order.id)
        .await
        .map_err(|_unavailable| Refusal::OutcomeUnknown)?;
    original
        .map(|original| order.replay_of(original))
        .transpose()
}
