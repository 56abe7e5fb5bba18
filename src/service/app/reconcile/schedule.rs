//! Decides when an activity's stock is checked.
//!
//! A check sums all live orders, so its intervals grow with their number. That keeps its share of
//! the database's time constant.

use std::time::{Duration, Instant};

use crate::store::Watched;

/// While the stock changes, a check waits this many times as long as the last one took.
const COOLDOWN_FACTOR: u32 = 20;
const COOLDOWN_MAX: Interval = Interval {
    min: Duration::from_secs(30),
    per_million: Duration::from_mins(5),
};
/// An order that lacks its deduction does not change the stock, so the orders are counted this often.
const IDLE_COUNT: Interval = Interval {
    min: Duration::from_secs(40),
    per_million: Duration::from_mins(4),
};
/// A cart that is edited by hand changes neither the stock nor that count.
const IDLE_SUM: Interval = Interval {
    min: Duration::from_secs(40),
    per_million: Duration::from_hours(1),
};

/// A time that is proportional to the number of live orders.
struct Interval {
    min: Duration,
    per_million: Duration,
}

/// The work that is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Due {
    Sum,
    /// The orders are summed only if their number differs from this one.
    Count(i64),
}

#[derive(Debug)]
pub(super) struct LastAudit {
    pub stock: Watched,
    /// `None` if the check has to be retried.
    pub live_orders: Option<i64>,
    pub started_at: Instant,
    pub took: Duration,
    pub counted_at: Instant,
}

impl Interval {
    fn at(&self, orders: i64) -> Duration {
        self.per_million.mul_f64(orders as f64 / 1e6).max(self.min)
    }
}

impl LastAudit {
    /// Returns whether the check has completed after the activity's end.
    pub(crate) fn is_final(&self) -> bool {
        self.stock.is_over && self.live_orders.is_some()
    }

    pub(crate) fn next(&self, current: &Watched, now: Instant) -> Option<Due> {
        let age = now - self.started_at;
        // A settled activity is never checked again.
        if current.is_over && !self.stock.is_over {
            return Some(Due::Sum);
        }
        let Some(orders) = self.live_orders.filter(|_| self.stock == *current) else {
            let longest = COOLDOWN_MAX.at(self.live_orders.unwrap_or(0));
            return (age > longest.min(self.took * COOLDOWN_FACTOR)).then_some(Due::Sum);
        };
        if age > IDLE_SUM.at(orders) {
            return Some(Due::Sum);
        }
        (now - self.counted_at > IDLE_COUNT.at(orders)).then_some(Due::Count(orders))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::strategy::StrategyKind;

    #[test]
    fn a_large_idle_sale_is_counted_often_and_summed_rarely() {
        const MILLION: i64 = 1_000_000;
        let stock = |version, is_over| Watched {
            key_suffix: String::new(),
            id: uuid::Uuid::nil(),
            strategy: StrategyKind::DbVersion,
            is_over,
            is_rehearsal: false,
            version,
            available: 0,
        };
        let start = Instant::now();
        for (live_orders, current, after_s, expected) in [
            (Some(10), stock(1, false), 39, None),
            (Some(10), stock(1, false), 41, Some(Due::Sum)),
            (Some(MILLION), stock(1, false), 239, None),
            (
                Some(MILLION),
                stock(1, false),
                241,
                Some(Due::Count(MILLION)),
            ),
            (Some(MILLION), stock(1, false), 3601, Some(Due::Sum)),
            (Some(MILLION), stock(2, false), 199, None),
            (Some(MILLION), stock(2, false), 201, Some(Due::Sum)),
            (Some(MILLION), stock(1, true), 0, Some(Due::Sum)),
            (None, stock(1, false), 31, Some(Due::Sum)),
        ] {
            let last = LastAudit {
                stock: stock(1, false),
                live_orders,
                started_at: start,
                took: Duration::from_secs(10),
                counted_at: start,
            };
            let due = last.next(&current, start + Duration::from_secs(after_s));
            assert_eq!(due, expected, "{live_orders:?} after {after_s} s");
        }
    }
}
