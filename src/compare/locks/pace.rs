//! Tells whether a row keeps up with its buyers.
//!
//! A row that is overloaded before a fault would not resume after it either, through no fault of its library.

use std::cell::Cell;
use std::time::Duration;

/// A purchase that takes longer has waited for a backlog, or for a cold adapter.
const PROMPT: Duration = Duration::from_millis(500);
const PROMPT_ORDERS_MIN: usize = 10;

#[derive(Default)]
pub(super) struct Pace {
    /// The number of consecutive purchases that have received an order promptly.
    prompt_orders: Cell<usize>,
}

impl Pace {
    /// Records a purchase with the latency of its order, if it received one.
    pub(super) fn record(&self, order_latency: Option<Duration>) {
        if order_latency.is_some_and(|it| it <= PROMPT) {
            self.prompt_orders.update(|count| count + 1);
        } else {
            self.reset();
        }
    }

    pub(super) fn reset(&self) {
        self.prompt_orders.set(0);
    }

    pub(super) fn keeps_up(&self) -> bool {
        self.prompt_orders.get() >= PROMPT_ORDERS_MIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_keeps_up_until_a_purchase_is_slow_or_fails() {
        for lapse in [Some(Duration::from_secs(4)), None] {
            let pace = Pace::default();
            for _ in 0..PROMPT_ORDERS_MIN {
                assert!(!pace.keeps_up());
                pace.record(Some(Duration::from_millis(50)));
            }
            assert!(pace.keeps_up());
            pace.record(lapse);
            assert!(!pace.keeps_up());
        }
    }
}
