//! The connection pool. Every wait for a connection has a deadline.

mod confirmed;
mod connection;

use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AnyConnection, Connection as _};
use tokio::time::sleep;

use self::confirmed::ConfirmedOrders;
pub(super) use self::connection::Connection;
pub use self::connection::STATEMENT_MAX;
use super::connector::{CONNECTION_WAIT, Connector, TRUSTED_IDLE_MAX, is_at_limit, within};
use super::dialect::Dialect;
use super::error::unreachable;
use super::permits::{Lane, Permit, Permits};
use crate::store::{Outage, StoreError};

/// Idle connections are closed after this time, before a firewall or the server drops them.
const IDLE_MAX: Duration = Duration::from_secs(180);
/// The same on MySQL, which closes them after the `wait_timeout` of [`Dialect::session`].
const MYSQL_IDLE_MAX: Duration = Duration::from_secs(10);
/// A closed connection fails within this time. One that takes longer may have met a slow server.
const CLOSED_DETECTION: Duration = Duration::from_secs(1);
/// The time for which the pool stays smaller after the server has refused a further connection.
const SHRINK_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
pub(super) struct Pool {
    pub(super) connector: Connector,
    idle: IdleList,
    pub(super) permits: Arc<Permits>,
    pub(super) confirmed: Arc<ConfirmedOrders>,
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
    /// Whether its server has been checked for the confirmed orders.
    is_checked: bool,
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
    pub(super) async fn connect(
        connector: Connector,
        dialect: Dialect,
        size: u32,
    ) -> Result<Self, sqlx::Error> {
        let idle = IdleList::default();
        idle.push(Session::new(connector.connect().await?, &connector));
        Ok(Self {
            connector,
            idle,
            permits: Arc::new(Permits::new(dialect, size as usize)),
            confirmed: Arc::new(ConfirmedOrders::new(dialect)),
            are_commits_blocked: Arc::default(),
        })
    }

    /// Returns a connection whose server has been checked for the confirmed orders. If the server refuses
    /// a new one because of its limit, this waits for one that is in use.
    pub(super) async fn get(&self, lane: Lane<'_>) -> Result<Connection, StoreError> {
        let started = Instant::now();
        let mut has_retried = false;
        loop {
            let permit = self.permits.for_statement(lane).await?;
            match self.take_or_open().await {
                Err(error) if is_at_limit(&error) && started.elapsed() < CONNECTION_WAIT => {
                    // With fewer permits than connections, each permit finds an idle one.
                    let permit = permit.detach();
                    tokio::spawn(async move {
                        sleep(SHRINK_TIME).await;
                        drop(permit);
                    });
                }
                session => {
                    let mut connection = self.lend(session, permit)?;
                    if !connection.is_checked() {
                        let checked_from = Instant::now();
                        match Box::pin(self.confirmed.check(&mut connection)).await {
                            // The health check leaves a connection idle without this check, and it may have been closed since.
                            Err(StoreError::MayHaveRun)
                                if !has_retried && checked_from.elapsed() < CLOSED_DETECTION =>
                            {
                                has_retried = true;
                                continue;
                            }
                            checked => checked?,
                        }
                        connection.mark_checked();
                    }
                    return Ok(connection);
                }
            }
        }
    }

    /// Runs `first`, which must be safe to repeat, such as a read or `BEGIN`. If the connection turns
    /// out to be closed, it runs again on a new one.
    pub(super) async fn get_after<T>(
        &self,
        lane: Lane<'_>,
        first: impl for<'a> Fn(&'a mut Connection) -> BoxFuture<'a, Result<T, StoreError>>,
    ) -> Result<(Connection, T), StoreError> {
        let mut connection = self.get(lane).await?;
        let started = Instant::now();
        match first(&mut connection).await {
            Err(StoreError::MayHaveRun | StoreError::Unavailable(_))
                if started.elapsed() < CLOSED_DETECTION =>
            {
                drop(connection);
                let mut connection = Box::pin(self.get(lane)).await?;
                let output = first(&mut connection).await?;
                Ok((connection, output))
            }
            output => Ok((connection, output?)),
        }
    }

    /// Closes expired connections and queries the server, without queueing behind requests.
    pub(super) async fn ping(&self, dialect: Dialect) -> Result<(), StoreError> {
        let idle_max = match dialect {
            Dialect::Mysql => MYSQL_IDLE_MAX,
            Dialect::Sqlite | Dialect::Postgres | Dialect::Mariadb => IDLE_MAX,
        };
        self.idle.close(|idle| idle.since.elapsed() > idle_max);
        let permit = self.permits.for_statement(Lane::Spare).await?;
        let mut connection = match self.take_or_open().await {
            Err(error) if is_at_limit(&error) => self.get(Lane::Shared).await?,
            session => self.lend(session, permit)?,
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
    pub(super) fn check_writable(&self) -> Result<(), StoreError> {
        if self.are_commits_blocked.load(Ordering::Relaxed) {
            return Err(StoreError::Unavailable(Outage::SynchronousReplica));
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
        permit: Permit,
    ) -> Result<Connection, StoreError> {
        let session = session.map_err(|error| unreachable(&error))?;
        Ok(Connection::new(self, session, permit))
    }
}

impl Session {
    fn new(connection: AnyConnection, connector: &Connector) -> Self {
        Self {
            connection,
            generation: connector.generation(),
            opened_at: Instant::now(),
            is_checked: false,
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
