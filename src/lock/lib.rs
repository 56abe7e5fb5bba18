//! Distributed locks with leases and fencing tokens, on Redis, RedLock, ZooKeeper, etcd or SQL.
//!
//! ```no_run
//! # mod flashlock { pub use flashlock_lock as lock; }
//! # #[cfg(feature = "lock-redis")]
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! # async fn write_report() {}
//! use std::time::Duration;
//!
//! use flashlock::lock::{AcquireError, LockClient, redis::Redis};
//!
//! let redis = Redis::new("redis://127.0.0.1", "app:", Duration::from_secs(1))?;
//! let locks = LockClient::new(redis); // Create one client per process. Clones are cheap.
//! let guard = match locks.acquire(&"nightly-report".parse()?).await {
//!     Err(AcquireError::Busy) => return Ok(()), // Another process holds the lock.
//!     guard => guard?,
//! };
//! tokio::select! {
//!     () = write_report() => {}
//!     () = guard.lost() => {} // Stop working: another process may hold the lock now.
//! }
//! guard.release().await?;
//! # Ok(()) }
//! ```
//!
//! # Leases
//!
//! The holder of a distributed lock can crash without releasing it. Every lock therefore has a
//! *lease*, which expires after [`LockOptions::ttl`] unless it is renewed. The client renews the
//! lease in the background for as long as the guard lives, unless [`LockOptions::hold_max`] limits
//! that. [`LockGuard::lost`] resolves when the lease ends. Locks are not re-entrant.
//!
//! Checking [`LockGuard::is_held`] before each write does not guarantee mutual exclusion. A process
//! pause or a network delay between the check and the write can outlast the lease.
//!
//! # Protecting data
//!
//! Only the protected resource can reject such a late write. Keep the condition in the `UPDATE`, as
//! in `stock >= 1`, or read with `FOR UPDATE`. Otherwise, write only where the row's version is still
//! the one that you read. Every writer of the row must increment that version.
//!
//! ```sql
//! BEGIN;
//! SELECT stock, version FROM products WHERE id = :product;  -- Stock is 0: ROLLBACK, sold out
//! UPDATE products SET stock = :stock - 1, version = version + 1
//!   WHERE id = :product AND version = :version;             -- No row matched: ROLLBACK, start again
//! INSERT INTO orders (id, product_id, user_id, state) VALUES (:order, :product, :user, 'pending');
//! COMMIT;
//! ```
//!
//! No lock makes a call to another system happen exactly once. That takes an outbox, and an
//! idempotency key that the receiver enforces.
//!
//! # Fencing
//!
//! A [fencing token](LockGuard::fencing_token) orders the holders of a lock. A store that rejects
//! lower tokens keeps an earlier holder from overwriting a later one, as `examples/database.rs` shows.
//! **That does not protect a read-modify-write**, because the earlier holder can write between the
//! later one's read and write. `docs/fencing.md` compares the alternatives.
//!
//! Tokens can repeat or decrease if a ZooKeeper or etcd cluster is rebuilt or restored, or if Redis
//! or the database loses writes while its clock is behind the earlier tokens.
//!
//! # Choosing a backend
//!
//! | Backend | Tolerates the loss of | Fencing tokens | Order among processes |
//! |---|---|---|---|
//! | `redis::Redis` | No server | Yes | FIFO |
//! | `redis::Redis` with Sentinel | A master that has a replica | Yes | FIFO |
//! | `redis::RedisCluster` | A master that has a replica | Yes | FIFO |
//! | `redlock::RedLock` | A minority of nodes | No | None |
//! | `zookeeper::ZooKeeper` | A minority of servers | Yes | FIFO |
//! | `etcd::Etcd` | A minority of members | Yes | FIFO |
//! | `database::Database` | What the database tolerates | Yes | None |
//!
//! Every backend can have two holders, so a lock only reduces duplicate work. Choose it by cost:
//!
//! - Use a server that you already operate. Redis is the fastest, and keeps a small key per lock
//!   name for up to 24 hours. A database allows a few hundred acquisitions per second.
//! - Use RedLock only if the work must not wait for a failover.
//!
//! # Server outages
//!
//! [`LockClient::acquire`] returns within [`LockOptions::wait`] or one second, whichever is longer.
//! It reports an outage as [`Unavailable`](AcquireError::Unavailable) or
//! [`Unknown`](AcquireError::Unknown), never as [`Busy`](AcquireError::Busy). A holder that cannot
//! reach the server keeps its lock until the lease expires on its own clock, which happens before
//! the server grants the lock again. Anything that a failed request may have left on the server is
//! released in the background once the server is reachable.
//!
//! # Cancel safety
//!
//! The future of [`LockClient::acquire`] can be dropped at any point; a lock that was granted in
//! the meantime is released. A future that is no longer polled, as can happen in a `select!` loop,
//! blocks other callers for at most one lease. A dropped [`LockGuard`] is released in the
//! background, which requires a running Tokio runtime, so call [`LockGuard::release`] before exit.
//!
//! # Several runtimes
//!
//! Tokio runtimes can share a client. Each has its own wait queues, but the connections run on the
//! runtime that connected. If that one is blocked or shuts down, the others connect again after a
//! request has timed out, so retry their calls. ZooKeeper does so only after a whole session timeout,
//! and the locks of the old session are then lost. With a database, give each runtime its own pool and
//! client, whose sessions need a lock timeout below 4 s.
//!
//! # Limits
//!
//! In the following cases, two clients can both believe that they hold a lock.
//!
//! - **Clock steps.** Redis and databases expire leases by the wall clock. Stepping it forward ends
//!   leases early without notice, so slew server clocks instead. ZooKeeper and etcd use monotonic
//!   clocks.
//! - **Lost writes.** A Redis grant waits for the replicas that are online, but one that was offline,
//!   like an asynchronous replica of a database, may not know the current holder. The same applies to
//!   a Redis server with `appendfsync everysec` that recovers from a power failure within the lease.
//! - **Process pauses**, as described under [Leases](#leases). Time that the machine spends
//!   suspended is only guaranteed to count against the lease on Linux.
//!
//! # Implementation
//!
//! Callers wait in a local FIFO queue, one per lock and Tokio runtime. Each queue is served by a
//! *keeper*, a future that contacts the server for one caller at a time, renews the lease, and
//! combines each release with the next acquisition. On Redis, RedLock and databases, a process keeps a
//! contended lock for a *turn* of 10 ms, or of up to 50 ms for the callers that were already waiting.
//! On ZooKeeper and etcd, the processes alternate after each hold. To support another server, implement
//! [`Backend`](backend::Backend). The library knows nothing of sales, and depends on no other part of
//! flashlock.

#![warn(missing_debug_implementations)]

pub mod backend;
mod cleanup;
mod client;
mod clock;
#[cfg(any(
    feature = "lock-etcd",
    feature = "lock-redis",
    feature = "lock-zookeeper"
))]
#[doc(hidden)]
pub mod connection;
mod driver;
mod event;
mod guard;
mod held;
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
/// Longer than any process runs, and short enough to be added to an `Instant`.
const FOREVER: Duration = YEAR.saturating_mul(100);
/// The shortest lease. Renewal starts after a third of it and must complete before it expires.
const TTL_MIN: Duration = Duration::from_millis(100);

/// Time limits for acquiring and holding a lock.
///
/// [`LockClient::with`] clamps each value to its valid range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LockOptions {
    /// The maximum time to wait for the lock, up to one year. Defaults to 5 seconds.
    pub wait: Duration,
    /// The lease duration: how long the lock remains held after its holder crashes.
    ///
    /// Ranges from 100 ms to one year and defaults to 3 seconds. It should span many round trips.
    /// ZooKeeper and etcd restart the countdown when a server restarts.
    pub ttl: Duration,
    /// The maximum time for which background renewal keeps the lock.
    ///
    /// It is at least `ttl`, which disables renewal. The default, [`Duration::MAX`], renews the lock for
    /// as long as its guard lives. Set a limit if a holder that hangs must lose the lock.
    pub hold_max: Duration,
}

/// The reason that a lock was not acquired.
#[derive(Debug, Clone, thiserror::Error)]
pub enum AcquireError {
    /// Another caller still held the lock when the wait ended.
    #[error("another client holds the lock")]
    Busy,
    /// The server was unreachable or rejected the request. Nothing was acquired.
    #[error("the lock server is unavailable, and nothing was acquired: {0}")]
    Unavailable(#[source] Source),
    /// The server neither confirmed a grant nor reported another holder in time. For example, a
    /// response was lost, or a restarted Redis server is waiting for earlier leases to expire.
    /// Anything that it may have granted is released in the background.
    #[error("the lock was not acquired, and any unconfirmed grant will be released: {0}")]
    Unknown(#[source] Source),
}

/// The reason that a release did not complete normally.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ReleaseError {
    /// The lease had already ended, so the critical section may not have been exclusive.
    #[error("the lease ended before the release, so another client may have held the lock")]
    NotOwner,
    /// The server did not confirm the release, which is retried in the background.
    #[error("the release was not confirmed and will be retried in the background: {0}")]
    Pending(#[source] CallError),
}

/// The reason that a lease was not extended.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ExtendError {
    /// The lease has ended and cannot be restored.
    #[error("the lock has been lost")]
    Lost,
    /// The server did not confirm the renewal. The previous deadline still applies.
    #[error("the renewal was not confirmed; the lock is held until its previous deadline: {0}")]
    Unconfirmed(#[source] CallError),
}

type Source = Arc<dyn std::error::Error + Send + Sync>;

impl Default for LockOptions {
    fn default() -> Self {
        Self {
            wait: Duration::from_secs(5),
            ttl: Duration::from_secs(3),
            hold_max: Duration::MAX,
        }
    }
}

impl LockOptions {
    fn clamped(self) -> Self {
        let ttl = self.ttl.clamp(TTL_MIN, YEAR);
        Self {
            wait: self.wait.min(YEAR),
            ttl,
            hold_max: self.hold_max.clamp(ttl, FOREVER),
        }
    }
}

impl AcquireError {
    fn unknown(source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self::Unknown(source.into().into())
    }
}
