//! The stored form of an activity's settings: the JSON in `activity.terms`.
//!
//! These types are separate from the API's, so that a change to a request field or its default
//! cannot change what a stored activity means. Unknown fields are errors, because ignoring a
//! setting could oversell.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sqlx::Row;
use sqlx::any::AnyRow;
use uuid::Uuid;

use crate::domain::activity::{
    Activity, Booking, Deduct, GateKind, Guard, LockScope, LockTerms, Period, Rate, RateLimits,
    Sku, SkuStock, is_default,
};
use crate::domain::strategy::StrategyKind;
use crate::store::{Outage, StoreError};

/// The newest stored format that this binary understands. The schema and each activity record the
/// lowest reader version that may use them.
///
/// It is part of the admit script's text, because an older process loads that script without
/// reconciling newer gates.
pub(crate) const READER_VERSION: i64 = 5;
const FIRST_READER_VERSION: i64 = 1;
/// An older reconciler would not count the queue, and so would offer its units again.
pub(super) const QUEUE_READER_VERSION: i64 = 2;
/// Older versions allow only ASCII letters, digits and `-_.:@` in a SKU.
const ANY_SKU_READER_VERSION: i64 = 2;
/// An older process knows none of `lock.scope`, `rate_limits`, `gate`, `buckets` and `deduct`.
const DESIGNS_READER_VERSION: i64 = 3;
/// An older process would use the keys and locks without their suffix.
const KEY_SUFFIX_READER_VERSION: i64 = 4;
/// An older process does not check the period, and knows neither rehearsals nor the limit of a SKU.
pub(super) const PERIODS_READER_VERSION: i64 = 5;

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Settings {
    id: Uuid,
    strategy: StrategyKind,
    #[serde(skip_serializing_if = "Option::is_none")]
    guard: Option<Guard>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lock: Option<LockSettings>,
    skus: Vec<InitialStock>,
    opens_at: Timestamp,
    closes_at: Timestamp,
    pay_window_s: i64,
    units_per_user_max: i64,
    batch_max: i64,
    booking: Booking,
    limits: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    rate_limits: Option<RateSettings>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gate: Option<GateKind>,
    #[serde(skip_serializing_if = "Option::is_none")]
    buckets: Option<i64>,
    #[serde(default, skip_serializing_if = "is_default")]
    deduct: Deduct,
    #[serde(default, skip_serializing_if = "is_default")]
    rehearsal: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    period_number: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    period_began_at: Option<Timestamp>,
    /// This has a column of its own, because jobs read it without the other settings.
    #[serde(skip)]
    key_suffix: String,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RateSettings {
    per_user: Option<TokenBucket>,
    per_sku: Option<TokenBucket>,
    shared: bool,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct TokenBucket {
    rate_per_s: f64,
    burst: i64,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LockSettings {
    ttl_ms: i64,
    wait_ms: i64,
    watchdog: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    scope: LockScope,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct InitialStock {
    sku: Sku,
    stock: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    units_per_user_max: Option<i64>,
}

impl Settings {
    /// Returns the lowest reader version that understands these settings.
    ///
    /// A new setting raises [`READER_VERSION`], and raises this value only for activities that use
    /// it. At its default, the setting must be left out of the JSON, so that older processes can
    /// still serve the activity.
    pub(super) fn min_reader_version(&self) -> i64 {
        // There is no `..`, so that a new setting has to be considered here.
        let Self {
            id: _,
            strategy,
            guard: _,
            lock,
            skus,
            opens_at: _,
            closes_at: _,
            pay_window_s: _,
            units_per_user_max: _,
            batch_max: _,
            booking,
            limits: _,
            rate_limits,
            gate,
            buckets,
            deduct,
            rehearsal,
            period_number,
            period_began_at: _,
            key_suffix,
        } = self;
        let has_sku_limits = skus.iter().any(|line| line.units_per_user_max.is_some());
        let has_sku_locks = lock.as_ref().is_some_and(|lock| !is_default(&lock.scope));

        [
            (*booking == Booking::Async, QUEUE_READER_VERSION),
            (
                !skus.iter().all(InitialStock::has_plain_sku),
                ANY_SKU_READER_VERSION,
            ),
            (has_sku_locks, DESIGNS_READER_VERSION),
            (rate_limits.is_some(), DESIGNS_READER_VERSION),
            (gate.is_some(), DESIGNS_READER_VERSION),
            (buckets.is_some(), DESIGNS_READER_VERSION),
            (!is_default(deduct), DESIGNS_READER_VERSION),
            (!key_suffix.is_empty(), KEY_SUFFIX_READER_VERSION),
            (has_sku_limits, PERIODS_READER_VERSION),
            (*rehearsal, PERIODS_READER_VERSION),
            (*period_number > 0, PERIODS_READER_VERSION),
        ]
        .into_iter()
        .filter_map(|(is_used, version)| is_used.then_some(version))
        .fold(reader_version_of(*strategy), i64::max)
    }
}

impl InitialStock {
    fn has_plain_sku(&self) -> bool {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:@".contains(c);
        self.sku.as_ref().chars().all(is_plain)
    }
}

/// Returns the lowest reader version that knows `strategy`. A new strategy raises
/// [`READER_VERSION`], so that older processes leave its activities to others.
fn reader_version_of(strategy: StrategyKind) -> i64 {
    match strategy {
        StrategyKind::DbConditionalUpdate
        | StrategyKind::DbForUpdate
        | StrategyKind::DbVersion
        | StrategyKind::DbAdvisory
        | StrategyKind::RedisLua
        | StrategyKind::RedisWatch
        | StrategyKind::RedisSetNx
        | StrategyKind::Redlock
        | StrategyKind::Rslock
        | StrategyKind::Zookeeper
        | StrategyKind::Etcd
        | StrategyKind::DbUniqueInsert
        | StrategyKind::NoLock => FIRST_READER_VERSION,
        StrategyKind::DbBuckets => DESIGNS_READER_VERSION,
    }
}

/// Refuses an activity that needs a newer binary. The error is retryable, because a retry may reach
/// an upgraded process.
pub(super) fn check_reader_version(row: &AnyRow) -> Result<(), StoreError> {
    if row.try_get::<i64, _>("min_reader_version")? > READER_VERSION {
        return Err(StoreError::Unavailable(Outage::NewerVersion));
    }
    Ok(())
}

impl From<Activity> for Settings {
    fn from(activity: Activity) -> Self {
        // There is no `..`, so that a new setting cannot be left unstored.
        let Activity {
            id,
            // The name has a column of its own, which older processes ignore.
            name: _,
            strategy,
            guard,
            lock,
            skus,
            opens_at,
            closes_at,
            pay_window_s,
            units_per_user_max,
            batch_max,
            booking,
            limits,
            rate_limits,
            gate,
            buckets,
            deduct,
            rehearsal,
            key_suffix,
            period,
        } = activity;
        Self {
            id,
            strategy,
            guard,
            lock: lock.map(
                |LockTerms {
                     ttl_ms,
                     wait_ms,
                     watchdog,
                     scope,
                 }| LockSettings {
                    ttl_ms,
                    wait_ms,
                    watchdog,
                    scope,
                },
            ),
            skus: skus
                .into_iter()
                .map(
                    |SkuStock {
                         sku,
                         stock,
                         units_per_user_max,
                     }| InitialStock {
                        sku,
                        stock,
                        units_per_user_max,
                    },
                )
                .collect(),
            opens_at,
            closes_at,
            pay_window_s,
            units_per_user_max,
            batch_max,
            booking,
            limits,
            rate_limits: rate_limits.map(|limits| RateSettings {
                per_user: limits.per_user.map(Into::into),
                per_sku: limits.per_sku.map(Into::into),
                shared: limits.shared,
            }),
            gate,
            buckets,
            deduct,
            rehearsal,
            period_number: period.number,
            period_began_at: period.began_at,
            key_suffix,
        }
    }
}

impl From<Settings> for Activity {
    fn from(stored: Settings) -> Self {
        Self {
            id: stored.id,
            name: None,
            strategy: stored.strategy,
            guard: stored.guard,
            lock: stored.lock.map(
                |LockSettings {
                     ttl_ms,
                     wait_ms,
                     watchdog,
                     scope,
                 }| LockTerms {
                    ttl_ms,
                    wait_ms,
                    watchdog,
                    scope,
                },
            ),
            skus: stored
                .skus
                .into_iter()
                .map(
                    |InitialStock {
                         sku,
                         stock,
                         units_per_user_max,
                     }| SkuStock {
                        sku,
                        stock,
                        units_per_user_max,
                    },
                )
                .collect(),
            opens_at: stored.opens_at,
            closes_at: stored.closes_at,
            pay_window_s: stored.pay_window_s,
            units_per_user_max: stored.units_per_user_max,
            batch_max: stored.batch_max,
            booking: stored.booking,
            limits: stored.limits,
            rate_limits: stored.rate_limits.map(|limits| RateLimits {
                per_user: limits.per_user.map(Into::into),
                per_sku: limits.per_sku.map(Into::into),
                shared: limits.shared,
            }),
            gate: stored.gate,
            buckets: stored.buckets,
            deduct: stored.deduct,
            rehearsal: stored.rehearsal,
            key_suffix: stored.key_suffix,
            period: Period {
                number: stored.period_number,
                began_at: stored.period_began_at,
            },
        }
    }
}

impl From<Rate> for TokenBucket {
    fn from(Rate { rate_per_s, burst }: Rate) -> Self {
        Self { rate_per_s, burst }
    }
}

impl From<TokenBucket> for Rate {
    fn from(stored: TokenBucket) -> Self {
        Self::new(stored.rate_per_s, stored.burst)
    }
}
