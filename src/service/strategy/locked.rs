//! The critical section under a distributed lock: acquire, read, check, write, commit, release.
//!
//! The new stock count is written as an absolute value, so without mutual exclusion this oversells.
//! The activity's [`Guard`] decides what stops a holder whose lease has expired.

mod client;
pub mod journal;
mod per_sku;
pub mod record;
pub(super) mod seeded_bug;

use std::borrow::Cow;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use metrics::counter;
use tokio::time::{sleep, timeout_at};

use super::{Applied, Strategy};
use crate::domain::activity::{Activity, Guard, LockScope, LockTerms};
use crate::domain::busy::BusyCause;
use crate::domain::order::Change;
use crate::metric;
use crate::store::{FencedRows, Session, StockRead, StockWrite, StoreError};
use crate::tally::{count_rejected_write, time_lock_hold, time_lock_wait};

/// The pause before the database is queried again about an unconfirmed commit.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// A deadline shortens the wait for a lock to no less than this, which every adapter supports.
const WAIT_MIN: Duration = Duration::from_millis(100);

/// The strategy that sells under the lock `L`.
#[derive(Debug)]
pub struct Locked<L>(pub L);

/// A source of one lock per activity id. With [`LockScope::Sku`], each SKU is presented as an
/// activity with an id of its own.
#[async_trait]
pub trait Lock: Debug + Send + Sync {
    /// Acquires the activity's lock, or times out if others hold it for the whole wait.
    async fn acquire(&self, activity: &Activity) -> Result<Box<dyn Held>, StoreError>;
}

#[async_trait]
impl Lock for Arc<dyn Lock> {
    async fn acquire(&self, activity: &Activity) -> Result<Box<dyn Held>, StoreError> {
        self.as_ref().acquire(activity).await
    }
}

/// An acquired lock. The default methods describe one without a token or a lease.
#[async_trait]
pub trait Held: Send + Sync {
    /// Returns the fencing token, which exceeds those of earlier holders, if the lock issues one.
    fn token(&self) -> Option<i64> {
        None
    }

    /// Returns whether the lease is still valid by this process's clock.
    fn is_held(&self) -> bool {
        true
    }

    /// Returns the current deadline of the lease, if it is known.
    fn valid_until(&self) -> Option<Instant> {
        None
    }

    /// Releases the lock. If that fails, the lock expires with its lease.
    async fn release(self: Box<Self>) {}
}

#[async_trait]
impl<L: Lock> Strategy for Locked<L> {
    async fn apply(
        &self,
        session: &Session<'_>,
        activity: &Activity,
        change: &Change<'_>,
    ) -> Applied {
        session.check_writable()?;
        let activity = &*with_limited_wait(activity, session);
        if activity.lock_scope() == LockScope::Sku {
            return per_sku::apply(&self.0, session, activity, change).await;
        }

        let lock = time_lock_wait(activity.strategy, self.0.acquire(activity)).await?;
        let critical_section = async {
            let read = read(session, activity, &*lock).await?;
            write(session, activity, change, &read, &*lock).await
        };
        let result = time_lock_hold(activity.strategy, critical_section).await;

        // Releasing before the commit would let the next holder read the old stock.
        lock.release().await;
        result
    }
}

/// Returns the activity with a wait for its lock that ends just before the deadline of `session`, so that
/// the lock is not granted to a batch that has expired by the time of the reply.
fn with_limited_wait<'a>(activity: &'a Activity, session: &Session<'_>) -> Cow<'a, Activity> {
    let mut activity = Cow::Borrowed(activity);
    let terms = activity.lock.unwrap_or_default();
    let wait = session
        .limit_wait(Duration::MAX)
        .saturating_sub(WAIT_MIN)
        .max(WAIT_MIN);
    let wait_ms = wait.min(terms.wait()).as_millis() as i64;
    if wait_ms < terms.wait_ms {
        activity.to_mut().lock = Some(LockTerms { wait_ms, ..terms });
    }
    activity
}

async fn read(
    session: &Session<'_>,
    activity: &Activity,
    lock: &dyn Held,
) -> Result<StockRead, StoreError> {
    session.claim_tickets(BusyCause::LockWait)?;
    match activity.guard.unwrap_or_default() {
        Guard::Fence => fence_and_read(session, FencedRows::all(activity), lock).await,
        Guard::None | Guard::Lease => Ok(StockRead {
            stock: session.stock(activity.id).await?,
            write: StockWrite::Absolute,
        }),
    }
}

/// Checks the change against the stock, writes the orders and the new counts, and commits.
async fn write(
    session: &Session<'_>,
    activity: &Activity,
    change: &Change<'_>,
    read: &StockRead,
    lock: &dyn Held,
) -> Applied {
    if activity.guard != Some(Guard::Lease) {
        return session
            .apply(activity, change, &read.stock, read.write)
            .await;
    }

    check_lease(lock)?;
    let mut tx = session.begin().await?;
    let verdicts = tx.apply(activity, change, &read.stock, read.write).await?;

    // This is the last chance to notice an expired lease. A pause after it defeats the lease guard.
    check_lease(lock)?;
    let committed = tx.commit().await;
    if matches!(committed, Err(StoreError::MayHaveCommitted)) {
        outlast_commit(session, activity, change, lock).await;
    }
    committed.map(|()| verdicts)
}

/// Waits until an unconfirmed transaction has ended, or else until the lease's current deadline.
/// Its `COMMIT` may still be in transit, and the next holder would then read the old stock.
async fn outlast_commit(
    session: &Session<'_>,
    activity: &Activity,
    change: &Change<'_>,
    lock: &dyn Held,
) {
    let ttl = activity.lock.unwrap_or_default().ttl();
    let deadline = lock.valid_until().unwrap_or_else(|| Instant::now() + ttl);
    let skus = Vec::from_iter(change.skus());
    let ended = async {
        while !session.have_writes_ended(activity.id, &skus).await {
            sleep(RETRY_DELAY).await;
        }
    };
    if timeout_at(deadline.into(), ended).await.is_err() {
        tracing::warn!(activity = %activity.id, "a commit was still unconfirmed when its lease ended");
    }
}

fn check_lease(lock: &dyn Held) -> Result<(), StoreError> {
    if !lock.is_held() {
        count_rejected_write();
        return Err(StoreError::Conflict);
    }
    Ok(())
}

/// Stores this holder's fencing token before reading, so that no earlier holder can write
/// afterwards.
async fn fence_and_read(
    session: &Session<'_>,
    rows: FencedRows<'_>,
    lock: &dyn Held,
) -> Result<StockRead, StoreError> {
    let token = lock.token();
    match session.claim(rows, token).await {
        // A valid lease with a stale token means that the lock server has lost its counter.
        Err(StoreError::Conflict) if lock.is_held() => {
            let fence = session.fence(rows).await?;
            session.raise_generation(rows, fence.generation).await?;
            counter!(metric::FENCE_GENERATIONS).increment(1);
            let activity = rows.activity;
            tracing::warn!(%activity, ?fence, token, "the lock server has lost its token counter");
            session.claim(rows, token).await
        }
        Err(StoreError::Conflict) => {
            count_rejected_write();
            Err(StoreError::Conflict)
        }
        result => result,
    }
}
