//! Per-process limits on purchases: a token bucket for each user, and a concurrency limit for the
//! activity.

use std::collections::HashMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use super::lock;
use crate::domain::activity::UserId;
use crate::domain::error::Refusal;
use crate::service::store::Stock;

const USER_BURST: f64 = 10.0;
const USER_PER_S: f64 = 1.0;
/// Full buckets are not evicted until this many users are tracked.
const EVICTION_THRESHOLD: usize = 10_000;
/// Purchases that may be in flight for each unit of the activity's total stock.
const IN_FLIGHT_PER_UNIT: u64 = 2;

#[derive(Debug, Default)]
pub struct Limits {
    users: Mutex<UserBuckets>,
    in_flight: AtomicU64,
    in_flight_max: AtomicU64,
}

/// Counts one purchase as in flight until it is dropped. A finished purchase holds nothing, so the
/// limit cannot keep buyers from units that have been returned.
#[derive(Debug)]
pub struct InFlight<'a>(&'a AtomicU64);

#[derive(Debug, Default)]
struct UserBuckets {
    buckets: HashMap<UserId, Bucket>,
    len_after_eviction: usize,
}

#[derive(Debug)]
struct Bucket {
    tokens: f64,
    updated_at: Instant,
}

impl Limits {
    /// Takes one token from the user's bucket.
    pub fn check_user(&self, user: &UserId) -> Result<(), Refusal> {
        lock(&self.users).take(user, Instant::now())
    }

    /// Admits a purchase that is about to compete for stock.
    pub fn enter(&self) -> Result<InFlight<'_>, Refusal> {
        let quota = self.in_flight_max.load(Ordering::Relaxed);
        let others = self.in_flight.fetch_add(1, Ordering::Relaxed);
        let in_flight = InFlight(&self.in_flight);
        if others >= quota {
            return Err(Refusal::Limited {
                limit: "activity",
                quota,
                wait_s: 1,
            });
        }
        Ok(in_flight)
    }

    /// Sizes the concurrency limit for the current total stock. The first pre-check does so before
    /// any purchase enters.
    pub fn resize(&self, stock: &Stock) {
        let units: u64 = stock
            .skus
            .values()
            .map(|units| units.total.unsigned_abs())
            .sum();
        self.in_flight_max
            .store(IN_FLIGHT_PER_UNIT * units, Ordering::Relaxed);
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl UserBuckets {
    fn take(&mut self, user: &UserId, now: Instant) -> Result<(), Refusal> {
        if self.buckets.len() >= EVICTION_THRESHOLD.max(2 * self.len_after_eviction) {
            self.buckets
                .retain(|_, bucket| bucket.tokens_at(now) < USER_BURST);
            self.len_after_eviction = self.buckets.len();
        }

        let bucket = self.buckets.entry(user.clone()).or_insert(Bucket {
            tokens: USER_BURST,
            updated_at: now,
        });
        let tokens = bucket.tokens_at(now);
        if tokens < 1.0 {
            let wait_s = ((1.0 - tokens) / USER_PER_S).ceil() as u64;
            return Err(Refusal::Limited {
                limit: "user",
                quota: USER_BURST as u64,
                wait_s,
            });
        }
        *bucket = Bucket {
            tokens: tokens - 1.0,
            updated_at: now,
        };
        Ok(())
    }
}

impl Bucket {
    fn tokens_at(&self, now: Instant) -> f64 {
        let elapsed_s = now.saturating_duration_since(self.updated_at).as_secs_f64();
        (self.tokens + elapsed_s * USER_PER_S).min(USER_BURST)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn idle_users_are_evicted() {
        let mut users = UserBuckets::default();
        let start = Instant::now();
        for n in 0..EVICTION_THRESHOLD {
            users
                .take(&format!("u{n}").try_into().unwrap(), start)
                .unwrap();
        }
        users
            .take(
                &"late".to_string().try_into().unwrap(),
                start + Duration::from_secs(1),
            )
            .unwrap();
        assert_eq!(users.buckets.len(), 1);
    }
}
