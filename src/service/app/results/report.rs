//! The results of a sale, as the API presents them. What was not measured is absent, and never zero.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;

use super::periods::SalePeriod;
use super::summary::OrderSummary;
use crate::domain::activity::{Activity, Booking, Deduct, GateKind, Guard, LockTerms};
use crate::domain::busy::BusyCause;
use crate::domain::error::{ProblemType, Refusal};
use crate::domain::order::{CloseReason, REFUND_REASON, SOLD_OUT_REASON};
use crate::domain::outcome::PurchaseOutcome;
use crate::domain::strategy::{Family, StrategyKind};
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
    orders: OrderCounts,
    /// The last ten periods, oldest first. Absent unless the strategy or its settings have changed since the opening.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    periods: Vec<PeriodResults>,
}

/// What has become of the booked orders.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
struct OrderCounts {
    pending_payment: u64,
    /// The orders that are paid, and not refunded.
    paid: u64,
    expired: u64,
    cancelled: u64,
    refunded: u64,
    /// The orders whose payment found no stock. Present only with `deduct: on-payment`.
    #[serde(skip_serializing_if = "Option::is_none")]
    sold_out: Option<u64>,
}

/// How a sale has served its buyers under one strategy. A purchase counts for the period that has decided it.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
struct PeriodResults {
    /// The time of the change that began the period, or the opening.
    #[serde(with = "crate::domain::time")]
    began_at: Timestamp,
    /// Absent for the current period.
    #[serde(
        skip_serializing_if = "Option::is_none",
        with = "crate::domain::time::optional"
    )]
    ended_at: Option<Timestamp>,
    strategy: StrategyKind,
    #[serde(skip_serializing_if = "Option::is_none")]
    guard: Option<Guard>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lock: Option<LockTerms>,
    booking: Booking,
    #[serde(skip_serializing_if = "Option::is_none")]
    gate: Option<GateKind>,
    #[serde(skip_serializing_if = "Option::is_none")]
    buckets: Option<i64>,
    batch_max: i64,
    /// The orders that were booked in the period.
    orders: u64,
    peak_orders_per_s: u64,
    purchases: Vec<OutcomeCount>,
    latency_ms: PurchaseLatency,
    contention: Contention,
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
    /// The total stock of all SKUs at that time. Units may have been added since.
    #[serde(skip_serializing_if = "Option::is_none")]
    stock_at_sell_out: Option<i64>,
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
        periods: &[SalePeriod],
        read_at: Timestamp,
        record: Option<Record>,
        summary: OrderSummary,
    ) -> Self {
        let tally = record.as_ref().map(|record| &record.tally);
        let of_period =
            |period| PeriodResults::new(period, activity.opens_at, record.as_ref(), &summary);
        let all_settings = periods.iter().map(|period| &period.settings);
        let all_settings = Vec::from_iter(all_settings.chain([activity]));
        Self {
            read_at,
            record: match &record {
                None => RecordCoverage::None,
                Some(record) if is_complete(record, summary.whole.orders, read_at) => {
                    RecordCoverage::Full
                }
                Some(_) => RecordCoverage::Partial,
            },
            processes: record.as_ref().map(|record| record.processes),
            purchases: tally.map(|tally| outcome_counts(activity, tally)),
            latency_ms: tally.map(PurchaseLatency::new),
            contention: tally.map(|tally| Contention::new(&all_settings, tally)),
            orders: OrderCounts::new(activity, &summary),
            periods: periods.iter().map(of_period).collect(),
            speed: Speed::new(summary, tally.map(|tally| &tally.refusals)),
        }
    }
}

impl OrderCounts {
    fn new(activity: &Activity, summary: &OrderSummary) -> Self {
        let closed = |reason: &str| summary.closed.get(reason).copied().unwrap_or(0);
        let decided = summary.paid + summary.closed.values().sum::<u64>();
        Self {
            pending_payment: summary.whole.orders.saturating_sub(decided),
            paid: summary.paid,
            expired: closed(&CloseReason::Timeout.to_string()),
            cancelled: closed(&CloseReason::User.to_string()),
            refunded: closed(REFUND_REASON),
            sold_out: (activity.deduct == Deduct::OnPayment).then(|| closed(SOLD_OUT_REASON)),
        }
    }
}

impl PeriodResults {
    fn new(
        period: &SalePeriod,
        opens_at: Timestamp,
        record: Option<&Record>,
        summary: &OrderSummary,
    ) -> Self {
        let settings = &period.settings;
        let tally = record.map_or_else(Tally::default, |it| it.of_period(period.number()));
        let pace = summary.periods.get(&period.number()).copied();
        let pace = pace.unwrap_or_default();
        Self {
            began_at: settings.period.began_at.unwrap_or(opens_at),
            ended_at: period.ended_at,
            strategy: settings.strategy,
            guard: settings.guard,
            lock: settings.lock,
            booking: settings.booking,
            gate: settings.gate,
            buckets: settings.buckets,
            batch_max: settings.batch_max,
            orders: pace.orders,
            peak_orders_per_s: pace.peak_orders_per_s,
            purchases: outcome_counts(settings, &tally),
            latency_ms: PurchaseLatency::new(&tally),
            contention: Contention::new(&[settings], &tally),
        }
    }
}

impl PurchaseLatency {
    fn new(tally: &Tally) -> Self {
        Self {
            winners: Percentiles::in_ms(&tally.winner_latency_us),
            losers: Percentiles::in_ms(&tally.loser_latency_us),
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
    fn new(mut summary: OrderSummary, recorded_refusals: Option<&Timeline>) -> Self {
        let mut refusals = recorded_refusals.cloned().unwrap_or_default();
        let starts = summary.timeline.align(&mut refusals);
        let steps = starts.into_iter().map(|start_ms| TimelineStep {
            at: Timestamp::from_millisecond(start_ms).unwrap_or_default(),
            orders: summary.timeline.count(start_ms),
            refusals: recorded_refusals.map(|_| refusals.count(start_ms)),
        });
        Self {
            orders: summary.whole.orders,
            peak_orders_per_s: summary.whole.peak_orders_per_s,
            time_to_sell_out_s: summary.sell_out.map(|it| it.after_ms as f64 / 1_000.0),
            stock_at_sell_out: summary.sell_out.map(|it| it.stock),
            step_s: summary.timeline.step_s(),
            timeline: steps.collect(),
        }
    }
}

impl Contention {
    /// Takes the settings of all periods that `tally` covers.
    fn new(periods: &[&Activity], tally: &Tally) -> Self {
        let family = |period: &Activity| period.strategy.spec().family;
        // The control runs the critical section of the locks, without one.
        let is_control = periods.iter().all(|it| family(it) == Family::Control);
        let of_lock = |samples| Percentiles::in_ms(samples).filter(|_| !is_control);
        let has_guard = periods
            .iter()
            .any(|it| family(it) == Family::Lock && it.guard != Some(Guard::None));
        Self {
            lock_wait_ms: of_lock(&tally.lock_wait_us),
            lock_hold_ms: of_lock(&tally.lock_hold_us),
            batch_size: Percentiles::new(&tally.batch_size, 1.0),
            conflicts: tally.conflicts.saturating_sub(tally.rejected_writes),
            rejected_writes: has_guard.then_some(tally.rejected_writes),
        }
    }
}
