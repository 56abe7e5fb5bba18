//! How tables and charts show a rate.

use flashlock_document::text::{Text, text};
use flashlock_document::{Bar, Cell, Panel, Plot, Status};
use flashlock_trial::metric;
use flashlock_trial::metrics::refusal;

use super::decision::safety_problem;
use crate::run::{Condition, Row, Run, THROUGHPUT};

/// Returns whether buyers arrived at a fixed rate, so that throughput says nothing.
pub(super) fn is_open_loop(run: &Run) -> bool {
    run.plan.rate.is_some()
}

/// Shows the throughput, or the median latency of an open loop. A star marks a limit of the processor.
pub(super) fn speed_cell(run: &Run, row: Option<&Row>) -> Cell {
    match row {
        Some(row) if is_open_loop(run) => starred(
            row.figure(metric::BOOKED_P50_MS),
            run.is_processor_bound(row),
        ),
        _ => orders_cell(run, row),
    }
}

pub(super) fn orders_cell(run: &Run, row: Option<&Row>) -> Cell {
    row.map_or(Cell::Missing, |row| {
        starred(row.figure(THROUGHPUT), run.is_processor_bound(row))
    })
}

pub(super) fn refusals_cell(run: &Run, row: Option<&Row>) -> Cell {
    row.map_or(Cell::Missing, |row| {
        starred(
            row.figure(refusal::RATE),
            run.are_refusals_processor_bound(row),
        )
    })
}

fn starred(number: Option<f64>, has_star: bool) -> Cell {
    match Cell::number(number) {
        Cell::Number(value) if has_star => Cell::Starred(value),
        cell => cell,
    }
}

pub(super) fn round_trips_cell(run: &Run, row: &Row) -> Cell {
    let count = run
        .model(row)
        .and_then(|model| model.reliable_round_trips());
    count.map_or(Cell::Missing, |count| Cell::text(format!("{count:.1}")))
}

pub(super) fn chart_title(run: &Run, subject: Text) -> Text {
    let condition = run.headline_condition();
    let mut subject = vec![subject];
    subject.extend((condition != Condition::BASE).then(|| condition.label(run)));
    text!("summary-chart", subject = Text::List(subject))
}

/// Returns the bar of `row`, if it has a throughput.
pub(super) fn bar(run: &Run, row: &Row, label: Text) -> Option<Bar> {
    let kind = row.trial.deduction().map(|it| it.facts().ranks_as);
    Some(Bar {
        label,
        orders_per_s: row.throughput()?,
        p99_ms: None,
        is_lock: row.trial.subject.is_library() || kind.unwrap_or(row.strategy()).has_lock(),
        is_unsafe: matches!(
            safety_problem(run, row),
            Some(Cell::Status {
                status: Status::Bad,
                ..
            })
        ),
    })
}

/// Plots the `panels` that have bars, each from the fastest. A partial run is not ranked.
pub(super) fn plot(run: &Run, mut panels: Vec<Panel>) -> Option<Plot> {
    panels.retain(|panel| !panel.bars.is_empty());
    for Panel { bars, .. } in &mut panels {
        bars.sort_by(|a, b| b.orders_per_s.value.total_cmp(&a.orders_per_s.value));
    }
    (!panels.is_empty() && !run.is_partial()).then_some(Plot::Bars(panels))
}

/// Plots the throughput of `rows`. The batched ones have their own panel, or they would dwarf the others.
pub(super) fn bars(run: &Run, rows: &[&Row], label: fn(&Row) -> Text) -> Option<Plot> {
    let panel = |title, is_batched| {
        let rows = rows.iter().filter(|row| row.is_batched() == is_batched);
        let bars = rows.filter_map(|row| bar(run, row, label(row))).collect();
        Panel { title, bars }
    };
    let panels = vec![
        panel(text!("summary-unbatched"), false),
        panel(text!("summary-batched"), true),
    ];
    plot(run, panels)
}

/// The designs at both ends of a metric.
pub(super) struct Extremes {
    pub lowest: Named,
    pub highest: Named,
}

#[derive(Clone)]
pub(super) struct Named {
    pub name: String,
    pub value: f64,
}

/// Returns `None` unless at least two of `rows` have a finite `value`.
pub(super) fn extremes(rows: &[&Row], value: impl Fn(&Row) -> Option<f64>) -> Option<Extremes> {
    let named = |row: &&Row| {
        Some(Named {
            name: row.strategy_name(),
            value: value(row).filter(|it| it.is_finite())?,
        })
    };
    let mut values = Vec::from_iter(rows.iter().filter_map(named));
    values.sort_by(|a, b| a.value.total_cmp(&b.value));
    let [lowest, .., highest] = &values[..] else {
        return None;
    };
    Some(Extremes {
        lowest: lowest.clone(),
        highest: highest.clone(),
    })
}

/// Returns the orders per second, or zero if they were not measured.
pub(super) fn rate(row: &Row) -> f64 {
    row.throughput().map_or(0.0, |rate| rate.value)
}
