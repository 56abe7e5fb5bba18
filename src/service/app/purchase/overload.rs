//! Serves the callers of an overloaded sale: it makes them wait in line, gives winners their
//! orders, and tells the others when to retry.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep};

use crate::app::App;
use crate::app::deduct::booking::Outcome;
use crate::app::deduplicate::Replays;
use crate::app::sale::OpenSale;
use crate::app::waiting::caller::Caller;
use crate::app::waiting::line::Place;
use crate::app::waiting::retry::Outlook;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order};

/// A purchase that has waited this long is worth the read that shows whether it is a replay.
const REPLAY_LOOKUP_DELAY: Duration = Duration::from_secs(1);

/// What a purchase holds while it competes for stock.
#[derive(Debug, Default)]
pub(super) struct Permits {
    room: Option<OwnedSemaphorePermit>,
    place: Option<Place<Arc<NewOrder>, Order>>,
}

impl Permits {
    pub(crate) fn pass_on(&mut self) {
        self.place = None;
        self.room = None;
    }
}

impl App {
    /// Returns the seconds after which a refused purchase should be retried, if it should. They end
    /// before the sale does, unless less than a second is left.
    pub fn retry_after_s(
        &self,
        order: &NewOrder,
        arrived: Instant,
        refusal: &Refusal,
    ) -> Option<u64> {
        let usual_s = refusal.retry_s()?;
        let Some(sale) = self.cached_sale(order.id.activity) else {
            return Some(usual_s);
        };
        let wait_s = match refusal {
            Refusal::Busy { .. } => sale.schedule_retry(order, arrived),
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
    pub(super) fn schedule_retry(&self, order: &NewOrder, arrived: Instant) -> u64 {
        let outlook = |rate_per_s| Outlook {
            sells_out_in: self.precheck.last_read().sells_out_in(order, rate_per_s),
            closes_in: self.closes_in(),
        };
        self.line(order)
            .schedule_retry(arrived, outlook, rand::random())
    }

    /// Applies the concurrency limit, and waits for the head of the line. Cancel safe.
    pub(super) async fn wait_in_line(
        self: Arc<Self>,
        order: Arc<NewOrder>,
        arrived: Instant,
    ) -> Result<Permits, Refusal> {
        let mut permits = Permits::default();
        if self.activity.limits {
            let patience = || {
                let sells_out_in = self.precheck.last_read().sells_out_in(&order, 0.0);
                self.line(&order).patience(sells_out_in)
            };
            let room = self.limits.enter(patience).await;
            permits.room = Some(room.ok_or_else(|| Refusal::Limited {
                limit: "activity",
                quota: self.limits.quota(),
                wait_s: self.schedule_retry(&order, arrived),
            })?);
        }
        // With async booking, the purchase waits in Redis instead.
        if !self.is_async() {
            permits.place = Some(self.line(&order).reach_head(arrived).await?);
        }
        Ok(permits)
    }

    /// Completes once the caller of a purchase gives up, or once it proves to be a replay. A purchase
    /// that `is_at_the_head` is not looked up, because its booking finds the original.
    pub(super) async fn has_no_reason_to_wait(
        &self,
        order: &NewOrder,
        caller: &Caller,
        replays: &Replays,
        is_at_the_head: impl Fn() -> bool,
    ) {
        let replayed = async {
            sleep(REPLAY_LOOKUP_DELAY).await;
            if is_at_the_head()
                || replays
                    .original(order.id, self.precheck.last_read())
                    .await
                    .is_none()
            {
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
        replays: &Replays,
    ) -> Result<Outcome, Refusal> {
        match replays.original(order.id, self.precheck.last_read()).await {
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
