//! The flow of a purchase within one sale: limit, deduplicate, and then deduct and order in one of three ways.
//!
//! | Step | In `src/service` | Possible response |
//! |---|---|---|
//! | Validate the cart | here | 400 |
//! | Apply the user's rate limit | `app/rate_limit.rs` | 429 |
//! | Deduplicate, with one read of the database that concurrent purchases share | `app/deduplicate.rs` | 200 for a replay, 409, 410, 422, 503 |
//! | Apply the SKUs' rate limits | `app/rate_limit.rs` | 429 |
//! | Wait in the sale's queue | `app/queue/state.rs` | 429, 503 `busy` |
//! | Reserve the units in Redis, if the sale has a gate | `app/checkout/reserve.rs` | 202 with async booking, 409, 503 |
//! | Deduct, and write the order and its event, in a batch | `app/sale/writer.rs`, `strategy/` | 201, or an error from `app/refusal.rs`. A purchase that its batch leaves out is deduplicated again |

mod reserve;
#[cfg(test)]
mod simulation;

use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tokio_util::task::TaskTracker;

use super::deduplicate::{Precheck, Replays};
use super::queue::{Entry, Queue, Reply};
use super::rate_limit::RateLimiter;
use super::reserve::backlog::Backlog;
use super::reserve::gate_client::GateClient;
use super::reserve::{Reservation, Reserver};
use crate::domain::activity::{Activity, Booking};
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order, Verdict};
use crate::domain::outcome::Outcome;
use crate::request_log::in_current_request;

/// How many batches may leave a purchase out, although the stock covers it and nobody else buys.
pub(super) const ATTEMPTS_MAX: u32 = 5;
/// After this time the buyer receives `outcome-unknown`, while a transaction that has begun continues.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// A purchase that has waited this long is worth the read that shows whether it is a replay.
const REPLAY_LOOKUP_DELAY: Duration = Duration::from_secs(1);

/// Decides the purchases of one sale.
#[derive(Debug)]
pub(super) struct Checkout {
    pub activity: Arc<Activity>,
    pub rate_limiter: RateLimiter,
    pub precheck: Precheck,
    pub replays: Arc<Replays>,
    pub queue: Arc<Queue>,
    pub path: Path,
    pub tasks: TaskTracker,
}

/// How the purchases of a sale reach the database.
#[derive(Debug)]
pub(super) enum Path {
    Direct,
    Gated(Arc<dyn Reserver>),
    /// Async booking, through the backlog in Redis.
    Queued(Arc<GateClient>, Arc<Backlog>),
}

impl Checkout {
    /// Makes a purchase. Dropping the future withdraws it, unless its transaction has begun or Redis has queued it.
    pub(crate) async fn buy(
        self: &Arc<Self>,
        order: &Arc<NewOrder>,
        arrived: Instant,
    ) -> Result<Outcome, Refusal> {
        let deadline = self.queue.deadline(arrived);
        if let Err(invalid) = self.check_cart(order) {
            return Err(Box::pin(self.confirm_invalid(order, deadline, invalid)).await);
        }
        if let Some(original) = read_by(deadline, self.limit_and_deduplicate(order)).await? {
            return Ok(Outcome::Replayed(original));
        }
        // Most purchases have lost by now, and boxing the rest keeps their future small.
        Box::pin(self.compete(order, arrived)).await
    }

    pub(crate) fn check_cart(&self, order: &NewOrder) -> Result<(), Refusal> {
        for line in &order.lines {
            let why = match self.activity.sku(&line.sku).map(|it| it.units_per_user_max) {
                None => format!("this activity does not sell {}", line.sku),
                Some(Some(max)) if line.quantity > max => format!(
                    "the quantity of {} must not exceed its units_per_user_max ({max})",
                    line.sku
                ),
                Some(_) => continue,
            };
            return Err(Refusal::invalid_field("/lines", format!("lines: {why}")));
        }

        let max = self.activity.units_per_user_max;
        if order.units() > max {
            return Err(Refusal::invalid_field(
                "/lines",
                format!("lines: the total quantity must not exceed units_per_user_max ({max})"),
            ));
        }
        Ok(())
    }

    /// Until the opening, products and their limits can change, so only current settings may refuse a cart.
    async fn confirm_invalid(
        &self,
        order: &Arc<NewOrder>,
        deadline: Instant,
        invalid: Refusal,
    ) -> Refusal {
        if self.precheck.has_seen_opening() {
            return invalid;
        }
        let changed = BusyCause::ActivityChanged;
        match read_by(deadline, self.precheck.check(order)).await {
            Err(Refusal::Busy { cause }) if cause == changed => changed.into(),
            Ok(_) | Err(_) => invalid,
        }
    }

    /// Applies the rate limits and the pre-check. Returns the original order for a replay.
    async fn limit_and_deduplicate(&self, order: &Arc<NewOrder>) -> Result<Option<Order>, Refusal> {
        self.rate_limiter.check_user(&order.user).await?;

        // The pre-check keeps replays and refusals from using up a SKU's rate limit.
        let can_skip = self.precheck.can_skip(order)
            && (self.activity.booking == Booking::Async || !self.rate_limiter.limits_skus());
        if !can_skip && let Some(original) = self.precheck.check_on_arrival(order).await? {
            return Ok(Some(original));
        }
        self.rate_limiter.check_skus(&order.lines).await?;
        Ok(None)
    }

    /// Competes for the stock. Even under overload, a replay receives its original order.
    async fn compete(
        self: &Arc<Self>,
        order: &Arc<NewOrder>,
        arrived: Instant,
    ) -> Result<Outcome, Refusal> {
        let entry = self.queue.entry(Arc::clone(order), arrived);
        let purchase = async {
            match &self.path {
                Path::Direct => self.buy_direct(&entry).await,
                Path::Gated(gate) => self.buy_gated(gate, &entry).await,
                Path::Queued(gate, backlog) => self.buy_queued(gate, backlog, &entry).await,
            }
        };
        let watch = async {
            sleep(REPLAY_LOOKUP_DELAY).await;
            if entry.is_waiting()
                && let Some(replay) = self.find_replay(order).await
                // Otherwise, the order may be this request's own.
                && entry.is_waiting()
            {
                return replay;
            }
            sleep_until(arrived + RESPONSE_TIMEOUT).await;
            Err(Refusal::OutcomeUnknown)
        };
        let result = tokio::select! {
            biased;
            result = purchase => result,
            result = watch => result,
        };
        drop(entry);

        match result {
            Err(Refusal::Busy { .. } | Refusal::Limited { .. }) => {
                self.find_replay(order).await.unwrap_or(result)
            }
            result => result,
        }
    }

    /// The database alone decides.
    async fn buy_direct(&self, entry: &Entry) -> Result<Outcome, Refusal> {
        entry.admission().await?;
        self.book(entry).await
    }

    /// Redis reserves the units, and the database then books them.
    async fn buy_gated(
        self: &Arc<Self>,
        gate: &Arc<dyn Reserver>,
        entry: &Entry,
    ) -> Result<Outcome, Refusal> {
        if let Reply::RuledOut = entry.admission().await? {
            let read = self.precheck.check_on_arrival(&entry.order);
            if let Some(original) = read_by(entry.deadline(), read).await? {
                return Ok(Outcome::Replayed(original));
            }
        }

        let checkout = Arc::clone(self);
        let gate = Arc::clone(gate);
        let entry = entry.clone();
        self.run_to_completion(async move {
            let reservation = match checkout.reserve(&*gate, &entry).await? {
                Continue(reservation) => reservation,
                Break(outcome) => return Ok(outcome),
            };
            let result = checkout.book(&entry).await;
            checkout
                .settle(&*gate, &entry.order, reservation, result)
                .await
        })
        .await
    }

    /// Redis reserves the units and queues the order, which `app/deduct/consumer.rs` books after the response.
    async fn buy_queued(
        self: &Arc<Self>,
        gate: &Arc<GateClient>,
        backlog: &Arc<Backlog>,
        entry: &Entry,
    ) -> Result<Outcome, Refusal> {
        entry.admission().await?;

        let checkout = Arc::clone(self);
        let gate = Arc::clone(gate);
        let backlog = Arc::clone(backlog);
        let entry = entry.clone();
        self.run_to_completion(async move {
            if let Break(outcome) = checkout.enqueue(&gate, &backlog, &entry).await? {
                return Ok(outcome);
            }
            // Redis cannot decide, and has promised no units to others, so the database sells alone.
            let result = checkout.book(&entry).await;
            checkout
                .settle(&*gate, &entry.order, Reservation::Unconfirmed, result)
                .await
        })
        .await
    }

    /// Books a reservation whose request has ended without booking it.
    pub(crate) async fn book_abandoned(&self, gate: &dyn Reserver, order: Arc<NewOrder>) {
        let entry = self.queue.entry(order, Instant::now());
        let result = self.book(&entry).await;
        let _left_to_the_next_run = self
            .settle(gate, &entry.order, Reservation::Abandoned, result)
            .await;
    }

    /// Puts an admitted purchase into a batch, and turns its verdict into a response.
    async fn book(&self, entry: &Entry) -> Result<Outcome, Refusal> {
        let units_left = || self.precheck.last_read().units_left(&entry.order);
        let mut attempts = 0;
        while attempts < ATTEMPTS_MAX {
            let before = units_left();
            match entry.next_batch().await? {
                Reply::Decided(Verdict::Written(order)) => return Ok(Outcome::Booked(order)),
                Reply::Decided(Verdict::Expired) => return Err(entry.expiry()),
                Reply::InDoubt => {
                    let original = self.precheck.check(&entry.order).await.ok().flatten();
                    return original
                        .map(Outcome::Replayed)
                        .ok_or(Refusal::OutcomeUnknown);
                }
                // A loser may be the replay of a winner, so only a fresh read can refuse it.
                Reply::Decided(
                    Verdict::SoldOut | Verdict::Duplicate | Verdict::Conflict | Verdict::Rejected,
                )
                | Reply::RuledOut
                | Reply::Admitted => {}
            }
            let read = self.precheck.check(&entry.order);
            let checked = if Instant::now() < entry.deadline() {
                read_by(entry.deadline(), read).await
            } else {
                // The transaction has outlasted the deadline, and a final response is worth one more read.
                read.await
            };
            if let Some(original) = checked? {
                return Ok(Outcome::Replayed(original));
            }
            // A batch that asks for all of the last units loses to every smaller one. While others buy,
            // the sell-out is near, so only the deadline limits those attempts.
            if units_left() >= before {
                attempts += 1;
            }
        }
        Err(Refusal::Conflict)
    }

    /// Runs steps that reserve units in a task of their own, so that they are settled even if the caller leaves.
    async fn run_to_completion(
        &self,
        steps: impl Future<Output = Result<Outcome, Refusal>> + Send + 'static,
    ) -> Result<Outcome, Refusal> {
        let task = self.tasks.spawn(in_current_request(steps));
        task.await.unwrap_or(Err(Refusal::OutcomeUnknown))
    }

    async fn find_replay(&self, order: &NewOrder) -> Option<Result<Outcome, Refusal>> {
        let original = self
            .replays
            .original(order.id, self.precheck.last_read())
            .await?;
        Some(order.replay_of(original).map(Outcome::Replayed))
    }

    /// Returns the seconds after which a refused purchase should be retried, if it should. They end
    /// before the sale does, unless less than a second is left.
    pub(crate) fn retry_after_s(
        &self,
        order: &NewOrder,
        arrived: Instant,
        refusal: &Refusal,
    ) -> Option<u64> {
        let wait_s = match refusal {
            Refusal::Busy { .. } => self.queue.schedule_retry(order, arrived),
            _ => refusal.retry_s()?,
        };
        let remaining = match self.precheck.last_read().get() {
            Some(stock) => stock.closes_in(Instant::now()),
            None => {
                let as_loaded = self.activity.closes_at.duration_since(Timestamp::now());
                as_loaded.try_into().unwrap_or_default()
            }
        };
        let is_too_late = !remaining.is_zero() && wait_s >= remaining.as_secs();
        Some(if is_too_late {
            (remaining.as_secs() / 2).max(1)
        } else {
            wait_s
        })
    }
}

/// Runs a step that books nothing, and gives it up at `deadline`.
async fn read_by<T>(
    deadline: Instant,
    read: impl Future<Output = Result<T, Refusal>>,
) -> Result<T, Refusal> {
    let result = timeout_at(deadline, read).await;
    result.map_err(|_elapsed| BusyCause::SlowDatabase)?
}
