//! Measures how a sale performs: its responses, their latency, and the contention for its stock.
//!
//! Each process counts in memory, in a [`Recorder`] per sale. Tallies can be merged without a loss
//! of accuracy, and their size does not depend on the number of purchases.

mod distribution;
mod recorder;
mod timeline;

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub(crate) use self::distribution::Distribution;
pub(crate) use self::recorder::{
    Recorder, count_conflict, count_rejected_write, process_time_ms, time_lock_hold, time_lock_wait,
};
pub(crate) use self::timeline::Timeline;

/// The measurements of a sale by the number of their period, which is unknown until the sale has been loaded.
pub(crate) type Tallies = BTreeMap<Option<i64>, Tally>;

/// Measurements of one sale. This is also their stored form.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Tally {
    /// The responses by the name of their `PurchaseOutcome`.
    pub responses: BTreeMap<Cow<'static, str>, Responses>,
    /// The `busy` responses by the name of their cause.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub busy_causes: BTreeMap<Cow<'static, str>, u64>,
    pub winner_latency_us: Distribution,
    pub loser_latency_us: Distribution,
    pub refusals: Timeline,
    pub lock_wait_us: Distribution,
    pub lock_hold_us: Distribution,
    pub batch_size: Distribution,
    /// The attempts that wrote nothing because of another writer, including the rejected writes.
    pub conflicts: u64,
    pub rejected_writes: u64,
}

/// The responses that have one outcome.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Responses {
    pub status: u16,
    pub count: u64,
}

impl Tally {
    /// Adds `other`, whose clock is `offset_ms` behind this tally's.
    pub(crate) fn merge(&mut self, other: &Self, offset_ms: i64) {
        // There is no `..`, so that a new measurement cannot be left out.
        let Self {
            responses,
            busy_causes,
            winner_latency_us,
            loser_latency_us,
            refusals,
            lock_wait_us,
            lock_hold_us,
            batch_size,
            conflicts,
            rejected_writes,
        } = other;

        for (outcome, responses) in responses {
            self.add_responses(outcome.clone(), *responses);
        }
        for (cause, count) in busy_causes {
            *self.busy_causes.entry(cause.clone()).or_default() += count;
        }
        self.winner_latency_us.merge(winner_latency_us);
        self.loser_latency_us.merge(loser_latency_us);
        self.refusals.merge(refusals, offset_ms);
        self.lock_wait_us.merge(lock_wait_us);
        self.lock_hold_us.merge(lock_hold_us);
        self.batch_size.merge(batch_size);
        self.conflicts += conflicts;
        self.rejected_writes += rejected_writes;
    }

    pub(crate) fn without_timeline(&self) -> Self {
        Self {
            refusals: Timeline::default(),
            ..self.clone()
        }
    }

    pub(crate) fn add_responses(&mut self, outcome: Cow<'static, str>, added: Responses) {
        self.responses
            .entry(outcome)
            .and_modify(|responses| responses.count += added.count)
            .or_insert(added);
    }
}
