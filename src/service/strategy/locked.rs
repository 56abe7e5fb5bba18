//! Selling under a lock that another server keeps: lock, read, check, write, commit, release. The lock alone keeps two
//! buyers apart here: without it this oversells. A guard stops a holder whose lease has ended.

pub mod journal;
pub mod plant;
pub(crate) mod record;

use std::fmt::Debug;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use uuid::Uuid;

use self::plant::{PLANTED, Plant};
use super::{Applied, Strategy};
use crate::domain::activity::{Activity, Guard};
use crate::domain::error::Refusal;
use crate::domain::order::Change;
use crate::lock::{AcquireError, LockClient, LockGuard, LockOptions};
use crate::service::store::{Stock, Store};

/// Longest renewal of a lease: longer than any critical section may take.
const HOLD_MAX: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub struct Locked<L>(pub L);

#[async_trait]
pub trait Lock: Debug + Send + Sync {
    /// `Busy`: others held it for the whole wait.
    async fn acquire(&self, activity: &Activity) -> Result<Box<dyn Held>, Refusal>;
}

/// A lock that is held. Dropped, it is released in the background. One that no server keeps has neither
/// token nor lease.
#[async_trait]
pub trait Held: Send + Sync {
    /// Higher than that of every earlier holder, if the lock server issues one.
    fn token(&self) -> Option<i64> {
        None
    }

    /// Whether the lease has not ended yet, by this process's clock.
    fn is_held(&self) -> bool {
        true
    }

    async fn release(self: Box<Self>) {}
}

#[async_trait]
impl<L: Lock> Strategy for Locked<L> {
    async fn apply(&self, store: &Store, activity: &Activity, change: &Change<'_>) -> Applied {
        let strategy = activity.strategy.to_string();
        let asked_at = Instant::now();
        let planted = PLANTED.get();
        let early = match planted {
            Some(Plant::ReadBeforeLock) => Some(store.stock(activity.id).await?),
            Some(Plant::ReleaseBeforeCommit | Plant::ConstantToken) | None => None,
        };
        let lock = journal::acquire(&self.0, activity).await;
        metrics::histogram!("flashlock_lock_wait_seconds", "strategy" => strategy.clone())
            .record(asked_at.elapsed());
        let (mut lock, held_from) = (lock?, Instant::now());
        if planted == Some(&Plant::ReleaseBeforeCommit) {
            lock = plant::give_back(lock).await;
        }
        let written = write(store, activity, change, &*lock, early).await;
        metrics::histogram!("flashlock_lock_hold_seconds", "strategy" => strategy)
            .record(held_from.elapsed());
        // After the commit: who got the lock earlier would read the old stock.
        lock.release().await;
        written
    }
}

async fn write(
    store: &Store,
    activity: &Activity,
    change: &Change<'_>,
    lock: &dyn Held,
    early: Option<Stock>,
) -> Applied {
    let guard = activity.guard.unwrap_or_default();
    let may_write = || guard != Guard::Lease || lock.is_held();
    let mut stock = match guard {
        Guard::Fence => claim(store, activity.id, lock).await?,
        Guard::None | Guard::Lease => store.stock(activity.id).await?,
    };
    if let Some(early) = early {
        stock.skus = early.skus;
    }
    if !may_write() {
        return Err(Refusal::Conflict);
    }
    let mut tx = store.begin().await?;
    let written = tx.write(activity, change, &stock).await?;
    for (sku, units) in &written.units {
        let left = stock.left_of(sku) + units;
        let is_written = match guard {
            Guard::Fence => {
                tx.set_stock_fenced(activity.id, sku, left, stock.fence)
                    .await?
            }
            Guard::None | Guard::Lease => tx.set_stock(activity.id, sku, left).await?,
        };
        if !is_written {
            metrics::counter!("flashlock_fence_refusals_total").increment(1);
            return Err(Refusal::Conflict);
        }
    }
    // The last moment at which a late holder can stop: a COMMIT on its way cannot be taken back.
    if !may_write() {
        return Err(Refusal::Conflict);
    }
    tx.commit().await?;
    Ok(written.orders)
}

/// Claims the stock for this holder, before it is read. A holder whose lease is valid and whose token is too low has it
/// from a lock server that lost its counter: then tokens begin anew.
async fn claim(store: &Store, activity: Uuid, lock: &dyn Held) -> Result<Stock, Refusal> {
    match store.claim(activity, lock.token()).await {
        Err(Refusal::Conflict) if lock.is_held() => {
            let fence = store.stock(activity).await?.fence;
            store
                .raise_fence_generation(activity, fence.generation)
                .await?;
            metrics::counter!("flashlock_fence_generations_total").increment(1);
            tracing::warn!(%activity, ?fence, token = lock.token(), "the lock server has lost its counter");
            store.claim(activity, lock.token()).await
        }
        claimed => claimed,
    }
}

// === The locks of `crate::lock` ===

#[async_trait]
impl Lock for LockClient {
    async fn acquire(&self, activity: &Activity) -> Result<Box<dyn Held>, Refusal> {
        let terms = activity.lock.unwrap_or_default();
        let ms = |ms: i64| Duration::from_millis(ms.unsigned_abs());
        let ttl = ms(terms.ttl_ms);
        let hold_max = if terms.watchdog {
            HOLD_MAX.max(ttl)
        } else {
            ttl
        };
        let client = self.with(LockOptions {
            wait: ms(terms.wait_ms),
            ttl,
            hold_max,
        });
        let name = activity.id.to_string().parse().map_err(Refusal::invalid)?;
        match LockClient::acquire(&client, &name).await {
            Ok(guard) => Ok(Box::new(guard)),
            Err(AcquireError::Busy) => Err(Refusal::Busy),
            Err(error @ (AcquireError::Unavailable(_) | AcquireError::Unknown(_))) => {
                tracing::warn!(%error, "no lock");
                Err(Refusal::Unavailable {
                    server: "the lock server",
                })
            }
        }
    }
}

#[async_trait]
impl Held for LockGuard {
    fn token(&self) -> Option<i64> {
        plant::token(self.fencing_token())
    }

    fn is_held(&self) -> bool {
        LockGuard::is_held(self)
    }

    async fn release(self: Box<Self>) {
        if let Err(error) = LockGuard::release(*self).await {
            tracing::warn!(%error, "a lock was not released in time");
        }
    }
}
