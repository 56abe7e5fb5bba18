//! How an activity keeps two buyers apart: one file each, and a line in each table here.

pub mod db_advisory;
pub mod db_conditional_update;
pub mod db_for_update;
pub mod db_version;
pub mod locked;
pub mod no_lock;
pub mod redis_lua;
pub mod redis_watch;
pub mod rslock;

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;

use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::domain::order::{Change, Order};
pub use crate::domain::strategy::{
    Family, Feature, Fencing, Ordering, Profile, Renewal, Server, Spec, StrategyKind,
};
use crate::service::config::Servers;
use crate::service::gate::Admit;
use crate::service::store::Store;

/// The orders that were written, as `Written::orders` has them. `Err(Conflict)`: none, since another was faster.
pub type Applied = Result<Vec<Option<Order>>, Refusal>;

#[async_trait]
pub trait Strategy: Debug + Send + Sync {
    /// The critical section: reads the stock, checks it, and writes orders and stock in one transaction, while nobody
    /// else can change that stock unseen.
    async fn apply(&self, store: &Store, activity: &Activity, change: &Change<'_>) -> Applied;
}

/// Who sells a control oversells, so a service has to be started for it.
pub fn check_control(servers: &Servers) -> Result<(), Refusal> {
    let why = "this oversells; it is for comparisons, and needs the option --allow-control";
    if servers.allow_control {
        Ok(())
    } else {
        Err(Refusal::invalid(why))
    }
}

impl StrategyKind {
    /// `InvalidRequest` says what to configure.
    pub fn open(self, servers: &Servers) -> Result<Arc<dyn Strategy>, Refusal> {
        Ok(match self {
            Self::RedisSetNx
            | Self::Redlock
            | Self::Zookeeper
            | Self::Etcd
            | Self::DbUniqueInsert => Arc::new(locked::Locked(servers.lock(self)?)),
            Self::Rslock => Arc::new(locked::Locked(servers.rslock(self)?)),
            Self::DbForUpdate => Arc::new(db_for_update::ForUpdate),
            Self::DbVersion => Arc::new(db_version::Version),
            Self::DbAdvisory => servers
                .check_advisory(self)
                .map(|()| Arc::new(db_advisory::Advisory))?,
            Self::DbConditionalUpdate => Arc::new(db_conditional_update::ConditionalUpdate),
            Self::RedisLua | Self::RedisWatch => servers
                .redis(self)
                .map(|_| Arc::new(db_conditional_update::ConditionalUpdate))?,
            Self::NoLock => check_control(servers)
                .map(|()| Arc::new(locked::Locked(no_lock::NoLock::default())))?,
        })
    }

    /// How the gate of such an activity admits, if it has one.
    pub fn admit(self) -> Option<&'static dyn Admit> {
        match self {
            Self::RedisLua => Some(&redis_lua::Lua),
            Self::RedisWatch => Some(&redis_watch::Watch),
            _ => None,
        }
    }
}
