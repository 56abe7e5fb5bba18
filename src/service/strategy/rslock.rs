//! `rslock`: RedLock from the unmodified crate of that name, for comparison with `redlock`. It has
//! no queue, renewal or fencing token. It cannot distinguish a held lock from unavailable servers,
//! and does not retry a failed release.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use redis::ConnectionInfo;
use rslock::{Lock as Taken, LockManager};

use super::locked::{Held, Lock};
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;

/// The longest random delay between two attempts.
const RETRY: Duration = Duration::from_millis(5);

/// A RedLock client from the `rslock` crate.
#[derive(Debug, Clone)]
pub struct Rslock(LockManager);

struct Lease {
    taken: Taken,
    until: Instant,
}

impl Rslock {
    pub fn new(nodes: Vec<ConnectionInfo>) -> Self {
        let mut locks = LockManager::new(nodes);
        // The crate's retries have no deadline, so `acquire` does the retrying.
        locks.set_retry(1, RETRY);
        Self(locks)
    }
}

#[async_trait]
impl Lock for Rslock {
    async fn acquire(&self, activity: &Activity) -> Result<Box<dyn Held>, Refusal> {
        let settings = activity.lock.unwrap_or_default();
        let name = format!("flashlock:rslock:{}", activity.id);
        let started = Instant::now();

        loop {
            let requested_at = Instant::now();
            if let Ok(taken) = self.0.lock(name.as_str(), settings.ttl()).await {
                let until = requested_at + Duration::from_millis(taken.validity_time as u64);
                return Ok(Box::new(Lease { taken, until }));
            }
            if started.elapsed() >= settings.wait() {
                return Err(Refusal::Busy);
            }
            tokio::time::sleep(RETRY.mul_f64(rand::random())).await;
        }
    }
}

#[async_trait]
impl Held for Lease {
    fn is_held(&self) -> bool {
        Instant::now() < self.until
    }

    fn valid_until(&self) -> Option<Instant> {
        Some(self.until)
    }

    async fn release(self: Box<Self>) {
        self.taken.release().await;
    }
}
