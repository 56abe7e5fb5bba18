//! The results of a sale, as the API presents them. What was not measured is absent, and never zero.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;

use super::speed::Replay;
use crate::domain::activity::{Activity, Booking, Guard};
use crate::domain::busy::BusyCause;
use crate::domain::error::{ProblemType, Refusal};
use crate::domain::outcome::PurchaseOutcome;
use crate::domain::strategy::Family;
use crate::store::Record;
use crate::tally::{Distribution, Responses, Tally, Timeline};

const MICROSECONDS_PER_MS: f64 = 1_000.0;
/// A process that serves a sale writes once a second. One that is silent for longer has lost counts,
/// or cannot store them.
const SILENCE_MAX_MS: i64 = 5_000;

/// How a sale has served its buyers, over all processes.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
pub(crate) struct Performance {
    /// The database's time when the read began.
    #[serde(with = "crate::domain::time")]
    read_at: Timestamp,
    record: RecordCoverage,
    /// The processes that have served or booked purchases. A restart counts as another one.
    #[serde(skip_serializing_if = "Option::is_none")]
    processes: Option<u64>,
    /// The responses to purchases by outcome, in order of status. Each retry counts again.
    #[serde(skip_serializing_if = "Option::is_none")]
    purchases: Option<Vec<OutcomeCount>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    latency_ms: Option<PurchaseLatency>,
    speed: Speed,
    #[serde(skip_serializing_if = "Option::is_none")]
    contention: Option<Contention>,
}

/// Whether the sale's purchases were recorded. `partial` means that some are known to be missing,
/// and `none` that only releases which keep no record have served it.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "lowercase")]
enum RecordCoverage {
    Full,
    Partial,
    None,
}

#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
struct OutcomeCount {
    /// `booked`, `accepted`, `accepted-again`, `replayed`, `abandoned`, or a problem type such as `sold-out`.
    outcome: String,
    status: u16,
    count: u64,
    /// For `busy`, the count of each `cause`. They add up to less if older releases have served the sale.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    causes: BTreeMap<String, u64>,
}

/// The time from the arrival of a purchase to its response, within the service.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
struct PurchaseLatency {
    /// The purchases that were booked or accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    winners: Option<Percentiles>,
    /// The purchases that were refused, for any reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    losers: Option<Percentiles>,
}

/// A percentile is at most 1% too high. The maximum is exact.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
struct Percentiles {
    count: u64,
    p50: f64,
    p99: f64,
    max: f64,
}

/// How fast the sale sold. All but the refusals comes from the orders, and is exact.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
struct Speed {
    /// The orders that were booked, including those that have been closed since.
    orders: u64,
    /// The most orders within any one second.
    peak_orders_per_s: u64,
    /// The time from the first order until no SKU had stock left, for the first time.
    #[serde(skip_serializing_if = "Option::is_none")]
    time_to_sell_out_s: Option<f64>,
    /// The length of each step of the timeline.
    step_s: i64,
    /// Up to 240 steps, oldest first. Those without orders or refusals are left out.
    timeline: Vec<TimelineStep>,
}

#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
struct TimelineStep {
    #[serde(with = "crate::domain::time")]
    at: Timestamp,
    orders: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    refusals: Option<u64>,
}

/// What the critical sections that booked purchases have met.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
struct Contention {
    /// The waits for the lock, including those that failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    lock_wait_ms: Option<Percentiles>,
    /// The time from acquiring the lock to the end of the transaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    lock_hold_ms: Option<Percentiles>,
    /// The purchases per critical section.
    #[serde(skip_serializing_if = "Option::is_none")]
    batch_size: Option<Percentiles>,
    /// The attempts that lost a race with another writer, and wrote nothing.
    conflicts: u64,
    /// The writes that the guard stopped, because the lock was lost or the sale had just stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    rejected_writes: Option<u64>,
}

impl Performance {
    pub(super) fn new(
        activity: &Activity,
        read_at: Timestamp,
        record: Option<Record>,
        replay: Replay,
    ) -> Self {
        let tally = record.as_ref().map(|record| &record.tally);
        Self {
            read_at,
            record: match &record {
                None => RecordCoverage::None,
                Some(record) if is_complete(record, replay.orders, read_at) => RecordCoverage::Full,
                Some(_) => RecordCoverage::Partial,
            },
            processes: record.as_ref().map(|record| record.processes),
            purchases: tally.map(|tally| outcome_counts(activity, tally)),
            latency_ms: tally.map(|tally| PurchaseLatency {
                winners: Percentiles::in_ms(&tally.winner_latency_us),
                losers: Percentiles::in_ms(&tally.loser_latency_us),
            }),
            speed: Speed::new(replay, tally.map(|tally| &tally.refusals)),
            contention: tally.map(|tally| Contention::new(activity, tally)),
        }
    }
}

fn is_complete(record: &Record, orders: u64, now: Timestamp) -> bool {
    !record.has_gap
        && possible_orders(&record.tally) >= orders
        && !record.has_silent_process(now.as_millisecond() - SILENCE_MAX_MS)
}

/// Counts the recorded purchases that may have created an order. A replay has not.
pub(super) fn possible_orders(tally: &Tally) -> u64 {
    let outcomes = [
        PurchaseOutcome::Booked,
        PurchaseOutcome::Accepted,
        PurchaseOutcome::Abandoned,
        (&Refusal::OutcomeUnknown).into(),
        (&Refusal::Internal).into(),
    ];
    let responses = outcomes
        .iter()
        .filter_map(|it| tally.responses.get(it.name()));
    responses.map(|responses| responses.count).sum()
}

/// Lists the outcomes that have occurred, and the usual ones even if they have not.
fn outcome_counts(activity: &Activity, tally: &Tally) -> Vec<OutcomeCount> {
    let refused = |problem, status| PurchaseOutcome::Refused { problem, status };
    let busy = PurchaseOutcome::Busy(BusyCause::QueueFull);
    let usual = [
        match activity.booking {
            Booking::Sync => PurchaseOutcome::Booked,
            Booking::Async => PurchaseOutcome::Accepted,
        },
        refused(ProblemType::SoldOut, 409),
        refused(ProblemType::Limited, 429),
        busy,
    ];
    let mut responses = tally.responses.clone();
    for outcome in usual {
        responses.entry(outcome.name().into()).or_insert(Responses {
            status: outcome.status(),
            count: 0,
        });
    }

    let mut counts = Vec::from_iter(responses.into_iter().map(
        |(outcome, Responses { status, count })| OutcomeCount {
            causes: if outcome == busy.name() {
                let causes = tally.busy_causes.iter();
                causes.map(|(cause, n)| (cause.to_string(), *n)).collect()
            } else {
                BTreeMap::new()
            },
            outcome: outcome.into(),
            status,
            count,
        },
    ));
    counts.sort_by_key(|count| count.status);
    counts
}

impl Percentiles {
    fn in_ms(microseconds: &Distribution) -> Option<Self> {
        Self::new(microseconds, MICROSECONDS_PER_MS)
    }

    fn new(samples: &Distribution, divisor: f64) -> Option<Self> {
        (samples.count() > 0).then(|| Self {
            count: samples.count(),
            p50: samples.percentile(50.0) as f64 / divisor,
            p99: samples.percentile(99.0) as f64 / divisor,
            max: samples.max() as f64 / divisor,
        })
    }
}

impl Speed {
    fn new(mut replay: Replay, recorded_refusals: Option<&Timeline>) -> Self {
        let mut refusals = recorded_refusals.cloned().unwrap_or_default();
        let starts = replay.timeline.align(&mut refusals);
        let steps = starts.into_iter().map(|start_ms| TimelineStep {
            at: Timestamp::from_millisecond(start_ms).unwrap_or_default(),
            orders: replay.timeline.count(start_ms),
            refusals: recorded_refusals.map(|_| refusals.count(start_ms)),
        });
        Self {
            orders: replay.orders,
            peak_orders_per_s: replay.peak_orders_per_s,
            time_to_sell_out_s: replay.time_to_sell_out_ms().map(|ms| ms as f64 / 1_000.0),
            step_s: replay.timeline.step_s(),
            timeline: steps.collect(),
        }
    }
}

impl Contention {
    fn new(activity: &Activity, tally: &Tally) -> Self {
        let family = activity.strategy.spec().family;
        // The control runs the critical section of the locks, without one.
        let of_lock = |samples| Percentiles::in_ms(samples).filter(|_| family != Family::Control);
        let has_guard = family == Family::Lock && activity.guard != Some(Guard::None);
        Self {
            lock_wait_ms: of_lock(&tally.lock_wait_us),
            lock_hold_ms: of_lock(&tally.lock_hold_us),
            batch_size: Percentiles::new(&tally.batch_size, 1.0),
            conflicts: tally.conflicts.saturating_sub(tally.rejected_writes),
            rejected_writes: has_guard.then_some(tally.rejected_writes),
        }
    }
}
