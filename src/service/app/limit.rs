//! The per-process limit on an activity's concurrent purchases.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::domain::error::Refusal;
use crate::service::store::Stock;

/// Purchases that may be in flight for each unit of the activity's total stock.
const IN_FLIGHT_PER_UNIT: u64 = 2;

#[derive(Debug, Default)]
pub struct Limits {
    in_flight: AtomicU64,
    in_flight_max: AtomicU64,
}

/// Counts one purchase as in flight until it is dropped. A finished purchase holds nothing, so the
/// limit cannot keep buyers from units that have been returned.
#[derive(Debug)]
pub struct InFlight(Arc<Limits>);

impl Limits {
    /// Admits a purchase that is about to compete for stock. `wait_s` is called only for a refusal.
    pub fn enter(self: &Arc<Self>, wait_s: impl FnOnce() -> u64) -> Result<InFlight, Refusal> {
        let quota = self.in_flight_max.load(Ordering::Relaxed);
        let others = self.in_flight.fetch_add(1, Ordering::Relaxed);
        let in_flight = InFlight(Arc::clone(self));
        if others >= quota {
            return Err(Refusal::Limited {
                limit: "activity",
                quota,
                wait_s: wait_s(),
            });
        }
        Ok(in_flight)
    }

    /// Sizes the concurrency limit for the current total stock. The first pre-check does so before
    /// any purchase enters.
    pub fn resize(&self, stock: &Stock) {
        let units: u64 = stock
            .skus
            .values()
            .map(|units| units.total.unsigned_abs())
            .sum();
        self.in_flight_max
            .store(IN_FLIGHT_PER_UNIT * units, Ordering::Relaxed);
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}
