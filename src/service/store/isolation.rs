//! Limits the connections that one activity's writes, reports or lists can occupy.

use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::connector::CONNECTION_WAIT;
use super::places::Workload;
use super::pool::STATEMENT_MAX;
use super::{Dialect, Store};
use crate::domain::busy::BusyCause;
use crate::store::StoreError;

/// A kind of read that concurrent requests do not share, and whose connections are therefore limited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reader {
    Report,
    List,
}

/// Lets the reads of operators and of the stock check occupy a quarter of the pool, and none of the
/// places of a [`Workload`].
pub(super) fn report_permits(pool_size: u32) -> Semaphore {
    Semaphore::new((pool_size as usize / 4).max(1))
}

/// Gives lists of activities a sixteenth of the pool, and any of the [`report_permits`] that are free.
/// Storefronts request them, so they must not wait for a report.
pub(super) fn list_permits(pool_size: u32) -> Semaphore {
    Semaphore::new((pool_size as usize / 16).max(1))
}

impl Store {
    /// Returns a handle whose reads wait for one of the [`report_permits`].
    pub(crate) fn for_reports(&self) -> Self {
        Self {
            reader: Some(Reader::Report),
            ..self.clone()
        }
    }

    /// Like [`Self::for_reports`], but the handle may also use the [`list_permits`].
    pub(crate) fn for_lists(&self) -> Self {
        Self {
            reader: Some(Reader::List),
            ..self.clone()
        }
    }

    /// Waits until this handle may take another connection for a read.
    pub(super) async fn read_permit(&self) -> Result<Option<SemaphorePermit<'_>>, StoreError> {
        let Some(reader) = self.reader else {
            return Ok(None);
        };
        let either = async {
            tokio::select! {
                permit = self.reports.acquire() => permit,
                permit = self.lists.acquire(), if reader == Reader::List => permit,
            }
        };
        let permit = timeout(STATEMENT_MAX, either).await;
        Ok(permit
            .map_err(|_elapsed| StoreError::TimedOut(BusyCause::ConnectionWait))?
            .ok())
    }

    /// Returns a handle whose writes count against `workload`. Plain reads are exempt, because they
    /// wait for no locks.
    pub(crate) fn isolated(&self, workload: Workload) -> Self {
        Self {
            workload: Some(workload),
            ..self.clone()
        }
    }

    /// Waits until this handle's workload, if it has one, may take another connection for a write.
    pub(super) async fn workload_permit(&self) -> Result<Option<OwnedSemaphorePermit>, StoreError> {
        self.pool.check_writable()?;
        let Some(workload) = self.workload else {
            return Ok(None);
        };
        let wait = self.limit_wait(CONNECTION_WAIT);
        self.pool
            .places
            .write_permit(workload, wait)
            .await
            .map(Some)
    }

    /// Returns a handle that has a place in the pool until its last clone is dropped. Cancel safe.
    ///
    /// On SQLite, there are no turns, because its writers wait for each other instead.
    pub(crate) async fn wait_for_turn(&self) -> Self {
        let mut store = self.clone();
        if self.dialect != Dialect::Sqlite {
            store.pool.places = self.pool.places.wait_for_turn().await;
        }
        store
    }

    /// Returns a handle that shares the health check's connection. It is for one short read at a time.
    pub(crate) fn on_spare_connection(&self) -> Self {
        let mut store = self.clone();
        store.pool.places = self.pool.places.spare();
        store
    }

    /// Returns whether another statement would have to wait for a connection.
    pub(crate) fn is_pool_busy(&self) -> bool {
        self.pool.places.are_taken()
    }
}
