//! The table and the bar chart of the summary.

use super::decision::{rate_cell, safety_problem, servers_cell, shortlist, stall_label};
use super::distinct;
use crate::harness::advise::recommend;
use crate::harness::report::document::{Bar, Cell, Chart, Plot, Status, Table};
use crate::harness::run::{Row, Run};
use crate::harness::text::{Text, by_id, text};

/// The results of one strategy, guard and booking mode, at its smallest and largest batch size.
struct Entry<'a> {
    smallest: &'a Row,
    largest: &'a Row,
}

impl<'a> Entry<'a> {
    fn unbatched(&self) -> Option<&'a Row> {
        (self.smallest.trial.batch_max <= 1).then_some(self.smallest)
    }

    fn batched(&self) -> Option<&'a Row> {
        (self.largest.trial.batch_max > 1).then_some(self.largest)
    }
}

/// Lists the shortlisted configurations. Columns that the run did not measure are omitted.
pub(super) fn table(run: &Run) -> Table {
    let entries = entries(run);
    let full_bar = entries
        .iter()
        .map(|entry| rate(entry.smallest))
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

/// Charts throughput at the smallest batch size. A partial run has no chart, which would rank it.
pub(super) fn chart(run: &Run) -> Option<Chart> {
    let entries = entries(run);
    let recommended = recommend(run).map(label);
    let bars: Vec<_> = entries
        .iter()
        .filter_map(|entry| bar(run, entry.smallest, recommended.as_ref()))
        .collect();
    if bars.is_empty() || run.is_partial() {
        return None;
    }

    let metric = match entries[0].unbatched() {
        Some(_) => text!("summary-unbatched"),
        None => text!("summary-batched"),
    };
    Some(Chart {
        id: "throughput".to_string(),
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
