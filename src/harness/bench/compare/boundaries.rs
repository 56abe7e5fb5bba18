//! Chooses the sales that check the map: on both sides of a boundary that the rates so far predict.

use std::collections::BTreeMap;

use crate::harness::bench::metrics::{self, refusal};
use crate::harness::bench::plan::{CompareOptions, Front, Trial};
use crate::harness::bench::queueing::{Demand, MAP_RATES, MAP_UNITS, PROMPT_S, Rates};
use crate::harness::bench::record::Record;
use crate::harness::bench::stats;

/// A larger sale would mostly test the load generator.
const BUYERS_PER_S_MAX: f64 = 10_000.0;

/// The rates of each configuration, by trial name.
#[derive(Default)]
pub(super) struct Boundaries(BTreeMap<String, Design>);

struct Design {
    trial: Trial,
    orders: Vec<f64>,
    refusals: Vec<f64>,
}

impl Boundaries {
    /// Remembers the rate of a slice of orders or of refusals.
    pub(super) fn note(&mut self, record: &Record) {
        let trial = &record.trial;

        let design = self.0.entry(trial.name()).or_insert_with(|| Design {
            trial: trial.clone(),
            orders: Vec::new(),
            refusals: Vec::new(),
        });
        match record.measure(refusal::rate) {
            Some(rate) => design.refusals.push(rate),
            None => design.orders.extend(record.measure(metrics::intake)),
        }
    }

    /// Returns two sales around a boundary that the losers set, and two around one that the winners set.
    pub(super) fn sales(&self, options: &CompareOptions) -> Vec<Trial> {
        let more_buyers = MAP_RATES.map(|rate| Demand::spike(MAP_UNITS[0], rate));
        let more_units = MAP_UNITS.map(|units| Demand::spike(units, MAP_RATES[1]));

        let spikes = options.spikes();
        let mut sales: Vec<Trial> = Vec::new();
        for (design, cells) in [&more_buyers[..], &more_units]
            .into_iter()
            .filter_map(|line| self.last_boundary(line))
        {
            for &cell in cells {
                let mut planned = spikes.iter().chain(&sales);
                if !planned.any(|it| it.variant == design.variant && it.demand() == Some(cell)) {
                    sales.push(options.map_check(design, cell));
                }
            }
        }
        sales.truncate(options.map_checks_max());
        sales
    }

    /// Returns the last neighbours in `line` whose first has a design that does not hold the second.
    /// The map is mostly about the safe ordinary transactions, so only those are considered.
    fn last_boundary<'a>(&self, line: &'a [Demand]) -> Option<(&Trial, &'a [Demand])> {
        let measured = || {
            self.0
                .values()
                .filter(|it| !it.orders.is_empty() && !it.refusals.is_empty())
        };
        let requests_per_s = measured()
            .map(|it| stats::mean(&it.refusals))
            .reduce(f64::max)?;
        let neighbours = line
            .windows(2)
            .filter(|cells| cells[1].buyers_per_s <= BUYERS_PER_S_MAX);
        neighbours.rev().find_map(|cells| {
            let holding = measured()
                .filter(|design| design.trial.is_ordinary() && !design.trial.trusts_redis())
                .filter(|design| design.holds(cells[0], requests_per_s));
            let simplest = holding.min_by_key(|design| design.trial.complexity())?;
            (!simplest.holds(cells[1], requests_per_s)).then_some((&simplest.trial, cells))
        })
    }
}

impl Design {
    fn holds(&self, demand: Demand, requests_per_s: f64) -> bool {
        let rates = Rates {
            has_flag: self.trial.front() == Some(Front::Flag),
            orders: stats::mean(&self.orders),
            acceptances: None,
            refusals: stats::mean(&self.refusals),
        };
        rates.cautious_wait_s(demand, requests_per_s) <= PROMPT_S
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::bench::plan::Variant;
    use crate::harness::bench::plan::tests::plan;

    #[test]
    fn the_checks_lie_on_both_sides_of_two_boundaries() {
        let designs = [
            (Variant::ReadFirst, 400.0, 5000.0),
            (Variant::FlagBuckets, 1700.0, 20_000.0),
        ];
        let designs = designs.map(|(variant, orders, refusals)| {
            let trial = Trial {
                variant: Some(variant),
                guard: "none".into(),
                ..Trial::default()
            };
            (
                trial.name(),
                Design {
                    trial,
                    orders: vec![orders],
                    refusals: vec![refusals],
                },
            )
        });
        let options = CompareOptions::new(plan(&[]).unwrap());
        let names: Vec<_> = Boundaries(designs.into())
            .sales(&options)
            .iter()
            .map(Trial::name)
            .collect();
        assert_eq!(
            names,
            [
                "ordinary read-first, 100 units at 3000/s, rtt_ms 1",
                "ordinary read-first, 100 units at 10000/s, rtt_ms 1",
                "ordinary flag-buckets, 1000 units at 3000/s, rtt_ms 1",
                "ordinary flag-buckets, 3000 units at 3000/s, rtt_ms 1",
            ]
        );
    }
}
