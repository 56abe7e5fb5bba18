//! The configurable rate limits of an activity.

use serde::{Deserialize, Serialize};

use super::require;
use crate::domain::error::Refusal;

/// Token buckets that limit purchase requests. They apply even with `limits: false`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RateLimits {
    /// One bucket for each user, in place of the default of 1 per second with a burst of 10.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub per_user: Option<Rate>,
    /// One bucket for each SKU. A purchase takes one token for each SKU in its cart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub per_sku: Option<Rate>,
    /// Keeps the buckets in Redis, so that the rates hold for all processes together. While Redis
    /// is unavailable, each process uses buckets of its own.
    #[serde(default)]
    pub shared: bool,
}

/// The parameters of a token bucket.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Rate {
    /// The sustained number of requests per second.
    #[schema(minimum = 0.001, maximum = 1_000_000)]
    pub rate_per_s: f64,
    /// The number of requests that a full bucket admits immediately.
    #[schema(minimum = 1, maximum = 1_000_000)]
    pub burst: i64,
}

impl Rate {
    pub(super) const USER_DEFAULT: Self = Self::new(1.0, 10);

    pub const fn new(rate_per_s: f64, burst: i64) -> Self {
        Self { rate_per_s, burst }
    }
}

impl RateLimits {
    pub(super) fn check(&self) -> Result<(), Refusal> {
        for (field, rate) in [("per_user", self.per_user), ("per_sku", self.per_sku)] {
            let Some(rate) = rate else { continue };
            require(
                (0.001..=1_000_000.0).contains(&rate.rate_per_s),
                &format!("/rate_limits/{field}/rate_per_s"),
                "must be 0.001 to 1,000,000",
            )?;
            require(
                (1..=1_000_000).contains(&rate.burst),
                &format!("/rate_limits/{field}/burst"),
                "must be 1 to 1,000,000",
            )?;
        }
        require(
            !self.shared || self.per_user.is_some() || self.per_sku.is_some(),
            "/rate_limits/shared",
            "needs per_user, per_sku or limits: true",
        )
    }
}
