//! What a trial measures. [`Trial`] is released and cannot gain a field, so its other fields encode it.

use serde::{Deserialize, Serialize};

use super::{Trial, Variant};
use crate::domain::strategy::{Server, StrategyKind};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subject<'a> {
    /// A strategy of flashlock's service, by its name.
    Strategy(&'a str),
    /// A strategy with an optional design, or the baseline of that design.
    Variant(&'a str, Variant),
    /// A design that sends one statement per round trip, in place of the service's strategy.
    Ordinary(Variant),
}

/// How the application sends a transaction to its database.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::Display,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Transactions {
    /// One statement per round trip.
    Ordinary,
    /// As flashlock's service does, with as few requests as possible.
    Flashlock,
}

/// Where a report lists the main row of a subject. Each is an array of `report.json`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Listing {
    Results,
    Loads,
    Ordinary,
}

impl<'a> Subject<'a> {
    pub(crate) fn of(strategy: &'a str, variant: Option<Variant>) -> Self {
        match variant {
            None => Self::Strategy(strategy),
            Some(design) if design.design().is_some() => Self::Ordinary(design),
            Some(variant) => Self::Variant(strategy, variant),
        }
    }

    /// Returns the name in reports and scenarios, such as `db-version+gate` or `ordinary update-last`.
    pub(crate) fn name(self) -> String {
        match self {
            Self::Strategy(strategy) => strategy.to_string(),
            Self::Variant(strategy, variant) => format!("{strategy}+{variant}"),
            Self::Ordinary(design) => format!("ordinary {design}"),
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
        }
    }

    pub(crate) fn listing(self) -> Listing {
        match self {
            Self::Strategy(_) => Listing::Results,
            Self::Variant(..) => Listing::Loads,
            Self::Ordinary(_) => Listing::Ordinary,
        }
    }

    pub(crate) fn transactions(self) -> Transactions {
        match self {
            Self::Strategy(_) | Self::Variant(..) => Transactions::Flashlock,
            Self::Ordinary(_) => Transactions::Ordinary,
        }
    }

    /// Returns whether it is measured under every condition, and can be recommended.
    pub(crate) fn is_main(self) -> bool {
        matches!(self, Self::Strategy(_) | Self::Ordinary(_))
    }
}

impl Trial {
    pub(crate) fn subject(&self) -> Subject<'_> {
        Subject::of(&self.strategy, self.variant)
    }

    pub(crate) fn transactions(&self) -> Transactions {
        self.subject().transactions()
    }
}
