//! An activity is one flash sale: what is sold, when, and with which strategy.

mod change;
mod listing;
mod rate_limit;
mod validate;

use std::ops::Range;
use std::time::Duration;

pub(crate) use change::{GateChange, LockChange, SettingsChange};
use jiff::Timestamp;
pub(crate) use listing::{ActivityFilter, Group, Position};
pub(crate) use rate_limit::{Rate, RateLimits};
use serde::{Deserialize, Serialize};
use uuid::Uuid;
pub(crate) use validate::check_name;

pub(crate) use super::id::Sku;
pub use super::id::UserId;
pub(crate) use super::order_state::Deduct;
use crate::domain::error::Refusal;
use crate::domain::strategy::{Family, Server, StrategyKind};

/// The batch size of an activity that does not set one. `make bench ARGS=baseline` compares sizes.
pub const DEFAULT_BATCH_MAX: i64 = 500;

/// The settings of a flash sale.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Activity {
    #[serde(default = "Uuid::now_v7")]
    pub id: Uuid,
    /// A label for people, which need not be unique. It must not be blank or have control characters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(
        min_length = 1,
        max_length = 100,
        pattern = r"^[^\x00-\x1F\x7F-\x9F]+$"
    )]
    pub name: Option<String>,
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
    #[serde(with = "crate::domain::time")]
    pub opens_at: Timestamp,
    /// Must be after `opens_at`. Defaults to a day after it.
    #[schema(required = false)]
    #[serde(with = "crate::domain::time")]
    pub closes_at: Timestamp,
    /// Seconds until an unpaid order is closed.
    #[serde(default = "number::<900>")]
    #[schema(default = 900, minimum = 1, maximum = 2_592_000)]
    pub pay_window_s: i64,
    /// The maximum total quantity of one order.
    #[serde(default = "number::<10>")]
    #[schema(default = 10, minimum = 1, maximum = 100_000_000)]
    pub units_per_user_max: i64,
    /// The maximum number of purchases in one critical section. A backlog is booked in batches of up to 500 regardless.
    #[serde(default = "number::<DEFAULT_BATCH_MAX>")]
    #[schema(default = 500, minimum = 1, maximum = 500)]
    pub batch_max: i64,
    #[serde(default)]
    pub booking: Booking,
    /// Enables the default per-user rate limit and the activity's concurrency limit.
    #[serde(default = "yes")]
    #[schema(default = true)]
    pub limits: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate_limits: Option<RateLimits>,
    /// Allowed only for `db-version` and strategies with a distributed lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gate: Option<GateKind>,
    /// The number of stock rows per SKU. Allowed only for `db-buckets`, where it defaults to 16.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 2, maximum = 64)]
    pub buckets: Option<i64>,
    /// `on-payment` is allowed only for `db-conditional-update`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub deduct: Deduct,
    /// A rehearsal sells like any other activity, but its events are never delivered, only operators
    /// see it in lists, and its orders are deleted a day after it ends.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rehearsal: bool,
    /// Follows the id in the names of the activity's keys and locks. Each period has its own.
    #[serde(skip)]
    pub key_suffix: String,
    #[serde(skip)]
    pub period: Period,
}

/// The part of an activity's life in which it has one set of settings. Only a change of the name, the times or
/// the stock begins no new one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Period {
    /// The number of earlier periods.
    pub number: i64,
    /// `None` if it began before the opening, so that no earlier period has orders.
    pub began_at: Option<Timestamp>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SkuStock {
    pub sku: Sku,
    /// The total number of units, including those already sold. Removals can lower it to 0.
    #[schema(minimum = 1, maximum = 100_000_000)]
    pub stock: i64,
    /// The maximum quantity of this SKU in one order. It must not exceed the activity's `units_per_user_max`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 100_000_000)]
    pub units_per_user_max: Option<i64>,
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
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum Phase {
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
    pub fn at(now: Timestamp, state: ActivityState, window: Range<Timestamp>) -> Self {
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
    strum::EnumString,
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
    #[serde(default, skip_serializing_if = "is_default")]
    pub scope: LockScope,
}

/// What one distributed lock protects.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum LockScope {
    /// All SKUs of the activity share one lock.
    #[default]
    Activity,
    /// Each SKU has its own lock. A cart acquires its locks in order of SKU.
    Sku,
}

/// A reservation of stock in Redis that precedes the strategy's own concurrency control.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display, utoipa::ToSchema,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum GateKind {
    /// The Lua script of the strategy `redis-lua`.
    RedisLua,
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

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn yes() -> bool {
    true
}

impl LockTerms {
    pub fn ttl(&self) -> Duration {
        Duration::from_millis(self.ttl_ms.unsigned_abs())
    }

    pub fn wait(&self) -> Duration {
        Duration::from_millis(self.wait_ms.unsigned_abs())
    }
}

impl Default for LockTerms {
    fn default() -> Self {
        Self {
            ttl_ms: number::<10_000>(),
            wait_ms: number::<5_000>(),
            watchdog: yes(),
            scope: LockScope::default(),
        }
    }
}

impl Activity {
    /// Returns `batch_max` as a length.
    pub(crate) fn batch_size(&self) -> usize {
        usize::try_from(self.batch_max).unwrap_or(1).max(1)
    }

    /// Returns the number of rows over which each SKU's stock is spread.
    pub(crate) fn bucket_count(&self) -> i64 {
        self.buckets.unwrap_or(1).max(1)
    }

    /// Returns the strategy whose method reserves this activity's stock in Redis, if any does.
    pub(crate) fn gate_strategy(&self) -> Option<StrategyKind> {
        match self.gate {
            Some(GateKind::RedisLua) => Some(StrategyKind::RedisLua),
            None => self.strategy.has_gate().then_some(self.strategy),
        }
    }

    /// Returns the activity's name in the keys and locks that it has on other servers.
    pub fn key_name(&self) -> String {
        format!("{}{}", self.id, self.key_suffix)
    }

    /// Gives a new activity keys of its own, even if another deployment on the same servers has an
    /// activity with its id. A generated id needs no such protection.
    pub(crate) fn isolate_keys(&mut self) {
        if self.servers().next().is_some() {
            self.key_suffix = new_key_suffix();
        }
    }

    /// Returns the servers that the activity uses besides the database. One may occur twice.
    pub(crate) fn servers(&self) -> impl Iterator<Item = Server> {
        let has_redis_keys = self.gate.is_some() || self.effective_rate_limits().shared;
        let of_strategy = self.strategy.spec().server;
        of_strategy
            .into_iter()
            .chain(has_redis_keys.then_some(Server::Redis))
    }

    /// Begins the period after `previous`. With keys and locks of its own, it inherits neither a stale count nor
    /// a lock that a paused process holds.
    pub(crate) fn begin_period(&mut self, previous: &Self, now: Timestamp) {
        self.key_suffix = new_key_suffix();
        self.period = Period {
            number: previous.period.number + 1,
            began_at: (now >= previous.opens_at).then_some(now),
        };
    }

    pub(crate) fn sku(&self, sku: &Sku) -> Option<&SkuStock> {
        self.skus.iter().find(|line| line.sku == *sku)
    }

    pub(crate) fn lock_scope(&self) -> LockScope {
        self.lock.unwrap_or_default().scope
    }

    /// Returns the rate limits in effect, including the default one.
    pub(crate) fn effective_rate_limits(&self) -> RateLimits {
        let mut limits = self.rate_limits.unwrap_or_default();
        if self.limits {
            limits.per_user.get_or_insert(Rate::USER_DEFAULT);
        }
        limits
    }

    pub fn deducts_on_payment(&self) -> bool {
        self.deduct == Deduct::OnPayment
    }

    /// Returns whether the activity is an experimental control, which is allowed to oversell.
    pub fn is_control(&self) -> bool {
        self.strategy.spec().family == Family::Control || self.guard == Some(Guard::None)
    }
}

fn new_key_suffix() -> String {
    format!("-{:016x}", rand::random::<u64>())
}

/// Fails unless `condition` holds for the setting at `pointer`, with a message that names it.
fn require(condition: bool, pointer: &str, rule: &str) -> Result<(), Refusal> {
    if condition {
        return Ok(());
    }
    let name = pointer.trim_start_matches('/').replace('/', ".");
    Err(Refusal::invalid_field(pointer, format!("{name} {rule}")))
}

/// Returns whether `number` is a valid quantity. The Lua scripts accept at most nine digits.
pub(crate) fn is_units(number: i64) -> bool {
    (1..=100_000_000).contains(&number)
}

/// Returns the name of a SKU's lock. The lock of a whole activity is named by the activity's id.
pub fn sku_lock_id(activity: Uuid, sku: &Sku) -> Uuid {
    Uuid::new_v5(&activity, sku.as_ref().as_bytes())
}
