//! The optional designs that a trial can add to its strategy.

use serde::{Deserialize, Serialize};

use crate::domain::strategy::StrategyKind;

/// A design with the load that shows its effect, or the default design under that same load.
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
}

impl Variant {
    /// Returns the strategy that the variant is tested with.
    pub(crate) fn strategy(self) -> StrategyKind {
        match self {
            Self::ActivityLock | Self::SkuLocks => StrategyKind::RedisSetNx,
            Self::Gate => StrategyKind::DbVersion,
            Self::SharedLimits | Self::DeductOnOrder | Self::DeductOnPayment => {
                StrategyKind::DbConditionalUpdate
            }
        }
    }

    pub(crate) fn needs_redis(self) -> bool {
        matches!(self, Self::Gate | Self::SharedLimits)
    }

    pub(crate) fn has_several_skus(self) -> bool {
        matches!(self, Self::ActivityLock | Self::SkuLocks)
    }

    /// Returns the name of `strategy` with `variant` in reports and scenarios, such as
    /// `db-version+gate`.
    pub(crate) fn qualify(strategy: &str, variant: Option<Self>) -> String {
        variant.map_or_else(
            || strategy.to_string(),
            |variant| format!("{strategy}+{variant}"),
        )
    }
}
