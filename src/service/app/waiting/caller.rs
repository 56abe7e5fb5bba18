//! How long the caller of a purchase is willing to wait.
//!
//! A purchase has one deadline, counted from its arrival. It ends each wait before the transaction:
//! for the sale's settings, the rate limits, the pre-check, the gate, a batch, a lock and a connection.

use std::sync::OnceLock;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;

/// A purchase that reaches the head of its line at the last moment has this time to begin its transaction.
pub(super) const START_TIME: Duration = Duration::from_millis(500);
/// A caller who closes the connection this early may only have finished sending.
const HALF_CLOSE_TIME: Duration = Duration::from_millis(100);
/// After this time the buyer receives `outcome-unknown`, while the purchase continues.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns a future that completes when the caller has closed its side of the connection.
pub(crate) type Disconnect = fn() -> BoxFuture<'static, ()>;

#[derive(Debug)]
pub(in crate::app) struct Caller {
    pub arrived: Instant,
    /// The time by which the purchase's transaction must begin.
    pub deadline: Instant,
    disconnect: Disconnect,
    has_half_closed: OnceLock<bool>,
}

impl Caller {
    pub(crate) fn arriving(queue_wait: Duration, disconnect: Disconnect) -> Self {
        let arrived = Instant::now();
        Self {
            arrived,
            deadline: arrived + queue_wait + START_TIME,
            disconnect,
            has_half_closed: OnceLock::new(),
        }
    }

    /// Returns whether the caller has closed its side of the connection by now.
    pub(crate) fn has_left(&self) -> bool {
        (self.disconnect)().now_or_never().is_some()
    }

    /// Completes at the deadline, or earlier if the caller has gone.
    pub(crate) async fn gives_up(&self) {
        sleep_until(self.arrived + HALF_CLOSE_TIME).await;
        let mut closed = (self.disconnect)();
        let is_closed = futures::poll!(&mut closed).is_ready();
        if *self.has_half_closed.get_or_init(|| is_closed) {
            sleep_until(self.deadline).await;
        } else if !is_closed {
            let _closed_or_elapsed = timeout_at(self.deadline, closed).await;
        }
    }

    /// Runs a step that has no effect. If the caller gives up first, it is cancelled with `Busy`.
    pub(crate) async fn wait_for<T>(
        &self,
        step: impl Future<Output = Result<T, Refusal>> + Unpin,
    ) -> Result<T, Refusal> {
        tokio::select! {
            biased;
            result = step => result,
            () = self.gives_up() => Err(BusyCause::SlowDatabase.into()),
        }
    }

    /// Waits for a step that may have an effect, and that continues in a task of its own.
    pub(crate) async fn wait_for_outcome<T>(
        &self,
        step: impl Future<Output = Result<T, Refusal>> + Unpin,
    ) -> Result<T, Refusal> {
        timeout_at(self.arrived + RESPONSE_TIMEOUT, step)
            .await
            .unwrap_or(Err(Refusal::OutcomeUnknown))
    }
}
