//! The optional designs that a trial can add to its strategy.

use flashlock_service::domain::strategy::StrategyKind;
use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;

use super::{Deduction, Design, Front};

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
    /// The buyers who wait for a product share one read, and the winners one [`Self::UpdateLast`].
    Batch,
    /// [`Self::RedisLock`] with the lock of another library, which [`Trial::guard`](super::Trial::guard) names.
    Library,
}

struct Facts {
    strategy: StrategyKind,
    needs_redis: bool,
    design: Option<Design>,
}

impl Variant {
    fn facts(self) -> Facts {
        let option_of = |strategy| Facts {
            strategy,
            needs_redis: false,
            design: None,
        };
        let option_in_redis = |strategy| Facts {
            needs_redis: true,
            ..option_of(strategy)
        };
        let ordinary = |front, deduction| {
            let design = Design { front, deduction };
            Facts {
                strategy: design.deduction.facts().stored_as,
                needs_redis: design.needs_redis(),
                design: Some(design),
            }
        };
        match self {
            Self::ActivityLock | Self::SkuLocks => option_of(StrategyKind::RedisSetNx),
            Self::Gate => option_in_redis(StrategyKind::DbVersion),
            Self::SharedLimits => option_in_redis(StrategyKind::DbConditionalUpdate),
            Self::DeductOnOrder | Self::DeductOnPayment | Self::Library => {
                option_of(StrategyKind::DbConditionalUpdate)
            }
            Self::UpdateFirst => ordinary(Front::None, Deduction::UpdateFirst),
            Self::UpdateLast => ordinary(Front::None, Deduction::UpdateLast),
            Self::ForUpdate => ordinary(Front::None, Deduction::ForUpdate),
            Self::Version => ordinary(Front::None, Deduction::Version),
            Self::Buckets => ordinary(Front::None, Deduction::Buckets),
            Self::RedisLock => ordinary(Front::None, Deduction::RedisLock),
            Self::ReadUpdateFirst => ordinary(Front::Read, Deduction::UpdateFirst),
            Self::ReadFirst => ordinary(Front::Read, Deduction::UpdateLast),
            Self::ReadForUpdate => ordinary(Front::Read, Deduction::ForUpdate),
            Self::ReadVersion => ordinary(Front::Read, Deduction::Version),
            Self::ReadBuckets => ordinary(Front::Read, Deduction::Buckets),
            Self::ReadRedisLock => ordinary(Front::Read, Deduction::RedisLock),
            Self::FlagUpdateFirst => ordinary(Front::Flag, Deduction::UpdateFirst),
            Self::FlagUpdateLast => ordinary(Front::Flag, Deduction::UpdateLast),
            Self::FlagForUpdate => ordinary(Front::Flag, Deduction::ForUpdate),
            Self::FlagVersion => ordinary(Front::Flag, Deduction::Version),
            Self::FlagBuckets => ordinary(Front::Flag, Deduction::Buckets),
            Self::FlagRedisLock => ordinary(Front::Flag, Deduction::RedisLock),
            Self::LuaUpdateFirst => ordinary(Front::Lua, Deduction::UpdateFirst),
            Self::LuaGate => ordinary(Front::Lua, Deduction::UpdateLast),
            Self::LuaForUpdate => ordinary(Front::Lua, Deduction::ForUpdate),
            Self::LuaVersion => ordinary(Front::Lua, Deduction::Version),
            Self::LuaBuckets => ordinary(Front::Lua, Deduction::Buckets),
            Self::LuaRedisLock => ordinary(Front::Lua, Deduction::RedisLock),
            Self::Batch => ordinary(Front::SharedRead, Deduction::Batch),
            Self::Lua => ordinary(Front::Lua, Deduction::InsertOnly),
        }
    }

    /// Returns the strategy that the variant is tested with.
    pub fn strategy(self) -> StrategyKind {
        self.facts().strategy
    }

    /// Returns the design, if this is an ordinary transaction.
    pub fn design(self) -> Option<Design> {
        self.facts().design
    }

    /// Returns the designs of ordinary transactions.
    pub fn ordinary() -> impl Iterator<Item = Self> {
        Self::iter().filter(|variant| variant.design().is_some())
    }

    /// Returns the optional designs of strategies, and their baselines.
    pub fn of_strategies() -> impl Iterator<Item = Self> {
        Self::iter().filter(|variant| variant.design().is_none() && *variant != Self::Library)
    }

    /// Returns the ordinary transactions of a default run: each deduction alone, `update-last` behind
    /// a read and behind Lua, and buckets behind each front.
    pub fn default_ordinary() -> impl Iterator<Item = Self> {
        Self::iter().filter(|variant| variant.design().is_some_and(Design::is_default))
    }

    /// Returns the safe designs that could win a reader's sale. The others hold the same row for longer.
    pub fn candidates() -> impl Iterator<Item = Self> {
        let could_win = |design: Design| design.deduction.facts().could_win;
        Self::default_ordinary().filter(move |variant| variant.design().is_some_and(could_win))
    }

    /// Returns whether this is a candidate with one conditional update on one row, like the guide's recipes.
    pub fn is_recipe(self) -> bool {
        self.strategy() == StrategyKind::DbConditionalUpdate
            && Self::candidates().any(|it| it == self)
    }

    pub fn needs_redis(self) -> bool {
        self.facts().needs_redis
    }

    pub fn has_several_skus(self) -> bool {
        matches!(self, Self::ActivityLock | Self::SkuLocks)
    }
}
