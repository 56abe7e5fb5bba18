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
    let series = series(strategy, outcome);
    series.count.increment(1);
    series.duration.record(latency);
}

/// Exports a strategy's series before their first sample, which PromQL's `rate` would otherwise miss.
pub(crate) fn register_strategy(strategy: StrategyKind) {
    for outcome in PurchaseOutcome::all() {
        series(strategy, outcome);
    }
    for name in [super::LOCK_WAIT_SECONDS, super::LOCK_HOLD_SECONDS] {
        let _registered = histogram!(name, "strategy" => <&str>::from(strategy));
    }
}

fn series(strategy: StrategyKind, outcome: PurchaseOutcome) -> &'static Series {
    SERIES[strategy as usize][outcome.index()].get_or_init(|| {
        let labels = [("strategy", strategy.into()), ("outcome", outcome.name())];
        let mut with_cause = labels.to_vec();
        if let PurchaseOutcome::Busy(cause) = outcome {
            with_cause.push(("cause", cause.name()));
        }
        Series {
            count: counter!(super::PURCHASES, &with_cause),
            duration: histogram!(super::PURCHASE_DURATION_SECONDS, &labels),
        }
    })
}
