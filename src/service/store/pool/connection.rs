//! A connection that is borrowed from the pool. Every statement has a deadline.

use std::time::Duration;

use flashlock_lock::database::{REVOKED, is_one_of};
use futures::TryStreamExt;
use futures::future::BoxFuture;
use sqlx::any::AnyRow;
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, Either};
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use super::{CLOSED_DETECTION, IdleList, Pool, Session};
use crate::store::connector::Connector;
use crate::store::dialect::Statement;
use crate::store::permits::Permit;
use crate::store::script::{Reply, Script, Stop};
use crate::store::write_failures::WriteKind;
use crate::store::{Outage, StoreError};

/// The client-side deadline of a statement. The server's own statement timeout is slightly shorter.
pub const STATEMENT_MAX: Duration = Duration::from_secs(6);
/// A session that declines writes is replaced, because a new one may reach a new primary. It is kept
/// until it has this age, so that a read-only server does not receive a connection per request.
const DECLINING_AGE_MAX: Duration = Duration::from_secs(1);

/// A connection in use. Dropping it returns it to the pool if it is reusable, and closes it
/// otherwise.
#[derive(Debug)]
pub(in crate::store) struct Connection {
    session: Option<Session>,
    /// False while a statement is in flight, and after the server has proved unreachable or
    /// read-only, or has failed to end a transaction.
    pub(in crate::store) is_reusable: bool,
    /// The write that the current requests belong to, and against which their errors count.
    pub(in crate::store) write: Option<WriteKind>,
    route: Route,
    connector: Connector,
    idle: IdleList,
    _permit: Permit,
}

/// How a statement has to be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Route {
    /// The server session is exclusive, so it keeps prepared statements.
    Direct,
    /// A pooler may switch server sessions between the two round trips that prepare and execute a
    /// statement, so each statement needs a transaction around it.
    Pooler,
    /// A transaction pins the pooler's server session.
    PoolerTransaction,
}

impl Connection {
    pub(super) fn new(pool: &Pool, session: Session, permit: Permit) -> Self {
        let route = if pool.connector.is_behind_pooler() {
            Route::Pooler
        } else {
            Route::Direct
        };
        Self {
            session: Some(session),
            is_reusable: true,
            write: None,
            route,
            connector: pool.connector.clone(),
            idle: pool.idle.clone(),
            _permit: permit,
        }
    }

    pub(super) fn is_checked(&self) -> bool {
        self.session.as_ref().is_some_and(|it| it.is_checked)
    }

    pub(super) fn mark_checked(&mut self) {
        if let Some(session) = &mut self.session {
            session.is_checked = true;
        }
    }

    /// Keeps the connections that are open now, including this one, from being borrowed again.
    pub(in crate::store) fn retire_all(&self) {
        self.connector.retire(self.connector.generation());
    }

    /// Runs writes in a transaction of their own.
    pub(in crate::store) async fn run_transaction(
        &mut self,
        statements: Vec<Statement>,
    ) -> Result<(), StoreError> {
        let route = self.route;
        self.begin("BEGIN").await?;
        for statement in statements {
            if let Err(error) = self.execute(statement).await {
                // Closing the connection rolls back.
                self.is_reusable = false;
                return Err(error);
            }
        }
        self.end("COMMIT").await?;
        self.route = route;
        Ok(())
    }

    /// Starts a transaction. The caller must end it before the connection is reused.
    pub(in crate::store) async fn begin(&mut self, sql: &'static str) -> Result<(), StoreError> {
        if self.route == Route::Direct {
            return self.raw(sql).await;
        }
        self.route = Route::PoolerTransaction;
        self.begin_behind_pooler().await
    }

    pub(in crate::store) async fn rows(
        &mut self,
        statement: Statement,
    ) -> Result<Vec<AnyRow>, StoreError> {
        let statement = self.enter(statement).await?;
        let rows = timeout(STATEMENT_MAX, statement.fetch_all(self.start()?)).await;
        let rows = self.finish(rows).await;
        self.leave(rows).await
    }

    /// Runs a write that commits by itself, and returns its rows.
    pub(in crate::store) async fn write_returning(
        &mut self,
        kind: WriteKind,
        statement: Statement,
    ) -> Result<Vec<AnyRow>, StoreError> {
        self.write = Some(kind);
        let rows = self.rows(statement).await?;
        self.confirm_write();
        Ok(rows)
    }

    /// Records that the current [`Self::write`] has committed.
    pub(in crate::store) fn confirm_write(&mut self) {
        if let Some(kind) = self.write.take() {
            self.connector.write_failures().record_success(kind);
        }
    }

    /// Runs a read in a transaction of its own, after the `SET LOCAL` in `settings`.
    pub(in crate::store) async fn rows_with(
        &mut self,
        settings: &'static str,
        statement: Statement,
    ) -> Result<Vec<AnyRow>, StoreError> {
        let route = self.route;
        self.begin("BEGIN").await?;
        let rows = match self.raw(settings).await {
            Ok(()) => self.rows(statement).await,
            Err(error) => Err(error),
        };
        if self.is_reusable {
            let _closed_on_failure = self.end("ROLLBACK").await;
        }
        self.route = route;
        rows
    }

    /// Runs a read with other `settings` and its own deadline, and then closes the connection, so
    /// that no other request inherits them.
    pub(in crate::store) async fn long_read(
        mut self,
        settings: &'static str,
        statement: Statement,
        limit: Duration,
    ) -> Result<Vec<AnyRow>, StoreError> {
        self.begin("BEGIN").await?;
        let connection = self.start()?;
        let read = async {
            sqlx::raw_sql(settings).execute(&mut *connection).await?;
            statement.persistent(false).fetch_all(connection).await
        };
        let rows = timeout(limit, read).await;
        let rows = self.finish(rows).await;
        if let Some(session) = self.session.take() {
            let _dropped_anyway = timeout(CLOSED_DETECTION, session.connection.close()).await;
        }
        rows
    }

    pub(in crate::store) async fn execute(
        &mut self,
        statement: Statement,
    ) -> Result<u64, StoreError> {
        let statement = self.enter(statement).await?;
        let done = timeout(STATEMENT_MAX, statement.execute(self.start()?)).await;
        let done = self.finish(done).await;
        Ok(self.leave(done).await?.rows_affected())
    }

    /// Runs a script. If it stops early, the caller must end any transaction that it has started.
    pub(in crate::store) async fn script(&mut self, script: &Script) -> Result<Reply, Stop> {
        let mut results = sqlx::raw_sql(AssertSqlSafe(script.sql())).fetch_many(self.start()?);
        let mut reply = Reply::default();
        let read_all = async {
            loop {
                match results.try_next().await {
                    Ok(Some(Either::Left(done))) => reply.counts.push(done.rows_affected()),
                    Ok(Some(Either::Right(row))) => reply.rows.push(row),
                    Ok(None) if reply.counts.len() == script.len() => return Ok(None),
                    Ok(None) => {
                        let cause = "a proxy does not return one result for each statement";
                        return Err(sqlx::Error::Protocol(cause.to_string()));
                    }
                    Err(error) => {
                        let stop = script.expected_stop(reply.counts.len(), &error);
                        return stop.map(Some).ok_or(error);
                    }
                }
            }
        };
        let stop = timeout(STATEMENT_MAX, read_all).await;
        drop(results);

        match self.finish(stop).await {
            Ok(None) => Ok(reply),
            Ok(Some(stop)) => Err(stop),
            Err(error) => Err(script.outcome(reply.counts.len(), error).into()),
        }
    }

    /// Runs a statement that ends a transaction or releases a lock. If it fails, the connection is
    /// closed, which has the same effect as a rollback.
    pub(in crate::store) async fn end(&mut self, sql: &'static str) -> Result<(), StoreError> {
        let ended = self.raw(sql).await;
        self.is_reusable = ended.is_ok();
        ended
    }

    /// Runs queries that prepare no statement, and so need no transaction behind a pooler.
    pub(in crate::store) async fn inspect<T>(
        &mut self,
        read: impl for<'a> Fn(&'a mut AnyConnection) -> BoxFuture<'a, Result<T, sqlx::Error>>,
    ) -> Result<T, StoreError> {
        let result = timeout(STATEMENT_MAX, read(self.start()?)).await;
        self.finish(result).await
    }

    /// Checks whether the server has joined or left a multi-writer cluster.
    pub(super) async fn check_cluster(&mut self) -> Result<(), StoreError> {
        let connector = self.connector.clone();
        let checked = timeout(STATEMENT_MAX, connector.check_cluster(self.start()?)).await;
        self.finish(checked).await.map(drop)
    }

    /// Adapts a statement to the route, and starts its transaction if it needs one.
    async fn enter(&mut self, statement: Statement) -> Result<Statement, StoreError> {
        match self.route {
            Route::Direct => return Ok(statement),
            Route::Pooler => self.begin_behind_pooler().await?,
            Route::PoolerTransaction => {}
        }
        Ok(statement.persistent(false))
    }

    /// Ends the transaction that [`Self::enter`] started, if any.
    async fn leave<T>(&mut self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if self.route != Route::Pooler || !self.is_reusable {
            return result;
        }
        if result.is_err() {
            let _closed_on_failure = self.end("ROLLBACK").await;
            return result;
        }
        match self.end("COMMIT").await.map_err(StoreError::of_commit) {
            // To the caller, this is like a connection that fails during a single statement.
            Err(StoreError::MayHaveCommitted) => Err(StoreError::MayHaveRun),
            committed => committed.and(result),
        }
    }

    async fn begin_behind_pooler(&mut self) -> Result<(), StoreError> {
        let begun = self.raw(self.connector.begin_behind_pooler()).await;
        // A failure after the first of its statements leaves the transaction open.
        self.is_reusable = begun.is_ok();
        begun
    }

    async fn raw(&mut self, sql: &'static str) -> Result<(), StoreError> {
        let done = timeout(STATEMENT_MAX, sqlx::raw_sql(sql).execute(self.start()?)).await;
        self.finish(done).await.map(drop)
    }

    fn start(&mut self) -> Result<&mut AnyConnection, StoreError> {
        self.is_reusable = false;
        let session = self.session.as_mut().ok_or(StoreError::Internal)?;
        Ok(&mut session.connection)
    }

    async fn may_have_old_credentials(&mut self) -> bool {
        let Some(opened_at) = self.session.as_ref().map(|session| session.opened_at) else {
            return false;
        };
        self.connector.has_newer_credentials(opened_at).await
    }

    async fn finish<T>(
        &mut self,
        result: Result<Result<T, sqlx::Error>, Elapsed>,
    ) -> Result<T, StoreError> {
        let result = result
            .map_err(|elapsed| sqlx::Error::Io(elapsed.into()))
            .flatten();
        let is_revoked = result
            .as_ref()
            .is_err_and(|error| is_one_of(error, REVOKED));
        if is_revoked && Box::pin(self.may_have_old_credentials()).await {
            return Err(StoreError::Unavailable(Outage::WriteAccess));
        }

        if let (Some(kind), Err(error)) = (self.write, &result) {
            self.connector.write_failures().record_error(kind, error);
        }
        let result = result.map_err(StoreError::from);
        let is_new = |session: &Session| session.opened_at.elapsed() < DECLINING_AGE_MAX;
        self.is_reusable = match &result {
            Err(StoreError::MayHaveRun) => false,
            Err(StoreError::Unavailable(_)) => self.session.as_ref().is_some_and(is_new),
            Ok(_) | Err(_) => true,
        };
        if let Some(session) = self.session.as_ref().filter(|_| !self.is_reusable) {
            // A restart, a failover or a change of the schema affects the other connections too.
            self.connector.retire(session.generation);
        }
        result
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if let Some(session) = self.session.take().filter(|_| self.is_reusable) {
            self.idle.push(session);
        }
    }
}
