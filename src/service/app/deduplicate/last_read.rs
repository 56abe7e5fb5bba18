//! What the pre-check last read of the stock. It may be stale, so it chooses a purchase's path and
//! never its outcome.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::SignedDuration;

use super::unavailable_sku;
use crate::app::limit::concurrency::Limits;
use crate::app::lock;
use crate::domain::order::{Line, NewOrder};
use crate::store::Stock;

/// Reads that are closer together say little about the rate of the sale.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(crate) struct LastRead {
    reads: Mutex<Option<Reads>>,
    /// The concurrency limit, which follows the total stock.
    limits: Arc<Limits>,
}

#[derive(Debug)]
struct Reads {
    latest: Stock,
    /// The two most recent samples, the older one first.
    samples: [Stock; 2],
}

impl LastRead {
    pub(super) fn new(limits: Arc<Limits>) -> Self {
        Self {
            reads: Mutex::default(),
            limits,
        }
    }

    pub(super) fn exists(&self) -> bool {
        lock(&self.reads).is_some()
    }

    pub(super) fn record(&self, stock: &Stock) {
        let mut reads = lock(&self.reads);
        let reads = reads.get_or_insert_with(|| Reads {
            latest: stock.clone(),
            samples: [stock.clone(), stock.clone()],
        });
        if stock.asked_at < reads.latest.asked_at {
            return;
        }
        reads.latest = stock.clone();
        self.limits.resize(
            stock
                .skus
                .values()
                .map(|units| units.total.unsigned_abs())
                .sum(),
        );
        if stock.asked_at - reads.samples[1].asked_at >= SAMPLE_INTERVAL {
            reads.samples[0] = std::mem::replace(&mut reads.samples[1], stock.clone());
        }
    }

    /// Returns whether the activity was not open, or had too few units for the purchase.
    pub(crate) fn rules_out(&self, purchase: &NewOrder) -> bool {
        lock(&self.reads)
            .as_ref()
            .is_some_and(|reads| unavailable_sku(purchase, &reads.latest).is_some())
    }

    /// Returns the units that were left of the purchase's SKUs together.
    pub(crate) fn units_left(&self, purchase: &NewOrder) -> Option<i64> {
        let reads = lock(&self.reads);
        let stock = &reads.as_ref()?.latest;
        Some(
            purchase
                .lines
                .iter()
                .map(|line| stock.left_of(&line.sku))
                .sum(),
        )
    }

    pub(super) fn age(&self) -> Duration {
        lock(&self.reads)
            .as_ref()
            .map_or(Duration::MAX, |reads| reads.latest.asked_at.elapsed())
    }

    /// Returns the time until the activity closes, by the database's clock.
    pub(crate) fn closes_in(&self) -> Option<SignedDuration> {
        let reads = lock(&self.reads);
        let stock = &reads.as_ref()?.latest;
        Some(
            stock
                .closes_at
                .duration_since(stock.now + stock.asked_at.elapsed()),
        )
    }

    /// Estimates when the first of the purchase's SKUs sells out. All processes together are taken
    /// to sell at least `units_per_s_min`.
    pub(crate) fn sells_out_in(&self, purchase: &NewOrder, units_per_s_min: f64) -> Duration {
        let reads = lock(&self.reads);
        let Some(Reads {
            latest,
            samples: [earlier, _],
        }) = &*reads
        else {
            return Duration::MAX;
        };
        let period = (latest.asked_at - earlier.asked_at).max(SAMPLE_INTERVAL);
        let lasts = |line: &Line| {
            let left = latest.left_of(&line.sku);
            let units_per_s = (earlier.left_of(&line.sku) - left) as f64 / period.as_secs_f64();
            Duration::try_from_secs_f64(left as f64 / units_per_s.max(units_per_s_min)).ok()
        };
        let shortest = purchase.lines.iter().filter_map(lasts).min();
        shortest
            .unwrap_or(Duration::MAX)
            .saturating_sub(latest.asked_at.elapsed())
    }
}
