//! The context in which writes run: whose they are, which connections they use, and how long they may wait.

use std::time::Duration;

use sqlx::any::AnyRow;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use uuid::Uuid;

use super::connector::CONNECTION_WAIT;
use super::permits::{BatchPermit, Lane, Workload};
use super::pool::Connection;
use super::ticket::Tickets;
use super::write_failures::WriteKind;
use super::{Dialect, Statement, Store, StoreError};
use crate::domain::busy::BusyCause;

/// A critical section's access to the database. It spans any number of statements and transactions.
#[derive(Debug)]
pub struct Session<'a> {
    pub(super) store: &'a Store,
    pub(super) lane: Lane<'a>,
    /// The share of the pool that the writes count against. Plain reads are exempt, because they wait for
    /// no locks.
    workload: Option<Workload>,
    /// The deadlines of the purchases that it books.
    pub(super) tickets: Tickets,
    pub(super) ignores_closing_time: bool,
}

impl<'a> Session<'a> {
    /// Returns a session that may occupy the whole pool.
    pub fn unlimited(store: &'a Store) -> Self {
        Self {
            store,
            lane: Lane::Shared,
            workload: None,
            tickets: Tickets::default(),
            ignores_closing_time: false,
        }
    }

    pub(crate) fn new(store: &'a Store, workload: Workload) -> Self {
        Self {
            workload: Some(workload),
            ..Self::unlimited(store)
        }
    }

    /// Returns the session of a batch whose buyers are waiting. It books no purchase that has been withdrawn,
    /// or whose deadline has passed before the transaction began.
    pub(crate) fn for_batch(
        store: &'a Store,
        activity: Uuid,
        permit: &'a BatchPermit,
        tickets: Tickets,
    ) -> Self {
        Self {
            lane: Lane::Batch(permit),
            tickets,
            ..Self::new(store, Workload::Stock(activity))
        }
    }

    /// Returns the session for purchases that were accepted in time, and may be booked after `closes_at`.
    /// Pausing or closing the activity still stops them.
    pub(crate) fn for_backlog(store: &'a Store, activity: Uuid) -> Self {
        Self {
            ignores_closing_time: true,
            ..Self::new(store, Workload::Stock(activity))
        }
    }

    /// Fails while the database cannot commit, so that no lock is taken in vain.
    pub(crate) fn check_writable(&self) -> Result<(), StoreError> {
        self.store.pool.check_writable()
    }

    /// Shortens a wait, so that it ends by the last deadline of the batch.
    pub(crate) fn limit_wait(&self, wait: Duration) -> Duration {
        self.tickets
            .last_deadline()
            .map_or(wait, |deadline| wait.min(deadline - Instant::now()))
    }

    /// Begins the critical section for the purchases that are still in time. If none is, `cause` is to blame.
    ///
    /// The holder of a distributed lock calls this as soon as it has the lock. A later deadline would waste the
    /// lock's time under overload. It would also stop a paused holder, which is the job of the activity's guard.
    pub(crate) fn claim_tickets(&self, cause: BusyCause) -> Result<(), StoreError> {
        if !self.tickets.claim_all() {
            return Err(StoreError::TimedOut(cause));
        }
        Ok(())
    }

    /// Waits until the workload, if there is one, may take another connection for a write.
    pub(super) async fn write_permit(&self) -> Result<Option<OwnedSemaphorePermit>, StoreError> {
        self.check_writable()?;
        let Some(workload) = self.workload else {
            return Ok(None);
        };
        let wait = self.limit_wait(CONNECTION_WAIT);
        let permit = self.store.permits().for_write(self.lane, workload, wait);
        permit.await.map(Some)
    }

    pub(super) async fn connection(&self) -> Result<Connection, StoreError> {
        self.store.pool.get(self.lane).await
    }

    /// Runs a single write and returns the number of affected rows.
    pub(super) async fn execute(&self, statement: Statement) -> Result<u64, StoreError> {
        if self.store.dialect != Dialect::Sqlite {
            let _permit = self.write_permit().await?;
            let mut connection = self.connection().await?;
            connection.write = Some(self.write_kind());
            let changed = connection.execute(statement).await?;
            connection.confirm_write();
            return Ok(changed);
        }
        let mut tx = self.begin().await?;
        let changed = tx.execute(statement).await?;
        tx.commit().await?;
        Ok(changed)
    }

    /// Runs a single write with a `RETURNING` clause on PostgreSQL.
    pub(super) async fn execute_returning(
        &self,
        kind: WriteKind,
        statement: Statement,
    ) -> Result<Vec<AnyRow>, StoreError> {
        let _permit = self.write_permit().await?;
        let mut connection = self.connection().await?;
        connection.write_returning(kind, statement).await
    }

    /// Returns the kind of the writes, apart from claims of fences and leases.
    pub(super) fn write_kind(&self) -> WriteKind {
        match self.workload {
            _ if !self.tickets.0.is_empty() => WriteKind::Purchase,
            Some(Workload::Payment(_)) => WriteKind::Payment,
            Some(Workload::Stock(_)) | None => WriteKind::Other,
        }
    }
}
