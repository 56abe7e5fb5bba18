//! The numbers that govern a sale's queue.

use std::time::Duration;

use tokio::time::Instant;

use crate::domain::activity::{Activity, Booking, LockScope, Sku};
use crate::domain::busy::BusyCause;
use crate::domain::order::NewOrder;
use crate::domain::strategy::Family;

/// A purchase that leaves the queue at the last moment has this time to begin its transaction.
pub(in crate::app) const START_TIME: Duration = Duration::from_millis(500);
/// With batching, one transaction inserts its orders while the other commits.
const BATCHED_TRANSACTIONS: usize = 2;
const UNBATCHED_TRANSACTIONS: usize = 16;
/// However large the batches are, a longer queue is subject to admission.
const SHORT_QUEUE_MAX: usize = 256;
/// The processes of a sale share its `HOLDS_MAX` reservations, and a stall leaves their outcome unknown.
const GATE_PERMITS_MAX: usize = 256;

/// Near the sell-out, a batch asks for at most one of this many parts of the remaining stock.
const STOCK_PARTS: usize = 8;
/// A batch of this size is cheap to roll back, so the remaining stock does not limit it.
const SMALL_BATCH: usize = 64;

/// The SKUs whose locks a purchase needs. It is empty if one lock covers the whole sale.
///
/// Only purchases with the same locks share a batch, so that none waits for a lock that it does not need.
pub(super) type LockSet = Vec<Sku>;

/// What a sale's settings mean for its queue.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rules {
    /// The option `--queue-wait-ms`.
    pub wait_max: Duration,
    pub batch_max: usize,
    pub has_concurrency_limit: bool,
    pub has_gate: bool,
    pub booking: Booking,
    pub family: Family,
    lock_scope: LockScope,
}

/// Returns how many transactions with the same locks a process runs concurrently.
pub(in crate::app) fn transactions_max(batch_max: usize) -> usize {
    if batch_max > 1 {
        BATCHED_TRANSACTIONS
    } else {
        UNBATCHED_TRANSACTIONS
    }
}

impl Rules {
    pub(super) fn new(activity: &Activity, wait_max: Duration) -> Self {
        Self {
            wait_max,
            batch_max: activity.batch_size(),
            has_concurrency_limit: activity.limits,
            has_gate: activity.gate_strategy().is_some(),
            booking: activity.booking,
            family: activity.strategy.spec().family,
            lock_scope: activity.lock_scope(),
        }
    }

    pub(super) fn locks_of(&self, order: &NewOrder) -> LockSet {
        match self.lock_scope {
            LockScope::Activity => LockSet::new(),
            LockScope::Sku => order.lines.iter().map(|line| line.sku.clone()).collect(),
        }
    }

    /// Returns the time by which the transaction of a purchase must begin.
    pub(super) fn deadline(&self, arrived: Instant) -> Instant {
        arrived + self.wait_max + START_TIME
    }

    /// Returns the length below which a queue is never full, because a few batches empty it. A brief stall of
    /// a quiet sale therefore refuses nobody.
    pub(super) fn short_queue(&self) -> usize {
        (4 * self.batch_max).clamp(UNBATCHED_TRANSACTIONS, SHORT_QUEUE_MAX)
    }

    /// Returns how many purchases may reserve units ahead of their batch, which also bounds its size. The
    /// others reserve nothing while they wait, and so can be refused without a trace.
    pub(super) fn gate_permits(&self) -> usize {
        self.batch_max
            .clamp(UNBATCHED_TRANSACTIONS, GATE_PERMITS_MAX)
    }

    /// Returns the largest batch for a stock that covers `purchases_left`.
    ///
    /// Without a distributed lock or a gate, concurrent batches can ask for the same last units, and the one that
    /// finds too few is rolled back as a whole.
    pub(super) fn batch_max_for(&self, purchases_left: usize) -> usize {
        if self.family == Family::Database && !self.has_gate {
            SMALL_BATCH.max(purchases_left / STOCK_PARTS)
        } else {
            usize::MAX
        }
    }

    /// Returns what a batch waits for before its transaction begins.
    pub(super) fn batch_delay(&self) -> BusyCause {
        match self.family {
            Family::Lock => BusyCause::LockWait,
            Family::Database | Family::Gate | Family::Control => BusyCause::SlowDatabase,
        }
    }
}
