//! Records purchases in series that are looked up only once, because refusals must stay cheap.

use std::sync::OnceLock;
use std::time::Duration;

use metrics::{Counter, Histogram, counter, histogram};
use strum::VariantArray;

use crate::domain::outcome::PurchaseOutcome;
use crate::domain::strategy::StrategyKind;

struct Series {
    count: Counter,
    duration: Histogram,
}

static SERIES: [[OnceLock<Series>; PurchaseOutcome::COUNT]; StrategyKind::VARIANTS.len()] =
    [const { [const { OnceLock::new() }; PurchaseOutcome::COUNT] }; StrategyKind::VARIANTS.len()];

pub(crate) fn count_purchase(strategy: StrategyKind, outcome: PurchaseOutcome, latency: Duration) {
    let series = SERIES[strategy as usize][outcome.index()].get_or_init(|| {
        let labels = [("strategy", strategy.into()), ("outcome", outcome.name())];
        Series {
            count: counter!(super::PURCHASES, &labels),
            duration: histogram!(super::PURCHASE_DURATION_SECONDS, &labels),
        }
    });
    series.count.increment(1);
    series.duration.record(latency);
}
