//! The connection pool. Every wait for a connection and every statement has a deadline.

use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use sqlx::any::{AnyPoolOptions, AnyRow};
use sqlx::pool::PoolConnection;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{Any, AnyConnection, AnyPool};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use super::dialect::{Dialect, Statement};
use crate::domain::error::Refusal;

/// The client-side deadline of a statement. The server's own statement timeout is slightly shorter.
pub const STATEMENT_MAX: Duration = Duration::from_secs(6);
/// The longest wait for a free connection.
pub(super) const CONNECTION_WAIT: Duration = Duration::from_secs(3);
/// Idle connections are closed after this time, before a firewall or the server drops them.
const IDLE_MAX: Duration = Duration::from_secs(180);

#[derive(Debug, Clone)]
pub(super) struct Pool {
    connector: AnyPool,
    idle: IdleList,
    permits: Arc<Semaphore>,
}

/// Idle connections are kept here because sqlx pings each one that it takes back, which costs a
/// round trip.
#[derive(Debug, Clone, Default)]
struct IdleList(Arc<Mutex<Vec<Idle>>>);

#[derive(Debug)]
struct Idle {
    since: Instant,
    connection: PoolConnection<Any>,
}

/// A connection in use. Dropping it returns it to the pool if it is reusable, and closes it
/// otherwise.
#[derive(Debug)]
pub(super) struct Connection {
    inner: Option<PoolConnection<Any>>,
    /// False while a statement is in flight, and after the server has proved unreachable or
    /// read-only.
    pub(super) is_reusable: bool,
    idle: IdleList,
    _permit: Option<OwnedSemaphorePermit>,
}

/// Returns options for a pool whose sessions do not depend on the server's defaults.
pub(crate) fn pool_options(url: &str) -> AnyPoolOptions {
    let session = Dialect::of_url(url).session();
    AnyPoolOptions::new().after_connect(move |connection, _| {
        Box::pin(async move { sqlx::raw_sql(session).execute(connection).await.map(drop) })
    })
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

/// Waits for a permit, and returns `Busy` if none is free within [`CONNECTION_WAIT`].
pub(super) async fn acquire(semaphore: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, Refusal> {
    let permit = timeout(CONNECTION_WAIT, Arc::clone(semaphore).acquire_owned()).await;
    permit
        .map_err(|_elapsed| Refusal::Busy)?
        .map_err(|_closed| Refusal::Internal)
}

impl Pool {
    /// Allows `size` connections, and one more for [`Self::ping`].
    pub(super) async fn connect(url: &str, size: u32) -> Result<Self, sqlx::Error> {
        let connector = pool_options(url)
            .max_connections(size.saturating_add(1))
            .acquire_timeout(CONNECTION_WAIT)
            .test_before_acquire(false)
            .connect(url)
            .await?;
        Ok(Self {
            connector,
            idle: IdleList::default(),
            permits: Arc::new(Semaphore::new(size as usize)),
        })
    }

    pub(super) async fn get(&self) -> Result<Connection, Refusal> {
        self.check_out(Some(acquire(&self.permits).await?)).await
    }

    /// Closes expired connections and queries the server, without queueing behind requests.
    pub(super) async fn ping(&self) -> Result<(), Refusal> {
        self.idle.close(|idle| idle.since.elapsed() > IDLE_MAX);
        self.check_out(None).await?.raw("SELECT 1").await
    }

    async fn check_out(&self, permit: Option<OwnedSemaphorePermit>) -> Result<Connection, Refusal> {
        let idle = self.idle.lock().pop();
        let inner = match idle {
            Some(idle) => idle.connection,
            None => self.connector.acquire().await?,
        };
        Ok(Connection {
            inner: Some(inner),
            is_reusable: true,
            idle: self.idle.clone(),
            _permit: permit,
        })
    }
}

impl IdleList {
    fn lock(&self) -> MutexGuard<'_, Vec<Idle>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn close(&self, filter: fn(&mut Idle) -> bool) {
        self.lock()
            .extract_if(.., filter)
            .for_each(|idle| drop(idle.connection.detach()));
    }
}

impl Connection {
    pub(super) async fn rows(&mut self, statement: Statement) -> Result<Vec<AnyRow>, Refusal> {
        let rows = timeout(STATEMENT_MAX, statement.fetch_all(self.start()?)).await;
        self.finish(rows)
    }

    pub(super) async fn execute(&mut self, statement: Statement) -> Result<u64, Refusal> {
        let done = timeout(STATEMENT_MAX, statement.execute(self.start()?)).await;
        Ok(self.finish(done)?.rows_affected())
    }

    pub(super) async fn raw(&mut self, sql: &'static str) -> Result<(), Refusal> {
        let done = timeout(STATEMENT_MAX, sqlx::raw_sql(sql).execute(self.start()?)).await;
        self.finish(done).map(drop)
    }

    fn start(&mut self) -> Result<&mut AnyConnection, Refusal> {
        self.is_reusable = false;
        self.inner.as_deref_mut().ok_or(Refusal::Internal)
    }

    fn finish<T>(&mut self, result: Result<Result<T, sqlx::Error>, Elapsed>) -> Result<T, Refusal> {
        let result = result
            .map_err(|elapsed| sqlx::Error::Io(elapsed.into()))
            .flatten();
        let result = result.map_err(Refusal::from);
        self.is_reusable = !matches!(result, Err(Refusal::Unavailable { .. }));
        if !self.is_reusable {
            // A restart or failover that broke this connection has broken the idle ones too.
            self.idle.close(|_| true);
        }
        result
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        match self.inner.take() {
            Some(connection) if self.is_reusable => self.idle.lock().push(Idle {
                since: Instant::now(),
                connection,
            }),
            // sqlx would wait forever for an unresponsive server, and would reuse one that has
            // become a replica.
            connection => drop(connection.map(PoolConnection::detach)),
        }
    }
}
