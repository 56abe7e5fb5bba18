//! The locked critical section with one lock, and one fence, per SKU.

use std::collections::BTreeMap;
use std::time::Instant;

use futures::future::join_all;

use super::{Held, Lock, fence_and_read};
use crate::domain::activity::{Activity, Guard, LockTerms, Sku, sku_lock_id};
use crate::domain::busy::BusyCause;
use crate::domain::order::Change;
use crate::store::{FencedRows, Session, StoreError};
use crate::strategy::Applied;
use crate::tally::{time_lock_hold, time_lock_wait};

/// The locks that one critical section holds.
#[derive(Default)]
struct Locks<'a>(BTreeMap<&'a Sku, Box<dyn Held>>);

pub(super) async fn apply(
    source: &dyn Lock,
    session: &Session<'_>,
    activity: &Activity,
    change: &Change<'_>,
) -> Applied {
    let mut locks = Locks::default();
    let acquired = time_lock_wait(activity.strategy, locks.acquire(source, activity, change)).await;
    if let Err(error) = acquired.and_then(|()| session.claim_tickets(BusyCause::LockWait)) {
        locks.release_all().await;
        return Err(error);
    }

    let critical_section = async {
        match activity.guard.unwrap_or_default() {
            Guard::Fence => locks.write_fenced(session, activity, change).await,
            Guard::None | Guard::Lease => locks.write_unfenced(session, activity, change).await,
        }
    };
    let result = time_lock_hold(activity.strategy, critical_section).await;
    locks.release_all().await;
    result
}

impl<'a> Locks<'a> {
    /// Acquires the locks in ascending order of SKU, which prevents deadlocks between carts.
    /// `lock.wait_ms` bounds the waits for all of them together.
    async fn acquire(
        &mut self,
        source: &dyn Lock,
        activity: &Activity,
        change: &'a Change<'_>,
    ) -> Result<(), StoreError> {
        let settings = activity.lock.unwrap_or_default();
        let started = Instant::now();
        let mut request = activity.clone();
        for sku in change.skus() {
            let wait_ms = settings
                .wait()
                .saturating_sub(started.elapsed())
                .as_millis() as i64;
            request.id = sku_lock_id(activity.id, sku);
            request.lock = Some(LockTerms {
                wait_ms,
                ..settings
            });
            self.0.insert(sku, source.acquire(&request).await?);
        }
        Ok(())
    }

    async fn release_all(self) {
        join_all(self.0.into_values().map(|lock| lock.release())).await;
    }

    async fn write_unfenced(
        &self,
        session: &Session<'_>,
        activity: &Activity,
        change: &Change<'_>,
    ) -> Applied {
        let read = super::read(session, activity, self).await?;
        super::write(session, activity, change, &read, self).await
    }

    /// Tokens of different locks are not comparable, so each row is claimed and checked with the
    /// token of its own lock. One stale token rolls back the whole cart.
    async fn write_fenced(
        &self,
        session: &Session<'_>,
        activity: &Activity,
        change: &Change<'_>,
    ) -> Applied {
        let mut reads = BTreeMap::new();
        for (&sku, lock) in &self.0 {
            let row = FencedRows {
                sku: Some(sku),
                ..FencedRows::all(activity)
            };
            reads.insert(sku, fence_and_read(session, row, &**lock).await?);
        }
        let Some(first) = reads.values().next() else {
            return Ok(Vec::new());
        };
        if reads.len() == 1 {
            return session
                .apply(activity, change, &first.stock, first.write)
                .await;
        }

        let mut stock = first.stock.clone();
        stock.skus = reads
            .values()
            .flat_map(|read| read.stock.skus.clone())
            .collect();
        let mut tx = session.begin().await?;
        let written = tx.write(activity, change, &stock).await?;
        for (sku, &delta) in &written.units {
            let read = reads.get(sku).ok_or(StoreError::Internal)?;
            tx.write_count(activity, sku, delta, &read.stock, read.write)
                .await?;
        }
        tx.commit().await?;
        Ok(written.verdicts)
    }
}

impl Held for Locks<'_> {
    fn is_held(&self) -> bool {
        self.0.values().all(|lock| lock.is_held())
    }

    /// Returns the latest deadline, because each lock protects its own SKU until its own deadline.
    fn valid_until(&self) -> Option<Instant> {
        self.0.values().filter_map(|lock| lock.valid_until()).max()
    }
}
