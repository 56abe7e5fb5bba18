//! The options of the service that a trial can add to its strategy.

use flashlock_service::domain::strategy::StrategyKind;

/// An option with the load that shows its effect, or the default under that same load.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    strum::Display,
    strum::EnumString,
    strum::EnumIter,
)]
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
}

impl Variant {
    /// Returns the strategy that the variant is tested with.
    pub fn strategy(self) -> StrategyKind {
        match self {
            Self::ActivityLock | Self::SkuLocks => StrategyKind::RedisSetNx,
            Self::Gate => StrategyKind::DbVersion,
            Self::SharedLimits | Self::DeductOnOrder | Self::DeductOnPayment => {
                StrategyKind::DbConditionalUpdate
            }
        }
    }

    pub fn needs_redis(self) -> bool {
        matches!(self, Self::Gate | Self::SharedLimits)
    }

    pub fn has_several_skus(self) -> bool {
        matches!(self, Self::ActivityLock | Self::SkuLocks)
    }
}
