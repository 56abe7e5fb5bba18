//! `rslock`: RedLock by the crate of that name, used as it is shipped, to stand beside `redlock`. It has no queue, no
//! renewal and no token, tells a lock that is held from servers that are away by nothing, and leaves what it does not
//! reach to the end of its lease.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use redis::ConnectionInfo;
use rslock::{Lock as Taken, LockManager};

use super::locked::{Held, Lock};
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;

/// Longest pause before it asks again.
const RETRY: Duration = Duration::from_millis(5);

#[derive(Debug, Clone)]
pub struct Rslock(LockManager);

struct Lease {
    taken: Taken,
    until: Instant,
}

impl Rslock {
    pub fn new(nodes: Vec<ConnectionInfo>) -> Self {
        let mut locks = LockManager::new(nodes);
        // Its own tries know no deadline.
        locks.set_retry(1, RETRY);
        Self(locks)
    }
}

#[async_trait]
impl Lock for Rslock {
    async fn acquire(&self, activity: &Activity) -> Result<Box<dyn Held>, Refusal> {
        let terms = activity.lock.unwrap_or_default();
        let ms = |ms: i64| Duration::from_millis(ms.unsigned_abs());
        let (name, begun_at) = (format!("flashlock:rslock:{}", activity.id), Instant::now());
        loop {
            let asked_at = Instant::now();
            if let Ok(taken) = self.0.lock(name.as_str(), ms(terms.ttl_ms)).await {
                let until = asked_at + Duration::from_millis(taken.validity_time as u64);
                return Ok(Box::new(Lease { taken, until }));
            }
            if begun_at.elapsed() >= ms(terms.wait_ms) {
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

    async fn release(self: Box<Self>) {
        self.taken.release().await;
    }
}
