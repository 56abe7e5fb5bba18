//! The per-process limit on an activity's concurrent purchases.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use super::lock;
use crate::service::store::Stock;

/// Purchases that may be in flight for each unit of the activity's total stock.
const IN_FLIGHT_PER_UNIT: usize = 2;
/// The shortest `Retry-After`. A buyer whose answer is nearer than that is better off waiting.
const RETRY_MIN: Duration = Duration::from_secs(1);
/// The rate that is assumed in the first second of an overload, when none has been measured yet.
const EARLY_TRANSACTIONS_PER_S: f64 = 400.0;

#[derive(Debug)]
pub struct Limits {
    room: Arc<Semaphore>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    quota: usize,
    /// When the limit was reached. This is reset once half of the room is free again.
    full_since: Option<Instant>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            room: Arc::new(Semaphore::new(0)),
            state: Mutex::default(),
        }
    }
}

impl Limits {
    /// Admits a purchase that is about to compete for stock. A finished purchase holds nothing, so
    /// the limit cannot keep buyers from units that have been returned.
    ///
    /// Without room, a purchase waits only if the sell-out is expected before its retry, because each
    /// waiter makes the caller open another connection. `sells_out_in` receives the lowest rate of
    /// transactions to assume.
    pub async fn enter(
        &self,
        sells_out_in: impl FnOnce(f64) -> Duration,
    ) -> Option<OwnedSemaphorePermit> {
        if let Ok(permit) = Arc::clone(&self.room).try_acquire_owned() {
            let mut state = lock(&self.state);
            if self.room.available_permits() >= state.quota / 2 {
                state.full_since = None;
            }
            return Some(permit);
        }

        let now = Instant::now();
        let full_since = *lock(&self.state).full_since.get_or_insert(now);
        let is_early = now - full_since < RETRY_MIN;
        let assumed_rate = if is_early {
            EARLY_TRANSACTIONS_PER_S
        } else {
            0.0
        };
        if sells_out_in(assumed_rate) >= RETRY_MIN {
            return None;
        }
        let room = Arc::clone(&self.room).acquire_owned();
        timeout_at(now + RETRY_MIN, room).await.ok()?.ok()
    }

    pub fn quota(&self) -> u64 {
        lock(&self.state).quota as u64
    }

    /// Sizes the concurrency limit for the current total stock. The first pre-check does so before
    /// any purchase enters. Room that is in use is removed by a later call.
    pub fn resize(&self, stock: &Stock) {
        let totals = stock.skus.values().map(|units| units.total.unsigned_abs());
        let units = usize::try_from(totals.sum::<u64>()).unwrap_or(usize::MAX);
        self.set_quota(
            units
                .saturating_mul(IN_FLIGHT_PER_UNIT)
                .min(Semaphore::MAX_PERMITS),
        );
    }

    fn set_quota(&self, quota: usize) {
        let mut state = lock(&self.state);
        if quota >= state.quota {
            self.room.add_permits(quota - state.quota);
            state.quota = quota;
        } else {
            state.quota -= self.room.forget_permits(state.quota - quota);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_buyer_waits_for_room_only_while_the_answer_may_be_near() {
        let limits = Limits::default();
        limits.set_quota(2);
        // The sale is measured at 100 transactions per second.
        let enter = |units: f64| {
            let sells_out_in = move |rate: f64| Duration::from_secs_f64(units / rate.max(100.0));
            limits.enter(sells_out_in).now_or_never()
        };
        let fill = || [(); 2].map(|()| enter(1000.0).flatten().unwrap());
        let waits = || [50.0, 300.0, 1000.0].map(|units| enter(units).is_none());

        let held = fill();
        assert_eq!(waits(), [true, true, false]);
        lock(&limits.state).full_since = Some(Instant::now() - RETRY_MIN);
        assert_eq!(waits(), [true, false, false]);

        drop(held);
        let _held = fill();
        assert_eq!(waits(), [true, true, false]);
    }

    #[tokio::test]
    async fn the_limit_shrinks_once_its_room_is_free() {
        let limits = Limits::default();
        limits.set_quota(4);
        let held = limits.room.try_acquire_many(3).unwrap();
        limits.set_quota(2);
        drop(held);
        limits.set_quota(2);
        assert_eq!((limits.quota(), limits.room.available_permits()), (2, 2));
    }
}
