//! What the pre-check last read of the stock. It may be stale, so it chooses a purchase's path and
//! never its outcome.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use super::unavailable_sku;
use crate::app::lock;
use crate::domain::order::{Line, NewOrder};
use crate::store::Stock;

/// Reads that are closer together say little about the rate of the sale.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(crate) struct LastRead(Mutex<Option<Arc<StockTrend>>>);

/// The latest read of the stock, with earlier ones that show how fast it sells.
#[derive(Debug)]
pub(crate) struct StockTrend {
    latest: Arc<Stock>,
    /// The two most recent samples, the older one first.
    samples: [Arc<Stock>; 2],
    /// The units of all SKUs, including those that are sold.
    pub total: u64,
}

impl LastRead {
    pub(crate) fn get(&self) -> Option<Arc<StockTrend>> {
        lock(&self.0).clone()
    }

    pub(super) fn record(&self, stock: &Stock) {
        let latest = Arc::new(stock.clone());
        let totals = stock.skus.values().map(|units| units.total.unsigned_abs());
        let total = totals.sum();

        let mut trend = lock(&self.0);
        let samples = match trend.as_deref() {
            None => [Arc::clone(&latest), Arc::clone(&latest)],
            Some(known) if stock.asked_at < known.latest.asked_at => return,
            Some(known) if stock.asked_at - known.samples[1].asked_at < SAMPLE_INTERVAL => {
                known.samples.clone()
            }
            Some(known) => [Arc::clone(&known.samples[1]), Arc::clone(&latest)],
        };
        *trend = Some(Arc::new(StockTrend {
            latest,
            samples,
            total,
        }));
    }

    /// Returns the units that were left of the purchase's SKUs together.
    pub(crate) fn units_left(&self, purchase: &NewOrder) -> Option<i64> {
        let stock = &self.get()?.latest;
        let lines = purchase.lines.iter();
        Some(lines.map(|line| stock.left_of(&line.sku)).sum())
    }

    pub(super) fn age(&self) -> Duration {
        self.get()
            .map_or(Duration::MAX, |trend| trend.latest.asked_at.elapsed())
    }
}

impl StockTrend {
    /// Returns whether the activity was not open, or had too few units for the purchase.
    pub(crate) fn rules_out(&self, purchase: &NewOrder) -> bool {
        unavailable_sku(purchase, &self.latest).is_some()
    }

    /// Returns how many purchases like this one the stock covered.
    pub(crate) fn covers(&self, purchase: &NewOrder) -> usize {
        let lines = purchase.lines.iter();
        let fewest = lines
            .map(|line| self.latest.left_of(&line.sku) / line.quantity)
            .min();
        fewest.unwrap_or(0).max(0) as usize
    }

    pub(super) fn has_opened(&self) -> bool {
        self.latest.now >= self.latest.opens_at
    }

    /// Returns the time until the activity closes, by the database's clock.
    pub(crate) fn closes_in(&self, now: Instant) -> Duration {
        let stock = &self.latest;
        let remaining = stock
            .closes_at
            .duration_since(stock.now + (now - stock.asked_at));
        remaining.try_into().unwrap_or_default()
    }

    /// Estimates when the first of the purchase's SKUs sells out. All processes together are taken
    /// to sell at least `units_per_s_min`.
    pub(crate) fn sells_out_in(
        &self,
        now: Instant,
        purchase: &NewOrder,
        units_per_s_min: f64,
    ) -> Duration {
        let Self {
            latest,
            samples: [earlier, _],
            ..
        } = self;
        let period = (latest.asked_at - earlier.asked_at).max(SAMPLE_INTERVAL);
        let lasts = |line: &Line| {
            let left = latest.left_of(&line.sku);
            let units_per_s = (earlier.left_of(&line.sku) - left) as f64 / period.as_secs_f64();
            Duration::try_from_secs_f64(left as f64 / units_per_s.max(units_per_s_min)).ok()
        };
        let shortest = purchase.lines.iter().filter_map(lasts).min();
        shortest
            .unwrap_or(Duration::MAX)
            .saturating_sub(now - latest.asked_at)
    }
}
