//! Decides whether the load generator limited a row's results.

use flashlock_trial::definition::Workload;
use flashlock_trial::metric;
use flashlock_trial::metrics::{TYPICAL_LOAD_PERCENT, steady};

use super::Row;

/// The load generator runs on one core. Above this utilization, it is the bottleneck.
const CLIENT_CORES_MAX: f64 = 0.85;
/// If the load generator sends requests later than this, its delay distorts latencies.
const SEND_DELAY_MAX_MS: f64 = 1.0;
/// Latencies include that delay, so a longer one is harmless while it is this small a part of them.
const SEND_DELAY_SHARE_MAX: f64 = 0.25;
/// With fewer buyers, the p99 of the send delay is a few late wake-ups, which an idle machine has too.
const TAIL_BUYERS_MIN: usize = 1000;
/// A trial did not get its load if buyers came later than by this share of its arrival time, or by
/// this many milliseconds in a short one.
const SCHEDULE_SLIP_SHARE_MAX: f64 = 0.1;
const SCHEDULE_SLIP_MS: f64 = 100.0;

impl Row {
    /// Returns whether the load generator, rather than the service, limited the results.
    pub(crate) fn is_client_bound(&self) -> bool {
        let workload = &self.trial.workload;
        // Near saturation, requests are always sent late, so the delay is not evidence there.
        let is_near_saturation = match workload {
            Workload::Latency { percent } => *percent > TYPICAL_LOAD_PERCENT,
            Workload::Steady => false,
            other => other.is_slice() || other.is_load_test(),
        };

        self.exceeds(metric::BUYERS_CORES, CLIENT_CORES_MAX)
            || (workload.is_sale() && self.has_slipped())
            || (!is_near_saturation && self.has_delayed_latencies())
    }

    fn has_slipped(&self) -> bool {
        let arrivals_ms = self.trial.load.lasts_ms.unwrap_or_default() as f64;
        let slip_max_ms = SCHEDULE_SLIP_MS.max(arrivals_ms * SCHEDULE_SLIP_SHARE_MAX);
        self.exceeds(metric::LATE_P99_MS, slip_max_ms)
    }

    fn has_delayed_latencies(&self) -> bool {
        let p99_ms = self.worst_p99_ms().or(self.figure(metric::BOOKED_P99_MS));
        let p50_ms = self
            .figure(metric::BOOKED_P50_MS)
            .or(self.figure(steady::P50));
        let latency_ms = p99_ms.or(p50_ms);
        let delay_max_ms =
            SEND_DELAY_MAX_MS.max(latency_ms.unwrap_or_default() * SEND_DELAY_SHARE_MAX);

        let is_small = self.trial.buyers().is_some_and(|it| it < TAIL_BUYERS_MIN);
        if p99_ms.is_some() && !is_small {
            self.exceeds(metric::LATE_P99_MS, delay_max_ms)
        } else {
            self.exceeds(metric::LATE_P50_MS, delay_max_ms)
                || self.exceeds(metric::LATE_P99_MS, delay_max_ms.max(SCHEDULE_SLIP_MS))
        }
    }

    fn exceeds(&self, metric: &str, max: f64) -> bool {
        self.figure(metric).is_some_and(|value| value > max)
    }
}

#[cfg(test)]
mod tests {
    use flashlock_trial::check::Verdict;
    use serde_json::{Value as Json, json};

    use crate::run::row::StoredRow;

    /// `lasts_ms` makes the trial a reader's own sale, with one buyer every 20 ms.
    fn is_blamed(lasts_ms: Option<u64>, figures: &[(&str, f64)]) -> bool {
        let figures: Json = figures
            .iter()
            .map(|(name, value)| (*name, json!({"value": value})))
            .collect();
        let row = json!({
            "name": "", "trial": {"strategy": "db-version", "rate": 50.0, "lasts_ms": lasts_ms},
            "figures": figures, "checks": {}, "trials": 1, "oversold_in": 0, "sold_out_in": 1, "void": 0,
        });
        let row: StoredRow = serde_json::from_value(row).unwrap();
        row.restore(false, Verdict::Ok).is_client_bound()
    }

    #[test]
    fn only_a_generator_that_fell_behind_is_blamed() {
        let one_late_wake_up = [("late_p50_ms", 0.2), ("late_p99_ms", 4.0)];
        assert!(!is_blamed(None, &one_late_wake_up));
        assert!(is_blamed(
            None,
            &[("late_p50_ms", 2.0), ("late_p99_ms", 4.0)]
        ));
        assert!(is_blamed(
            None,
            &[("late_p50_ms", 0.2), ("late_p99_ms", 400.0)]
        ));
        assert!(!is_blamed(
            None,
            &[("late_p50_ms", 2.0), ("booked_p50_ms", 50.0)]
        ));
    }

    #[test]
    fn the_tail_of_the_delay_counts_against_a_p99_of_many_buyers() {
        let with = |name, p99_ms| [("late_p50_ms", 0.2), ("late_p99_ms", 4.0), (name, p99_ms)];
        assert!(is_blamed(None, &with("booked_p99_ms", 8.0)));
        assert!(!is_blamed(None, &with("booked_p99_ms", 80.0)));
        assert!(is_blamed(Some(40_000), &with("winner_p99_ms", 8.0)));
        assert!(!is_blamed(Some(2000), &with("winner_p99_ms", 8.0)));
    }
}
