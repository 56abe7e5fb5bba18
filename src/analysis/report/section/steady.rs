//! The latency of each row under the steady load.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Section, Status, Table, Value, format_number};
use flashlock_trial::definition::Workload;
use flashlock_trial::metrics::steady::{BUYERS, FAILED_BUYERS, P50, P99};

use super::rates::{Extremes, extremes};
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
    loads(run).first()?.trial.load.rate.map(format_number)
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

/// Tabulates the rows that the table of locks does not have, for the summary.
pub(super) fn table(run: &Run) -> Table {
    let mut loads = loads(run);
    let locks = run.lock_rows();
    loads.retain(|load| !locks.iter().any(|row| row.has_setting_of(load)));
    let rows = loads.into_iter().map(|load| {
        let percentiles = [P50, P99].map(|metric| cell(run, Some(load), metric));
        let name = Cell::text(load.trial.qualified_strategy());
        [name].into_iter().chain(percentiles).collect()
    });
    let mut table = Table::new([P50, P99].map(by_id::metric), rows);
    table.headings[0] = text!("steady-heading", rate = rate(run).unwrap_or_default());
    table
}

/// States the method and the number of orders, and explains the cells that have no latency.
pub(super) fn note(run: &Run) -> Option<Text> {
    let loads = loads(run);
    let counts = loads.iter().filter_map(|load| load.figure(BUYERS));
    let count = format_number(counts.reduce(f64::max)?);
    let mut sentences = vec![text!("steady-note", count = count, rate = rate(run)?)];
    sentences.extend(caveats(run));
    Some(Text::Sentences(sentences))
}

/// Explains the rows that were overloaded, or that the load generator delayed.
pub(super) fn caveats(run: &Run) -> Vec<Text> {
    let loads = loads(run);
    let mut sentences = Vec::new();
    if loads.iter().any(|load| !run.sustains(load)) {
        sentences.push(text!("steady-overloaded-note"));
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
    let rows = loads(run).into_iter().map(|load| {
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
    Some(Section::new(
        text!("steady-heading", rate = rate(run)?),
        Text::Sentences(vec![note(run)?, text!("steady-intervals")]),
        Table::new(headings, rows),
    ))
}
