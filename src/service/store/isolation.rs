//! Limits the connections that one activity's writes, reports or lists can occupy.

use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::timeout;
use uuid::Uuid;

use super::Store;
use super::connector::CONNECTION_WAIT;
use super::pool::STATEMENT_MAX;
use crate::domain::error::Refusal;
use crate::service::bulkhead::Bulkhead;

/// A kind of work for one activity. Each has one reserved connection, so payments continue while
/// the stock is locked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Workload {
    /// Writes to the activity or its stock.
    Stock(Uuid),
    Payment(Uuid),
}

/// A kind of read that concurrent requests do not share, and whose connections are therefore limited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reader {
    Report,
    List,
}

/// Lets any one workload occupy half of the pool, and each further workload one more connection.
pub(super) fn bulkhead(pool_size: u32) -> Bulkhead<Workload> {
    Bulkhead::new((pool_size as usize / 2).saturating_sub(1), 1)
}

/// Lets the reads of operators and of the stock check occupy a quarter of the pool, and none of the
/// places in the [`bulkhead`].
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
    pub(super) async fn read_permit(&self) -> Result<Option<SemaphorePermit<'_>>, Refusal> {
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
        Ok(permit.map_err(|_elapsed| Refusal::Busy)?.ok())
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
    pub(super) async fn workload_permit(&self) -> Result<Option<OwnedSemaphorePermit>, Refusal> {
        self.pool.check_writable()?;
        let Some(workload) = self.workload else {
            return Ok(None);
        };
        if let Some(permit) = self.bulkhead.try_acquire(|| workload) {
            return Ok(Some(permit));
        }
        self.pool.places.give_way().await;
        let permit = timeout(
            self.limit_wait(CONNECTION_WAIT),
            self.bulkhead.acquire(workload),
        )
        .await;
        permit
            .map_err(|_elapsed| Refusal::Busy)?
            .map(Some)
            .map_err(|_closed| Refusal::Internal)
    }
}
