//! Decides who gets the pool's next free connection.
//!
//! Each connection has a permit. A batch of purchases takes its permit before it is formed, and keeps it for
//! all of its statements. It therefore waits for the pool only once, and grows meanwhile. Other work, such as
//! a payment or the holder of a distributed lock, goes ahead of the batches that wait.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use uuid::Uuid;

use super::connector::CONNECTION_WAIT;
use super::dialect::Dialect;
use super::error::StoreError;
use crate::bulkhead::Bulkhead;
use crate::domain::busy::BusyCause;

/// The longest wait of a report or a list for its share of the pool.
const READER_WAIT: Duration = Duration::from_secs(6);

/// The part of the pool that a statement uses.
#[derive(Debug, Clone, Copy)]
pub enum Lane<'a> {
    /// Any free connection.
    Shared,
    /// The connection that a batch has reserved.
    Batch(&'a BatchPermit),
    /// One further connection, for the health check and for one short read at a time. It neither waits for
    /// other work nor delays it.
    Spare,
    /// A quarter of the pool, for the reads of operators and of the stock check.
    Report,
    /// A sixteenth of the pool, and whatever reports leave free. Storefronts request lists of activities,
    /// which therefore must not wait for a report.
    List,
}

/// A kind of writes for one activity. Any one may occupy half of the pool, and each further one has a
/// connection reserved, so payments continue while the stock is locked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Workload {
    /// Writes to the activity or its stock.
    Stock(Uuid),
    Payment(Uuid),
}

#[derive(Debug)]
pub(crate) struct Permits {
    connections: Arc<Semaphore>,
    spare: Arc<Semaphore>,
    /// Bounds the batches that compete with other work for `connections`. SQLite has none, because its
    /// writers wait for each other instead.
    batches: Option<Arc<Semaphore>>,
    reports: Arc<Semaphore>,
    lists: Arc<Semaphore>,
    writers: Bulkhead<Workload>,
}

/// The connection of a batch, which runs one statement at a time. The default reserves none.
#[derive(Debug, Clone, Default)]
pub struct BatchPermit(Option<Arc<Mutex<Reserved>>>);

#[derive(Debug, Default)]
struct Reserved {
    connection: Option<OwnedSemaphorePermit>,
    _batch: Option<OwnedSemaphorePermit>,
}

/// The right to use one connection.
#[derive(Debug)]
pub(crate) struct Permit(Source);

#[derive(Debug)]
enum Source {
    Pool {
        connection: OwnedSemaphorePermit,
        _reader: Option<OwnedSemaphorePermit>,
    },
    Batch(OwnedMutexGuard<Reserved>),
}

/// Waits up to `wait` for a permit.
async fn acquire_within<E>(
    wait: Duration,
    permit: impl Future<Output = Result<OwnedSemaphorePermit, E>>,
) -> Result<OwnedSemaphorePermit, StoreError> {
    timeout(wait, permit)
        .await
        .map_err(|_elapsed| StoreError::TimedOut(BusyCause::ConnectionWait))?
        .map_err(|_closed| StoreError::Internal)
}

/// Waits up to [`CONNECTION_WAIT`] for a permit.
pub(super) async fn acquire(
    semaphore: &Arc<Semaphore>,
) -> Result<OwnedSemaphorePermit, StoreError> {
    acquire_within(CONNECTION_WAIT, Arc::clone(semaphore).acquire_owned()).await
}

impl Permits {
    pub(crate) fn new(dialect: Dialect, connections: usize) -> Self {
        let semaphore = |permits: usize| Arc::new(Semaphore::new(permits.max(1)));
        Self {
            connections: semaphore(connections),
            spare: semaphore(1),
            batches: (dialect != Dialect::Sqlite).then(|| semaphore(connections)),
            reports: semaphore(connections / 4),
            lists: semaphore(connections / 16),
            writers: Bulkhead::new((connections / 2).saturating_sub(1), 1),
        }
    }

    /// Returns whether another statement would have to wait for a connection.
    pub(crate) fn are_taken(&self) -> bool {
        // A batch that has just received its own permit is about to take the connection that is free.
        let is_taken = |permits: &Arc<Semaphore>| permits.available_permits() == 0;
        is_taken(&self.connections) || self.batches.as_ref().is_some_and(is_taken)
    }

    /// Reserves a connection for a batch. The wait needs no deadline, because each purchase has its own.
    /// Cancel safe.
    pub(crate) async fn for_batch(&self) -> BatchPermit {
        let Some(batches) = &self.batches else {
            return BatchPermit::default();
        };
        let batch = Arc::clone(batches).acquire_owned().await.ok();
        let connection = Arc::clone(&self.connections).acquire_owned().await.ok();
        let reserved = Reserved {
            connection,
            _batch: batch,
        };
        BatchPermit(Some(Arc::new(Mutex::new(reserved))))
    }

    /// Waits for a connection in `lane`.
    pub(crate) async fn for_statement(&self, lane: Lane<'_>) -> Result<Permit, StoreError> {
        let (connections, reader) = match lane {
            Lane::Batch(BatchPermit(Some(reserved))) => {
                let mut reserved = Arc::clone(reserved).lock_owned().await;
                if reserved.connection.is_none() {
                    reserved.connection = Some(acquire(&self.connections).await?);
                }
                return Ok(Permit(Source::Batch(reserved)));
            }
            Lane::Shared | Lane::Batch(BatchPermit(None)) => (&self.connections, None),
            Lane::Spare => (&self.spare, None),
            // Boxing this keeps the future of every other statement small.
            Lane::Report | Lane::List => {
                let reader = Box::pin(self.for_reader(lane)).await?;
                (&self.connections, Some(reader))
            }
        };
        Ok(Permit(Source::Pool {
            connection: acquire(connections).await?,
            _reader: reader,
        }))
    }

    async fn for_reader(&self, lane: Lane<'_>) -> Result<OwnedSemaphorePermit, StoreError> {
        let either = async {
            tokio::select! {
                permit = Arc::clone(&self.reports).acquire_owned() => permit,
                permit = Arc::clone(&self.lists).acquire_owned(), if matches!(lane, Lane::List) => permit,
            }
        };
        acquire_within(READER_WAIT, either).await
    }

    /// Waits until `workload` may take another connection for a write. A batch gives up its connection meanwhile.
    pub(crate) async fn for_write(
        &self,
        lane: Lane<'_>,
        workload: Workload,
        wait: Duration,
    ) -> Result<OwnedSemaphorePermit, StoreError> {
        if let Some(permit) = self.writers.try_acquire(|| workload) {
            return Ok(permit);
        }
        if let Lane::Batch(batch) = lane {
            batch.give_way().await;
        }
        acquire_within(wait, self.writers.acquire(workload)).await
    }
}

impl BatchPermit {
    async fn give_way(&self) {
        if let Some(reserved) = &self.0 {
            *reserved.lock().await = Reserved::default();
        }
    }
}

impl Permit {
    /// Returns a permit that goes back to the pool, and not to a batch.
    pub(super) fn detach(self) -> Option<OwnedSemaphorePermit> {
        match self.0 {
            Source::Pool { connection, .. } => Some(connection),
            Source::Batch(mut reserved) => reserved.connection.take(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::poll;

    use super::*;

    #[tokio::test]
    async fn a_batch_keeps_its_connection_between_statements_until_it_gives_way() {
        let pool = Permits::new(Dialect::Postgres, 1);
        let batch = pool.for_batch().await;
        let statement = || pool.for_statement(Lane::Batch(&batch));
        let mut payment = pin!(pool.for_statement(Lane::Shared));
        assert!(poll!(&mut payment).is_pending());

        // A rollback can still have the connection when the batch tries again.
        let rollback = statement().await.unwrap();
        let mut retry = pin!(statement());
        assert!(poll!(&mut retry).is_pending());
        drop(rollback);
        drop(retry.await.unwrap());
        assert!(poll!(&mut payment).is_pending());

        batch.give_way().await;
        drop(payment.await.unwrap());
        statement().await.unwrap();
    }
}
