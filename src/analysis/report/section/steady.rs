//! The latency of each row under the steady load.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Section, Status, Table, Value, format_number};
use flashlock_trial::definition::Workload;
use flashlock_trial::metrics::steady::{BUYERS, FAILED_BUYERS, P50, P99};

use super::condition::labelled;
use super::rates::{Extremes, extremes};
use super::{LISTED_MAX, distinct};
use crate::by_id;
use crate::run::{Row, Run};

/// Returns the rows of the steady load, starting with the lowest p99.
fn loads(run: &Run) -> Vec<&Row> {
    let mut loads = Vec::from_iter(run.rows_with(Workload::Steady));
    let p99 = |row: &Row| row.figure(P99).unwrap_or(f64::INFINITY);
    loads.sort_by(|a, b| p99(a).total_cmp(&p99(b)));
    loads
}

/// Returns the arrival rate, which all rows of a run share.
pub(super) fn rate(run: &Run) -> Option<String> {
    run.steady_rate().map(format_number)
}

/// Returns the p99 of a row that sustained the steady load.
pub(super) fn p99(run: &Run, row: &Row) -> Option<Value> {
    let load = run.with_workload(row, Workload::Steady)?;
    let p99 = load.metric(P99).filter(|it| it.value.is_finite());
    p99.filter(|_| run.sustains(load))
}

/// Names the `locks` with the lowest and the highest p99.
pub(super) fn range(run: &Run, locks: &[&Row]) -> Option<Text> {
    let Extremes { lowest, highest } = extremes(locks, |row| Some(p99(run, row)?.value))?;
    Some(text!(
        "locks-latency-range",
        rate = rate(run)?,
        low = format_number(lowest.value),
        best = lowest.name,
        high = format_number(highest.value),
        worst = highest.name
    ))
}

/// Shows a percentile of `load`, unless the load overwhelmed its row or that call failed.
pub(super) fn cell(run: &Run, load: Option<&Row>, metric: &str) -> Cell {
    match load.zip(load.and_then(|it| it.figure(metric))) {
        None => Cell::Missing,
        Some((load, _)) if !run.sustains(load) => {
            Cell::status(Status::Bad, text!("steady-overloaded"))
        }
        Some((_, f64::INFINITY)) => Cell::status(Status::Bad, text!("steady-failed")),
        Some((_, ms)) => Cell::number(Some(ms)),
    }
}

/// Shows the p50 and the p99 of the first of a design's `rows` that had the steady load.
pub(super) fn cells(run: &Run, rows: &[&Row]) -> [Cell; 2] {
    let load = (rows.iter()).find_map(|row| run.with_workload(row, Workload::Steady));
    let is_skipped = rows
        .first()
        .is_some_and(|row| run.has_skipped_steady_load(row));
    [P50, P99].map(|metric| match load {
        None if is_skipped => Cell::Text(text!("latency-skipped")),
        _ => cell(run, load, metric),
    })
}

/// States the method and the number of orders, and explains the cells that have no latency.
pub(super) fn note(run: &Run) -> Option<Text> {
    let loads = loads(run);
    let counts = loads.iter().filter_map(|load| load.figure(BUYERS));
    let mut sentences = Vec::new();
    if let Some(count) = counts.reduce(f64::max).map(format_number) {
        sentences.push(text!("steady-note", count = count, rate = rate(run)?));
    }
    sentences.extend(batching(run));
    sentences.extend(caveats(run));
    (!sentences.is_empty()).then_some(Text::Sentences(sentences))
}

/// Says which of the service's rates its latencies belong to, if the tables have both.
pub(super) fn batching(run: &Run) -> Option<Text> {
    let mut loads = run.rows_with(Workload::Steady);
    let is_unbatched = loads.any(|load| load.trial.subject.is_strategy() && !load.is_batched());
    (is_unbatched && run.choices().any(Row::is_batched)).then(|| text!("latency-unbatched"))
}

/// Explains the rows that were overloaded or skipped, or that the load generator delayed.
pub(super) fn caveats(run: &Run) -> Vec<Text> {
    let loads = loads(run);
    let mut sentences = Vec::new();
    if loads.iter().any(|load| !run.sustains(load)) {
        sentences.push(text!("steady-overloaded-note"));
    }
    let skipped = distinct(run.skipped_steady_loads().map(Row::design_label));
    if let Some(rate) = rate(run).filter(|_| !skipped.is_empty()) {
        let rows = Text::abbreviated(skipped, LISTED_MAX);
        sentences.push(text!("latency-skipped-note", rows = rows, rate = rate));
    }
    let is_late = |load: &&&Row| load.is_client_bound();
    let late = Vec::from_iter(loads.iter().filter(is_late).map(|it| it.strategy_label()));
    if !late.is_empty() {
        sentences.push(text!("steady-late", rows = Text::List(late)));
    }
    sentences
}

/// Tabulates every row with its intervals and its counts.
pub(super) fn section(run: &Run) -> Option<Section> {
    let loads = loads(run);
    let rows = loads.iter().map(|&load| {
        let mut cells = vec![Cell::Text(load.configuration_label())];
        cells.extend(
            [P50, P99].map(|metric| match cell(run, Some(load), metric) {
                Cell::Number(_) => Cell::value(load.metric(metric)),
                other => other,
            }),
        );
        cells.extend([BUYERS, FAILED_BUYERS].map(|it| Cell::value(load.metric(it))));
        cells
    });
    let headings = [P50, P99, BUYERS, FAILED_BUYERS].map(by_id::metric);
    let section = Section::new(
        text!("steady-heading", rate = rate(run)?),
        text!("steady-intervals"),
        labelled(run, &loads, Table::new(headings, rows)),
    );
    (!loads.is_empty()).then_some(section)
}
