//! The table and the bar chart of the summary.

use super::decision::{rate_cell, safety_problem, servers_cell, shortlist, stall_label};
use super::distinct;
use crate::domain::activity::Booking;
use crate::harness::advise::recommend;
use crate::harness::document::{Bar, Cell, Chart, Plot, Status, Table};
use crate::harness::run::{Row, Run};
use crate::harness::text::{Text, by_id, text};

/// The results of one strategy, guard and booking mode, at its smallest and largest batch size.
struct Entry<'a> {
    smallest: &'a Row,
    largest: &'a Row,
}

impl<'a> Entry<'a> {
    fn unbatched(&self) -> Option<&'a Row> {
        (!is_batched(self.smallest)).then_some(self.smallest)
    }

    fn batched(&self) -> Option<&'a Row> {
        is_batched(self.largest).then_some(self.largest)
    }
}

/// The queue batches whatever `batch_max` is. Runs without slices may predate the queue.
fn is_batched(row: &Row) -> bool {
    row.trial.batch_max > 1 || (row.trial.booking == Booking::Async && row.slices > 0)
}

/// Lists the shortlisted configurations. Columns that the run did not measure are omitted.
pub(super) fn table(run: &Run) -> Table {
    let entries = entries(run);
    let full_bar = entries
        .iter()
        .filter_map(Entry::unbatched)
        .map(rate)
        .reduce(f64::max)
        .filter(|_| !run.is_partial());

    let headings = [
        text!("summary-unbatched"),
        text!("summary-batched"),
        by_id::metric("booked_p50_ms"),
        text!("summary-pause"),
        text!("summary-servers"),
    ];
    let rows = entries.iter().map(|entry| {
        vec![
            Cell::Text(label(entry.smallest)),
            rate_cell(entry.unbatched(), full_bar),
            rate_cell(entry.batched(), None),
            Cell::number(entry.largest.figure("booked_p50_ms")),
            pause_cell(run, entry),
            servers_cell(entry.smallest),
        ]
    });
    Table::new(headings, rows)
}

/// Charts unbatched throughput, or batched throughput if the run has no other.
pub(super) fn chart(run: &Run) -> Option<Chart> {
    unbatched_chart(run)
        .or_else(|| bar_chart(run, "throughput", text!("summary-batched"), Entry::batched))
}

/// Charts batched throughput, unless [`chart`] already shows it.
pub(super) fn batched_chart(run: &Run) -> Option<Chart> {
    unbatched_chart(run)?;
    bar_chart(run, "batched", text!("summary-batched"), Entry::batched)
}

fn unbatched_chart(run: &Run) -> Option<Chart> {
    bar_chart(
        run,
        "throughput",
        text!("summary-unbatched"),
        Entry::unbatched,
    )
}

/// Charts one row of each entry, fastest first. A partial run has no chart, which would rank it.
fn bar_chart<'a>(
    run: &'a Run,
    id: &str,
    metric: Text,
    select: fn(&Entry<'a>) -> Option<&'a Row>,
) -> Option<Chart> {
    let recommended = recommend(run).map(label);
    let mut bars: Vec<_> = entries(run)
        .iter()
        .filter_map(|entry| bar(run, select(entry)?, recommended.as_ref()))
        .collect();
    if bars.is_empty() || run.is_partial() {
        return None;
    }

    bars.sort_by(|a, b| b.value.value.total_cmp(&a.value.value));
    Some(Chart {
        id: id.to_string(),
        title: text!("summary-chart", metric = metric),
        plot: Plot::Bars(bars),
    })
}

fn bar(run: &Run, row: &Row, recommended: Option<&Text>) -> Option<Bar> {
    let label = label(row);
    let status = match safety_problem(run, row) {
        _ if recommended == Some(&label) => Some(Status::Good),
        Some(Cell::Status {
            status: Status::Bad,
            ..
        }) => Some(Status::Bad),
        _ => None,
    };
    Some(Bar {
        label,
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
        entries.sort_by(|a, b| rate(b.smallest).total_cmp(&rate(a.smallest)));
        entries.sort_by_key(|entry| entry.unbatched().is_none());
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

fn label(row: &Row) -> Text {
    row.with_booking(row.strategy_label())
}

/// Returns the orders per second, or zero if they were not measured.
pub(super) fn rate(row: &Row) -> f64 {
    row.throughput().map_or(0.0, |rate| rate.value)
}
