//! What a trial measures.

use flashlock_lab::adapter::protocol::Backend;
use flashlock_service::domain::activity::{Booking, DEFAULT_BATCH_MAX, Guard};
use flashlock_service::domain::strategy::{Server, StrategyKind};
use serde::{Deserialize, Serialize};

use super::{Design, Variant};

/// The batch size of a comparison's batched rows, which is the service's default.
pub const COMPARED_BATCH_MAX: u16 = DEFAULT_BATCH_MAX as u16;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subject {
    /// A strategy of flashlock's service.
    Strategy(Configuration),
    /// A strategy with an option of the service, or the baseline of that option.
    Variant(Configuration, Variant),
    /// A design that sends one statement per round trip, in place of the service's strategy.
    Ordinary(Design),
    /// The ordinary `redis-lock`, with the lock of an adapter in place of ours.
    Library { label: String, backend: Backend },
}

/// A strategy with the settings of its activity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Configuration {
    pub strategy: StrategyKind,
    pub guard: Guard,
    /// Whether the service responds before or after the order is committed.
    pub booking: Booking,
    /// The maximum number of purchases per critical section.
    pub batch_max: u16,
    /// The lock's lease, or `None` for the service's default.
    pub lease_ms: Option<u64>,
    /// Whether lease renewal is disabled.
    pub is_unrenewed: bool,
}

/// How the application sends a transaction to its database.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::Display,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Transactions {
    /// One statement per round trip.
    Ordinary,
    /// As flashlock's service does, with as few requests as possible.
    Flashlock,
}

/// Where a report lists the main row of a subject. Each is an array of `report.json`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Listing {
    Results,
    Loads,
    Ordinary,
    Locks,
}

impl Configuration {
    /// Returns `strategy` without a guard, a queue or batching.
    pub const fn plain(strategy: StrategyKind) -> Self {
        Self {
            strategy,
            guard: Guard::None,
            booking: Booking::Sync,
            batch_max: 1,
            lease_ms: None,
            is_unrenewed: false,
        }
    }
}

impl From<StrategyKind> for Subject {
    fn from(strategy: StrategyKind) -> Self {
        Self::Strategy(Configuration::plain(strategy))
    }
}

/// The control, which has no lock.
impl Default for Subject {
    fn default() -> Self {
        StrategyKind::NoLock.into()
    }
}

impl Subject {
    pub fn of_service(configuration: Configuration, variant: Option<Variant>) -> Self {
        match variant {
            None => Self::Strategy(configuration),
            Some(variant) => Self::Variant(configuration, variant),
        }
    }

    /// Returns the configuration of the activity that it sells from.
    pub fn configuration(&self) -> Configuration {
        match self {
            Self::Strategy(configuration) | Self::Variant(configuration, _) => *configuration,
            Self::Ordinary(design) => Configuration::plain(design.strategy()),
            Self::Library { .. } => Configuration::plain(Design::REDIS_LOCK.strategy()),
        }
    }

    /// Returns the same subject with another batch size, if it is one of the service.
    pub fn with_batch_max(&self, batch_max: u16) -> Self {
        let mut subject = self.clone();
        if let Self::Strategy(configuration) | Self::Variant(configuration, _) = &mut subject {
            configuration.batch_max = batch_max;
        }
        subject
    }

    /// Returns whether both are the same apart from batch size, booking mode and lease.
    pub fn has_mechanism_of(&self, other: &Self) -> bool {
        let is_alike =
            |a: &Configuration, b: &Configuration| (a.strategy, a.guard) == (b.strategy, b.guard);
        match (self, other) {
            (Self::Strategy(own), Self::Strategy(other)) => is_alike(own, other),
            (Self::Variant(own, variant), Self::Variant(other, its_variant)) => {
                variant == its_variant && is_alike(own, other)
            }
            _ => self == other,
        }
    }

    /// Returns the name in reports and scenarios, such as `db-version+gate` or `ordinary update-last`.
    pub fn name(&self) -> String {
        match self {
            Self::Strategy(configuration) => configuration.strategy.to_string(),
            Self::Variant(configuration, variant) => {
                format!("{}+{variant}", configuration.strategy)
            }
            Self::Ordinary(design) => format!("ordinary {design}"),
            Self::Library { label, .. } => label.clone(),
        }
    }

    /// Returns the server that it needs in addition to the database.
    pub fn server(&self) -> Option<Server> {
        match self {
            Self::Strategy(configuration) => configuration.strategy.spec().server,
            Self::Variant(configuration, variant) => {
                let for_variant = variant.needs_redis().then_some(Server::Redis);
                configuration.strategy.spec().server.or(for_variant)
            }
            Self::Ordinary(design) => design.needs_redis().then_some(Server::Redis),
            Self::Library { backend, .. } => match backend {
                Backend::Redis
                | Backend::RedisReplica
                | Backend::RedisSentinel
                | Backend::RedisCluster => Some(Server::Redis),
                Backend::Redlock => Some(Server::Redlock),
                Backend::Zookeeper => Some(Server::Zookeeper),
                Backend::Etcd => Some(Server::Etcd),
                Backend::Postgres | Backend::Mysql => None,
            },
        }
    }

    pub fn listing(&self) -> Listing {
        match self {
            Self::Strategy(_) => Listing::Results,
            Self::Variant(..) => Listing::Loads,
            Self::Ordinary(_) => Listing::Ordinary,
            Self::Library { .. } => Listing::Locks,
        }
    }

    pub fn transactions(&self) -> Transactions {
        match self {
            Self::Strategy(_) | Self::Variant(..) => Transactions::Flashlock,
            Self::Ordinary(_) | Self::Library { .. } => Transactions::Ordinary,
        }
    }

    /// Returns whether it is measured under every condition, and can be recommended.
    pub fn is_main(&self) -> bool {
        matches!(self, Self::Strategy(_) | Self::Ordinary(_))
    }

    /// Returns whether it is a strategy of the service without a variant.
    pub fn is_strategy(&self) -> bool {
        matches!(self, Self::Strategy(_))
    }

    pub fn is_library(&self) -> bool {
        matches!(self, Self::Library { .. })
    }
}
