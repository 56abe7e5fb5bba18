//! The sets of strategies that expectations apply to.
//!
//! A set that is defined by a predicate on [`Spec`] includes new strategies automatically.

use flashlock_service::domain::strategy::{Family, Renewal, Spec, StrategyKind};
use strum::IntoEnumIterator;

use self::Strategies::{Except, Matching, Only, With};
use crate::definition::Variant;

#[derive(Debug, Clone, Copy)]
pub(super) enum Strategies {
    Matching(fn(Spec) -> bool),
    /// An explicit list, for expectations that depend on one implementation.
    Only(&'static [StrategyKind]),
    /// A variant, on the strategy that it is tested with.
    With(Variant),
    Except(&'static Strategies, &'static [StrategyKind]),
}

impl Strategies {
    pub(super) fn resolve(self) -> Vec<StrategyKind> {
        match self {
            Matching(predicate) => StrategyKind::iter()
                .filter(|kind| predicate(kind.spec()))
                .collect(),
            Only(kinds) => kinds.to_vec(),
            With(variant) => vec![variant.strategy()],
            Except(base, excluded) => {
                let mut kinds = base.resolve();
                kinds.retain(|kind| !excluded.contains(kind));
                kinds
            }
        }
    }
}

pub(super) const ALL_LOCKS: Strategies = Matching(|spec| spec.family == Family::Lock);
pub(super) const RENEWED_LOCKS: Strategies = Matching(|spec| spec.renewal == Renewal::Watchdog);
pub(super) const ALL_GATES: Strategies = Matching(|spec| spec.family == Family::Gate);
pub(super) const IN_DATABASE: Strategies = Matching(|spec| spec.family == Family::Database);
