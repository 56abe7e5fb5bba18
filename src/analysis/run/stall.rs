//! How long a paused service process blocks other buyers under the service's default settings.
//!
//! These bounds are derived, not measured: fault scenarios shorten both the lease and the pause.

use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::activity::LockTerms;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{Deduction, Subject};
use flashlock_trial::fault::catalogue::outage::{IDLE_TRANSACTION_TIMEOUT, ZOOKEEPER_TICK};
use flashlock_trial::ordinary::REDIS_LOCK_LEASE;
use serde::Serialize;

use super::Row;

/// The session timeout that the ZooKeeper lock requests. It replaces the lease.
const ZOOKEEPER_SESSION_TIMEOUT_S: f64 = 4.0;

/// An upper bound on the time for which an activity sells nothing.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum Stall {
    /// Other processes keep selling.
    None,
    /// The timeout `setting` ends the stall.
    Bounded { seconds: f64, setting: &'static str },
    /// The stall lasts until the process resumes or exits.
    Unbounded,
}

impl Row {
    /// Returns the default lease of the row's lock in seconds, if it has one of flashlock's.
    pub(crate) fn lease_s(&self) -> Option<f64> {
        match self.trial.subject {
            Subject::Ordinary(design) => {
                (design.deduction == Deduction::RedisLock).then(|| REDIS_LOCK_LEASE.as_secs_f64())
            }
            Subject::Library { .. } => None,
            Subject::Strategy(_) | Subject::Variant(..) => match self.strategy() {
                StrategyKind::Zookeeper => Some(ZOOKEEPER_SESSION_TIMEOUT_S),
                StrategyKind::NoLock => None,
                kind => kind.has_lock().then(default_lease_s),
            },
        }
    }

    /// Returns the stall if a process pauses just before it writes the stock.
    pub(crate) fn stall_before_write(&self) -> Stall {
        // The transaction already holds SQLite's only write lock.
        if self.database() == DatabaseKind::Sqlite {
            return Stall::Unbounded;
        }

        // There is no wildcard, so that a new strategy must be classified.
        match self.strategy() {
            // These hold a lock in the database. The last buckets are sold with all of them locked.
            StrategyKind::DbForUpdate | StrategyKind::DbAdvisory | StrategyKind::DbBuckets => {
                self.worst_stall()
            }
            // The server ends a session only at the first tick after its timeout.
            StrategyKind::Zookeeper => Stall::Bounded {
                seconds: ZOOKEEPER_SESSION_TIMEOUT_S + ZOOKEEPER_TICK.as_secs_f64(),
                setting: "sessionTimeout",
            },
            StrategyKind::RedisSetNx
            | StrategyKind::Redlock
            | StrategyKind::Rslock
            | StrategyKind::Etcd
            | StrategyKind::DbUniqueInsert => Stall::Bounded {
                seconds: default_lease_s(),
                setting: "lock.ttl_ms",
            },
            StrategyKind::DbConditionalUpdate
            | StrategyKind::DbVersion
            | StrategyKind::RedisLua
            | StrategyKind::RedisWatch
            | StrategyKind::NoLock => Stall::None,
        }
    }

    /// Returns the stall if a process pauses between its write and COMMIT. Every strategy then
    /// holds the stock's row lock, which outlasts any default lease. Strategies that book in one
    /// statement still need a transaction to cancel or expire an order.
    pub(crate) fn worst_stall(&self) -> Stall {
        let setting = match self.database() {
            DatabaseKind::Postgres => "idle_in_transaction_session_timeout",
            DatabaseKind::Mariadb => "idle_transaction_timeout",
            DatabaseKind::Mysql => "wait_timeout",
            DatabaseKind::Sqlite => return Stall::Unbounded,
        };
        Stall::Bounded {
            seconds: IDLE_TRANSACTION_TIMEOUT.as_secs_f64(),
            setting,
        }
    }
}

fn default_lease_s() -> f64 {
    LockTerms::default().ttl_ms as f64 / 1e3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bounds_match_the_settings_of_the_service() {
        let sql = include_str!("../../service/store/dialect.rs");
        let idle_s = IDLE_TRANSACTION_TIMEOUT.as_secs_f64();
        assert!(sql.contains(&format!(
            "idle_in_transaction_session_timeout = '{idle_s}s'"
        )));
        assert!(sql.contains(&format!("idle_transaction_timeout = {idle_s} ")));
        assert!(sql.contains(&format!(" wait_timeout = {idle_s} ")));
        assert!(LockTerms::default().ttl_ms as f64 <= idle_s * 1e3);

        let session_s = ZOOKEEPER_SESSION_TIMEOUT_S;
        let definition = format!("SESSION_TIMEOUT: Duration = Duration::from_secs({session_s})");
        assert!(include_str!("../../lock/zookeeper.rs").contains(&definition));
    }
}
