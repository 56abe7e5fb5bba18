//! Rate limits on purchases: a token bucket for each user, and one for each SKU.

mod local;
mod shared;

use std::sync::Mutex;
use std::time::Duration;

use local::LocalBuckets;
use shared::SharedBuckets;
use tokio::time::Instant;

use crate::app::lock;
use crate::domain::activity::{Activity, Rate, UserId};
use crate::domain::error::Refusal;
use crate::domain::order::Line;
use crate::gate::Redis;

#[derive(Debug)]
pub(in crate::app) struct RateLimiter {
    users: Option<Limit>,
    skus: Option<Limit>,
}

/// A set of named buckets that have the same rate.
#[derive(Debug)]
struct Limit {
    /// The name in the `RateLimit` headers.
    name: &'static str,
    rate: Rate,
    local: Mutex<LocalBuckets>,
    shared: Option<SharedBuckets>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Decision {
    Admitted,
    RetryAfter(Duration),
}

impl RateLimiter {
    pub(crate) fn new(activity: &Activity, redis: Option<&Redis>) -> Self {
        let settings = activity.effective_rate_limits();
        if settings.shared && redis.is_none() {
            tracing::warn!(activity = %activity.id, "rate limits are local without --redis-url");
        }
        let client = redis
            .filter(|_| settings.shared)
            .cloned()
            .map(shared::Client::new);
        let limit = |name, rate| Limit {
            name,
            rate,
            local: Mutex::new(LocalBuckets::new(rate)),
            shared: client
                .clone()
                .map(|client| SharedBuckets::new(client, &activity.key_name(), name, rate)),
        };
        Self {
            users: settings.per_user.map(|rate| limit("user", rate)),
            skus: settings.per_sku.map(|rate| limit("sku", rate)),
        }
    }

    pub(crate) fn limits_skus(&self) -> bool {
        self.skus.is_some()
    }

    /// Takes one token from the user's bucket.
    pub(crate) async fn check_user(&self, user: &UserId) -> Result<(), Refusal> {
        match &self.users {
            Some(limit) => limit.take(&[user.as_ref()]).await,
            None => Ok(()),
        }
    }

    /// Takes one token for each SKU of a cart, or none if any of the buckets is empty.
    pub(crate) async fn check_skus(&self, lines: &[Line]) -> Result<(), Refusal> {
        let Some(limit) = &self.skus else {
            return Ok(());
        };
        let skus: Vec<&str> = lines.iter().map(|line| line.sku.as_ref()).collect();
        limit.take(&skus).await
    }
}

impl Limit {
    async fn take(&self, buckets: &[&str]) -> Result<(), Refusal> {
        let shared = match &self.shared {
            Some(shared) => shared.take(buckets).await,
            None => None,
        };
        let take_locally = || lock(&self.local).take(buckets, Instant::now().into_std());
        if shared == Some(Decision::Admitted) {
            // The local buckets follow along, so that an outage does not refill them.
            take_locally();
        }

        match shared.unwrap_or_else(take_locally) {
            Decision::Admitted => Ok(()),
            Decision::RetryAfter(wait) => Err(Refusal::Limited {
                limit: self.name,
                quota: self.rate.burst.unsigned_abs(),
                wait_s: (wait.as_secs_f64().ceil() as u64).max(1),
            }),
        }
    }
}
