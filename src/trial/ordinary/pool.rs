//! A pool of connections with autocommit off. It mirrors `examples/shops/java/src/Database.java`.
//!
//! The pool of sqlx would add a round trip whenever a connection returns, which HikariCP does not.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use flashlock_service::domain::busy::BusyCause;
use flashlock_service::domain::error::Refusal;
use flashlock_service::store::Dialect;
use sqlx::{AnyConnection, Connection};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, timeout};

use crate::final_state::driver_url;

/// Two processes together have the 32 connections of the Java shop.
pub const CONNECTIONS_MAX: usize = 16;
/// The Java shop's limit on the wait for a thread, and on that for a connection.
const QUEUE_WAIT: Duration = Duration::from_secs(5);
/// The Java shop's `socketTimeout`.
const SOCKET_TIMEOUT: Duration = Duration::from_secs(20);
/// A connection is pinged after one to two times this long, so that the server's idle timeout ends
/// only the sessions of a frozen process.
const KEEPALIVE: Duration = Duration::from_secs(3);

/// The statements that start a session and end its transactions.
///
/// The lock wait is below the idle timeout. Otherwise, each waiting connection of a frozen process
/// would get the stock row in turn, and keep it for another idle timeout.
pub(super) struct Boundaries {
    start: &'static str,
    pub commit: &'static str,
    pub rollback: &'static str,
}

/// PostgreSQL cannot turn autocommit off, and its JDBC driver sends `BEGIN` with the first statement.
/// Chaining each transaction to the previous one takes the same round trips.
///
/// The settings are those of `examples/guides/timeouts.md`, which explains them.
const POSTGRES: Boundaries = Boundaries {
    start: "BEGIN; SET lock_timeout = '3s'; SET idle_in_transaction_session_timeout = '12s'; \
        SET enable_seqscan = off; SET enable_incremental_sort = off; SET jit = off; COMMIT AND CHAIN",
    commit: "COMMIT AND CHAIN",
    rollback: "ROLLBACK AND CHAIN",
};
const MYSQL: Boundaries = Boundaries {
    start: "SET autocommit = 0, innodb_lock_wait_timeout = 3, wait_timeout = 12",
    commit: "COMMIT",
    rollback: "ROLLBACK",
};

#[derive(Debug)]
pub(super) struct Pool {
    pub dialect: Dialect,
    url: String,
    permits: Semaphore,
    /// The connection that has been idle for longest comes first.
    idle: Mutex<VecDeque<Idle>>,
}

#[derive(Debug)]
struct Idle {
    connection: AnyConnection,
    since: Instant,
}

impl Pool {
    pub(super) fn start(url: &str) -> io::Result<Arc<Self>> {
        sqlx::any::install_default_drivers();
        let pool = Arc::new(Self {
            url: driver_url(url)?,
            dialect: Dialect::of_url(url),
            permits: Semaphore::new(CONNECTIONS_MAX),
            idle: Mutex::default(),
        });
        tokio::spawn(Self::keep_alive(Arc::downgrade(&pool)));
        Ok(pool)
    }

    /// Returns a connection whose next statement starts a transaction, and its place in the pool.
    pub(super) async fn take(&self) -> Result<(AnyConnection, SemaphorePermit<'_>), Refusal> {
        let permit = wait_for(&self.permits).await?;
        if let Some(idle) = self.idle().pop_back() {
            return Ok((idle.connection, permit));
        }
        let mut connection = in_time(AnyConnection::connect(&self.url)).await?;
        in_time(sqlx::raw_sql(self.boundaries().start).execute(&mut connection)).await?;
        Ok((connection, permit))
    }

    /// Takes back a connection whose transaction has ended.
    pub(super) fn put(&self, connection: AnyConnection) {
        self.idle().push_back(Idle {
            connection,
            since: Instant::now(),
        });
    }

    pub(super) fn boundaries(&self) -> Boundaries {
        match self.dialect {
            Dialect::Postgres => POSTGRES,
            _ => MYSQL,
        }
    }

    async fn keep_alive(pool: Weak<Self>) {
        while let Some(pool) = pool.upgrade() {
            while let Ok(_permit) = pool.permits.try_acquire()
                && let Some(mut connection) = pool.take_due_for_ping()
            {
                if in_time(connection.ping()).await.is_ok() {
                    pool.put(connection);
                }
            }
            sleep(KEEPALIVE).await;
        }
    }

    fn take_due_for_ping(&self) -> Option<AnyConnection> {
        let due = self
            .idle()
            .pop_front_if(|idle| idle.since.elapsed() >= KEEPALIVE);
        due.map(|idle| idle.connection)
    }

    fn idle(&self) -> MutexGuard<'_, VecDeque<Idle>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Takes a permit, or fails with [`Refusal::Busy`] after [`QUEUE_WAIT`].
pub(super) async fn wait_for(permits: &Semaphore) -> Result<SemaphorePermit<'_>, Refusal> {
    let permit = timeout(QUEUE_WAIT, permits.acquire()).await;
    permit
        .ok()
        .and_then(Result::ok)
        .ok_or(Refusal::from(BusyCause::QueueWait))
}

pub(super) async fn in_time<T>(request: impl Future<Output = sqlx::Result<T>>) -> sqlx::Result<T> {
    timeout(SOCKET_TIMEOUT, request)
        .await
        .map_err(io::Error::from)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_prints_every_setting_of_a_postgres_session() {
        let page = include_str!("../../../examples/guides/timeouts.md");
        let printed = page
            .lines()
            .filter_map(|line| line.strip_prefix("ALTER ROLE sale "));
        let settings = Vec::from_iter(printed).join(" ");
        assert_eq!(
            POSTGRES.start,
            format!("BEGIN; {settings} COMMIT AND CHAIN")
        );
    }

    #[tokio::test]
    async fn the_wait_for_an_exhausted_pool_ends_with_a_refusal() {
        let permits = Semaphore::new(1);
        let _held = wait_for(&permits).await.unwrap();
        assert!(matches!(
            wait_for(&permits).await,
            Err(Refusal::Busy { .. })
        ));
    }
}
