//! The steps of a purchase: validation, limits, pre-check, reservation in Redis, and booking in the
//! database.
//!
//! | Step | In `src/service` | Possible response |
//! |---|---|---|
//! | Parse the request, and derive the order id from activity, user and key | `http`. A valid purchase skips the router (`http/shortcut.rs`), except with `--base-path` | 400 |
//! | Validate the cart, and apply the user's rate limit | `app/purchase.rs` | 400, 429 |
//! | Pre-check with one database read that concurrent requests share. After finding stock, it is skipped for a second, and while the pool is busy | `app/deduplicate.rs` | 200 for a replay, 409, 410, 422, 503 if paused |
//! | Apply the SKUs' rate limits and the activity's concurrency limit | `app/limit/` | 429 |
//! | Wait in line, unless the sale is overloaded or the caller has gone | `app/waiting.rs`, `app/purchase/overload.rs` | 503, or 200 for a replay |
//! | Reserve units in Redis, if the activity has a gate | `app/reserve/` | 202 with `booking: async` |
//! | Join the next batch of up to `batch_max` purchases | `app/sale/writer.rs` |  |
//! | *Book* the batch: read, check, write orders and stock, commit | `strategy/` | 201 |
//! | If the order was left out, pre-check and retry. Then settle the reservation | `app/deduct/booking.rs` | As for the pre-check |
//!
//! Until its transaction begins, a purchase receives 503 at its deadline (`app/waiting/caller.rs`).

mod overload;
mod substitute;

use std::fmt::Debug;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use tokio::sync::oneshot;
use tokio::time::Instant;
use uuid::Uuid;

use self::overload::Permits;
use super::App;
use super::deduct::booking::{Outcome, Reservation};
use super::sale::OpenSale;
use super::waiting::caller::{Caller, Disconnect};
use crate::domain::activity::{Activity, Booking};
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order, OrderId, OrderState};
use crate::domain::outcome::PurchaseOutcome;
use crate::gate::Admission;
use crate::metric;
use crate::request_log::in_current_request;
use crate::strategy::check_control;

/// Decides the purchases of a service. It is chosen once, at startup.
#[async_trait]
pub(super) trait Handler: Debug + Send + Sync {
    async fn buy(
        &self,
        app: &App,
        sale: Arc<OpenSale>,
        order: Arc<NewOrder>,
        caller: &Caller,
    ) -> Result<Outcome, Refusal>;
}

/// The handler that takes every step of a purchase.
#[derive(Debug)]
pub(super) struct Checkout;

#[async_trait]
impl Handler for Checkout {
    async fn buy(
        &self,
        app: &App,
        sale: Arc<OpenSale>,
        order: Arc<NewOrder>,
        caller: &Caller,
    ) -> Result<Outcome, Refusal> {
        if sale.activity.is_control() {
            check_control(&app.servers)
                .map_err(|cause| app.unservable.report(sale.activity.id, &cause))?;
        }
        check_cart(&sale.activity, &order)?;
        if let Some(original) = caller.wait_for(pin!(sale.screen(&order))).await? {
            return Ok(Outcome::Replayed(original));
        }

        // Boxing this keeps the future of a loser small.
        let queued = Box::pin(async {
            match app.queue_purchase(&sale, &order, caller).await {
                Err(refusal @ (Refusal::Busy { .. } | Refusal::Limited { .. })) => {
                    sale.shed(&order, refusal, &app.replays).await
                }
                result => result,
            }
        });
        caller.wait_for_outcome(queued).await
    }
}

impl App {
    /// Makes a purchase. It is idempotent: the same order id buys at most once, in any process.
    ///
    /// Cancelling the future does not cancel a purchase that has passed its pre-check.
    /// After `disconnect`, a purchase that is not yet at the head of its line fails with `Busy`.
    pub async fn purchase(
        &self,
        order: Arc<NewOrder>,
        disconnect: Disconnect,
    ) -> Result<Outcome, Refusal> {
        let caller = Caller::arriving(self.queue_options.queue_wait(), disconnect);
        let id = order.id.activity;
        let buy = |sale| self.handler.buy(self, sale, Arc::clone(&order), &caller);

        let mut sale = self.sale_for(id, &caller).await?;
        let mut result = buy(Arc::clone(&sale)).await;
        let is_busy = matches!(result, Err(Refusal::Busy { .. }));
        if is_busy && sale.precheck.is_outdated() {
            // A concurrent purchase may have loaded it again already.
            if self
                .cached_sale(id)
                .is_some_and(|it| it.precheck.is_outdated())
            {
                self.evict_sale(id);
            }
            sale = self.sale_for(id, &caller).await?;
            result = buy(Arc::clone(&sale)).await;
        }

        // The request that committed this order may have lost its response, and so not confirmed it.
        if let Ok(Outcome::Replayed(original)) = &result
            && original.is_live()
            && original.status != OrderState::Accepted
        {
            self.store.confirm_again(original);
        }

        let outcome = match &result {
            _ if caller.has_left() => PurchaseOutcome::Abandoned,
            Ok(Outcome::Booked(_)) => PurchaseOutcome::Booked,
            Ok(Outcome::Accepted(_)) => PurchaseOutcome::Accepted,
            Ok(Outcome::AcceptedAgain(_)) => PurchaseOutcome::AcceptedAgain,
            Ok(Outcome::Replayed(_)) => PurchaseOutcome::Replayed,
            Err(refusal) => refusal.into(),
        };
        sale.count_response(outcome, caller.arrived.elapsed());
        result
    }

    /// Counts a purchase that was refused before it reached its sale.
    pub(crate) fn count_early_refusal(
        &self,
        id: Uuid,
        outcome: PurchaseOutcome,
        latency: Duration,
    ) {
        if let Some(sale) = self.cached_sale(id) {
            sale.count_response(outcome, latency);
        } else if let Some(recorder) = self.recorders.of_unverified(id) {
            recorder.count_response(outcome, latency);
        }
    }

    async fn sale_for(&self, id: Uuid, caller: &Caller) -> Result<Arc<OpenSale>, Refusal> {
        let sale = caller.wait_for(pin!(self.sale(id))).await;
        if let Err(refusal) = &sale
            && !matches!(refusal, Refusal::NotFound { .. })
        {
            let outcome = if caller.has_left() {
                PurchaseOutcome::Abandoned
            } else {
                refusal.into()
            };
            self.count_early_refusal(id, outcome, caller.arrived.elapsed());
        }
        sale
    }

    /// Queues a purchase, unless the sale is overloaded. It runs in a task of its own, because once it
    /// is at the head, it may reserve units and must finish.
    async fn queue_purchase(
        &self,
        sale: &Arc<OpenSale>,
        order: &Arc<NewOrder>,
        caller: &Caller,
    ) -> Result<Outcome, Refusal> {
        // The first poll takes a place in order of arrival, and spares a refused purchase its task.
        let mut waiting = Arc::clone(sale)
            .wait_in_line(Arc::clone(order), caller.arrived)
            .boxed();
        let buy = {
            let sale = Arc::clone(sale);
            let order = Arc::clone(order);
            let deadline = caller.deadline;
            move |permits| async move { sale.buy(order, permits, deadline).await }
        };

        let result = if let Poll::Ready(permits) = futures::poll!(&mut waiting) {
            drop(waiting);
            self.tasks.spawn(in_current_request(buy(permits?))).await
        } else {
            // The channel is open for as long as the purchase waits.
            let (leave, left) = oneshot::channel();
            let mut task = self.tasks.spawn(in_current_request(async move {
                let permits = tokio::select! {
                    biased;
                    Ok(()) = left => Err(BusyCause::QueueWait.into()),
                    permits = waiting => permits,
                };
                // Boxing this keeps a waiting purchase small.
                Box::pin(buy(permits?)).await
            }));
            tokio::select! {
                biased;
                result = &mut task => result,
                () = sale.has_no_reason_to_wait(order, caller, &self.replays, || leave.is_closed()) => {
                    let _is_at_the_head = leave.send(());
                    task.await
                }
            }
        };
        if let Ok(Ok(Outcome::Accepted(_) | Outcome::AcceptedAgain(_))) = result {
            self.wake_consumer(sale);
        }
        result.unwrap_or(Err(Refusal::OutcomeUnknown))
    }
}

pub(super) fn check_cart(activity: &Activity, order: &NewOrder) -> Result<(), Refusal> {
    for line in &order.lines {
        if !activity.skus.iter().any(|stock| stock.sku == line.sku) {
            return Err(Refusal::invalid_field(
                "/lines",
                format!("lines: this activity does not sell {}", line.sku),
            ));
        }
    }

    let max = activity.units_per_user_max;
    if order.units() > max {
        return Err(Refusal::invalid_field(
            "/lines",
            format!("lines: the total quantity must not exceed units_per_user_max ({max})"),
        ));
    }
    Ok(())
}

impl OpenSale {
    fn count_response(&self, outcome: PurchaseOutcome, latency: Duration) {
        self.recorder.count_response(outcome, latency);
        metric::count_purchase(self.activity.strategy, outcome, latency);
    }

    /// Applies the rate limits and the pre-check. Returns the original order for a replay.
    async fn screen(&self, order: &Arc<NewOrder>) -> Result<Option<Order>, Refusal> {
        self.rate_limiter.check_user(&order.user).await?;

        // The pre-check also refuses an id that the database cannot store, before Redis could
        // accept it. It keeps replays and refusals from using up a SKU's rate limit, too.
        let can_skip = self.precheck.can_skip(order)
            && (self.is_async() || !self.rate_limiter.limits_skus())
            && self.store.can_encode(order.user.as_ref());
        if !can_skip && let Some(original) = self.precheck.check_on_arrival(order).await? {
            return Ok(Some(original));
        }
        self.rate_limiter.check_skus(&order.lines).await?;
        Ok(None)
    }

    async fn buy(
        &self,
        order: Arc<NewOrder>,
        mut permits: Permits,
        deadline: Instant,
    ) -> Result<Outcome, Refusal> {
        // A purchase that has lost while it waited passes its place on, so that the whole line
        // shares a few reads.
        if !self.is_async() && self.precheck.last_read().rules_out(&order) {
            permits.pass_on();
            if let Some(original) = self.precheck.check_on_arrival(&order).await? {
                return Ok(Outcome::Replayed(original));
            }
        }
        // Boxing this keeps the future of a loser small.
        Box::pin(self.reserve_and_book(order, permits, deadline)).await
    }

    async fn reserve_and_book(
        &self,
        order: Arc<NewOrder>,
        mut permits: Permits,
        deadline: Instant,
    ) -> Result<Outcome, Refusal> {
        let Some(gate) = &self.gate_client else {
            return self.bypass_gate(order, deadline).await;
        };
        if self
            .backlog()
            .is_some_and(|it| it.replicas.shortfall().is_some())
        {
            let server = "a replica of Redis";
            return self
                .replay_or(&order, Refusal::Unavailable { server })
                .await;
        }
        let requested_at = Instant::now();
        let Some(admission) = gate.admit(&order, deadline).await? else {
            return self.fall_back(order, deadline).await;
        };

        if matches!(admission, Admission::SoldOut(_)) {
            permits.pass_on();
        }
        let outcome = match admission {
            Admission::Admitted if self.is_async() => {
                let accepted = order.into_order(OrderState::Accepted, jiff::Timestamp::now());
                self.wait_until_durable(&order).await?;
                Outcome::Accepted(accepted)
            }
            Admission::Admitted => {
                self.book(order, Reservation::New { requested_at }, deadline)
                    .await?
            }
            // Redis is about to promise these units, so a bypass would get accepted orders rejected.
            Admission::Unknown if self.is_async() => {
                self.replay_or(&order, BusyCause::GateOutdated.into())
                    .await?
            }
            Admission::Unknown => self.fall_back(order, deadline).await?,
            Admission::Full => return Err(BusyCause::GateFull.into()),
            Admission::Replay => self.replay(order, deadline).await?,
            Admission::Buyer(purchase) => {
                let earlier = OrderId {
                    purchase,
                    ..order.id
                };
                self.buy_again(order, earlier, deadline).await?
            }
            // Redis may have lost the original of a replay, so the database is consulted first.
            Admission::SoldOut(sku) => match self.precheck.check(&order).await? {
                Some(original) => Outcome::Replayed(original),
                // The database's other units are reserved for others.
                None => {
                    let left = gate.units_left(&order, &sku).await;
                    return Err(Refusal::SoldOut { sku, left });
                }
            },
        };
        Ok(outcome)
    }

    /// Waits until a queued purchase is on the required replicas, or in the database.
    async fn wait_until_durable(&self, order: &Arc<NewOrder>) -> Result<(), Refusal> {
        let backlog = self.backlog().ok_or(Refusal::Internal)?;
        backlog.note_entries();
        let is_durable = backlog.is_replicated(order).await
            || matches!(self.precheck.check(order).await, Ok(Some(_)));
        if !is_durable {
            return Err(Refusal::OutcomeUnknown);
        }
        Ok(())
    }

    /// Handles a purchase that the gate could not decide.
    async fn fall_back(&self, order: Arc<NewOrder>, deadline: Instant) -> Result<Outcome, Refusal> {
        metrics::counter!(metric::GATE_FALLBACKS).increment(1);
        self.bypass_gate(order, deadline).await
    }

    /// Buys without a reservation, unless that could take units that are promised to others.
    async fn bypass_gate(
        &self,
        order: Arc<NewOrder>,
        deadline: Instant,
    ) -> Result<Outcome, Refusal> {
        match &self.gate_client {
            Some(gate) if gate.has_backlog().await? => {
                // The purchase itself may be in the backlog, so its outcome is unknown.
                self.replay_or(&order, Refusal::OutcomeUnknown).await
            }
            _ => self.book_unless_cancelled(order, deadline).await,
        }
    }

    /// Books a purchase without a reservation. Only async booking leaves tombstones, which the
    /// booking itself would not notice.
    async fn book_unless_cancelled(
        &self,
        order: Arc<NewOrder>,
        deadline: Instant,
    ) -> Result<Outcome, Refusal> {
        let tombstone = match self.backlog() {
            Some(backlog) => backlog.tombstone(order.id).await,
            None => Ok(None),
        };
        match tombstone {
            Ok(None) => self.book(order, Reservation::Unconfirmed, deadline).await,
            Ok(Some(original)) if original.lines == order.lines => Ok(Outcome::Replayed(original)),
            Ok(Some(_)) => Err(Refusal::IdempotencyKeyReused),
            // Redis may have queued the purchase without confirming it.
            Err(_) => Err(Refusal::OutcomeUnknown),
        }
    }

    /// Returns the database's verdict on a purchase that cannot proceed now, or else `refusal`.
    async fn replay_or(&self, order: &Arc<NewOrder>, refusal: Refusal) -> Result<Outcome, Refusal> {
        let original = self.precheck.check_on_arrival(order).await?;
        original.map(Outcome::Replayed).ok_or(refusal)
    }

    /// Handles a purchase that Redis has seen before. Redis is read before the database, so that an
    /// order which moves from one to the other is not missed.
    async fn replay(&self, order: Arc<NewOrder>, deadline: Instant) -> Result<Outcome, Refusal> {
        match self.accepted(order.id).await {
            Ok(Some(original)) if original.lines != order.lines => {
                Err(Refusal::IdempotencyKeyReused)
            }
            Ok(Some(original)) if self.is_async() => {
                self.wait_until_durable(&order).await?;
                Ok(Outcome::AcceptedAgain(original))
            }
            Ok(Some(_)) => self.book(order, Reservation::Held, deadline).await,
            Ok(None) => self.buy_from_database(order, deadline).await,
            Err(_) => Err(Refusal::OutcomeUnknown),
        }
    }

    /// Handles a purchase by a user for whom Redis has recorded a different, `earlier` one.
    async fn buy_again(
        &self,
        order: Arc<NewOrder>,
        earlier: OrderId,
        deadline: Instant,
    ) -> Result<Outcome, Refusal> {
        let is_reserved = self.accepted(earlier).await?.is_some();
        let Some(backlog) = self.backlog() else {
            return self.buy_from_database(order, deadline).await;
        };
        if !is_reserved {
            if let Some(original) = self.precheck.check(&order).await? {
                return Ok(Outcome::Replayed(original));
            }
            // Redis has missed the end of the earlier order. Reconciliation returns its units, and
            // the buyer's retry is admitted.
            let ended = NewOrder {
                id: earlier,
                user: order.user.clone(),
                lines: Vec::new(),
            };
            backlog.queue.gate.ended(&[ended]).await;
            return Err(BusyCause::EarlierOrder.into());
        }

        // After a data loss in Redis, only the database knows whether this is a replay.
        match self.precheck.check(&order).await {
            Ok(Some(original)) => Ok(Outcome::Replayed(original)),
            Err(Refusal::IdempotencyKeyReused) => Err(Refusal::IdempotencyKeyReused),
            Ok(None) | Err(_) => Err(Refusal::AlreadyPurchased {
                order_id: earlier,
                status: OrderState::Accepted,
            }),
        }
    }

    async fn buy_from_database(
        &self,
        order: Arc<NewOrder>,
        deadline: Instant,
    ) -> Result<Outcome, Refusal> {
        match self.precheck.check(&order).await? {
            Some(original) => Ok(Outcome::Replayed(original)),
            None => self.bypass_gate(order, deadline).await,
        }
    }

    pub(super) fn is_async(&self) -> bool {
        self.activity.booking == Booking::Async
    }
}
