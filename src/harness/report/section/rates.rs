//! How tables and charts show a rate.

use std::cmp::Reverse;

use super::decision::safety_problem;
use super::distinct;
use crate::harness::document::{Bar, BarKind, Cell, Plot, Status};
use crate::harness::run::{Condition, Row, Run};
use crate::harness::text::{Text, text};

/// Adds the summary's condition to the title of a table, if the run is a sweep.
pub(super) fn titled(run: &Run, title: Text) -> Text {
    if run.plan["vary"].is_object() {
        Text::list([title, run.headline_condition().label(run)])
    } else {
        title
    }
}

/// Shows the median latency, with a star if the machine's processor limits it.
pub(super) fn latency_cell(run: &Run, row: Option<&Row>) -> Cell {
    row.map_or(Cell::Missing, |row| {
        starred(row.figure("booked_p50_ms"), run.is_processor_bound(row))
    })
}

pub(super) fn orders_cell(run: &Run, row: Option<&Row>) -> Cell {
    row.map_or(Cell::Missing, |row| {
        let rates = run.rates(row, Condition::of(row));
        starred(rates.map(|it| it.orders.per_s), run.is_processor_bound(row))
    })
}

pub(super) fn refusals_cell(run: &Run, row: Option<&Row>) -> Cell {
    row.map_or(Cell::Missing, |row| {
        let refusals = run
            .rates(row, Condition::of(row))
            .and_then(|it| it.refusals);
        starred(
            refusals.map(|it| it.per_s),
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

/// Plots the throughput of `rows`, fastest first. Rows with the same label stay together, and rank by the slower one.
pub(super) fn bars<'a>(
    run: &Run,
    rows: impl Iterator<Item = &'a Row>,
    label: fn(&Row) -> Text,
) -> Option<Plot> {
    let bar = |row: &Row| {
        let is_unsafe = matches!(
            safety_problem(run, row),
            Some(Cell::Status {
                status: Status::Bad,
                ..
            })
        );
        Some(Bar {
            label: label(row),
            value: row.throughput()?,
            is_unsafe,
            kind: BarKind {
                is_lock: row
                    .trial
                    .deduction()
                    .map_or(row.kind(), |it| it.facts().ranks_as)
                    .has_lock(),
                is_batched: row.is_batched(),
            },
        })
    };
    let mut bars: Vec<_> = rows.filter_map(bar).collect();
    bars.sort_by(|a, b| b.value.value.total_cmp(&a.value.value));
    let slowest_first = distinct(bars.iter().rev().map(|bar| bar.label.clone()));
    bars.sort_by_key(|bar| {
        (
            Reverse(slowest_first.iter().position(|it| *it == bar.label)),
            bar.kind,
        )
    });
    (!bars.is_empty() && !run.is_partial()).then_some(Plot::Bars(bars))
}

/// Returns the orders per second, or zero if they were not measured.
pub(super) fn rate(row: &Row) -> f64 {
    row.throughput().map_or(0.0, |rate| rate.value)
}
