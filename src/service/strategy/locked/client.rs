//! Adapts the lock library to the service's [`Lock`] trait.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use flashlock_lock::{AcquireError, LockClient, LockGuard, LockOptions};

use super::{Held, Lock};
use crate::domain::activity::Activity;
use crate::domain::busy::BusyCause;
use crate::store::{Outage, StoreError};

/// The watchdog stops renewing after this time, which exceeds any critical section.
const HOLD_MAX: Duration = Duration::from_secs(30);

#[async_trait]
impl Lock for LockClient {
    async fn acquire(&self, activity: &Activity) -> Result<Box<dyn Held>, StoreError> {
        let settings = activity.lock.unwrap_or_default();
        let ttl = settings.ttl();
        let hold_max = if settings.watchdog {
            HOLD_MAX.max(ttl)
        } else {
            ttl
        };
        let client = self.with(LockOptions {
            wait: settings.wait(),
            ttl,
            hold_max,
        });

        let name = activity
            .key_name()
            .parse()
            .map_err(|error| StoreError::invalid(None, error))?;
        match LockClient::acquire(&client, &name).await {
            Ok(guard) => Ok(Box::new(guard)),
            Err(AcquireError::Busy) => Err(StoreError::TimedOut(BusyCause::LockWait)),
            Err(error @ (AcquireError::Unavailable(_) | AcquireError::Unknown(_))) => {
                tracing::warn!(%error, "cannot acquire the lock");
                Err(StoreError::Unavailable(Outage::LockServer))
            }
        }
    }
}

#[async_trait]
impl Held for LockGuard {
    fn token(&self) -> Option<i64> {
        self.fencing_token()
    }

    fn is_held(&self) -> bool {
        LockGuard::is_held(self)
    }

    fn valid_until(&self) -> Option<Instant> {
        Some(LockGuard::valid_until(self).into_std())
    }

    async fn release(self: Box<Self>) {
        if let Err(error) = LockGuard::release(*self).await {
            tracing::warn!(%error, "a lock was not released in time");
        }
    }
}
