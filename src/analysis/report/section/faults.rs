//! The grid of fault scenarios, their details and their timelines.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Plot, Section, Status, Table, Visibility};
use flashlock_service::domain::activity::Guard;
use flashlock_trial::metric;
use flashlock_trial::metrics::outage::{FAILED_BUYERS, LONGEST_GAP};

use super::condition::labelled;
use super::{distinct, inconclusive, shell_word};
use crate::by_id;
use crate::run::{Expectation, FaultVerdict, Row, Run};

/// A wider grid is split into several tables.
const GRID_COLUMNS_MAX: usize = 7;

/// Returns the strategy × fault grid.
pub(super) fn sections(run: &Run) -> Vec<Section> {
    let faults = distinct(
        in_matrix_order(run)
            .into_iter()
            .filter_map(Row::fault_label),
    );
    let mut sections: Vec<_> = faults
        .chunks(GRID_COLUMNS_MAX)
        .map(|faults| Section::new(Text::EMPTY, Text::EMPTY, grid(run, faults)))
        .collect();

    if let Some(first) = sections.first_mut() {
        first.note = Text::Sentences(vec![text!("faults-note"), predictions(run)]);
    }
    sections
}

/// States how many scenarios went as predicted.
pub(super) fn predictions(run: &Run) -> Text {
    let met = run
        .faults()
        .iter()
        .filter(|row| row.expectation() == Expectation::Met);
    text!(
        "faults-predictions",
        count = met.count(),
        total = run.faults().len()
    )
}

/// Counts the scenarios of each strategy and guard by their result.
pub(super) fn totals(run: &Run) -> Table {
    let headings = [
        text!("totals-safe"),
        text!("totals-violated"),
        text!("totals-unknown"),
        text!("totals-seeded"),
    ];
    Table::new(
        headings,
        strategies(run)
            .into_iter()
            .map(|strategy| totals_row(run, strategy)),
    )
}

fn totals_row(run: &Run, strategy: &Row) -> Vec<Cell> {
    let (detected_bugs, others): (Vec<_>, Vec<_>) = run
        .faults_of(strategy)
        .partition(|row| row.has_seeded_bug() && status_of(row.observed_verdict()) == Status::Bad);

    let mut cells = vec![Cell::Text(strategy.strategy_label())];
    for status in [Status::Good, Status::Bad, Status::Unknown] {
        let matching = others
            .iter()
            .filter(|row| status_of(row.observed_verdict()) == status);
        cells.push(match matching.count() {
            0 => Cell::Missing,
            count => Cell::status(status, count.into()),
        });
    }
    cells.push(match detected_bugs.len() {
        0 => Cell::Missing,
        count => Cell::text(count),
    });
    cells
}

fn in_matrix_order(run: &Run) -> Vec<&Row> {
    let mut rows: Vec<_> = run.faults().iter().collect();
    rows.sort_by_cached_key(|row| (row.matrix_position(), row.trial.variant()));
    rows
}

/// Returns one scenario for each strategy and guard, in the usual order of strategies.
fn strategies(run: &Run) -> Vec<&Row> {
    let mut rows: Vec<_> = run.faults().iter().collect();
    rows.sort_by_key(|row| {
        (
            row.strategy().spec().rank,
            row.trial.variant(),
            row.trial.way(),
        )
    });
    rows.dedup_by_key(|row| row.strategy_label());
    rows
}

fn grid(run: &Run, faults: &[Text]) -> Table {
    let mut shown = Vec::new();
    let mut rows = Vec::new();
    for strategy in strategies(run) {
        let label = strategy.strategy_label();
        let mut cells: Vec<_> = faults
            .iter()
            .map(|fault| grid_cell(run, &label, fault))
            .collect();
        if cells.iter().any(|cell| !matches!(cell, Cell::Missing)) {
            cells.insert(0, Cell::Text(label));
            shown.push(strategy);
            rows.push(cells);
        }
    }
    labelled(run, &shown, Table::new(faults.to_vec(), rows))
}

fn grid_cell(run: &Run, strategy: &Text, fault: &Text) -> Cell {
    run.faults()
        .iter()
        .position(|row| {
            row.strategy_label() == *strategy && row.fault_label().as_ref() == Some(fault)
        })
        .map_or(Cell::Missing, |index| {
            verdict_cell(index, &run.faults()[index])
        })
}

/// Shows the result of the scenario at `index`, with a link to its timeline.
pub(in crate::report) fn verdict_cell(index: usize, row: &Row) -> Cell {
    let verdict = row.observed_verdict();
    let surprise = match row.expectation() {
        Expectation::Met | Expectation::Undecided => None,
        Expectation::SlowRecovery => Some(text!("faults-slow-recovery")),
        Expectation::WrongResult => Some(text!("faults-wrong-result")),
    };
    let lost = row
        .figure(metric::LOST_ACCEPTANCES)
        .filter(|count| *count > 0.0)
        .map(|count| text!("faults-lost-acceptances", count = count as usize));
    Cell::Status {
        status: if surprise.is_some() {
            Status::Bad
        } else {
            status_of(verdict)
        },
        text: Text::list(
            [verdict_label(verdict)]
                .into_iter()
                .chain(lost)
                .chain(surprise),
        ),
        link: row.timeline.as_ref().map(|_| timeline_id(index)),
    }
}

/// Lists all scenarios, if the run has any.
pub(super) fn details(run: &Run) -> Option<Section> {
    let headings = [
        text!("result"),
        text!("faults-predicted"),
        text!("faults-explanation"),
        text!("fence-rejections"),
        text!("faults-throughput"),
        text!("faults-recovery"),
        by_id::metric(LONGEST_GAP),
        by_id::metric(FAILED_BUYERS),
    ];
    let rows = run.faults().iter().enumerate().map(|(index, row)| {
        vec![
            Cell::text(row.scenario_name()),
            verdict_cell(index, row),
            Cell::Text(verdict_label(row.expected_verdict())),
            Cell::Text(row.fault_explanation()),
            Cell::value(row.metric(metric::REFUSED_BY_FENCE)),
            Cell::value(row.metric(metric::SELLING_RATE_DURING)),
            Cell::value(row.metric(metric::RECOVERY_MS)),
            Cell::value(row.metric(LONGEST_GAP)),
            Cell::value(row.metric(FAILED_BUYERS)),
        ]
    });
    let scenarios = Vec::from_iter(run.faults());
    let section = Section::new(
        text!("faults-title"),
        text!("faults-details-note"),
        labelled(run, &scenarios, Table::new(headings, rows)),
    );
    (!scenarios.is_empty()).then_some(section)
}

/// Returns a timeline for each scenario. Those that are not featured open from the grid.
pub(super) fn timelines(run: &Run) -> Vec<Section> {
    let featured = featured(run);
    let mut scenarios: Vec<_> = run.faults().iter().enumerate().collect();
    // The failure comes before its remedy.
    scenarios.sort_by_key(|(_, row)| row.has_guard(Guard::Fence));

    let mut sections = Vec::new();
    for (index, row) in scenarios {
        if row.timeline.is_none() {
            continue;
        }
        let mut section = scenario(index, row);
        if let Some(chart) = &mut section.chart {
            chart.caption = text!(
                "decision-condition",
                facts = Text::list([
                    by_id::server(&row.database().to_string()),
                    row.scenario_name().into()
                ])
            );
        }
        if !featured.contains(&row.name.as_str()) {
            section.visibility = Visibility::Linked;
        }
        sections.push(section);
    }
    sections.sort_by_key(|section| section.visibility == Visibility::Linked);
    sections
}

/// Explains the result of the scenario at `index`, with its timeline if it has one.
pub(in crate::report) fn scenario(index: usize, row: &Row) -> Section {
    let note = Text::Sentences(vec![row.fault_explanation(), consequence(row)]);
    let mut section = Section::new(row.label(), note, Table::default());
    section.command = Some(format!("flashlock faults {}", shell_word(row.scenario_name())).into());
    match row.timeline.clone() {
        Some(timeline) => {
            section.with_chart(timeline_id(index), Text::EMPTY, Plot::Timeline(timeline))
        }
        None => section,
    }
}

/// Names a scenario that oversold and the same scenario with fencing, or else the first scenario.
fn featured(run: &Run) -> Vec<&str> {
    for oversold in in_matrix_order(run)
        .into_iter()
        .filter(|row| row.oversold_units() > 0)
    {
        let fenced = run.faults().iter().find(|row| {
            row.strategy() == oversold.strategy()
                && row.trial.variant() == oversold.trial.variant()
                && row.trial.fault() == oversold.trial.fault()
                && row.has_guard(Guard::Fence)
        });
        if let Some(fenced) = fenced {
            return vec![&oversold.name, &fenced.name];
        }
    }
    run.faults()
        .iter()
        .take(1)
        .map(|row| row.name.as_str())
        .collect()
}

fn timeline_id(index: usize) -> String {
    format!("timeline-{index}")
}

fn status_of(verdict: FaultVerdict) -> Status {
    match verdict {
        FaultVerdict::Ok => Status::Good,
        FaultVerdict::Unknown => Status::Unknown,
        FaultVerdict::Violated | FaultVerdict::Oversold { .. } => Status::Bad,
    }
}

fn verdict_label(verdict: FaultVerdict) -> Text {
    match verdict {
        FaultVerdict::Ok => text!("verdict-safe"),
        FaultVerdict::Unknown => text!("verdict-unknown"),
        FaultVerdict::Violated => text!("verdict-violated"),
        FaultVerdict::Oversold { units } => text!("verdict-oversold", units = units),
    }
}

fn consequence(row: &Row) -> Text {
    match row.observed_verdict() {
        FaultVerdict::Ok => text!("consequence-safe"),
        FaultVerdict::Unknown => text!("consequence-unknown", cause = inconclusive::cause(row)),
        FaultVerdict::Violated => text!("consequence-violated"),
        FaultVerdict::Oversold { units } => text!("consequence-oversold", units = units),
    }
}
