//! The per-process limit on an activity's concurrent purchases.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::app::lock;

/// Purchases that may be in flight for each unit of the activity's total stock.
const IN_FLIGHT_PER_UNIT: usize = 2;

#[derive(Debug)]
pub(crate) struct Limits {
    room: Arc<Semaphore>,
    quota: Mutex<usize>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            room: Arc::new(Semaphore::new(0)),
            quota: Mutex::default(),
        }
    }
}

impl Limits {
    /// Admits a purchase that is about to compete for stock. A finished purchase holds nothing, so
    /// the limit cannot keep buyers from units that have been returned.
    ///
    /// Beyond the limit, a purchase waits only if it has `patience`, and only for that long.
    pub(crate) async fn enter(
        &self,
        patience: impl FnOnce() -> Option<Duration>,
    ) -> Option<OwnedSemaphorePermit> {
        if let Ok(permit) = Arc::clone(&self.room).try_acquire_owned() {
            return Some(permit);
        }
        timeout(patience()?, Arc::clone(&self.room).acquire_owned())
            .await
            .ok()?
            .ok()
    }

    pub(crate) fn quota(&self) -> u64 {
        *lock(&self.quota) as u64
    }

    /// Sizes the limit for a total stock of `units`. The first pre-check does so before any purchase enters.
    /// Room that is in use is removed by a later call.
    pub(crate) fn resize(&self, units: u64) {
        let wanted = usize::try_from(units)
            .unwrap_or(usize::MAX)
            .saturating_mul(IN_FLIGHT_PER_UNIT)
            .min(Semaphore::MAX_PERMITS);
        let mut quota = lock(&self.quota);
        if wanted >= *quota {
            self.room.add_permits(wanted - *quota);
            *quota = wanted;
        } else {
            *quota -= self.room.forget_permits(*quota - wanted);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_limit_shrinks_once_its_room_is_free() {
        let limits = Limits::default();
        limits.resize(2);
        let held = limits.room.try_acquire_many(3).unwrap();
        limits.resize(1);
        drop(held);
        limits.resize(1);
        assert_eq!((limits.quota(), limits.room.available_permits()), (2, 2));
    }
}
