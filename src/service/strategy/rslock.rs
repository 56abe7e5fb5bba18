//! `rslock`: RedLock from the unmodified crate of that name, for comparison with `redlock`. It has
//! no queue, renewal or fencing token. It cannot distinguish a held lock from unavailable servers.

mod managers;

use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use redis::ConnectionInfo;
use rslock::Lock as Taken;

use self::managers::{Managers, RESPONSE_TIMEOUT};
use super::locked::{Held, Lock};
use crate::domain::activity::Activity;
use crate::domain::busy::BusyCause;
use crate::store::StoreError;

/// The longest random delay between two attempts.
const RETRY: Duration = Duration::from_millis(5);

/// A RedLock client from the `rslock` crate.
#[derive(Debug, Clone)]
pub(crate) struct Rslock(Arc<Managers>);

struct Lease {
    taken: Taken,
    until: Instant,
    managers: Arc<Managers>,
}

impl Rslock {
    pub(crate) fn new(nodes: Vec<ConnectionInfo>) -> Self {
        Self(Arc::new(Managers::new(nodes)))
    }
}

#[async_trait]
impl Lock for Rslock {
    async fn acquire(&self, activity: &Activity) -> Result<Box<dyn Held>, StoreError> {
        let settings = activity.lock.unwrap_or_default();
        let name = format!("flashlock:rslock:{}", activity.key_name());
        let started = Instant::now();

        loop {
            let manager = self.0.current();
            let requested_at = Instant::now();
            let attempt = manager.lock(name.as_str(), settings.ttl()).await;
            if requested_at.elapsed() >= RESPONSE_TIMEOUT {
                self.0.start_check();
            }

            if let Ok(taken) = attempt {
                let until = requested_at + Duration::from_millis(taken.validity_time as u64);
                return Ok(Box::new(Lease {
                    taken,
                    until,
                    managers: Arc::clone(&self.0),
                }));
            }
            if started.elapsed() >= settings.wait() {
                return Err(StoreError::TimedOut(BusyCause::LockWait));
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
        let requested_at = Instant::now();
        self.taken.lock_manager.unlock(&self.taken).await;
        if requested_at.elapsed() >= RESPONSE_TIMEOUT {
            self.managers.start_check();
            // Otherwise, a release that was lost would stop the sale until the lease ends.
            tokio::spawn(async move { self.managers.fresh().unlock(&self.taken).await });
        }
    }
}
