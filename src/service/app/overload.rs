//! Serves the callers of an overloaded sale: it notices those who have gone, gives winners their
//! orders, and tells the others when to retry.

use std::future::pending;
use std::time::Duration;

use futures::future::BoxFuture;
use jiff::Timestamp;
use tokio::time::{Instant, sleep, sleep_until};

use super::App;
use super::booking::Outcome;
use super::booking_queue::{Outlook, Waiter};
use super::open_sale::OpenSale;
use crate::domain::error::Refusal;
use crate::domain::order::NewOrder;

/// A sale in which a purchase waits this long for its slot is overloaded.
const LONG_WAIT: Duration = Duration::from_secs(1);
/// A caller who closes the connection this early may only have finished sending.
const HALF_CLOSE_TIME: Duration = Duration::from_millis(100);

/// Returns a future that completes when the caller has closed its side of the connection.
pub(crate) type Disconnect = fn() -> BoxFuture<'static, ()>;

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

    /// Takes a purchase out of the queue once its caller has gone, or once it proves to be a replay.
    /// This has no effect on a purchase that has received its slot.
    pub(super) async fn watch(&self, waiter: Waiter, order: &NewOrder, disconnect: Disconnect) {
        let arrived = Instant::now();
        let abandoned = async {
            disconnect().await;
            if arrived.elapsed() < HALF_CLOSE_TIME {
                sleep_until(arrived + LONG_WAIT).await;
            }
        };
        let replayed = async {
            sleep(LONG_WAIT).await;
            if !waiter.is_waiting() || self.precheck.replays.original(order).await.is_none() {
                pending::<()>().await;
            }
        };
        tokio::select! {
            () = abandoned => {}
            () = replayed => {}
        }
        waiter.leave();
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
