//! Write transactions.
//!
//! A server can roll a transaction back between two statements of one [`Script`] and report no
//! error, as Galera does when another node wins a conflict. A transaction that runs scripts
//! therefore verifies itself:
//!
//! - Autocommit is off, so that no later statement commits by itself.
//! - A savepoint precedes the first write. A rollback deletes it, so releasing it just before
//!   `COMMIT` fails unless the orders, their events and the deduction are all in this transaction.
//! - The orders are counted after `COMMIT`, which also succeeds if nothing is left to commit.

use std::time::Duration;

use futures::FutureExt;
use sqlx::Row;
use sqlx::any::AnyRow;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use uuid::Uuid;

use super::cluster::MultiWriter;
use super::dialect::{Dialect, Statement};
use super::pool::Connection;
use super::script::{Reply, Script, Stop};
use super::tag::COMMIT;
use super::ticket::Tickets;
use super::write_failures::WriteKind;
use super::{Session, permits};
use crate::domain::busy::BusyCause;
use crate::store::StoreError;

/// A transaction that has taken longer is rolled back. This bounds how far back a scan for new
/// orders has to reach.
pub(crate) const TRANSACTION_MAX: Duration = Duration::from_secs(10);
const SAVEPOINT: &str = "booking";

/// A write transaction. Dropping it rolls it back. After a statement has failed, it cannot commit.
#[derive(Debug)]
pub struct Tx {
    pub(super) dialect: Dialect,
    pub(super) multi_writer: Option<MultiWriter>,
    pub(super) uses_scripts: bool,
    /// A time before the first read that the transaction depends on.
    pub(super) begun: Instant,
    /// The statement that releases a session-level lock, which COMMIT does not release.
    pub(super) release: Option<&'static str>,
    /// Whether the transaction books orders, which requires the activity to be open.
    pub(super) is_sale: bool,
    /// The period in which the transaction has read the stock that it changes.
    pub(super) period: Option<i64>,
    pub(super) kind: WriteKind,
    /// Whether the transaction changes a row. An empty one commits even on a full disk.
    pub(super) has_changes: bool,
    pub(super) ignores_closing_time: bool,
    pub(super) tickets: Tickets,
    /// Whether `BEGIN` has yet to be sent, with the first script.
    pub(super) is_begin_pending: bool,
    /// The orders that scripts have inserted, once a script has been sent.
    scripted_orders: Option<Vec<Uuid>>,
    /// True while a request is in flight, and after one has failed or was cancelled.
    is_in_doubt: bool,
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

impl Session<'_> {
    /// Starts a write transaction, or times out if no connection becomes free in time.
    pub async fn begin(&self) -> Result<Tx, StoreError> {
        let begun = Instant::now();
        let (permit, begin) = match self.store.dialect {
            Dialect::Sqlite => (
                Some(permits::acquire(&self.store.writer).await?),
                "BEGIN IMMEDIATE",
            ),
            Dialect::Postgres | Dialect::Mariadb | Dialect::Mysql => {
                (self.write_permit().await?, "BEGIN")
            }
        };

        let (connection, ()) = self
            .store
            .pool
            .get_after(self.lane, |connection| {
                connection.write = Some(self.write_kind());
                connection.begin(begin).boxed()
            })
            .await?;
        let tx = self.transaction(begun, connection, permit);
        self.claim_tickets(BusyCause::SlowDatabase)?;
        Ok(tx)
    }

    /// Does what [`Self::begin`] does, but leaves `BEGIN` to a [script](Tx::script), which must be the
    /// transaction's first request.
    pub(super) async fn begin_with_script(&self) -> Result<Tx, StoreError> {
        let begun = Instant::now();
        let permit = self.write_permit().await?;
        let mut tx = self.transaction(begun, self.connection().await?, permit);
        // Opening the connection may have revealed a multi-writer cluster.
        if tx.uses_scripts {
            tx.is_begin_pending = true;
        } else {
            tx.start_request()?.begin("BEGIN").await?;
            tx.is_in_doubt = false;
        }
        self.claim_tickets(BusyCause::SlowDatabase)?;
        Ok(tx)
    }

    fn transaction(
        &self,
        begun: Instant,
        connection: Connection,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Tx {
        Tx {
            dialect: self.store.dialect,
            multi_writer: self.store.connector().multi_writer(),
            uses_scripts: self.store.uses_scripts(),
            begun,
            release: None,
            is_sale: false,
            period: None,
            kind: self.write_kind(),
            has_changes: false,
            ignores_closing_time: self.ignores_closing_time,
            tickets: self.tickets.clone(),
            is_begin_pending: false,
            scripted_orders: None,
            is_in_doubt: false,
            connection: Some(connection),
            permit,
        }
    }
}

impl Tx {
    /// Commits. Returns `MayHaveCommitted` if the server may have committed despite an error.
    pub async fn commit(mut self) -> Result<(), StoreError> {
        if self.scripted_orders.is_some() {
            let script = self.script();
            return Ok(self.run_script(script, &[], Commit::Auto).await?);
        }
        self.check_age()?;
        let classify = match self.dialect {
            Dialect::Sqlite => StoreError::of_sqlite_commit,
            Dialect::Postgres | Dialect::Mariadb | Dialect::Mysql => StoreError::of_commit,
        };
        self.start_request()?.end(COMMIT).await.map_err(classify)?;
        self.end().await;
        Ok(())
    }

    /// Starts a script for [`Self::run_script`].
    pub(super) fn script(&self) -> Script {
        let mut script = Script::default();
        if self.is_begin_pending {
            script.push("BEGIN");
        }
        if self.scripted_orders.is_none() {
            script.push(format_args!("SAVEPOINT {SAVEPOINT}"));
            script.push("SET autocommit = 0");
        }
        script
    }

    /// Runs a script that completes the booking of `orders`. With [`Commit::Auto`], the same request
    /// ends the transaction, unless the script stops early. The transaction can continue only after
    /// [`Stop::Duplicate`].
    pub(super) async fn run_script(
        &mut self,
        mut script: Script,
        orders: &[Uuid],
        commit: Commit,
    ) -> Result<(), Stop> {
        let mut booked = self.scripted_orders.clone().unwrap_or_default();
        booked.extend(orders);
        if commit == Commit::Auto {
            self.check_age()?;
            push_verified_commit(&mut script, &booked);
        }
        if script.len() == 0 {
            return Ok(());
        }

        self.is_begin_pending = false;
        self.scripted_orders.get_or_insert_default();
        let result = self.start_request()?.script(&script).await;
        self.is_in_doubt = !matches!(result, Ok(_) | Err(Stop::Duplicate));
        let reply = result?;

        if commit == Commit::Auto {
            self.end().await;
            check_committed(&reply, &booked)?;
        }
        self.scripted_orders = Some(booked);
        Ok(())
    }

    pub(super) async fn rows(&mut self, statement: Statement) -> Result<Vec<AnyRow>, StoreError> {
        let rows = self.start_request()?.rows(statement).await?;
        self.is_in_doubt = false;
        Ok(rows)
    }

    pub(super) async fn execute(&mut self, statement: Statement) -> Result<u64, StoreError> {
        let changed = self.start_request()?.execute(statement).await?;
        self.is_in_doubt = false;
        self.has_changes |= changed > 0;
        Ok(changed)
    }

    /// Returns the connection, unless the state of the transaction on the server is in doubt. An
    /// error can undo one statement or the whole transaction, so no request may follow it.
    fn start_request(&mut self) -> Result<&mut Connection, StoreError> {
        if self.is_begin_pending || std::mem::replace(&mut self.is_in_doubt, true) {
            return Err(StoreError::Internal);
        }
        let connection = self.connection.as_mut().ok_or(StoreError::Internal)?;
        connection.write = Some(self.kind);
        Ok(connection)
    }

    fn check_age(&self) -> Result<(), StoreError> {
        if self.begun.elapsed() > TRANSACTION_MAX {
            return Err(StoreError::TimedOut(BusyCause::SlowDatabase));
        }
        Ok(())
    }

    /// Returns the connection of a committed transaction to the pool.
    async fn end(&mut self) {
        let Some(mut connection) = self.connection.take() else {
            return;
        };
        if self.has_changes {
            connection.confirm_write();
        }
        if let Some(release) = self.release {
            let _released_by_closing = connection.end(release).await;
        }
    }
}

fn push_verified_commit(script: &mut Script, orders: &[Uuid]) {
    script.push_release(SAVEPOINT);
    script.push_commit();
    script.push("SET autocommit = 1");
    if !orders.is_empty() {
        let ids: Vec<String> = orders.iter().map(Uuid::to_string).collect();
        let ids = ids.join("', '");
        script.push(format_args!(
            "SELECT COUNT(*) AS committed FROM orders WHERE id IN ('{ids}')"
        ));
    }
}

/// Checks the count that [`push_verified_commit`] has requested.
fn check_committed(reply: &Reply, orders: &[Uuid]) -> Result<(), StoreError> {
    let count = reply.rows.last().map(|row| row.try_get("committed"));
    let committed: i64 = count.and_then(Result::ok).unwrap_or(0);
    if committed != orders.len() as i64 {
        tracing::warn!(
            committed,
            sent = orders.len(),
            "orders are missing after COMMIT"
        );
        return Err(StoreError::MayHaveCommitted);
    }
    Ok(())
}

impl Drop for Tx {
    fn drop(&mut self) {
        let Some(mut connection) = self.connection.take() else {
            return;
        };
        if self.is_begin_pending {
            return;
        }
        // SQLite refuses the rollback if it has already done it, which must not replace the cause.
        connection.write = None;
        // Closing the connection both rolls back and releases a session-level lock.
        if std::mem::take(&mut connection.is_reusable) {
            let rollback = match self.scripted_orders {
                Some(_) => "ROLLBACK; SET autocommit = 1",
                None => "ROLLBACK",
            };
            let permit = self.permit.take();
            let release = self.release;
            tokio::spawn(async move {
                if let (Ok(()), Some(release)) = (connection.end(rollback).await, release) {
                    let _released_by_closing = connection.end(release).await;
                }
                drop(permit);
            });
        }
    }
}
