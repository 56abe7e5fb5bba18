//! Distributed locks with leases and fencing tokens, on Redis, RedLock, ZooKeeper, etcd and SQL
//! databases. **Start at [`lock`]**, which has an example and states the guarantees.
//!
//! # Features
//!
//! To use only the locks, disable the default features and enable the backends that you need.
//!
//! | Feature | Provides |
//! |---|---|
//! | `lock-redis` | Locks on Redis, Sentinel, Redis Cluster and RedLock |
//! | `lock-zookeeper` | Locks on ZooKeeper |
//! | `lock-etcd` | Locks on etcd |
//! | `lock-database` | Locks on PostgreSQL, MariaDB, MySQL and SQLite |
//! | `service` (default) | All locks, the flash-sale service and the comparison harness |
//!
//! **Only [`lock`] is API.** The crates named `flashlock-*` make up the `flashlock` program, and change
//! without notice. Use its command line or its REST API instead.

#[doc(inline)]
pub use flashlock_lock as lock;

/// Compiles the example in the manual.
#[cfg(all(doctest, feature = "lock-redis"))]
#[doc = include_str!("../docs/locks.md")]
struct Manual;
