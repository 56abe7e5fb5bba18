//! The concurrency control strategies and their properties. Validation, configuration, advice,
//! fault expectations and tests all derive from [`Spec`].

mod published;
mod specs;

use serde::{Deserialize, Serialize};
use strum::{IntoEnumIterator, VariantArray};

pub(crate) use self::published::PublishedResult;

/// The concurrency control that protects an activity's stock.
// Every lock protects the critical section in
// src/service/strategy/locked.rs. Doc comments on the variants would appear in `--help`.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    Hash,
    clap::ValueEnum,
    Serialize,
    Deserialize,
    utoipa::ToSchema,
)]
#[serde(rename_all = "kebab-case")]
#[derive(strum::Display, strum::VariantArray, strum::EnumString, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum StrategyKind {
    DbConditionalUpdate, // src/service/strategy/db_conditional_update.rs
    DbForUpdate,         // src/service/strategy/db_for_update.rs
    DbVersion,           // src/service/strategy/db_version.rs
    DbAdvisory,          // src/service/strategy/db_advisory.rs
    RedisLua,            // src/service/strategy/redis_lua.rs, lua/admit.lua
    RedisWatch,          // src/service/strategy/redis_watch.rs
    RedisSetNx,          // src/lock/redis.rs, lua/lock.lua
    Redlock,             // src/lock/redlock.rs, lua/vote.lua
    Rslock,              // src/service/strategy/rslock.rs
    Zookeeper,           // src/lock/zookeeper.rs
    Etcd,                // src/lock/etcd.rs
    DbUniqueInsert,      // src/lock/database.rs
    NoLock,              // src/service/strategy/no_lock.rs
    DbBuckets,           // src/service/strategy/db_buckets.rs
}

/// The properties of a strategy.
#[derive(Debug, Clone, Copy)]
pub struct Spec {
    /// Reports and the API list the strategies by ascending rank, and the first is a report's
    /// baseline. Ranks are not stored, and leave gaps for new strategies.
    pub rank: u16,
    pub family: Family,
    /// The server that the strategy needs in addition to the database.
    pub server: Option<Server>,
    pub ordering: Ordering,
    pub renewal: Renewal,
    pub fencing: Fencing,
    features: &'static [Feature],
    method: &'static str,
    on_failure: &'static str,
    use_case: &'static str,
}

/// How a strategy prevents lost updates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Family {
    /// The transaction that writes the stock also controls concurrency.
    Database,
    /// Redis reserves stock first, and a conditional update in the database confirms it.
    Gate,
    /// A distributed lock with a lease surrounds a plain read, check and write.
    Lock,
    /// The same read, check and write without a lock, to show that a test exposes races.
    Control,
}

/// A server other than the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumIter, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Server {
    Redis,
    /// Three or more independent Redis servers.
    Redlock,
    Zookeeper,
    Etcd,
}

/// Which contender proceeds next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ordering {
    /// Contenders queue in order of arrival.
    Fifo,
    /// Contenders poll, so any of them may be next.
    Random,
    /// All contenders proceed, and all but one have to retry.
    Optimistic,
}

/// Whether a lease is extended while its holder works.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Renewal {
    /// There is no lease, or it is never extended.
    None,
    /// A background task extends the lease.
    Watchdog,
}

/// The source of fencing tokens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fencing {
    /// The strategy has no lease that a writer could outlive.
    NotNeeded,
    /// The lock issues a token with each grant.
    Lock,
    /// The lock has no tokens, so the holder increments a counter in the stock's rows.
    Database,
}

/// An option that only some strategies support.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumIter)]
pub enum Feature {
    /// The setting `booking: async`.
    AsyncBooking,
    /// The settings `guard` and `lock`.
    LockSettings,
    /// SQLite as the database.
    Sqlite,
    /// The setting `lock.scope: sku`.
    SkuLocks,
    /// The setting `gate`.
    Gate,
    /// The setting `buckets`.
    Buckets,
    /// The setting `deduct: on-payment`.
    DeductOnPayment,
}

/// A description of a strategy for people. Its wording may change.
#[derive(Debug, Clone, Copy, Serialize, utoipa::ToSchema)]
pub struct Profile {
    /// How the strategy controls concurrency.
    pub method: &'static str,
    /// The order in which contending buyers are served.
    pub order: &'static str,
    /// What happens when a server or a process fails.
    pub on_failure: &'static str,
    /// The situations that the strategy suits.
    pub choose_it_for: &'static str,
}

impl Spec {
    /// Returns whether the strategy can be used with `feature`.
    pub fn supports(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }
}

impl Server {
    /// Returns the option of `flashlock serve` that configures the server.
    pub fn flag(self) -> &'static str {
        match self {
            Self::Redis => "--redis-url",
            Self::Redlock => "--redlock-urls",
            Self::Zookeeper => "--zookeeper-url",
            Self::Etcd => "--etcd-urls",
        }
    }
}

/// Iterates by [`Spec::rank`].
impl IntoEnumIterator for StrategyKind {
    type Iterator = std::vec::IntoIter<Self>;

    fn iter() -> Self::Iterator {
        let mut strategies = Self::VARIANTS.to_vec();
        strategies.sort_by_key(|strategy| strategy.spec().rank);
        strategies.into_iter()
    }
}

impl StrategyKind {
    /// Describes the strategy in words.
    pub fn profile(self) -> Profile {
        let spec = self.spec();
        let order = match spec.ordering {
            Ordering::Fifo => "first come, first served",
            Ordering::Random => "random",
            Ordering::Optimistic => "random; most attempts are retried under contention",
        };
        Profile {
            method: spec.method,
            order,
            on_failure: spec.on_failure,
            choose_it_for: spec.use_case,
        }
    }

    /// Returns whether the critical section relies on a distributed lock. This includes `no-lock`.
    pub fn has_lock(self) -> bool {
        matches!(self.spec().family, Family::Lock | Family::Control)
    }

    /// Returns whether Redis reserves stock before the database writes an order.
    pub fn has_gate(self) -> bool {
        self.spec().family == Family::Gate
    }

    /// Returns the fault scenarios in which the strategy, with its defaults, does not oversell.
    ///
    /// The harness defines them, and one of its tests keeps this list equal to its own.
    pub fn evidence(self) -> impl Iterator<Item = &'static str> {
        include_str!("strategy/evidence.txt")
            .lines()
            .filter(move |name| name.split('.').nth(1) == Some(self.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_strategies_have_the_same_rank() {
        let ranked = Vec::from_iter(StrategyKind::iter());
        for pair in ranked.windows(2) {
            assert!(pair[0].spec().rank < pair[1].spec().rank, "{pair:?}");
        }
    }
}
