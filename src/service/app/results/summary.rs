//! What a sale's orders add to its results. This is also its stored form, for a rehearsal whose orders are deleted.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::tally::Timeline;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct OrderSummary {
    pub whole: Pace,
    /// The pace of the last periods, by their number.
    pub periods: BTreeMap<i64, Pace>,
    pub sell_out: Option<SellOut>,
    pub timeline: Timeline,
    /// The orders that are paid, and not refunded.
    pub paid: u64,
    /// The closed orders by their reason.
    pub closed: BTreeMap<String, u64>,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Pace {
    pub orders: u64,
    pub peak_orders_per_s: u64,
}

/// The first time that no SKU had stock left.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct SellOut {
    /// The time from the first order.
    pub after_ms: i64,
    /// The total stock of all SKUs at that time.
    pub stock: i64,
}
