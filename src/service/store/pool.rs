//! The connection pool. Every wait for a connection and every statement has a deadline.

use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use flashlock_lock::database::{REVOKED, is_one_of};
use futures::TryStreamExt;
use futures::future::BoxFuture;
use sqlx::any::AnyRow;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, Either};
use tokio::time::error::Elapsed;
use tokio::time::{sleep, timeout};

use super::connector::{CONNECTION_WAIT, Connector, TRUSTED_IDLE_MAX, is_at_limit, within};
use super::dialect::{Dialect, Statement};
use super::error::{DECLINED, UNAVAILABLE, may_have_run, of_commit, unavailable};
use super::places::{Place, Places};
use super::script::{Reply, Script, Stop};
use super::write_failures::WriteKind;
use crate::domain::error::Refusal;

/// The client-side deadline of a statement. The server's own statement timeout is slightly shorter.
pub const STATEMENT_MAX: Duration = Duration::from_secs(6);
/// Idle connections are closed after this time, before a firewall or the server drops them.
const IDLE_MAX: Duration = Duration::from_secs(180);
/// The same on MySQL, which closes them after the `wait_timeout` of [`Dialect::session`].
const MYSQL_IDLE_MAX: Duration = Duration::from_secs(10);
/// A closed connection fails within this time. One that takes longer may have met a slow server.
const CLOSED_DETECTION: Duration = Duration::from_secs(1);
/// The time for which the pool stays smaller after the server has refused a further connection.
const SHRINK_TIME: Duration = Duration::from_secs(1);
/// A session that declines writes is replaced, because a new one may reach a new primary. It is kept
/// until it has this age, so that a read-only server does not receive a connection per request.
const DECLINING_AGE_MAX: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
pub(super) struct Pool {
    pub(super) connector: Connector,
    idle: IdleList,
    pub(super) places: Places,
    /// Whether the last health check found commits that wait for a replica.
    are_commits_blocked: Arc<AtomicBool>,
}

/// The idle connections.
///
/// sqlx's pool pings each connection that it takes back, which costs a round trip. A generic pool
/// could replace only this list, and not the handling of connection limits and outages around it.
#[derive(Debug, Clone, Default)]
struct IdleList(Arc<Mutex<Vec<Idle>>>);

#[derive(Debug)]
struct Idle {
    since: Instant,
    session: Session,
}

#[derive(Debug)]
struct Session {
    connection: AnyConnection,
    /// The connector's generation when the connection was opened.
    generation: u64,
    opened_at: Instant,
}

/// A connection in use. Dropping it returns it to the pool if it is reusable, and closes it
/// otherwise.
#[derive(Debug)]
pub(super) struct Connection {
    session: Option<Session>,
    /// False while a statement is in flight, and after the server has proved unreachable or
    /// read-only, or has failed to end a transaction.
    pub(super) is_reusable: bool,
    /// The write that the current requests belong to, and against which their errors count.
    pub(super) write: Option<WriteKind>,
    route: Route,
    connector: Connector,
    idle: IdleList,
    _place: Place,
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

/// Creates the database file, if it is missing, so that only its owner can read it.
pub(super) fn create_sqlite_file(url: &str) -> Result<(), sqlx::Error> {
    let options: SqliteConnectOptions = url.parse()?;
    let path = options.get_filename();
    // An existing file is not opened: closing it would release this process's POSIX locks on it.
    match OpenOptions::new()
        .create_new(true)
        .write(true)
        .mode(0o600)
        .open(path)
    {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
            Err(io::Error::new(error.kind(), format!("{}: {error}", path.display())).into())
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

impl Pool {
    /// Allows `size` connections, and a spare one for [`Self::ping`].
    pub(super) async fn connect(connector: Connector, size: u32) -> Result<Self, sqlx::Error> {
        let idle = IdleList::default();
        idle.push(Session::new(connector.connect().await?, &connector));
        Ok(Self {
            connector,
            idle,
            places: Places::new(size as usize),
            are_commits_blocked: Arc::default(),
        })
    }

    /// Returns a connection. If the server refuses a new one because of its limit, this waits for one
    /// that is in use.
    pub(super) async fn get(&self) -> Result<Connection, Refusal> {
        let started = Instant::now();
        loop {
            let place = self.places.take().await?;
            match self.take_or_open().await {
                Err(error) if is_at_limit(&error) && started.elapsed() < CONNECTION_WAIT => {
                    // With fewer permits than connections, each permit finds an idle one.
                    let permit = place.into_permit();
                    tokio::spawn(async move {
                        sleep(SHRINK_TIME).await;
                        drop(permit);
                    });
                }
                session => return self.lend(session, place),
            }
        }
    }

    /// Runs `first`, which must be safe to repeat, such as a read or `BEGIN`. If the connection turns
    /// out to be closed, it runs again on a new one.
    pub(super) async fn get_after<T>(
        &self,
        first: impl for<'a> Fn(&'a mut Connection) -> BoxFuture<'a, Result<T, Refusal>>,
    ) -> Result<(Connection, T), Refusal> {
        let mut connection = self.get().await?;
        let started = Instant::now();
        match first(&mut connection).await {
            Err(Refusal::Unavailable { .. }) if started.elapsed() < CLOSED_DETECTION => {
                drop(connection);
                let mut connection = Box::pin(self.get()).await?;
                let output = first(&mut connection).await?;
                Ok((connection, output))
            }
            output => Ok((connection, output?)),
        }
    }

    /// Closes expired connections and queries the server, without queueing behind requests.
    pub(super) async fn ping(&self, dialect: Dialect) -> Result<(), Refusal> {
        let idle_max = match dialect {
            Dialect::Mysql => MYSQL_IDLE_MAX,
            Dialect::Sqlite | Dialect::Postgres | Dialect::Mariadb => IDLE_MAX,
        };
        self.idle.close(|idle| idle.since.elapsed() > idle_max);
        let place = self.places.spare().take().await?;
        let mut connection = match self.take_or_open().await {
            Err(error) if is_at_limit(&error) => self.get().await?,
            session => self.lend(session, place)?,
        };
        connection.check_cluster().await?;
        let blocked = connection
            .rows(dialect.sql(dialect.blocked_commits()))
            .await;
        let are_blocked = blocked.as_ref().is_ok_and(|rows| !rows.is_empty());
        match (
            self.are_commits_blocked
                .swap(are_blocked, Ordering::Relaxed),
            are_blocked,
        ) {
            (false, true) => tracing::error!("writes are refused while commits wait for a replica"),
            (true, false) => tracing::info!("commits no longer wait for a replica"),
            _ => {}
        }
        blocked.map(drop)
    }

    /// Fails while commits wait for a replica. The server keeps the session of such a commit even
    /// after its client has left, so each further write would leak one.
    pub(super) fn check_writable(&self) -> Result<(), Refusal> {
        if self.are_commits_blocked.load(Ordering::Relaxed) {
            return Err(Refusal::Unavailable {
                server: "the database's synchronous replica",
            });
        }
        Ok(())
    }

    async fn take_or_open(&self) -> Result<Session, sqlx::Error> {
        let generation = self.connector.generation();
        self.idle
            .close(|idle| idle.session.generation != generation);
        let idle = self.idle.lock().pop();
        match idle {
            Some(idle) if idle.since.elapsed() < TRUSTED_IDLE_MAX => Ok(idle.session),
            // Boxing this rare path keeps the future of every statement small.
            idle => Box::pin(self.test_or_open(idle)).await,
        }
    }

    async fn test_or_open(&self, idle: Option<Idle>) -> Result<Session, sqlx::Error> {
        within(CONNECTION_WAIT, async {
            if let Some(Idle { mut session, .. }) = idle {
                let ping = session.connection.ping();
                if within(CLOSED_DETECTION, ping).await.is_ok() {
                    return Ok(session);
                }
                self.idle.close(|_| true);
            }
            let connection = self.connector.connect_if_room().await?;
            Ok(Session::new(connection, &self.connector))
        })
        .await
    }

    /// Whatever keeps a connection from opening, such as a rotated password, is an outage.
    fn lend(
        &self,
        session: Result<Session, sqlx::Error>,
        place: Place,
    ) -> Result<Connection, Refusal> {
        let route = if self.connector.is_behind_pooler() {
            Route::Pooler
        } else {
            Route::Direct
        };
        Ok(Connection {
            session: Some(session.map_err(|error| unavailable(&error))?),
            is_reusable: true,
            write: None,
            route,
            connector: self.connector.clone(),
            idle: self.idle.clone(),
            _place: place,
        })
    }
}

impl Session {
    fn new(connection: AnyConnection, connector: &Connector) -> Self {
        Self {
            connection,
            generation: connector.generation(),
            opened_at: Instant::now(),
        }
    }
}

impl IdleList {
    fn lock(&self) -> MutexGuard<'_, Vec<Idle>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, session: Session) {
        let since = Instant::now();
        self.lock().push(Idle { since, session });
    }

    fn close(&self, filter: impl Fn(&Idle) -> bool) {
        self.lock().retain(|idle| !filter(idle));
    }
}

impl Connection {
    /// Starts a transaction. The caller must end it before the connection is reused.
    pub(super) async fn begin(&mut self, sql: &'static str) -> Result<(), Refusal> {
        if self.route == Route::Direct {
            return self.raw(sql).await;
        }
        self.route = Route::PoolerTransaction;
        self.begin_behind_pooler().await
    }

    pub(super) async fn rows(&mut self, statement: Statement) -> Result<Vec<AnyRow>, Refusal> {
        let statement = self.enter(statement).await?;
        let rows = timeout(STATEMENT_MAX, statement.fetch_all(self.start()?)).await;
        let rows = self.finish(rows).await;
        self.leave(rows).await
    }

    /// Runs a write that commits by itself, and returns its rows.
    pub(super) async fn write_returning(
        &mut self,
        kind: WriteKind,
        statement: Statement,
    ) -> Result<Vec<AnyRow>, Refusal> {
        self.write = Some(kind);
        let rows = self.rows(statement).await?;
        self.confirm_write();
        Ok(rows)
    }

    /// Records that the current [`Self::write`] has committed.
    pub(super) fn confirm_write(&mut self) {
        if let Some(kind) = self.write.take() {
            self.connector.write_failures().record_success(kind);
        }
    }

    /// Runs a read in a transaction of its own, after the `SET LOCAL` in `settings`.
    pub(super) async fn rows_with(
        &mut self,
        settings: &'static str,
        statement: Statement,
    ) -> Result<Vec<AnyRow>, Refusal> {
        let route = self.route;
        self.begin("BEGIN").await?;
        let rows = match self.raw(settings).await {
            Ok(()) => self.rows(statement).await,
            Err(refusal) => Err(refusal),
        };
        if self.is_reusable {
            let _closed_on_failure = self.end("ROLLBACK").await;
        }
        self.route = route;
        rows
    }

    /// Runs a read with other `settings` and its own deadline, and then closes the connection, so
    /// that no other request inherits them.
    pub(super) async fn long_read(
        mut self,
        settings: &'static str,
        statement: Statement,
        limit: Duration,
    ) -> Result<Vec<AnyRow>, Refusal> {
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

    pub(super) async fn execute(&mut self, statement: Statement) -> Result<u64, Refusal> {
        let statement = self.enter(statement).await?;
        let done = timeout(STATEMENT_MAX, statement.execute(self.start()?)).await;
        let done = self.finish(done).await;
        Ok(self.leave(done).await?.rows_affected())
    }

    /// Runs a script. If it stops early, the caller must end any transaction that it has started.
    pub(super) async fn script(&mut self, script: &Script) -> Result<Reply, Stop> {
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
            Err(refusal) => Err(script.outcome(reply.counts.len(), refusal).into()),
        }
    }

    /// Runs a statement that ends a transaction or releases a lock. If it fails, the connection is
    /// closed, which has the same effect as a rollback.
    pub(super) async fn end(&mut self, sql: &'static str) -> Result<(), Refusal> {
        let ended = self.raw(sql).await;
        self.is_reusable = ended.is_ok();
        ended
    }

    /// Runs queries that prepare no statement, and so need no transaction behind a pooler.
    pub(super) async fn inspect<T>(
        &mut self,
        read: impl for<'a> Fn(&'a mut AnyConnection) -> BoxFuture<'a, Result<T, sqlx::Error>>,
    ) -> Result<T, Refusal> {
        let result = timeout(STATEMENT_MAX, read(self.start()?)).await;
        self.finish(result).await
    }

    /// Checks whether the server has joined or left a multi-writer cluster.
    async fn check_cluster(&mut self) -> Result<(), Refusal> {
        let connector = self.connector.clone();
        let checked = timeout(STATEMENT_MAX, connector.check_cluster(self.start()?)).await;
        self.finish(checked).await.map(drop)
    }

    /// Adapts a statement to the route, and starts its transaction if it needs one.
    async fn enter(&mut self, statement: Statement) -> Result<Statement, Refusal> {
        match self.route {
            Route::Direct => return Ok(statement),
            Route::Pooler => self.begin_behind_pooler().await?,
            Route::PoolerTransaction => {}
        }
        Ok(statement.persistent(false))
    }

    /// Ends the transaction that [`Self::enter`] started, if any.
    async fn leave<T>(&mut self, result: Result<T, Refusal>) -> Result<T, Refusal> {
        if self.route != Route::Pooler || !self.is_reusable {
            return result;
        }
        if result.is_err() {
            let _closed_on_failure = self.end("ROLLBACK").await;
            return result;
        }
        match self.end("COMMIT").await.map_err(of_commit) {
            // To the caller, this is like a connection that fails during a single statement.
            Err(Refusal::OutcomeUnknown) => Err(UNAVAILABLE),
            committed => committed.and(result),
        }
    }

    async fn begin_behind_pooler(&mut self) -> Result<(), Refusal> {
        let begun = self.raw(self.connector.begin_behind_pooler()).await;
        // A failure after the first of its statements leaves the transaction open.
        self.is_reusable = begun.is_ok();
        begun
    }

    async fn raw(&mut self, sql: &'static str) -> Result<(), Refusal> {
        let done = timeout(STATEMENT_MAX, sqlx::raw_sql(sql).execute(self.start()?)).await;
        self.finish(done).await.map(drop)
    }

    fn start(&mut self) -> Result<&mut AnyConnection, Refusal> {
        self.is_reusable = false;
        let session = self.session.as_mut().ok_or(Refusal::Internal)?;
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
    ) -> Result<T, Refusal> {
        let result = result
            .map_err(|elapsed| sqlx::Error::Io(elapsed.into()))
            .flatten();
        let is_revoked = result
            .as_ref()
            .is_err_and(|error| is_one_of(error, REVOKED));
        if is_revoked && Box::pin(self.may_have_old_credentials()).await {
            return Err(DECLINED);
        }

        if let (Some(kind), Err(error)) = (self.write, &result) {
            self.connector.write_failures().record_error(kind, error);
        }
        let result = result.map_err(Refusal::from);
        let is_new = |session: &Session| session.opened_at.elapsed() < DECLINING_AGE_MAX;
        self.is_reusable = match &result {
            Err(refusal) if may_have_run(refusal) => false,
            Err(Refusal::Unavailable { .. }) => self.session.as_ref().is_some_and(is_new),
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
