//! Write transactions.

use std::time::{Duration, Instant};

use futures::FutureExt;
use sqlx::any::AnyRow;
use tokio::sync::OwnedSemaphorePermit;

use super::Store;
use super::dialect::{Dialect, Statement};
use super::pool::{self, Connection};
use super::script::{Reply, Script, Stop};
use super::tag::COMMIT;
use crate::domain::error::Refusal;

/// A transaction that has taken longer is rolled back. This bounds how far back a scan for new
/// orders has to reach.
pub const TRANSACTION_MAX: Duration = Duration::from_secs(10);

/// A write transaction. Dropping it rolls it back.
#[derive(Debug)]
pub struct Tx {
    pub(super) dialect: Dialect,
    pub(super) uses_scripts: bool,
    /// A time before the first read that the transaction depends on.
    pub(super) begun: Instant,
    /// The statement that releases a session-level lock, which COMMIT does not release.
    pub(super) release: Option<&'static str>,
    /// Whether the transaction books orders, which requires the activity to be open.
    pub(super) is_sale: bool,
    pub(super) ignores_closing_time: bool,
    /// Whether `BEGIN` has yet to be sent, with the first script.
    pub(super) is_begin_pending: bool,
    /// `None` once the transaction has ended.
    connection: Option<Connection>,
    /// Held until the server has ended the transaction.
    permit: Option<OwnedSemaphorePermit>,
}

/// How a request's writes are committed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, strum::EnumIter)]
pub(super) enum Commit {
    /// The request commits by itself.
    Auto,
    Explicit,
}

impl Store {
    /// Starts a write transaction, or returns `Busy` if no connection becomes free in time.
    pub async fn begin(&self) -> Result<Tx, Refusal> {
        let begun = Instant::now();
        let (permit, begin) = match self.dialect {
            Dialect::Sqlite => (Some(pool::acquire(&self.writer).await?), "BEGIN IMMEDIATE"),
            Dialect::Postgres | Dialect::Mariadb | Dialect::Mysql => {
                (self.workload_permit().await?, "BEGIN")
            }
        };

        let (connection, ()) = self
            .pool
            .get_after(|connection| connection.begin(begin).boxed())
            .await?;
        Ok(self.transaction(begun, connection, permit))
    }

    /// Does what [`Self::begin`] does, but leaves `BEGIN` to a [script](Tx::script), which must be the
    /// transaction's first request.
    pub(super) async fn begin_with_script(&self) -> Result<Tx, Refusal> {
        let begun = Instant::now();
        let permit = self.workload_permit().await?;
        let mut tx = self.transaction(begun, self.pool.get().await?, permit);
        tx.is_begin_pending = true;
        Ok(tx)
    }

    fn transaction(
        &self,
        begun: Instant,
        connection: Connection,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Tx {
        Tx {
            dialect: self.dialect,
            uses_scripts: self.uses_scripts(),
            begun,
            release: None,
            is_sale: false,
            ignores_closing_time: self.ignores_closing_time,
            is_begin_pending: false,
            connection: Some(connection),
            permit,
        }
    }
}

impl Tx {
    /// Commits. Returns `OutcomeUnknown` if the server did not respond, because it may have
    /// committed.
    pub async fn commit(mut self) -> Result<(), Refusal> {
        self.check_deadline()?;
        let connection = self.connection()?;
        if let Err(refusal) = connection.raw(COMMIT).await {
            // The transaction may still be open.
            connection.is_reusable = false;
            return Err(of_commit(refusal));
        }
        self.end().await;
        Ok(())
    }

    /// Starts a script for [`Self::run_script`].
    pub(super) fn script(&self) -> Script {
        let mut script = Script::default();
        if self.is_begin_pending {
            script.push("BEGIN");
        }
        script
    }

    /// Runs a script. With [`Commit::Auto`], the same request ends the transaction, unless the script
    /// stops early.
    pub(super) async fn run_script(
        &mut self,
        mut script: Script,
        commit: Commit,
    ) -> Result<Reply, Stop> {
        if commit == Commit::Auto {
            self.check_deadline()?;
            script.push(COMMIT);
        }
        if script.sql().is_empty() {
            return Ok(Reply::default());
        }

        self.is_begin_pending = false;
        match (self.connection()?.script(&script).await, commit) {
            (Err(Stop::Error(refusal)), Commit::Auto) => Err(of_commit(refusal).into()),
            (Ok(reply), Commit::Auto) => {
                self.end().await;
                Ok(reply)
            }
            (result, _) => result,
        }
    }

    pub(super) async fn rows(&mut self, statement: Statement) -> Result<Vec<AnyRow>, Refusal> {
        self.connection()?.rows(statement).await
    }

    pub(super) async fn execute(&mut self, statement: Statement) -> Result<u64, Refusal> {
        self.connection()?.execute(statement).await
    }

    fn connection(&mut self) -> Result<&mut Connection, Refusal> {
        let begun = self.connection.as_mut().filter(|_| !self.is_begin_pending);
        begun.ok_or(Refusal::Internal)
    }

    fn check_deadline(&self) -> Result<(), Refusal> {
        if self.begun.elapsed() > TRANSACTION_MAX {
            return Err(Refusal::Busy);
        }
        Ok(())
    }

    /// Returns the connection of a committed transaction to the pool.
    async fn end(&mut self) {
        if let (Some(mut connection), Some(release)) = (self.connection.take(), self.release) {
            // If the release fails, closing the connection releases the lock.
            connection.is_reusable = connection.raw(release).await.is_ok();
        }
    }
}

/// A server that fails during a commit may have completed it.
fn of_commit(refusal: Refusal) -> Refusal {
    match refusal {
        Refusal::Unavailable { .. } => Refusal::OutcomeUnknown,
        refusal => refusal,
    }
}

impl Drop for Tx {
    fn drop(&mut self) {
        let Some(mut connection) = self.connection.take() else {
            return;
        };
        // Closing the connection both rolls back and releases a session-level lock.
        connection.is_reusable &= self.release.is_none();
        if connection.is_reusable && !self.is_begin_pending {
            let permit = self.permit.take();
            tokio::spawn(async move {
                let _closed_on_failure = connection.raw("ROLLBACK").await;
                drop(permit);
            });
        }
    }
}
