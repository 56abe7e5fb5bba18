//! The map: the simplest design that holds, for each size of sale.

use std::sync::LazyLock;

use serde::Serialize;

use super::candidate::{Assessment, Candidate, Fit};
use super::ranking::{Field, Ranking, best_first};
use super::requirements::{Loss, SaleRequirements};
use crate::domain::activity::Booking;
use crate::harness::bench::queueing::{Demand, MAP_RATES, MAP_UNITS, PROMPT_S};
use crate::harness::run::{Row, Run};

/// The sale of each cell, row by row.
static SALES: LazyLock<Vec<SaleRequirements>> = LazyLock::new(|| {
    MAP_UNITS
        .into_iter()
        .flat_map(|units| MAP_RATES.map(|rate| sale(Demand::spike(units, rate))))
        .collect()
});

/// Returns the requirements of a cell.
pub(super) fn sale(demand: Demand) -> SaleRequirements {
    SaleRequirements {
        stock: demand.units,
        buyers: Some(demand.buyers as u32),
        peak_rate_per_s: demand.buyers_per_s,
        p99_ms: Some(PROMPT_S * 1e3),
        ..SaleRequirements::default()
    }
}

/// What a team has to build, from the least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Effort {
    /// An ordinary transaction or, if the run has none, an unbatched strategy.
    Transaction,
    Batching,
    Queue,
}

pub(crate) struct MapCell<'a> {
    pub demand: Demand,
    /// The simplest design that holds, or else the most promising.
    pub design: &'a Row,
    pub assessment: Assessment<'a>,
    /// The real sales of this size.
    pub checks: Vec<Check<'a>>,
}

/// A real sale, and what the model expected of it.
pub(crate) struct Check<'a> {
    pub sale: &'a Row,
    pub predicted: Assessment<'a>,
    pub has_held: bool,
}

impl Effort {
    pub(crate) fn of(row: &Row) -> Self {
        if row.trial.booking == Booking::Async {
            Self::Queue
        } else if row.is_batched() {
            Self::Batching
        } else {
            Self::Transaction
        }
    }
}

impl Check<'_> {
    /// Returns whether the map would have judged this design differently without the sale.
    pub(crate) fn contradicts(&self) -> bool {
        self.has_held != (self.predicted.fit == Fit::Holds)
    }
}

/// Returns the cells row by row, under the summary's condition. There are none if the run has no safe
/// design with a throughput.
pub(crate) fn map(run: &Run) -> Vec<MapCell<'_>> {
    let designs = designs(run);
    SALES
        .iter()
        .filter_map(|sale| cell(run, &designs, sale))
        .collect()
}

fn designs(run: &Run) -> Vec<&Row> {
    let safe = |field, tolerated_loss| -> Vec<&Row> {
        let requirements = SaleRequirements {
            tolerated_loss,
            ..SaleRequirements::default()
        };
        let ranked = Ranking::of(run, &requirements, field, run.headline_condition()).ranked;
        let rows = run.choices().chain(run.ordinary());
        rows.filter(|row| {
            ranked
                .iter()
                .any(|it| it.row.name == row.name && it.speed().is_some())
        })
        .collect()
    };
    if !run.is_ranked() {
        return Vec::new();
    }
    let mut designs = safe(Field::Ordinary, Loss::Nothing);
    if designs.is_empty() {
        designs = safe(Field::Unbatched, Loss::Nothing);
    }
    designs.extend(
        safe(Field::Batched, Loss::Nothing)
            .into_iter()
            .filter(|row| Effort::of(row) == Effort::Batching),
    );
    if !designs.is_empty() {
        designs.extend(
            safe(Field::Batched, Loss::Second)
                .into_iter()
                .filter(|row| Effort::of(row) == Effort::Queue),
        );
    }
    let is_needless = |row: &Row| designs.iter().any(|other| supersedes(run, other, row));
    designs
        .iter()
        .copied()
        .filter(|row| !is_needless(row))
        .collect()
}

/// Returns whether `simpler` holds every sale that `row` holds.
///
/// The strategies without a gate share the code that refuses buyers. Only noise in their measured
/// refusals could therefore favour one that books more slowly.
fn supersedes(run: &Run, simpler: &Row, row: &Row) -> bool {
    let refuses_alike = |row: &Row| !row.trial.is_ordinary() && !row.trial.has_gate();
    let rate = |row| Some(run.at(row, run.headline_condition())?.throughput()?.value);
    refuses_alike(simpler)
        && refuses_alike(row)
        && Effort::of(simpler) == Effort::of(row)
        && simpler.trial.complexity() < row.trial.complexity()
        && rate(simpler) >= rate(row)
}

fn cell<'a>(
    run: &'a Run,
    designs: &[&'a Row],
    requirements: &'a SaleRequirements,
) -> Option<MapCell<'a>> {
    let condition = run.headline_condition();
    let candidate = |&row| Candidate {
        run,
        row,
        requirements,
        condition,
    };
    let ranked = best_first(designs.iter().map(candidate).collect());
    let holding = ranked.iter().filter(|it| it.assess().fit == Fit::Holds);
    let best = holding
        .min_by_key(|it| Effort::of(it.row))
        .or_else(|| ranked.iter().min_by_key(|it| it.assess().fit))?;

    let checks = ranked.iter().filter_map(|it| {
        let measured = it.assess();
        Some(Check {
            sale: measured.sale?,
            predicted: it.predict(),
            has_held: measured.fit == Fit::Holds,
        })
    });
    Some(MapCell {
        demand: requirements.demand(),
        design: best.row,
        assessment: best.assess(),
        checks: checks.collect(),
    })
}
