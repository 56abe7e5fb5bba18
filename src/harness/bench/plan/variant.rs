//! The optional designs that a trial can add to its strategy.

use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;

use crate::domain::strategy::StrategyKind;

/// A design with the load that shows its effect, the default design under that same load, or an
/// ordinary transaction in place of the strategy.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::Display,
    strum::EnumIter,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
#[non_exhaustive]
pub enum Variant {
    /// Several SKUs share one lock. This is the baseline of [`Self::SkuLocks`].
    ActivityLock,
    /// `lock.scope: sku`, with several SKUs.
    SkuLocks,
    /// `gate: redis-lua`.
    Gate,
    /// `rate_limits.shared`, with rates that the load does not reach.
    SharedLimits,
    /// Some buyers never pay. This is the baseline of [`Self::DeductOnPayment`].
    DeductOnOrder,
    /// `deduct: on-payment`, and some buyers never pay.
    DeductOnPayment,
    /// An ordinary transaction, which sends one statement per round trip, like all that follow. This
    /// one has a conditional update before the inserts.
    UpdateFirst,
    /// A conditional update after the inserts.
    UpdateLast,
    /// `SELECT … FOR UPDATE`, the update and the inserts.
    ForUpdate,
    /// A read, an update that checks the version column, and the inserts.
    Version,
    /// [`Self::UpdateFirst`] on one of several rows.
    Buckets,
    /// A read and [`Self::UpdateFirst`], under a Redis lock.
    RedisLock,
    /// A Lua script deducts in Redis, and the database only inserts the order.
    Lua,
    /// A read of the stock that refuses losers without a lock, and then [`Self::UpdateLast`].
    ReadFirst,
    /// A Lua script admits one buyer per unit, and only those run [`Self::UpdateLast`].
    LuaGate,
}

impl Variant {
    /// Returns the strategy that the variant is tested with.
    ///
    /// Under an ordinary transaction, it only lays out the stock, and handles cancellations.
    pub(crate) fn strategy(self) -> StrategyKind {
        match self {
            Self::ActivityLock | Self::SkuLocks => StrategyKind::RedisSetNx,
            Self::Gate | Self::Version => StrategyKind::DbVersion,
            Self::ForUpdate => StrategyKind::DbForUpdate,
            Self::Buckets => StrategyKind::DbBuckets,
            Self::SharedLimits
            | Self::DeductOnOrder
            | Self::DeductOnPayment
            | Self::UpdateFirst
            | Self::UpdateLast
            | Self::RedisLock
            | Self::Lua
            | Self::ReadFirst
            | Self::LuaGate => StrategyKind::DbConditionalUpdate,
        }
    }

    pub(crate) fn is_ordinary(self) -> bool {
        self >= Self::UpdateFirst
    }

    /// Returns the designs of ordinary transactions.
    pub(crate) fn ordinary() -> impl Iterator<Item = Self> {
        Self::iter().filter(|variant| variant.is_ordinary())
    }

    pub(crate) fn needs_redis(self) -> bool {
        matches!(
            self,
            Self::Gate | Self::SharedLimits | Self::RedisLock | Self::Lua | Self::LuaGate
        )
    }

    pub(crate) fn has_several_skus(self) -> bool {
        matches!(self, Self::ActivityLock | Self::SkuLocks)
    }

    /// Returns the name of `strategy` with `variant` in reports and scenarios, such as
    /// `db-version+gate` or `ordinary update-last`.
    pub(crate) fn qualify(strategy: &str, variant: Option<Self>) -> String {
        match variant {
            None => strategy.to_string(),
            Some(design) if design.is_ordinary() => format!("ordinary {design}"),
            Some(variant) => format!("{strategy}+{variant}"),
        }
    }
}
