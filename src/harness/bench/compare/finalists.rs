//! Remembers the rates that a comparison has measured so far, and chooses the configurations that
//! deserve longer measurements.

use std::collections::BTreeMap;

use crate::domain::activity::{Booking, Guard};
use crate::harness::bench::metrics;
use crate::harness::bench::plan::{CONTROL, Trial};
use crate::harness::bench::record::Record;
use crate::harness::bench::stats;

/// A configuration under one condition, with its rates in orders per second.
#[derive(Clone)]
pub(super) struct Contender {
    pub trial: Trial,
    rates: Vec<f64>,
}

/// The safe configurations, by trial name.
#[derive(Default)]
pub(super) struct Standings(BTreeMap<String, Contender>);

impl Contender {
    pub(super) fn rate(&self) -> f64 {
        stats::mean(&self.rates)
    }

    fn is_async(&self) -> bool {
        self.trial.booking == Booking::Async
    }
}

impl Standings {
    pub(super) fn note(&mut self, record: &Record) {
        let trial = &record.trial;
        let is_unsafe = trial.kind().has_lock() && !trial.has_guard(Guard::Fence);
        if is_unsafe || trial.is_twin || trial.variant.is_some() || trial.strategy == CONTROL {
            return;
        }
        if let Some(rate) = record.measure(metrics::intake).filter(|rate| *rate > 0.0) {
            let contender = self.0.entry(trial.name()).or_insert_with(|| Contender {
                trial: trial.clone(),
                rates: Vec::new(),
            });
            contender.rates.push(rate);
        }
    }

    /// Returns the configurations that the summary is likely to name under each condition: with and
    /// without batching, the simplest and the fastest of those that need the fewest servers; and
    /// the fastest with async booking.
    pub(super) fn finalists(&self) -> Vec<Contender> {
        let all = || self.0.values();
        let is_finalist = |contender: &&Contender| {
            let Contender { trial, .. } = contender;
            let mut rivals: Vec<_> = all()
                .filter(|rival| rival.trial.varied == trial.varied)
                .filter(|rival| rival.trial.is_batched() == trial.is_batched())
                .filter(|rival| rival.is_async() == contender.is_async())
                .collect();
            if rivals.iter().any(|rival| rival.trial.server().is_none()) {
                rivals.retain(|rival| rival.trial.server().is_none());
            }

            let fastest = rivals.iter().max_by(|a, b| a.rate().total_cmp(&b.rate()));
            let simplest = rivals
                .iter()
                .min_by_key(|rival| rival.trial.kind() as usize);
            let simplest = simplest.filter(|_| !contender.is_async());
            fastest
                .into_iter()
                .chain(simplest)
                .any(|it| it.trial.name() == trial.name())
        };
        all().filter(is_finalist).cloned().collect()
    }

    /// Returns the finalists, and every other configuration whose rate could rise with more clients
    /// because it batches.
    pub(super) fn unsaturated(&self) -> Vec<Contender> {
        let mut contenders = self.finalists();
        let names: Vec<_> = contenders.iter().map(|it| it.trial.name()).collect();
        let others = self.0.iter().filter(|(name, _)| !names.contains(name));
        contenders.extend(
            others
                .map(|(_, it)| it.clone())
                .filter(|it| it.trial.batch_max > 1),
        );
        contenders
    }
}
