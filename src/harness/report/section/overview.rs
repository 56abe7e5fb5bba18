//! The table and the bar charts of the summary.

use super::decision::{safety_problem, shortlist, stall_label};
use super::distinct;
use crate::domain::activity::Booking;
use crate::harness::advise::Field;
use crate::harness::document::{Bar, Cell, Chart, Plot, Status, Table};
use crate::harness::run::{Condition, ROUND_TRIPS, Row, Run, THROUGHPUT};
use crate::harness::text::{Text, text};

/// The results of one strategy, guard and booking mode, at its smallest and largest batch size.
struct Entry<'a> {
    smallest: &'a Row,
    largest: &'a Row,
}

impl<'a> Entry<'a> {
    /// Returns the unbatched or the batched measurement under `condition`.
    fn row(&self, run: &'a Run, field: Field, condition: Condition) -> Option<&'a Row> {
        let row = if field == Field::Batched {
            self.largest
        } else {
            self.smallest
        };
        run.at(row, condition).filter(|_| field.contains(run, row))
    }
}

/// Lists the shortlisted configurations under the first and last of the summary's conditions. Columns
/// that the run did not measure are omitted.
pub(super) fn table(run: &Run) -> Table {
    let mut conditions = run.summary_conditions();
    conditions.drain(1..conditions.len().max(2) - 1);
    let is_open_loop = run.choices().any(|row| row.trial.rate.is_some());

    let mut columns = Vec::new();
    let mut headings = Vec::new();
    for field in [Field::Unbatched, Field::Batched] {
        for &condition in &conditions {
            let mut parts = vec![field_label(field)];
            parts.extend(run.plan["vary"].is_object().then(|| condition.label()));
            headings.push(Text::List(parts));
            columns.push((field, condition));
        }
    }
    headings.extend([text!("round-trips-heading"), text!("summary-pause")]);

    // Async booking is for bursts, and gives way to the ordinary transactions on the one screen.
    let has_ordinary = run.ordinary().next().is_some();
    let mut entries = entries(run);
    entries.retain(|entry| !has_ordinary || entry.smallest.trial.booking == Booking::Sync);

    let rows = entries.into_iter().map(|entry| {
        let mut cells = vec![Cell::Text(label(entry.smallest))];
        for &(field, condition) in &columns {
            let row = entry.row(run, field, condition);
            cells.push(if is_open_loop {
                Cell::number(row.and_then(|row| row.figure("booked_p50_ms")))
            } else {
                marked_rate_cell(run, row)
            });
        }
        cells.push(round_trips_cell(entry.smallest));
        cells.push(pause_cell(run, &entry));
        cells
    });
    let mut table = Table::new(headings, rows);
    table.headings[0] = if is_open_loop {
        text!("summary-p50")
    } else if has_ordinary {
        text!("summary-strategies")
    } else {
        text!("decision-throughput")
    };
    table
}

pub(super) fn marked_rate_cell(run: &Run, row: Option<&Row>) -> Cell {
    marked_cell(run, row, THROUGHPUT)
}

/// Shows a metric, with a star if the machine's processor limits it.
pub(super) fn marked_cell(run: &Run, row: Option<&Row>, metric: &str) -> Cell {
    match Cell::number(row.and_then(|row| row.figure(metric))) {
        Cell::Number(value) if row.is_some_and(|it| run.is_processor_bound(it)) => {
            Cell::Starred(value)
        }
        cell => cell,
    }
}

pub(super) fn round_trips_cell(row: &Row) -> Cell {
    let count = row.figure(ROUND_TRIPS);
    count.map_or(Cell::Missing, |count| Cell::text(format!("{count:.1}")))
}

/// Charts the measurements that the `recommended` row of `field` was chosen from, fastest first.
pub(super) fn chart(run: &Run, field: Field, recommended: &Row) -> Option<Chart> {
    let condition = run.headline_condition();
    let mut bars: Vec<_> = entries(run)
        .iter()
        .filter_map(|entry| bar(run, entry.row(run, field, condition)?, recommended))
        .collect();
    bars.sort_by(|a, b| b.value.value.total_cmp(&a.value.value));

    let mut subject = vec![field_label(field)];
    subject.extend((condition != Condition::BASE).then(|| condition.label()));
    (!bars.is_empty()).then(|| Chart {
        id: if field == Field::Batched {
            "batched"
        } else {
            "throughput"
        }
        .to_string(),
        title: text!("summary-chart", subject = Text::List(subject)),
        plot: Plot::Bars(bars),
    })
}

fn bar(run: &Run, row: &Row, recommended: &Row) -> Option<Bar> {
    let status = match safety_problem(run, row) {
        _ if label(row) == label(recommended) => Some(Status::Good),
        Some(Cell::Status {
            status: Status::Bad,
            ..
        }) => Some(Status::Bad),
        _ => None,
    };
    Some(Bar {
        label: label(row),
        value: row.throughput()?,
        status,
    })
}

/// Groups the shortlist, fastest first unless the run is partial.
fn entries(run: &Run) -> Vec<Entry<'_>> {
    let mut entries: Vec<_> = distinct(shortlist(run).map(label))
        .iter()
        .filter_map(|name| {
            let rows = || shortlist(run).filter(|row| label(row) == *name);
            Some(Entry {
                smallest: rows().min_by_key(|row| row.trial.batch_max)?,
                largest: rows().max_by_key(|row| row.trial.batch_max)?,
            })
        })
        .collect();

    if !run.is_partial() {
        let condition = run.headline_condition();
        let speed = |entry: &Entry| run.at(entry.smallest, condition).map_or(0.0, rate);
        entries.sort_by(|a, b| speed(b).total_cmp(&speed(a)));
        entries.sort_by_key(|entry| entry.smallest.is_batched());
    }
    entries
}

fn pause_cell(run: &Run, entry: &Entry) -> Cell {
    let worse = std::cmp::max_by_key(entry.smallest, entry.largest, |row| run.verdict(row));
    safety_problem(run, worse).unwrap_or_else(|| {
        let stall = stall_label(worse.stall_before_write());
        Cell::status(Status::Good, Text::list([text!("verdict-safe"), stall]))
    })
}

fn field_label(field: Field) -> Text {
    if field == Field::Batched {
        text!("summary-batched")
    } else {
        text!("summary-unbatched")
    }
}

fn label(row: &Row) -> Text {
    row.with_booking(row.strategy_label())
}

/// Returns the orders per second, or zero if they were not measured.
pub(super) fn rate(row: &Row) -> f64 {
    row.throughput().map_or(0.0, |rate| rate.value)
}
