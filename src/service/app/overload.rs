//! Serves the callers of an overloaded sale: it makes them wait for their turn, gives winners their
//! orders, and tells the others when to retry.

use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::sleep;

use super::App;
use super::booking::Outcome;
use super::booking_queue::{Outlook, Slot};
use super::caller::Caller;
use super::open_sale::OpenSale;
use crate::domain::error::Refusal;
use crate::domain::order::NewOrder;

/// A purchase that has waited this long is worth the read that shows whether it is a replay.
const REPLAY_LOOKUP_DELAY: Duration = Duration::from_secs(1);

/// What a purchase holds while it competes for stock.
#[derive(Debug, Default)]
pub(super) struct Turn {
    room: Option<OwnedSemaphorePermit>,
    slot: Option<Slot>,
}

impl Turn {
    pub fn pass_on(&mut self) {
        self.slot = None;
        self.room = None;
    }
}

impl App {
    /// Returns the seconds after which a refused purchase should be retried, if it should. They end
    /// before the sale does, unless less than a second is left.
    pub(crate) fn retry_after_s(&self, order: &NewOrder, refusal: &Refusal) -> Option<u64> {
        let usual_s = refusal.retry_s()?.unsigned_abs();
        let sale = self.cached_sale(order.id.activity)?;
        let wait_s = match refusal {
            Refusal::Busy => sale.schedule_retry(order),
            _ => usual_s,
        };
        let remaining = sale.closes_in();
        let is_too_late = !remaining.is_zero() && wait_s >= remaining.as_secs();
        Some(if is_too_late {
            (remaining.as_secs() / 2).max(1)
        } else {
            wait_s
        })
    }
}

impl OpenSale {
    /// Schedules the retry of a purchase that was refused for overload, and returns the seconds
    /// until then.
    pub(super) fn schedule_retry(&self, order: &NewOrder) -> u64 {
        self.bookings(order).schedule_retry(|rate_per_s| Outlook {
            sells_out_in: self.precheck.last_read().sells_out_in(order, rate_per_s),
            closes_in: self.closes_in(),
        })
    }

    /// Waits for room under the concurrency limit, and then for a slot. Cancel safe.
    pub(super) async fn wait_for_turn(
        self: Arc<Self>,
        order: Arc<NewOrder>,
        arrived: Instant,
    ) -> Result<Turn, Refusal> {
        let mut turn = Turn::default();
        if self.activity.limits {
            let sells_out_in = |transactions_per_s| {
                let units_per_s =
                    transactions_per_s * (self.activity.batch_max * order.units()) as f64;
                self.precheck.last_read().sells_out_in(&order, units_per_s)
            };
            let room = self.limits.enter(sells_out_in).await;
            turn.room = Some(room.ok_or_else(|| Refusal::Limited {
                limit: "activity",
                quota: self.limits.quota(),
                wait_s: self.schedule_retry(&order),
            })?);
        }
        // With async booking, the purchase waits in Redis instead.
        if !self.is_async() {
            turn.slot = Some(self.bookings(&order).slot(arrived).await?);
        }
        Ok(turn)
    }

    /// Completes once the caller of a purchase gives up, or once it proves to be a replay. A purchase
    /// that `has_its_turn` is not looked up, because its booking finds the original.
    pub(super) async fn has_no_reason_to_wait(
        &self,
        order: &NewOrder,
        caller: &Caller,
        has_its_turn: impl Fn() -> bool,
    ) {
        let replayed = async {
            sleep(REPLAY_LOOKUP_DELAY).await;
            if has_its_turn() || self.precheck.replays.original(order).await.is_none() {
                pending::<()>().await;
            }
        };
        tokio::select! {
            () = caller.gives_up() => {}
            () = replayed => {}
        }
    }

    /// Responds to a purchase for which there was no room. A replay needs none.
    pub(super) async fn shed(
        &self,
        order: &NewOrder,
        refusal: Refusal,
    ) -> Result<Outcome, Refusal> {
        match self.precheck.replays.original(order).await {
            Some(original) if original.lines == order.lines => Ok(Outcome::Replayed(original)),
            Some(_) => Err(Refusal::IdempotencyKeyReused),
            None => Err(refusal),
        }
    }

    fn closes_in(&self) -> Duration {
        let as_loaded = || self.activity.closes_at.duration_since(Timestamp::now());
        let remaining = self
            .precheck
            .last_read()
            .closes_in()
            .unwrap_or_else(as_loaded);
        remaining.try_into().unwrap_or_default()
    }
}
