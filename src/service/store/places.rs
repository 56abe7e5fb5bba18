//! Decides who gets the pool's next free connection.
//!
//! A batch of purchases waits for its *turn* before it is formed, and keeps that place for all of its
//! statements. It therefore waits for the pool only once, and grows meanwhile. Other work, such as a payment or the
//! holder of a distributed lock, needs no turn, and goes ahead of the batches that wait for one.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use uuid::Uuid;

use super::connector::CONNECTION_WAIT;
use crate::bulkhead::Bulkhead;
use crate::domain::busy::BusyCause;
use crate::store::StoreError;

/// A kind of work for one activity. Each has one reserved connection, so payments continue while
/// the stock is locked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Workload {
    /// Writes to the activity or its stock.
    Stock(Uuid),
    Payment(Uuid),
}

/// One place for each connection that the pool may open.
#[derive(Debug, Clone)]
pub(crate) struct Places {
    free: Arc<Semaphore>,
    /// The place of one further connection.
    spare: Arc<Semaphore>,
    turns: Arc<Semaphore>,
    writers: Arc<Bulkhead<Workload>>,
    /// The turn of the batch that this handle belongs to. A batch uses one connection at a time.
    turn: Option<Arc<Mutex<Turn>>>,
}

#[derive(Debug, Default)]
pub(crate) struct Turn {
    place: Option<OwnedSemaphorePermit>,
    _turn: Option<OwnedSemaphorePermit>,
}

/// The right to use one connection.
#[derive(Debug)]
pub(crate) enum Place {
    FromPool(OwnedSemaphorePermit),
    FromTurn(OwnedMutexGuard<Turn>),
}

/// Waits for a permit, and returns `Busy` if none is free within [`CONNECTION_WAIT`].
pub(super) async fn acquire(
    semaphore: &Arc<Semaphore>,
) -> Result<OwnedSemaphorePermit, StoreError> {
    let permit = timeout(CONNECTION_WAIT, Arc::clone(semaphore).acquire_owned()).await;
    permit
        .map_err(|_elapsed| StoreError::TimedOut(BusyCause::ConnectionWait))?
        .map_err(|_closed| StoreError::Internal)
}

impl Places {
    pub(crate) fn new(count: usize) -> Self {
        Self {
            free: Arc::new(Semaphore::new(count)),
            spare: Arc::new(Semaphore::new(1)),
            turns: Arc::new(Semaphore::new(count)),
            // Any one workload may occupy half of the pool, and each further workload one more connection.
            writers: Arc::new(Bulkhead::new((count / 2).saturating_sub(1), 1)),
            turn: None,
        }
    }

    /// Returns a handle that uses only the spare connection, so it neither waits for other work nor delays it.
    pub(crate) fn spare(&self) -> Self {
        Self {
            free: Arc::clone(&self.spare),
            turn: None,
            ..self.clone()
        }
    }

    pub(crate) fn are_taken(&self) -> bool {
        self.free.available_permits() == 0
    }

    /// Returns a handle that has a place. The wait needs no deadline, because each purchase has its own.
    pub(crate) async fn wait_for_turn(&self) -> Self {
        let turn = Arc::clone(&self.turns).acquire_owned().await.ok();
        let place = Arc::clone(&self.free).acquire_owned().await.ok();
        Self {
            turn: Some(Arc::new(Mutex::new(Turn { place, _turn: turn }))),
            ..self.clone()
        }
    }

    /// Takes the place of this handle's turn, or else waits for a free one.
    pub(crate) async fn take(&self) -> Result<Place, StoreError> {
        let Some(turn) = &self.turn else {
            return acquire(&self.free).await.map(Place::FromPool);
        };
        let mut turn = Arc::clone(turn).lock_owned().await;
        if turn.place.is_none() {
            turn.place = Some(acquire(&self.free).await?);
        }
        Ok(Place::FromTurn(turn))
    }

    /// Waits until `workload` may take another connection for a write. A batch gives up its turn meanwhile.
    pub(crate) async fn write_permit(
        &self,
        workload: Workload,
        wait: Duration,
    ) -> Result<OwnedSemaphorePermit, StoreError> {
        if let Some(permit) = self.writers.try_acquire(|| workload) {
            return Ok(permit);
        }
        self.give_way().await;
        timeout(wait, self.writers.acquire(workload))
            .await
            .map_err(|_elapsed| StoreError::TimedOut(BusyCause::ConnectionWait))?
            .map_err(|_closed| StoreError::Internal)
    }

    async fn give_way(&self) {
        if let Some(turn) = &self.turn {
            *turn.lock().await = Turn::default();
        }
    }
}

impl Place {
    /// Returns a permit that goes back to the pool, and not to a turn.
    pub(crate) fn into_permit(self) -> Option<OwnedSemaphorePermit> {
        match self {
            Self::FromPool(permit) => Some(permit),
            Self::FromTurn(mut turn) => turn.place.take(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::poll;

    use super::*;

    #[tokio::test]
    async fn a_batch_keeps_its_place_between_statements_until_it_gives_way() {
        let pool = Places::new(1);
        let batch = pool.wait_for_turn().await;
        let mut payment = pin!(pool.take());
        assert!(poll!(&mut payment).is_pending());

        // A rollback can still have the connection when the batch tries again.
        let rollback = batch.take().await.unwrap();
        let mut retry = pin!(batch.take());
        assert!(poll!(&mut retry).is_pending());
        drop(rollback);
        drop(retry.await.unwrap());
        assert!(poll!(&mut payment).is_pending());

        batch.give_way().await;
        drop(payment.await.unwrap());
        batch.take().await.unwrap();
    }
}
