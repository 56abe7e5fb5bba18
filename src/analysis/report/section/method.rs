//! The sections on a run's validity, its environment and how to reproduce it.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Section, Table};
use flashlock_service::domain::activity::Guard;
use flashlock_trial::metric;

use super::command::command;
use super::condition::titled;
use super::{condition, notes};
use crate::by_id;
use crate::run::{DURABILITY_FIELD, Row, Run};

/// Describes the method, with the control, the A/A ratio and anything that disturbed the run.
pub(super) fn method(run: &Run, has_map: bool) -> Section {
    if run.results().is_empty() {
        return Section::new(
            text!("validity-title"),
            text!("method-faults"),
            Table::default(),
        );
    }

    let control = run
        .results()
        .iter()
        .find(|row| row.is_control() && row.has_guard(Guard::None));
    let oversold = control.map_or(Cell::Missing, |row| {
        Cell::Text(text!(
            "validity-control-result",
            count = row.oversold_in,
            total = row.trials,
            sold = i64::from(row.trial.load.stock) + row.oversold_units(),
            stock = i64::from(row.trial.load.stock)
        ))
    });
    let a_a_ratios = run.conditions().into_iter().map(|it| {
        let mut name = vec![text!("validity-a-a-ratio")];
        name.extend(condition::label(run, it));
        vec![Cell::list(name), Cell::value(run.a_a_ratio(it))]
    });

    let planned = run.plan.blocks;
    let completed = run
        .rows_at(run.headline_condition())
        .map(|row| row.trials.max(row.slices))
        .max()
        .unwrap_or(0);
    let blocks = Cell::Text(text!("count-of-total", count = completed, total = planned));

    let client_bound = results_where(run, Row::is_client_bound);
    let disturbed = results_where(run, |row| row.is_disturbed);

    let cores = run
        .rows_at(run.headline_condition())
        .filter(|row| row.is_candidate())
        .filter_map(|row| row.figure(metric::BUYERS_CORES));
    let cores = Cell::number(cores.reduce(f64::max));

    let mut rows = vec![vec![Cell::Text(text!("validity-control")), oversold]];
    rows.extend(a_a_ratios);
    rows.extend([
        vec![Cell::Text(text!("validity-blocks")), blocks],
        vec![Cell::Text(titled(run, text!("validity-generator"))), cores],
        vec![Cell::Text(text!("validity-client-bound")), client_bound],
        vec![Cell::Text(text!("validity-disturbed")), disturbed],
    ]);
    rows.retain(|row| !matches!(row[1], Cell::Missing));
    let table = Table::new([Text::EMPTY], rows);
    let mut note = vec![if run.is_own_sale() {
        text!("method-own-sale")
    } else {
        text!("validity-note")
    }];
    if run.a_a_run(run.headline_condition()).is_some() {
        note.push(text!("method-a-a"));
    }
    if has_map && !run.is_own_sale() {
        note.push(text!("method-choice"));
    }
    if run.has_slices() {
        note.insert(0, text!("method-slices"));
    }
    if run.plan.rate.is_some() && control.is_some_and(|row| row.trial.load.rate.is_none()) {
        note.push(text!("method-closed-control"));
    }
    if run.plan.is_selective() {
        note.push(text!("method-selection"));
    }
    if run.faults().iter().any(|row| row.timeline.is_some()) {
        note.push(text!("method-faults"));
    }
    Section::new(text!("validity-title"), Text::Sentences(note), table)
}

pub(super) fn limitations(run: &Run) -> Section {
    let machine = if run.is_remote() {
        text!("limitations-remote")
    } else {
        text!("limitations-local")
    };
    let mut sentences = vec![machine];
    sentences.extend(notes::flattery(run));
    sentences.extend(notes::lower_bounds(run));
    let mut metrics = run.rows().iter().flat_map(|row| row.figures.values());
    if metrics.any(|metric| metric.interval.is_some()) {
        sentences.push(text!("limitations-intervals"));
    }
    sentences.push(text!("limitations-note"));
    if run.choices().any(|row| row.throughput().is_some()) {
        sentences.push(text!("limitations-closed-loop"));
    }
    Section::new(
        text!("limitations-title"),
        Text::Sentences(sentences),
        Table::default(),
    )
}

fn results_where(run: &Run, predicate: fn(&Row) -> bool) -> Cell {
    let labels: Vec<_> = run
        .results()
        .iter()
        .filter(|row| predicate(row))
        .map(Row::label)
        .collect();
    Cell::list(labels)
}

/// Lists the run's options and the settings that the machine and the servers reported.
pub(super) fn environment(run: &Run) -> Section {
    let mut rows = Vec::new();
    for (name, value) in run.plan_file.fields() {
        rows.push(["plan".into(), by_id::field(name), value.to_string().into()]);
    }
    for (server, settings) in &run.environment {
        for (name, value) in settings {
            let server = Text::from(server.as_str());
            if name == DURABILITY_FIELD {
                rows.push([server, text!("durability"), by_id::durability(value)]);
            } else {
                rows.push([server, by_id::field(name), value.as_str().into()]);
            }
        }
    }

    let rows = rows.into_iter().map(|row| row.map(Cell::Text).into());
    let table = Table::new([Text::EMPTY; 2], rows);
    Section::new(text!("environment-title"), text!("environment-note"), table)
}

/// Lists the commands that repeat the run or analyse it again.
pub(super) fn reproduction(run: &Run, dir: &str, has_map: bool) -> Section {
    let mut rows = vec![
        vec![
            Cell::Text(text!("reproduce-run")),
            Cell::text(command(run, dir)),
        ],
        command_row(text!("reproduce-report"), format!("report {dir}")),
        command_row(text!("reproduce-check"), format!("check {dir}")),
    ];
    if has_map {
        rows.push(command_row(
            text!("reproduce-advise"),
            format!("advise --run {dir}"),
        ));
    }
    let table = Table::new([Text::EMPTY], rows);
    Section::new(text!("reproduce-title"), Text::EMPTY, table)
}

fn command_row(purpose: Text, arguments: String) -> Vec<Cell> {
    vec![
        Cell::Text(purpose),
        Cell::text(format!("flashlock {arguments}")),
    ]
}
