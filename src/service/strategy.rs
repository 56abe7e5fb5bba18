//! The concurrency control strategies. Each database strategy and each gate has a file in `strategy/`.
//!
//! The distributed locks share one critical section, `strategy/locked.rs`. The locks themselves are a library:
//!
//! | Strategy | Lock | Scripts |
//! |---|---|---|
//! | `redis-set-nx` | `src/lock/redis.rs` | `lua/lock.lua`, `lua/renew.lua` |
//! | `redlock` | `src/lock/redlock.rs` | `lua/vote.lua`, `lua/renew.lua` |
//! | `zookeeper` | `src/lock/zookeeper.rs` | |
//! | `etcd` | `src/lock/etcd.rs` | |
//! | `db-unique-insert` | `src/lock/database.rs` | |

pub(crate) mod db_advisory;
mod db_buckets;
pub mod db_conditional_update;
pub mod db_for_update;
pub mod db_version;
mod flaw;
mod instruments;
pub mod locked;
pub mod no_lock;
pub(crate) mod redis_lua;
pub(crate) mod redis_watch;
pub(crate) mod rslock;
mod servers;
mod substitute;

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
pub use flaw::Flaw;
pub use instruments::Instruments;
pub use servers::Servers;
pub use substitute::Substitute;

use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::domain::order::{Change, Verdict};
pub use crate::domain::strategy::{Family, Feature, Renewal, Server, StrategyKind};
use crate::gate::Admit;
use crate::store::{Session, StoreError};

/// A verdict for each purchase or payment of a change, or for each order that it has closed.
pub type Applied = Result<Vec<Verdict>, StoreError>;

/// A method of concurrency control. Every change to the stock goes through it.
#[async_trait]
pub trait Strategy: Debug + Send + Sync {
    /// Reads the stock, checks the change against it, and commits the orders and the new stock in
    /// one transaction.
    async fn apply(
        &self,
        session: &Session<'_>,
        activity: &Activity,
        change: &Change<'_>,
    ) -> Applied;
}

/// Fails unless the service was started with `--allow-control`, which permits overselling.
pub(crate) fn check_control(servers: &Servers) -> Result<(), Refusal> {
    if !servers.allow_control {
        return Err(Refusal::invalid(
            "no-lock and the guard none can oversell, and need the option --allow-control",
        ));
    }
    Ok(())
}

impl StrategyKind {
    /// Builds the strategy's critical section. If a server is missing, the error says what to
    /// configure.
    pub fn open(self, servers: &Servers) -> Result<Arc<dyn Strategy>, Refusal> {
        if !self.spec().supports(Feature::Sqlite) {
            servers.check_advisory(self)?;
        }
        match self.spec().family {
            Family::Gate => drop(servers.redis(self)?),
            Family::Control => check_control(servers)?,
            Family::Database | Family::Lock => {}
        }

        let instruments = &servers.instruments;
        if let (Family::Lock, Some(lock)) = (self.spec().family, &instruments.lock) {
            return Ok(instruments.under_lock(Arc::clone(lock)));
        }
        Ok(match self {
            Self::DbConditionalUpdate | Self::RedisLua | Self::RedisWatch => {
                Arc::new(db_conditional_update::ConditionalUpdate)
            }
            Self::DbBuckets => Arc::new(db_buckets::Buckets::default()),
            Self::DbForUpdate => Arc::new(db_for_update::ForUpdate),
            Self::DbVersion => Arc::new(db_version::Version),
            Self::DbAdvisory => Arc::new(db_advisory::Advisory),
            Self::RedisSetNx
            | Self::Redlock
            | Self::Zookeeper
            | Self::Etcd
            | Self::DbUniqueInsert => instruments.under_lock(servers.lock(self)?),
            Self::Rslock => instruments.under_lock(servers.rslock(self)?),
            Self::NoLock => instruments.under_lock(no_lock::NoLock::default()),
        })
    }

    /// Returns how the strategy reserves stock in Redis, if it does.
    pub(crate) fn gate_method(self) -> Option<&'static dyn Admit> {
        match self {
            Self::RedisLua => Some(&redis_lua::Lua),
            Self::RedisWatch => Some(&redis_watch::Watch),
            Self::DbConditionalUpdate
            | Self::DbForUpdate
            | Self::DbVersion
            | Self::DbAdvisory
            | Self::DbBuckets
            | Self::RedisSetNx
            | Self::Redlock
            | Self::Rslock
            | Self::Zookeeper
            | Self::Etcd
            | Self::DbUniqueInsert
            | Self::NoLock => None,
        }
    }
}
