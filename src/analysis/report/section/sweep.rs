//! Throughput under each condition of a run, and the model of its dependence on the network.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, LineChart, Plot, Point, Section, Series, Table};
use flashlock_trial::definition::{FITTED_RTT_MS, Parameter};

use super::decision::rate_cell;
use super::rates::round_trips_cell;
use super::{distinct, setup};
use crate::run::{Condition, Model, Row, Run};

/// The number of distinguishable line styles in a chart.
const SERIES_MAX: usize = 16;
const FITTED_STEPS: u16 = 30;

/// Returns `None` unless the run measured throughput at any value of a parameter.
pub(super) fn section(run: &Run) -> Option<Section> {
    let parameter = run.varied_parameter()?;
    let mut conditions = run.measured_conditions();
    let is_network = parameter == Parameter::RttMs;
    // The model is fitted to the results on loopback, even if the sweep did not ask for them.
    if is_network && run.added_rtt_ms(conditions[0]) > 0.0 {
        conditions.insert(0, Condition::BASE);
    }

    let measured = || {
        run.curves()
            .iter()
            .filter(|row| row.is_candidate() && row.throughput().is_some())
    };
    let mut configurations: Vec<&Row> = distinct(measured().map(|row| row.trial.way()))
        .iter()
        .filter_map(|way| measured().find(|row| row.trial.way() == *way))
        .map(|row| run.at(row, Condition::BASE).unwrap_or(row))
        .collect();
    configurations.sort_by_key(|row| row.is_batched());
    // With a single value, and nothing to compare it with, the table would repeat the summary.
    let has_rate = |row, condition| run.at(row, condition).and_then(Row::throughput).is_some();
    let has_rates =
        |condition: &&Condition| configurations.iter().any(|row| has_rate(row, **condition));
    let is_repeat = conditions.iter().filter(has_rates).count() < 2 && run.plan.vary.is_none();
    if configurations.is_empty() || is_repeat {
        return None;
    }

    let table = table(run, &configurations, &conditions);
    let (title, note) = if is_network {
        let mut note = vec![text!("network-note")];
        let has_model = configurations.iter().any(|row| run.model(row).is_some());
        note.extend(has_model.then(|| text!("slope-note")));
        (text!("network-title"), Text::Sentences(note))
    } else {
        (
            text!("sweep-title"),
            text!("sweep-note", parameter = parameter.to_string()),
        )
    };
    let section = Section::new(title, note, table);

    let series = series(run, &configurations, &conditions);
    if !series.iter().any(|series| series.marks.len() > 1) {
        return Some(section);
    }
    let chart = LineChart {
        x_label: if is_network {
            text!("network-x-axis")
        } else {
            parameter.to_string().into()
        },
        y_label: text!("sweep-y-axis"),
        series,
        is_logarithmic: true,
    };
    let transactions = if configurations[0].is_batched() {
        text!("map-batching-note")
    } else {
        text!("map-unbatched-note")
    };
    let caption = Text::Sentences(vec![transactions, setup::statement(run, &conditions)]);
    Some(section.with_chart("sweep", caption, Plot::Lines(chart)))
}

fn table(run: &Run, configurations: &[&Row], conditions: &[Condition]) -> Table {
    let mut headings: Vec<_> = conditions
        .iter()
        .map(|condition| condition.label(run))
        .collect();
    headings.push(text!("round-trips-heading"));
    headings.extend(
        conditions
            .iter()
            .map(|it| text!("network-error", condition = it.label(run))),
    );

    let rows = configurations.iter().map(|&row| {
        let measured = || conditions.iter().map(|condition| run.at(row, *condition));
        let model = run.model(row);
        let mut cells = vec![Cell::Text(row.configuration_label())];
        cells.extend(measured().map(rate_cell));
        cells.push(round_trips_cell(run, row));
        cells.extend(measured().map(|point| error_cell(model, point)));
        cells
    });
    Table::new(headings, rows)
}

fn error_cell(model: Option<Model>, point: Option<&Row>) -> Cell {
    let Some((model, error)) = model
        .zip(point)
        .and_then(|(model, point)| Some((model, model.error(point)?)))
    else {
        return Cell::Missing;
    };
    let percent = Text::from(format!("{:+.0}%", error * 100.0));
    Cell::Text(if model.gives_estimates {
        percent
    } else {
        text!("network-no-estimate", error = percent)
    })
}

/// Draws the configurations with the smallest batch size, on which conditions have most effect.
fn series(run: &Run, configurations: &[&Row], conditions: &[Condition]) -> Vec<Series> {
    let is_batched = configurations[0].is_batched();
    let drawn = configurations
        .iter()
        .filter(|row| row.is_batched() == is_batched);
    let guarded = |row: &Row| {
        !row.is_unguarded_lock()
            || !configurations
                .iter()
                .any(|it| it.strategy() == row.strategy() && !it.is_unguarded_lock())
    };

    drawn
        .filter(|row| guarded(row))
        .take(SERIES_MAX)
        .map(|row| {
            let point = |condition: &Condition| {
                Some(Point {
                    x: condition.0.map_or(0.0, |(_, value)| value),
                    y: run.at(row, *condition)?.throughput()?.value,
                })
            };
            let marks: Vec<_> = conditions.iter().filter_map(point).collect();
            let model = run.model(row).filter(|model| model.gives_estimates);
            Series {
                name: row.short_label(),
                points: model.map_or_else(|| marks.clone(), |model| fitted_line(model, &marks)),
                marks,
            }
        })
        .collect()
}

fn fitted_line(model: Model, marks: &[Point]) -> Vec<Point> {
    let end = marks
        .iter()
        .map(|mark| mark.x)
        .fold(FITTED_RTT_MS, f64::max);
    (0..=FITTED_STEPS)
        .map(|step| end * f64::from(step) / f64::from(FITTED_STEPS))
        .map(|x| Point {
            x,
            y: model.rate_at(x),
        })
        .collect()
}
