//! Token buckets in the memory of one process.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use super::Decision;
use crate::domain::activity::Rate;

/// Full buckets are not evicted until this many are tracked.
const EVICTION_THRESHOLD: usize = 10_000;

#[derive(Debug)]
pub(super) struct LocalBuckets {
    rate: Rate,
    /// A missing bucket is full.
    buckets: HashMap<Box<str>, Bucket>,
    len_after_eviction: usize,
}

#[derive(Debug)]
struct Bucket {
    tokens: f64,
    updated_at: Instant,
}

impl LocalBuckets {
    pub(crate) fn new(rate: Rate) -> Self {
        Self {
            rate,
            buckets: HashMap::new(),
            len_after_eviction: 0,
        }
    }

    /// Takes one token from each of the named buckets, or from none.
    pub(crate) fn take(&mut self, names: &[&str], now: Instant) -> Decision {
        if self.buckets.len() >= EVICTION_THRESHOLD.max(2 * self.len_after_eviction) {
            let rate = self.rate;
            self.buckets
                .retain(|_, bucket| bucket.tokens_at(now, rate) < rate.burst as f64);
            self.len_after_eviction = self.buckets.len();
        }

        let fewest = names
            .iter()
            .map(|name| self.tokens(name, now))
            .fold(f64::INFINITY, f64::min);
        if fewest < 1.0 {
            let wait_s = (1.0 - fewest) / self.rate.rate_per_s;
            return Decision::RetryAfter(
                Duration::try_from_secs_f64(wait_s).unwrap_or(Duration::MAX),
            );
        }
        for &name in names {
            let tokens = self.tokens(name, now) - 1.0;
            self.buckets.insert(
                name.into(),
                Bucket {
                    tokens,
                    updated_at: now,
                },
            );
        }
        Decision::Admitted
    }

    fn tokens(&self, name: &str, now: Instant) -> f64 {
        self.buckets
            .get(name)
            .map_or(self.rate.burst as f64, |bucket| {
                bucket.tokens_at(now, self.rate)
            })
    }
}

impl Bucket {
    fn tokens_at(&self, now: Instant, rate: Rate) -> f64 {
        let elapsed_s = now.saturating_duration_since(self.updated_at).as_secs_f64();
        (self.tokens + elapsed_s * rate.rate_per_s).min(rate.burst as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_users_are_evicted() {
        let mut users = LocalBuckets::new(Rate::new(1.0, 10));
        let start = Instant::now();
        for n in 0..EVICTION_THRESHOLD {
            users.take(&[&format!("u{n}")], start);
        }
        users.take(&["late"], start + Duration::from_secs(1));
        assert_eq!(users.buckets.len(), 1);
    }

    #[test]
    fn a_bucket_admits_its_burst_and_then_its_rate() {
        let mut skus = LocalBuckets::new(Rate::new(20.0, 5));
        let start = Instant::now();
        let admitted = (0..=10_010)
            .map(|ms| skus.take(&["tea"], start + Duration::from_millis(ms)))
            .filter(|decision| *decision == Decision::Admitted);
        assert_eq!(admitted.count(), 205);
    }
}
