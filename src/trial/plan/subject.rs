//! What a trial measures. [`Trial`] is released and cannot gain a field, so its other fields encode it.

use clap::ValueEnum;
use flashlock_lab::adapter::protocol::Backend;
use flashlock_service::domain::activity::Guard;
use flashlock_service::domain::strategy::{Server, StrategyKind};
use serde::{Deserialize, Serialize};

use super::{Trial, Variant};

const BACKEND_SEPARATOR: &str = " on ";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject<'a> {
    /// A strategy of flashlock's service, by its name.
    Strategy(&'a str),
    /// A strategy with an optional design, or the baseline of that design.
    Variant(&'a str, Variant),
    /// A design that sends one statement per round trip, in place of the service's strategy.
    Ordinary(Variant),
    /// The ordinary `redis-lock`, with the lock of an adapter in place of ours.
    Library { label: &'a str, backend: Backend },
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

impl<'a> Subject<'a> {
    pub(crate) fn of(strategy: &'a str, variant: Option<Variant>) -> Self {
        match variant {
            None => Self::Strategy(strategy),
            Some(design) if design.design().is_some() => Self::Ordinary(design),
            Some(variant) => Self::Variant(strategy, variant),
        }
    }

    /// Returns the value of [`Trial::guard`] that encodes a library, such as `redisson on redis`.
    pub fn library_guard(label: &str, backend: Backend) -> String {
        format!("{label}{BACKEND_SEPARATOR}{backend}")
    }

    fn library(guard: &'a str) -> Option<Self> {
        let (label, backend) = guard.rsplit_once(BACKEND_SEPARATOR)?;
        let backend = Backend::from_str(backend, false).ok()?;
        Some(Self::Library { label, backend })
    }

    /// Returns the name in reports and scenarios, such as `db-version+gate` or `ordinary update-last`.
    pub(crate) fn name(self) -> String {
        match self {
            Self::Strategy(strategy) => strategy.to_string(),
            Self::Variant(strategy, variant) => format!("{strategy}+{variant}"),
            Self::Ordinary(design) => format!("ordinary {design}"),
            Self::Library { label, .. } => label.to_string(),
        }
    }

    /// Returns the server that it needs in addition to the database.
    pub(crate) fn server(self) -> Option<Server> {
        let redis_for = |variant: Variant| variant.needs_redis().then_some(Server::Redis);
        let server_of = |strategy: &str| strategy.parse::<StrategyKind>().ok()?.spec().server;
        match self {
            Self::Strategy(strategy) => server_of(strategy),
            Self::Variant(strategy, variant) => server_of(strategy).or(redis_for(variant)),
            Self::Ordinary(design) => redis_for(design),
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

    pub fn listing(self) -> Listing {
        match self {
            Self::Strategy(_) => Listing::Results,
            Self::Variant(..) => Listing::Loads,
            Self::Ordinary(_) => Listing::Ordinary,
            Self::Library { .. } => Listing::Locks,
        }
    }

    pub(crate) fn transactions(self) -> Transactions {
        match self {
            Self::Strategy(_) | Self::Variant(..) => Transactions::Flashlock,
            Self::Ordinary(_) | Self::Library { .. } => Transactions::Ordinary,
        }
    }

    /// Returns whether it is measured under every condition, and can be recommended.
    pub fn is_main(self) -> bool {
        matches!(self, Self::Strategy(_) | Self::Ordinary(_))
    }

    pub fn is_library(self) -> bool {
        matches!(self, Self::Library { .. })
    }
}

impl Trial {
    pub fn subject(&self) -> Subject<'_> {
        let is_library = self.variant == Some(Variant::Library);
        let library = is_library.then(|| Subject::library(&self.guard)).flatten();
        library.unwrap_or_else(|| Subject::of(&self.strategy, self.variant))
    }

    /// Returns the guard that the trial's name shows.
    pub fn named_guard(&self) -> Option<&str> {
        let is_unguarded = self.has_guard(Guard::None) || self.subject().is_library();
        (!is_unguarded).then_some(&self.guard)
    }

    pub fn transactions(&self) -> Transactions {
        self.subject().transactions()
    }
}
