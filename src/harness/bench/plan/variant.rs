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
    /// [`Self::UpdateFirst`] behind a read of the stock.
    ReadUpdateFirst,
    /// [`Self::ForUpdate`] behind a read of the stock.
    ReadForUpdate,
    /// [`Self::Version`] behind a read of the stock.
    ReadVersion,
    /// [`Self::Buckets`] behind a read of the stock.
    ReadBuckets,
    /// [`Self::RedisLock`] behind a read of the stock.
    ReadRedisLock,
    /// [`Self::UpdateFirst`] behind a sold-out flag in each process.
    FlagUpdateFirst,
    /// [`Self::UpdateLast`] behind a sold-out flag in each process.
    FlagUpdateLast,
    /// [`Self::ForUpdate`] behind a sold-out flag in each process.
    FlagForUpdate,
    /// [`Self::Version`] behind a sold-out flag in each process.
    FlagVersion,
    /// [`Self::Buckets`] behind a sold-out flag in each process.
    FlagBuckets,
    /// [`Self::RedisLock`] behind a sold-out flag in each process.
    FlagRedisLock,
    /// [`Self::UpdateFirst`] behind a Lua script.
    LuaUpdateFirst,
    /// [`Self::ForUpdate`] behind a Lua script.
    LuaForUpdate,
    /// [`Self::Version`] behind a Lua script.
    LuaVersion,
    /// [`Self::Buckets`] behind a Lua script.
    LuaBuckets,
    /// [`Self::RedisLock`] behind a Lua script.
    LuaRedisLock,
}

/// The part of an ordinary transaction that turns losers away.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Front {
    None,
    Read,
    Flag,
    Lua,
}

/// The part of an ordinary transaction that books winners.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deduction {
    UpdateFirst,
    UpdateLast,
    ForUpdate,
    Version,
    Buckets,
    RedisLock,
    /// The front has deducted the unit in Redis, so the database only inserts the order.
    InsertOnly,
}

impl Variant {
    /// Returns the strategy that the variant is tested with.
    ///
    /// Under an ordinary transaction, it only lays out the stock, and handles cancellations.
    pub(crate) fn strategy(self) -> StrategyKind {
        match (self, self.parts().map(|(_, deduction)| deduction)) {
            (Self::ActivityLock | Self::SkuLocks, _) => StrategyKind::RedisSetNx,
            (Self::Gate, _) | (_, Some(Deduction::Version)) => StrategyKind::DbVersion,
            (_, Some(Deduction::ForUpdate)) => StrategyKind::DbForUpdate,
            (_, Some(Deduction::Buckets)) => StrategyKind::DbBuckets,
            _ => StrategyKind::DbConditionalUpdate,
        }
    }

    /// Returns the two parts of an ordinary transaction.
    pub(crate) fn parts(self) -> Option<(Front, Deduction)> {
        Some(match self {
            Self::ActivityLock
            | Self::SkuLocks
            | Self::Gate
            | Self::SharedLimits
            | Self::DeductOnOrder
            | Self::DeductOnPayment => return None,
            Self::UpdateFirst => (Front::None, Deduction::UpdateFirst),
            Self::UpdateLast => (Front::None, Deduction::UpdateLast),
            Self::ForUpdate => (Front::None, Deduction::ForUpdate),
            Self::Version => (Front::None, Deduction::Version),
            Self::Buckets => (Front::None, Deduction::Buckets),
            Self::RedisLock => (Front::None, Deduction::RedisLock),
            Self::ReadUpdateFirst => (Front::Read, Deduction::UpdateFirst),
            Self::ReadFirst => (Front::Read, Deduction::UpdateLast),
            Self::ReadForUpdate => (Front::Read, Deduction::ForUpdate),
            Self::ReadVersion => (Front::Read, Deduction::Version),
            Self::ReadBuckets => (Front::Read, Deduction::Buckets),
            Self::ReadRedisLock => (Front::Read, Deduction::RedisLock),
            Self::FlagUpdateFirst => (Front::Flag, Deduction::UpdateFirst),
            Self::FlagUpdateLast => (Front::Flag, Deduction::UpdateLast),
            Self::FlagForUpdate => (Front::Flag, Deduction::ForUpdate),
            Self::FlagVersion => (Front::Flag, Deduction::Version),
            Self::FlagBuckets => (Front::Flag, Deduction::Buckets),
            Self::FlagRedisLock => (Front::Flag, Deduction::RedisLock),
            Self::LuaUpdateFirst => (Front::Lua, Deduction::UpdateFirst),
            Self::LuaGate => (Front::Lua, Deduction::UpdateLast),
            Self::LuaForUpdate => (Front::Lua, Deduction::ForUpdate),
            Self::LuaVersion => (Front::Lua, Deduction::Version),
            Self::LuaBuckets => (Front::Lua, Deduction::Buckets),
            Self::LuaRedisLock => (Front::Lua, Deduction::RedisLock),
            Self::Lua => (Front::Lua, Deduction::InsertOnly),
        })
    }

    pub(crate) fn is_ordinary(self) -> bool {
        self >= Self::UpdateFirst
    }

    /// Returns the designs of ordinary transactions.
    pub(crate) fn ordinary() -> impl Iterator<Item = Self> {
        Self::iter().filter(|variant| variant.is_ordinary())
    }

    /// Returns the ordinary transactions of a default run: each deduction alone, `update-last` behind
    /// a read and behind Lua, and buckets behind each front.
    pub(crate) fn default_ordinary() -> impl Iterator<Item = Self> {
        let pairs = [Self::ReadBuckets, Self::FlagBuckets, Self::LuaBuckets];
        Self::ordinary()
            .filter(|design| *design <= Self::LuaGate)
            .chain(pairs)
    }

    pub(crate) fn needs_redis(self) -> bool {
        matches!(self, Self::Gate | Self::SharedLimits)
            || matches!(
                self.parts(),
                Some((Front::Lua, _) | (_, Deduction::RedisLock))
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
