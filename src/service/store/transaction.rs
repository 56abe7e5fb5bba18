//! Write transactions.

use std::time::{Duration, Instant};

use futures::FutureExt;
use sqlx::any::AnyRow;
use tokio::sync::OwnedSemaphorePermit;

use super::Store;
use super::dialect::{Dialect, Statement};
use super::pool::{self, Connection};
use crate::domain::error::Refusal;

/// A transaction that has taken longer is rolled back. This bounds how far back a scan for new
/// orders has to reach.
pub const TRANSACTION_MAX: Duration = Duration::from_secs(10);

/// A write transaction. Dropping it rolls it back.
#[derive(Debug)]
pub struct Tx {
    pub(super) dialect: Dialect,
    /// A time before the first read that the transaction depends on.
    pub(super) begun: Instant,
    /// The statement that releases a session-level lock, which COMMIT does not release.
    pub(super) release: Option<&'static str>,
    /// Whether the transaction books orders, which requires the activity to be open.
    pub(super) is_sale: bool,
    pub(super) ignores_closing_time: bool,
    /// `None` once the transaction has ended.
    connection: Option<Connection>,
    /// Held until the server has ended the transaction.
    permit: Option<OwnedSemaphorePermit>,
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
        Ok(Tx {
            dialect: self.dialect,
            begun,
            release: None,
            is_sale: false,
            ignores_closing_time: self.ignores_closing_time,
            connection: Some(connection),
            permit,
        })
    }
}

impl Tx {
    /// Commits. Returns `OutcomeUnknown` if the server did not respond, because it may have
    /// committed.
    pub async fn commit(mut self) -> Result<(), Refusal> {
        if self.begun.elapsed() > TRANSACTION_MAX {
            return Err(Refusal::Busy);
        }

        let mut connection = self.connection.take().ok_or(Refusal::Internal)?;
        if let Err(refusal) = connection.raw(super::tag::COMMIT).await {
            // The transaction may still be open.
            connection.is_reusable = false;
            return Err(match refusal {
                Refusal::Unavailable { .. } => Refusal::OutcomeUnknown,
                refusal => refusal,
            });
        }

        if let Some(release) = self.release {
            // If the release fails, closing the connection releases the lock.
            connection.is_reusable = connection.raw(release).await.is_ok();
        }
        Ok(())
    }

    pub(super) async fn rows(&mut self, statement: Statement) -> Result<Vec<AnyRow>, Refusal> {
        self.connection
            .as_mut()
            .ok_or(Refusal::Internal)?
            .rows(statement)
            .await
    }

    pub(super) async fn execute(&mut self, statement: Statement) -> Result<u64, Refusal> {
        self.connection
            .as_mut()
            .ok_or(Refusal::Internal)?
            .execute(statement)
            .await
    }
}

impl Drop for Tx {
    fn drop(&mut self) {
        let Some(mut connection) = self.connection.take() else {
            return;
        };
        // Closing the connection both rolls back and releases a session-level lock.
        connection.is_reusable &= self.release.is_none();
        if connection.is_reusable {
            let permit = self.permit.take();
            tokio::spawn(async move {
                let _closed_on_failure = connection.raw("ROLLBACK").await;
                drop(permit);
            });
        }
    }
}
