//! Distributed locks with a lease, on Redis, RedLock, ZooKeeper, etcd or a database.
//!
//! ```no_run
//! # #[cfg(feature = "lock-redis")]
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! # async fn write_report(token: Option<i64>) {}
//! use std::time::Duration;
//!
//! use flashlock::lock::{AcquireError, LockClient, redis::Redis};
//!
//! let redis = Redis::new("redis://127.0.0.1", "app:", Duration::from_secs(1))?;
//! let locks = LockClient::new(redis); // One for the whole process; clones are cheap.
//! let guard = match locks.acquire(&"nightly-report".parse()?).await {
//!     Err(AcquireError::Busy) => return Ok(()), // Another process writes it.
//!     guard => guard?,
//! };
//! tokio::select! {
//!     () = write_report(guard.fencing_token()) => {}
//!     () = guard.lost() => {} // Stop: another may hold the lock now.
//! }
//! guard.release().await?;
//! # Ok(()) }
//! ```
//!
//! # A lock is not a mutex
//! A mutex waits for its holder for ever. A lock in a network cannot: its holder may be dead. So it is held under a
//! *lease*, which ends after [`LockOptions::ttl`] unless it is renewed. This library renews it in the background for
//! as long as [`LockOptions::hold_max`] allows, and [`LockGuard::lost`] resolves when that has failed. A holder that
//! looks at its guard before each write is right nearly always. Nearly, for between the look and the write it can be
//! paused for longer than the lease, by its machine, its runtime or the network, and goes on as if nothing had been.
//!
//! # Fencing
//! What closes that gap is the store that is written to. Each holder has a [fencing
//! token](LockGuard::fencing_token) that is higher than those before. Store it with what you write, and refuse a
//! write with a lower one, in the same statement:
//!
//! ```no_run
//! # #[cfg(feature = "lock-database")]
//! /// `false`: a later holder of the lock has written, and this one is too late.
//! async fn write(reports: &sqlx::AnyPool, text: &str, token: i64) -> Result<bool, sqlx::Error> {
//!     // PostgreSQL has $1, $2 and $3 in place of the question marks.
//!     let sql = "UPDATE report SET text = ?, fence = ? WHERE id = 1 AND fence <= ?";
//!     let done = sqlx::query(sql).bind(text).bind(token).bind(token).execute(reports).await?;
//!     Ok(done.rows_affected() == 1)
//! }
//! ```
//!
//! `examples/database.rs` is a complete program that shows it, with a holder that is too late. Read what you decide
//! upon after the token is stored: what was read before may be old.
//!
//! # Which backend
//!
//! | | goes on without | tokens | processes wait | choose it if |
//! |---|---|---|---|---|
//! | `redis` | - | yes | in order | there is a Redis, and the lock saves work, or the store checks tokens |
//! | `redis::Master` | a master that has a replica | yes | in order | there is Redis Sentinel |
//! | `redis::RedisCluster` | a master that has a replica | yes | in order | there is a Redis Cluster |
//! | `redlock` | a minority of its nodes | no | in any order | there are independent Redis, and no one store to check a token |
//! | `zookeeper` | a minority of its servers | yes | in order | there is an ensemble, or the lock must hold by itself |
//! | `etcd` | a minority of its members | yes | in order | the same, for a cluster |
//! | `database` | as the database does | yes | in any order | the data is there too, and a few hundred locks a second are enough |
//!
//! A lock on one Redis is the fastest by far. If two holders at once would do harm and the store cannot check a
//! token, take ZooKeeper or etcd.
//!
//! # When a server is gone
//! Every call ends: `acquire` within [`LockOptions::wait`], or a second if that is shorter. An outage is called
//! [`Unavailable`](AcquireError::Unavailable) or [`Unknown`](AcquireError::Unknown), never
//! [`Busy`](AcquireError::Busy), which says that another does the work. A holder keeps its lock until its lease
//! ends by its own clock, before another can get it. What a server may keep for a caller that has left is released in
//! the background, as soon as the server is back.
//!
//! # Cancel safety
//! The future of [`LockClient::acquire`] can be dropped at any point: nothing stays behind for longer than a round
//! trip. One that is not polled for a while, as in a `select!` loop, does not keep the others waiting for longer than a lease.
//! A dropped [`LockGuard`] is released in the background, which needs a runtime that goes on: at the end of a program,
//! call [`LockGuard::release`].
//!
//! # What no lock can promise
//! - **Clocks.** Redis and databases end a lease by the time of day. If that is set forward by ten seconds, a
//!   lease of nine ends at once, and its holder does not know. Let the clocks of servers be slewed, never stepped.
//!   ZooKeeper and etcd count the seconds that pass, whatever the time of day.
//! - **Failover.** A replica that becomes the master without the last writes has forgotten who holds a lock. So has a
//!   Redis that restarts after a power failure with `appendfsync everysec`, if it is back within the lease.
//! - **Pauses**, as above. A machine that wakes up from its sleep knows how long that was on Linux only.
//!
//! In all three cases two can believe that they hold the lock, and the fencing token still tells them apart. RedLock
//! has none.
//!
//! # How it works
//! `client` queues up in `queue`. One `keeper` per lock lets one contender of this process at a time ask the server,
//! renews its `lease`, and asks for the next in the call of the release; `claim` cleans up. `driver` says who polls the
//! keeper. A server is one file that implements [`Backend`](backend::Backend). Each runtime has queues of its own.

pub mod backend;
mod claim;
mod client;
mod clock;
#[cfg(any(
    feature = "lock-etcd",
    feature = "lock-redis",
    feature = "lock-zookeeper"
))]
pub(crate) mod connection;
mod driver;
mod event;
mod guard;
mod keeper;
mod lease;
mod name;
mod queue;

#[cfg(feature = "lock-database")]
pub mod database;
#[cfg(feature = "lock-etcd")]
pub mod etcd;
#[cfg(feature = "lock-redis")]
pub mod redis;
#[cfg(feature = "lock-redis")]
pub mod redlock;
#[cfg(feature = "lock-zookeeper")]
pub mod zookeeper;

use std::sync::Arc;
use std::time::Duration;

pub use backend::CallError;
pub use client::LockClient;
pub use event::{LockEvent, LockEventKind};
pub use guard::LockGuard;
pub use name::{InvalidName, LockName};

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
/// A renewal a third of it later has to come in time.
const TTL_MIN: Duration = Duration::from_millis(100);

/// How long to wait for a lock, and how long to keep it. `LockClient::with` takes a value out of its bounds
/// as the nearest in them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LockOptions {
    /// Longest wait for the lock; at most a year.
    pub wait: Duration,
    /// Length of the lease: so long the lock stays held if its holder dies. ZooKeeper and etcd count it anew each
    /// time that a server restarts. From 100 ms to a year; it should be many round trips to the server.
    pub ttl: Duration,
    /// Longest hold. Until then the lease is renewed in the background; not at all, if it is `ttl`.
    /// From `ttl` to a year.
    pub hold_max: Duration,
}

/// Why a lock was not acquired.
#[derive(Debug, Clone, thiserror::Error)]
pub enum AcquireError {
    #[error("another client holds the lock")]
    Busy,
    #[error("the lock server is out of reach, and nothing was acquired: {0}")]
    Unavailable(#[source] Source),
    #[error("the lock server did not answer; what it may have granted is released: {0}")]
    Unknown(#[source] Source),
}

/// What went wrong with a release.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ReleaseError {
    #[error("the lease had ended before: another client may have held the lock meanwhile")]
    NotOwner,
    #[error("the release is not confirmed; it is repeated in the background: {0}")]
    Pending(#[source] CallError),
}

/// Why a lease was not extended.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ExtendError {
    #[error("the lock is lost")]
    Lost,
    #[error("the renewal is not confirmed; the lock is held until its old deadline: {0}")]
    Unconfirmed(#[source] CallError),
}

type Source = Arc<dyn std::error::Error + Send + Sync>;

impl Default for LockOptions {
    fn default() -> Self {
        Self {
            wait: Duration::from_secs(5),
            ttl: Duration::from_secs(3),
            hold_max: Duration::from_secs(60),
        }
    }
}

impl LockOptions {
    fn bounded(self) -> Self {
        let ttl = self.ttl.clamp(TTL_MIN, YEAR);
        Self {
            wait: self.wait.min(YEAR),
            ttl,
            hold_max: self.hold_max.clamp(ttl, YEAR),
        }
    }
}

impl AcquireError {
    fn unknown(source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self::Unknown(source.into().into())
    }
}
