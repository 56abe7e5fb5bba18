//! Decides who gets the pool's next free connection.
//!
//! A batch of purchases waits for its *turn* before it is formed, and keeps that place for all of its
//! statements. It therefore waits for the pool only once, and grows meanwhile.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use tokio::sync::{Mutex, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::connector::CONNECTION_WAIT;
use super::{Dialect, Store};
use crate::domain::error::Refusal;

/// One place for each connection that the pool may open.
#[derive(Debug, Clone)]
pub(super) struct Places {
    free: Arc<Semaphore>,
    /// The place of the batch that this handle belongs to. A batch uses one connection at a time.
    turn: Option<Arc<Mutex<Option<OwnedSemaphorePermit>>>>,
}

// The released `Store` has these traits. A turn is valid with or without its permit, so a panic cannot break it.
impl UnwindSafe for Places {}
impl RefUnwindSafe for Places {}

/// The right to use one connection.
#[derive(Debug)]
pub(super) enum Place {
    FromPool(OwnedSemaphorePermit),
    FromTurn(OwnedMutexGuard<Option<OwnedSemaphorePermit>>),
}

/// Waits for a permit, and returns `Busy` if none is free within [`CONNECTION_WAIT`].
pub(super) async fn acquire(semaphore: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, Refusal> {
    let permit = timeout(CONNECTION_WAIT, Arc::clone(semaphore).acquire_owned()).await;
    permit
        .map_err(|_elapsed| Refusal::Busy)?
        .map_err(|_closed| Refusal::Internal)
}

impl Store {
    /// Returns a handle that has a place in the pool until its last clone is dropped. Cancel safe.
    ///
    /// If the wait times out, the handle's first statement waits again. On SQLite, there are no turns,
    /// because its writers wait for each other instead.
    pub(crate) async fn wait_for_turn(&self) -> Self {
        let mut store = self.clone();
        if self.dialect != Dialect::Sqlite {
            store.pool.places = self.pool.places.wait_for_turn().await;
        }
        store
    }
}

impl Places {
    pub fn new(count: usize) -> Self {
        Self {
            free: Arc::new(Semaphore::new(count)),
            turn: None,
        }
    }

    async fn wait_for_turn(&self) -> Self {
        let permit = acquire(&self.free).await.ok();
        Self {
            turn: Some(Arc::new(Mutex::new(permit))),
            ..self.clone()
        }
    }

    /// Takes the place of this handle's turn, or else waits for a free one.
    pub async fn take(&self) -> Result<Place, Refusal> {
        let Some(turn) = &self.turn else {
            return acquire(&self.free).await.map(Place::FromPool);
        };
        let mut turn = Arc::clone(turn).lock_owned().await;
        if turn.is_none() {
            *turn = Some(acquire(&self.free).await?);
        }
        Ok(Place::FromTurn(turn))
    }

    /// Frees the place of this handle's turn, before a wait for something else.
    pub async fn give_way(&self) {
        if let Some(turn) = &self.turn {
            *turn.lock().await = None;
        }
    }
}

impl Place {
    /// Returns a permit that goes back to the pool, and not to a turn.
    pub fn into_permit(self) -> Option<OwnedSemaphorePermit> {
        match self {
            Self::FromPool(permit) => Some(permit),
            Self::FromTurn(mut turn) => turn.take(),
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
