//! The clients that strategies use.

use std::collections::HashMap;

use super::rslock::Rslock;
use crate::domain::error::Refusal;
use crate::domain::strategy::StrategyKind;
use crate::lock::LockClient;
use crate::service::gate::Redis;
use crate::service::redis_health::AllRedis;

/// Clients for the configured servers. Requesting a missing one returns an error that names the
/// option to set.
#[derive(Clone)]
pub struct Servers {
    pub(crate) redis: Option<Redis>,
    pub(crate) locks: HashMap<StrategyKind, LockClient>,
    pub(crate) rslock: Option<Rslock>,
    pub(crate) is_sqlite: bool,
    /// Whether configurations that oversell on purpose are allowed.
    pub allow_control: bool,
    /// Monitors the version and settings of every Redis.
    pub all_redis: AllRedis,
}

impl Servers {
    /// Returns the Redis in which `strategy` reserves stock.
    pub fn redis(&self, strategy: StrategyKind) -> Result<Redis, Refusal> {
        self.redis.clone().ok_or_else(|| missing(strategy))
    }

    /// Returns the lock client of `strategy`.
    pub fn lock(&self, strategy: StrategyKind) -> Result<LockClient, Refusal> {
        self.locks
            .get(&strategy)
            .cloned()
            .ok_or_else(|| missing(strategy))
    }

    /// Returns the client of the `rslock` crate.
    pub fn rslock(&self, strategy: StrategyKind) -> Result<Rslock, Refusal> {
        self.rslock.clone().ok_or_else(|| missing(strategy))
    }

    /// Fails if the database is SQLite, which has no advisory locks.
    pub fn check_advisory(&self, strategy: StrategyKind) -> Result<(), Refusal> {
        if self.is_sqlite {
            return Err(Refusal::invalid(format!(
                "{strategy} needs PostgreSQL, MariaDB or MySQL"
            )));
        }
        Ok(())
    }
}

fn missing(strategy: StrategyKind) -> Refusal {
    let flag = strategy
        .spec()
        .server
        .map_or("--database-url", |server| server.flag());
    Refusal::invalid(format!(
        "{strategy} needs the option {flag} of flashlock serve"
    ))
}

impl std::fmt::Debug for Servers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Servers")
    }
}
