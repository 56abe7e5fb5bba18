//! The map: the simplest design that holds, for each size of sale.

use std::sync::LazyLock;

use flashlock_service::domain::activity::Booking;
use flashlock_trial::definition::Transactions;
use flashlock_trial::queueing::{Demand, MAP_RATES, MAP_UNITS, Margin, PROMPT_S};
use serde::Serialize;

use super::candidate::{Assessment, Candidate, Fit};
use super::ranking::{Field, Ranking, best_first};
use crate::requirements::{Loss, Requirements};
use crate::run::{Row, Run};

/// The sale of each cell, row by row.
static SALES: LazyLock<Vec<Requirements>> = LazyLock::new(|| {
    MAP_UNITS
        .into_iter()
        .flat_map(|units| MAP_RATES.map(|rate| sale(Demand::spike(units, rate))))
        .collect()
});

/// Returns the requirements of a cell.
pub(super) fn sale(demand: Demand) -> Requirements {
    Requirements {
        stock: demand.units,
        buyers: Some(demand.buyers as u32),
        peak_rate_per_s: demand.buyers_per_s,
        p99_ms: Some(PROMPT_S * 1e3),
        ..Requirements::default()
    }
}

/// What a team has to build, from the least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Effort {
    /// Each order has a transaction of its own.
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
        if row.trial.booking() == Booking::Async {
            Self::Queue
        } else if row.is_batched() {
            Self::Batching
        } else {
            Self::Transaction
        }
    }
}

impl Check<'_> {
    /// Returns whether the model would have judged the measured code differently without the sale.
    pub(crate) fn contradicts(&self) -> bool {
        self.has_held != (self.predicted.fit == Fit::Holds)
    }
}

/// Returns the summary's map: that of the reader's own code or, if the run has none, that of the service.
pub(crate) fn map(run: &Run) -> Vec<MapCell<'_>> {
    let cells = map_of(run, Transactions::Ordinary);
    if cells.is_empty() {
        return map_of(run, Transactions::Flashlock);
    }
    cells
}

/// Returns the cells for one kind of code row by row, under the summary's condition. There are none if
/// the run has no such safe design with a throughput, is a quick one, or only compares libraries.
pub(crate) fn map_of(run: &Run, transactions: Transactions) -> Vec<MapCell<'_>> {
    let designs = match transactions {
        Transactions::Ordinary => safe(run, Field::Ordinary, Loss::Nothing),
        Transactions::Flashlock => {
            with_batched_strategies(run, safe(run, Field::Unbatched, Loss::Nothing))
        }
    };
    cells(run, &designs)
}

/// Returns the cells of the design that holds most often, which the summary recommends. The last has the most units.
pub(crate) fn most_named<'a, 'b>(cells: &'b [MapCell<'a>]) -> Vec<&'b MapCell<'a>> {
    let held = || {
        cells
            .iter()
            .filter(|cell| cell.assessment.fit == Fit::Holds)
    };
    let of_same_design =
        |cell: &MapCell| Vec::from_iter(held().filter(|it| it.design.name == cell.design.name));
    held()
        .map(of_same_design)
        .max_by_key(Vec::len)
        .unwrap_or_default()
}

/// Returns the largest sales that the service holds without its queue, which is less durable, from the
/// fewest units.
pub(crate) fn service_reach(run: &Run) -> Vec<Demand> {
    let held: Vec<_> = map_of(run, Transactions::Flashlock)
        .iter()
        .filter(|cell| {
            cell.assessment.fit == Fit::Holds && Effort::of(cell.design) != Effort::Queue
        })
        .map(|cell| cell.demand)
        .collect();
    let is_largest = |sale: &Demand| {
        held.iter()
            .all(|other| other == sale || !sale.is_within(*other))
    };
    held.iter().copied().filter(is_largest).collect()
}

fn cells<'a>(run: &'a Run, designs: &[&'a Row]) -> Vec<MapCell<'a>> {
    SALES
        .iter()
        .filter(|_| run.is_ranked() && run.plan.has_map() && !run.has_only_locks())
        .filter_map(|sale| cell(run, designs, sale))
        .collect()
}

/// Returns the safe configurations of `field` that have a throughput.
fn safe(run: &Run, field: Field, tolerated_loss: Loss) -> Vec<&Row> {
    let requirements = Requirements {
        tolerated_loss,
        ..Requirements::default()
    };
    let ranked = Ranking::of(run, &requirements, field, run.headline_condition()).ranked;
    let rows = run.choices().chain(run.ordinary());
    rows.filter(|row| {
        ranked
            .iter()
            .any(|it| it.row.name == row.name && it.speed().is_some())
    })
    .collect()
}

fn with_batched_strategies<'a>(run: &'a Run, mut designs: Vec<&'a Row>) -> Vec<&'a Row> {
    let batched = |effort, loss| {
        safe(run, Field::Batched, loss)
            .into_iter()
            .filter(move |row| Effort::of(row) == effort)
    };
    designs.extend(batched(Effort::Batching, Loss::Nothing));
    if !designs.is_empty() {
        designs.extend(batched(Effort::Queue, Loss::Second));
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
    let refuses_alike =
        |row: &Row| row.trial.transactions() == Transactions::Flashlock && !row.trial.has_gate();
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
    requirements: &'a Requirements,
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
    // The ranking alone orders the ordinary transactions.
    let best = holding
        .min_by_key(|it| {
            (it.row.trial.transactions() == Transactions::Flashlock).then(|| Effort::of(it.row))
        })
        .or_else(|| ranked.iter().min_by_key(|it| it.assess().fit))?;

    let checks = ranked.iter().filter_map(|it| {
        let measured = it.assess_measured_code();
        Some(Check {
            sale: measured.sale?,
            predicted: it.predict(Margin::SAME_CODE),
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
