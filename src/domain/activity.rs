//! An activity is one flash sale: what is sold, when, and with which strategy.

use std::collections::HashSet;
use std::ops::Range;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;
use uuid::Uuid;

pub use super::id::{Sku, UserId};
use crate::domain::error::Refusal;
use crate::domain::strategy::{Family, Feature, StrategyKind};

/// The settings of a flash sale. Only its times and its stock can change after creation.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Activity {
    #[serde(default = "Uuid::now_v7")]
    pub id: Uuid,
    pub strategy: StrategyKind,
    /// Allowed only for strategies with a distributed lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guard: Option<Guard>,
    /// Allowed only for strategies with a distributed lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock: Option<LockTerms>,
    /// Each SKU may appear once.
    #[schema(min_items = 1, max_items = 100)]
    pub skus: Vec<SkuStock>,
    /// Defaults to the current time.
    #[schema(required = false)]
    pub opens_at: Timestamp,
    /// Must be after `opens_at`. Defaults to a day after it.
    #[schema(required = false)]
    pub closes_at: Timestamp,
    /// Seconds until an unpaid order is closed.
    #[serde(default = "number::<900>")]
    #[schema(default = 900, minimum = 1, maximum = 2_592_000)]
    pub pay_window_s: i64,
    /// The maximum total quantity of one order.
    #[serde(default = "number::<10>")]
    #[schema(default = 10, minimum = 1, maximum = 100_000_000)]
    pub units_per_user_max: i64,
    /// The maximum number of purchases in one critical section. Queued orders are booked in
    /// larger batches.
    #[serde(default = "number::<64>")]
    #[schema(default = 64, minimum = 1, maximum = 256)]
    pub batch_max: i64,
    #[serde(default)]
    pub booking: Booking,
    /// Enables the per-user rate limit and the activity's concurrency limit.
    #[serde(default = "yes")]
    #[schema(default = true)]
    pub limits: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SkuStock {
    pub sku: Sku,
    /// The total number of units, including those already sold. Removals can lower it to 0.
    #[schema(minimum = 1, maximum = 100_000_000)]
    pub stock: i64,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display, utoipa::ToSchema,
)]
#[serde(rename_all = "UPPERCASE")]
#[strum(serialize_all = "UPPERCASE")]
pub enum ActivityState {
    /// The activity sells from `opens_at` to `closes_at`.
    Open,
    /// Purchases are suspended. Payments, cancellations and expiry continue.
    Paused,
    /// An operator has closed the activity permanently.
    Closed,
}

/// The effective phase of an activity, which follows from its state and the time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Phase {
    /// `opens_at` has not been reached.
    Scheduled,
    Open,
    Paused,
    /// `closes_at` has passed.
    Ended,
    /// An operator has closed the activity.
    Closed,
}

impl Phase {
    pub(crate) fn at(now: Timestamp, state: ActivityState, window: Range<Timestamp>) -> Self {
        match state {
            ActivityState::Closed => Self::Closed,
            _ if now >= window.end => Self::Ended,
            _ if now < window.start => Self::Scheduled,
            ActivityState::Paused => Self::Paused,
            ActivityState::Open => Self::Open,
        }
    }
}

/// The protection against a lock holder that writes after its lease has expired.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    Serialize,
    Deserialize,
    strum::Display,
    utoipa::ToSchema,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Guard {
    /// No protection. A paused holder can oversell.
    None,
    /// The holder checks its lease before committing. A pause after that check can oversell.
    Lease,
    /// The database rejects a write with a stale fencing token.
    #[default]
    Fence,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LockTerms {
    /// The lease: how long the lock stays held after its holder dies.
    #[serde(default = "number::<10_000>")]
    #[schema(default = 10_000, minimum = 100, maximum = 600_000)]
    pub ttl_ms: i64,
    /// The longest time that a purchase waits for the lock.
    #[serde(default = "number::<5_000>")]
    #[schema(default = 5_000, minimum = 0, maximum = 30_000)]
    pub wait_ms: i64,
    /// Whether the lease is renewed while its holder works.
    #[serde(default = "yes")]
    #[schema(default = true)]
    pub watchdog: bool,
}

/// Whether the response to a purchase waits for the database.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    clap::ValueEnum,
    Serialize,
    Deserialize,
    utoipa::ToSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Booking {
    /// Respond with 201 after the order is written to the database.
    #[default]
    Sync,
    /// Respond with 202 as soon as Redis has reserved the units and queued the order.
    Async,
}

fn number<const N: i64>() -> i64 {
    N
}

fn yes() -> bool {
    true
}

impl LockTerms {
    pub(crate) fn ttl(&self) -> Duration {
        Duration::from_millis(self.ttl_ms.unsigned_abs())
    }

    pub(crate) fn wait(&self) -> Duration {
        Duration::from_millis(self.wait_ms.unsigned_abs())
    }
}

impl Default for LockTerms {
    fn default() -> Self {
        Self {
            ttl_ms: number::<10_000>(),
            wait_ms: number::<5_000>(),
            watchdog: yes(),
        }
    }
}

impl Activity {
    /// Validates a new activity's settings, and fills in the defaults of its strategy.
    pub fn complete(mut self) -> Result<Self, Refusal> {
        // Times are stored in whole milliseconds.
        for time in [&mut self.opens_at, &mut self.closes_at] {
            *time = Timestamp::from_duration(SignedDuration::from_millis(time.as_millisecond()))
                .map_err(Refusal::invalid)?;
        }
        if self.strategy.has_lock() {
            self.guard.get_or_insert_default();
            self.lock.get_or_insert_default();
        }
        self.check_stock()?;
        self.check_settings()?;
        Ok(self)
    }

    fn check_stock(&self) -> Result<(), Refusal> {
        let distinct: HashSet<&Sku> = self.skus.iter().map(|line| &line.sku).collect();
        require(
            (1..=100).contains(&self.skus.len()),
            "skus must have 1 to 100 entries",
        )?;
        require(
            distinct.len() == self.skus.len(),
            "skus must not repeat a SKU",
        )?;
        require(
            self.skus.iter().all(|line| is_units(line.stock)),
            "skus[].stock must be 1 to 100,000,000",
        )
    }

    fn check_settings(&self) -> Result<(), Refusal> {
        require(
            self.opens_at < self.closes_at,
            "closes_at must be after opens_at",
        )?;
        require(
            (1..=2_592_000).contains(&self.pay_window_s),
            "pay_window_s must be 1 to 2,592,000 (30 days)",
        )?;
        require(
            is_units(self.units_per_user_max),
            "units_per_user_max must be 1 to 100,000,000",
        )?;
        require(
            (1..=256).contains(&self.batch_max),
            "batch_max must be 1 to 256",
        )?;

        if self.booking == Booking::Async {
            self.require_feature(Feature::AsyncBooking, "booking async")?;
        }
        if self.guard.is_some() || self.lock.is_some() {
            self.require_feature(Feature::LockSettings, "guard or lock")?;
        }

        let lock = self.lock.unwrap_or_default();
        require(
            (100..=600_000).contains(&lock.ttl_ms),
            "lock.ttl_ms must be 100 to 600,000",
        )?;
        require(
            (0..=30_000).contains(&lock.wait_ms),
            "lock.wait_ms must be 0 to 30,000",
        )
    }

    fn require_feature(&self, feature: Feature, setting: &str) -> Result<(), Refusal> {
        if self.strategy.spec().supports(feature) {
            return Ok(());
        }
        let alternatives: Vec<&str> = StrategyKind::iter()
            .filter(|kind| kind.spec().supports(feature) && kind.spec().family != Family::Control)
            .map(Into::into)
            .collect();
        Err(Refusal::invalid(format!(
            "{} does not support {setting}; these strategies do: {}",
            self.strategy,
            alternatives.join(", ")
        )))
    }

    /// Returns whether the activity is an experimental control, which is allowed to oversell.
    pub fn is_control(&self) -> bool {
        self.strategy.spec().family == Family::Control || self.guard == Some(Guard::None)
    }
}

fn require(condition: bool, message: &str) -> Result<(), Refusal> {
    if condition {
        Ok(())
    } else {
        Err(Refusal::invalid(message))
    }
}

/// Returns whether `number` is a valid quantity. The Lua scripts accept at most nine digits.
pub fn is_units(number: i64) -> bool {
    (1..=100_000_000).contains(&number)
}
