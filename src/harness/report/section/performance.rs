//! The sections on throughput, latency, capacity and cost.

use std::collections::{BTreeMap, BTreeSet};

use crate::harness::bench::metrics::{ANSWERS, COST, FLOW, LATENCY, Metric, SPEED};
use crate::harness::document::{Cell, LineChart, MISSING, Plot, Section, Series, Table};
use crate::harness::run::{
    Difference, Incomparable, Point, Row, Run, TYPICAL_LOAD_PERCENT, format_number,
};
use crate::harness::text::{Text, by_id, text};

/// The number of distinguishable line styles in a chart.
const SERIES_MAX: usize = 16;

/// Reports closed-loop throughput.
pub(super) fn throughput(rows: &[&Row]) -> Section {
    Section::new(
        text!("throughput-title"),
        text!("throughput-note"),
        metrics_table(SPEED, rows),
    )
}

/// Charts the units sold over time.
pub(super) fn sales(rows: &[&Row]) -> Section {
    let batch_min = rows.iter().map(|row| row.trial.batch_max).min();
    let series = rows
        .iter()
        .filter(|row| !row.trial.is_twin && !row.is_unguarded_lock())
        .filter(|row| Some(row.trial.batch_max) == batch_min)
        .take(SERIES_MAX)
        .map(|row| Series {
            name: row.label(),
            points: row.sales_curve.clone(),
        });
    let chart = LineChart {
        x_label: text!("throughput-x-axis"),
        y_label: text!("throughput-y-axis"),
        series: series.collect(),
    };

    Section::new(text!("sales-title"), text!("sales-note"), Table::default())
        .with_chart("sales", Plot::Lines(chart))
}

/// Reports latency under open-loop load at a fixed arrival rate.
pub(super) fn latency(rows: &[&Row], rate_per_s: f64) -> Section {
    let mut note = vec![text!("latency-note", rate = rate_per_s)];
    if rows.iter().any(|row| row.is_client_bound()) {
        note.push(text!("latency-client-bound"));
    }

    let table = metrics_table(LATENCY, rows);
    Section::new(text!("latency-title"), Text::Sentences(note), table)
}

/// Reports the resources used per order, and the number of inconclusive responses.
pub(super) fn cost(rows: &[&Row]) -> Section {
    let table = metrics_table(&[COST, ANSWERS].concat(), rows);
    Section::new(text!("cost-title"), text!("cost-note"), table)
}

/// Reports the trials with rate limits, payments and event delivery, if the run has any.
pub(super) fn whole_flow(run: &Run) -> Option<Section> {
    let rows: Vec<_> = run
        .loads
        .iter()
        .filter(|row| row.trial.is_whole_flow)
        .collect();
    let table = metrics_table(FLOW, &rows);
    (!rows.is_empty()).then(|| Section::new(text!("flow-title"), text!("flow-note"), table))
}

/// Reports the throughput of the `no-lock` control.
pub(super) fn controls(rows: &[&Row]) -> Section {
    let table = metrics_table(SPEED, rows);
    Section::new(text!("controls-title"), text!("controls-note"), table)
}

/// Compares each row's throughput with that of the first configuration. Returns `None` without an
/// A/A run, which names that configuration, and for a partial run.
pub(super) fn ranking(run: &Run, rows: &[&Row]) -> Option<Section> {
    let (reference, _) = run.band().filter(|_| !run.is_partial())?;
    let rows = rows
        .iter()
        .filter(|row| row.name != reference.name)
        .filter_map(|row| {
            let ratio = row.throughput_ratio(reference)?;
            Some(vec![
                Cell::Text(row.label()),
                Cell::Number(ratio),
                Cell::Text(interpret_ratio(run, row, reference)),
            ])
        });

    Some(Section::new(
        text!("ranking-title"),
        text!("ranking-note", reference = reference.label()),
        Table::new([text!("ranking-ratio"), text!("result")], rows),
    ))
}

/// States whether `row` is faster or slower than `reference`, or why they cannot be compared.
pub(super) fn interpret_ratio(run: &Run, row: &Row, reference: &Row) -> Text {
    if row.trial.is_twin {
        return text!("ranking-repeat");
    }
    if run.class(row) != run.class(reference) {
        return text!("ranking-different-durability");
    }

    match run.throughput_difference(row, reference) {
        Ok(Some(Difference::Higher)) => text!("ranking-faster"),
        Ok(Some(Difference::Lower)) => text!("ranking-slower"),
        Ok(None) => text!("not-significant"),
        Err(Incomparable::NotMeasured) => text!("ranking-not-sold-out"),
        Err(Incomparable::ClientBound) => text!("client-bound"),
        Err(Incomparable::Biased) => text!("ranking-biased"),
        Err(Incomparable::TooFewBlocks) => text!("ranking-too-few-blocks"),
    }
}

/// Reports each configuration's capacity and its latency at fractions of that capacity. Returns
/// `None` if the run did not measure capacity.
pub(super) fn capacity(run: &Run) -> Option<Section> {
    let rows: Vec<_> = run
        .choices()
        .filter(|row| run.capacity(row).is_some())
        .collect();
    if rows.is_empty() {
        return None;
    }

    let percents: BTreeSet<u8> = run
        .loads
        .iter()
        .filter_map(|row| row.trial.load_percent)
        .collect();
    let mut headings = vec![text!("capacity-heading")];
    headings.extend(percents.iter().map(|percent| format!("{percent} %").into()));
    let table = Table::new(
        headings,
        rows.iter().map(|row| capacity_row(run, row, &percents)),
    );

    let series = rows
        .iter()
        .filter_map(|row| run.under_load(row, TYPICAL_LOAD_PERCENT))
        .map(|row| Series {
            name: row.configuration_label(),
            points: row.latency_curve.clone(),
        });
    let chart = LineChart {
        x_label: text!("capacity-x-axis"),
        y_label: text!("capacity-y-axis"),
        series: series.collect(),
    };

    let section = Section::new(text!("capacity-title"), text!("capacity-note"), table);
    Some(section.with_chart("latency", Plot::Lines(chart)))
}

fn capacity_row(run: &Run, row: &Row, load_percents: &BTreeSet<u8>) -> Vec<Cell> {
    let mut cells = vec![Cell::Text(row.label()), Cell::value(run.capacity(row))];
    for &percent in load_percents {
        let load = run.under_load(row, percent);
        cells.push(load.map_or(Cell::Missing, |load| latency_cell(load, &[50, 90, 99])));
    }
    cells
}

/// Reports throughput at each value of the `--vary` parameter, if the run has one.
pub(super) fn sweep(run: &Run) -> Option<Section> {
    let (parameter, _) = run.curves.first()?.trial.varied.as_ref()?;
    let mut values: Vec<f64> = run.curves.iter().filter_map(swept_value).collect();
    values.sort_unstable_by(f64::total_cmp);
    values.dedup();

    let mut by_configuration: BTreeMap<String, Vec<&Row>> = BTreeMap::new();
    for &value in &values {
        for row in &run.curves {
            if row.is_candidate() && swept_value(row) == Some(value) {
                by_configuration
                    .entry(row.trial.way())
                    .or_default()
                    .push(row);
            }
        }
    }

    let mut table_rows = Vec::new();
    let mut series = Vec::new();
    for rows in by_configuration.into_values() {
        let name = rows[0].configuration_label();
        let mut cells = vec![Cell::Text(name.clone())];
        for &value in &values {
            let row = rows.iter().find(|row| swept_value(row) == Some(value));
            cells.push(Cell::value(row.and_then(|row| row.throughput())));
        }
        table_rows.push(cells);

        let points = rows.into_iter().filter_map(sweep_point).collect();
        series.push(Series { name, points });
    }

    let section = Section::new(
        text!("sweep-title"),
        text!("sweep-note", parameter = parameter.as_str()),
        Table::new(values.into_iter().map(Text::from), table_rows),
    );
    Some(section.with_chart(
        "sweep",
        Plot::Lines(LineChart {
            x_label: parameter.as_str().into(),
            y_label: text!("sweep-y-axis"),
            series,
        }),
    ))
}

fn swept_value(row: &Row) -> Option<f64> {
    row.trial.varied.as_ref().map(|(_, value)| *value)
}

fn sweep_point(row: &Row) -> Option<Point> {
    Some(Point {
        x: swept_value(row)?,
        y: row.throughput()?.value,
    })
}

/// Shows the latencies of an open-loop row at `percentiles`, in milliseconds.
///
/// If the last percentile has too few samples, the highest one with enough replaces it.
fn latency_cell(row: &Row, percentiles: &[u8]) -> Cell {
    if row.trial.rate.is_none() {
        return Cell::Missing;
    }

    let mut latencies: Vec<_> = percentiles
        .iter()
        .map(|percentile| {
            row.figure(&format!("booked_p{percentile}_ms"))
                .map(format_number)
        })
        .collect();
    if let Some(last @ None) = latencies.last_mut() {
        let highest = row.latency_curve.last().filter(|point| point.x > 50.0);
        *last = highest.map(|point| format!("{} (p{:.1})", format_number(point.y), point.x));
    }

    let latencies: Vec<_> = latencies
        .iter()
        .map(|latency| latency.as_deref().unwrap_or(MISSING))
        .collect();
    let mut parts = vec![Text::from(latencies.join(" / "))];
    if row.is_client_bound() {
        parts.push(text!("client-bound"));
    }
    Cell::list(parts)
}

/// Tabulates `metrics` for each row, after a column that counts its sold-out trials.
pub(super) fn metrics_table(metrics: &[Metric], rows: &[&Row]) -> Table {
    let mut headings = vec![text!("sold-out-heading")];
    headings.extend(metrics.iter().map(|metric| by_id::metric(metric.name)));
    Table::new(headings, rows.iter().map(|row| metrics_row(metrics, row)))
}

fn metrics_row(metrics: &[Metric], row: &Row) -> Vec<Cell> {
    let mut sold_out = vec![text!(
        "count-of-total",
        count = row.sold_out_in,
        total = row.trials
    )];
    if row.void > 0 {
        sold_out.push(text!("void-trials", count = row.void));
    }

    let mut cells = vec![Cell::Text(row.label()), Cell::list(sold_out)];
    cells.extend(
        metrics
            .iter()
            .map(|metric| Cell::value(row.metric(metric.name))),
    );
    cells
}
