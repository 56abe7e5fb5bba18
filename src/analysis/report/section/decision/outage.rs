//! The decision table's columns on outages, the settings behind them, and their charts.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, LineChart, Plot, Section, Series, Status, Table};
use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::strategy::Server;
use flashlock_trial::definition::Failure;
use flashlock_trial::fault::Fault;
use flashlock_trial::fault::catalogue::outage::{
    NODE_FREEZE, NODE_LOSS, PROCESS_FREEZE, PROCESS_LOSS,
};
use flashlock_trial::metrics::outage::{FAILED_BUYERS, LEAD_IN, LONGEST_GAP};

use crate::report::section::{distinct, setup};
use crate::run::{Condition, Expectation, Row, Run};

/// A shorter gap between orders is not an outage, unless a buyer failed.
const OUTAGE_MIN_MS: f64 = 1000.0;

/// One failure, as a column of the table.
struct Column {
    fault: &'static Fault,
    label: Text,
    target: Target,
}

#[derive(Clone, Copy)]
enum Target {
    Holder,
    Node { chart: &'static str },
}

fn columns() -> [Column; 4] {
    let column = |fault, label, target| Column {
        fault,
        label,
        target,
    };
    let node = |chart| Target::Node { chart };
    [
        column(&PROCESS_LOSS, text!("decision-process"), Target::Holder),
        column(
            &PROCESS_FREEZE,
            text!("decision-process-frozen"),
            Target::Holder,
        ),
        column(&NODE_LOSS, text!("decision-node"), node("node-loss")),
        column(
            &NODE_FREEZE,
            text!("decision-node-frozen"),
            node("node-freeze"),
        ),
    ]
}

/// Returns the scenario in which the strategy of `row` met `fault`.
fn scenario<'a>(run: &'a Run, row: &Row, fault: &Fault) -> Option<&'a Row> {
    let mut scenarios = run
        .faults()
        .iter()
        .filter(|it| it.strategy() == row.strategy());
    scenarios.find(|it| it.scenario_id().is_some_and(|id| id.fault == fault.name))
}

/// Returns the confirmed scenarios of `fault`, in the order of `rows`.
fn confirmed<'a>(run: &'a Run, rows: &[&Row], fault: &Fault) -> Vec<&'a Row> {
    let scenarios = rows.iter().filter_map(|row| scenario(run, row, fault));
    scenarios.filter(|it| it.is_fault_confirmed()).collect()
}

/// Shows the longest gap between orders after a process of `row` was killed, in seconds.
pub(in crate::report::section) fn crash_cell(run: &Run, row: &Row) -> Cell {
    let mut faults = run.confirmed_faults(row);
    let crash = faults.find(|it| {
        it.scenario_id()
            .is_some_and(|id| id.fault == PROCESS_LOSS.name)
    });
    match crash.and_then(|it| it.figure(LONGEST_GAP)) {
        Some(ms) => Cell::number(Some(ms / 1e3)),
        None => outage_cell(run, row),
    }
}

fn outage_cell(run: &Run, row: &Row) -> Cell {
    match run.crash_outage_ms(row) {
        None => Cell::Missing,
        Some(f64::INFINITY) => Cell::status(Status::Bad, text!("locks-no-recovery")),
        Some(ms) => Cell::number(Some(ms / 1e3)),
    }
}

pub(super) fn is_measured(run: &Run, row: &Row) -> bool {
    columns()
        .iter()
        .any(|column| scenario(run, row, column.fault).is_some())
}

pub(super) fn headings() -> [Text; 4] {
    columns().map(|column| Text::list([text!("decision-outage"), column.label]))
}

pub(super) fn cells(run: &Run, row: &Row) -> [Cell; 4] {
    columns().map(|Column { fault, target, .. }| match target {
        Target::Node { .. } if row.trial.server().is_none() && was_run(run, fault) => {
            Cell::Text(text!("verdict-not-applicable"))
        }
        _ => match scenario(run, row, fault) {
            Some(scenario) => cell(scenario, target),
            None if fault.name == PROCESS_LOSS.name => crash_trial_cell(run, row),
            None => Cell::Missing,
        },
    })
}

/// A run on single nodes kills the holder in a trial of its own, instead of a fault scenario.
fn crash_trial_cell(run: &Run, row: &Row) -> Cell {
    let measured = run.at(row, run.headline_condition());
    match measured.map_or(Cell::Missing, |row| outage_cell(run, row)) {
        Cell::Number(seconds) => Cell::Text(text!("outage-gap", seconds = seconds.to_string())),
        cell => cell,
    }
}

fn was_run(run: &Run, fault: &Fault) -> bool {
    let mut ids = run.faults().iter().filter_map(Row::scenario_id);
    ids.any(|id| id.fault == fault.name)
}

fn cell(scenario: &Row, target: Target) -> Cell {
    let problem = match scenario.expectation() {
        Expectation::Met => None,
        Expectation::SlowRecovery => Some(text!("faults-slow-recovery")),
        Expectation::WrongResult => Some(text!("verdict-violated")),
        Expectation::Undecided => return Cell::status(Status::Unknown, text!("verdict-unknown")),
    };
    let gap_ms = scenario.figure(LONGEST_GAP);
    // The buyers inside a failing holder always fail, whatever the design.
    let failed_percent = scenario
        .figure(FAILED_BUYERS)
        .filter(|percent| *percent > 0.0 && matches!(target, Target::Node { .. }));

    let gap = gap_ms.map(|ms| text!("outage-gap", seconds = format!("{:.1}", ms / 1e3)));
    // Rounding up keeps a single failure from showing as none.
    let failed = failed_percent
        .map(|percent| text!("outage-failed", percent = format!("{:.0}", percent.ceil())));
    let text = Text::list([gap, failed, problem.clone()].into_iter().flatten());
    if problem.is_some() {
        Cell::status(Status::Bad, text)
    } else if failed_percent.is_none() && gap_ms.is_some_and(|ms| ms < OUTAGE_MIN_MS) {
        Cell::status(Status::Good, text)
    } else {
        Cell::Text(text)
    }
}

/// Explains the columns that the run has measured, if there are any.
pub(super) fn note(run: &Run, rows: &[&Row]) -> Option<Text> {
    let rate = rows
        .iter()
        .find_map(|row| scenario(run, row, &PROCESS_LOSS)?.trial.load.rate)?;
    let mut sentences = vec![text!("outage-note", rate = rate)];
    if was_run(run, &PROCESS_FREEZE) {
        sentences.push(text!("outage-freeze-note"));
    }
    if was_run(run, &NODE_LOSS) {
        sentences.push(text!(
            "outage-failed-note",
            killed = Failure::Killed.window().as_secs(),
            frozen = Failure::Frozen.window().as_secs()
        ));
    }
    Some(Text::Sentences(sentences))
}

/// States what determines each outage, with one line for the scenarios that share a setting.
pub(super) fn settings(run: &Run, rows: &[&Row]) -> Vec<Text> {
    let mut scenarios = Vec::new();
    for column in columns() {
        let confirmed = confirmed(run, rows, column.fault);
        scenarios.extend(confirmed.into_iter().map(|it| (it, column.label.clone())));
    }

    // Two faults have different messages for the same reason.
    let reason = |scenario: &Row| scenario.fault_explanation().to_string();
    let mut lines = Vec::new();
    for shared in distinct(scenarios.iter().map(|(it, _)| reason(it))) {
        let (sharing, events): (Vec<&Row>, Vec<Text>) = scenarios
            .iter()
            .filter(|(it, _)| reason(it) == shared)
            .cloned()
            .unzip();
        let names = Text::list(distinct(
            sharing.iter().map(|it| it.trial.strategy().to_string()),
        ));
        let label = text!(
            "qualified",
            name = names,
            qualifier = Text::List(distinct(events))
        );
        lines.push(text!(
            "labelled",
            label = label,
            content = sharing[0].fault_explanation()
        ));
    }
    lines.extend(changed_timeouts(run, rows));
    lines
}

/// Names the timeouts of the outages that a reader's servers and libraries would not have.
fn changed_timeouts(run: &Run, rows: &[&Row]) -> Option<Text> {
    let scenarios = confirmed(run, rows, &PROCESS_LOSS);
    let database = match scenarios.first()?.database() {
        DatabaseKind::Postgres => text!("outage-timeouts-postgres"),
        DatabaseKind::Mysql => text!("outage-timeouts-mysql"),
        DatabaseKind::Mariadb => text!("outage-timeouts-mariadb"),
        DatabaseKind::Sqlite => return None,
    };
    let mut sentences = vec![text!("outage-timeouts"), database];

    let uses = |server| scenarios.iter().any(|it| it.trial.server() == Some(server));
    if uses(Server::Redis) {
        sentences.push(text!("outage-timeouts-sentinel"));
    }
    // A complete run without freezes has measured its outages with the lab's short tick.
    let has_freezes = rows
        .iter()
        .any(|row| scenario(run, row, &PROCESS_FREEZE).is_some());
    if uses(Server::Zookeeper) && !has_freezes && !run.is_partial() {
        sentences.push(text!("outage-timeouts-tick"));
    }
    if scenarios.iter().any(|it| it.strategy().has_lock()) {
        sentences.push(text!("outage-timeouts-leases"));
    }
    Some(Text::Sentences(sentences))
}

/// Charts the orders through each failure of a node that the run has.
pub(super) fn sections(run: &Run, rows: &[&Row]) -> Vec<Section> {
    let columns = columns().into_iter();
    columns
        .filter_map(|column| section(run, rows, column))
        .collect()
}

fn section(run: &Run, rows: &[&Row], column: Column) -> Option<Section> {
    let Target::Node { chart: id } = column.target else {
        return None;
    };
    let scenarios = confirmed(run, rows, column.fault);
    if scenarios.is_empty() {
        return None;
    }

    let series = scenarios.iter().map(|it| Series {
        name: it.trial.strategy().to_string().into(),
        points: it.sales_curve.clone(),
        marks: Vec::new(),
    });
    let chart = LineChart {
        x_label: text!("outage-x-axis", seconds = LEAD_IN.as_secs()),
        y_label: text!("throughput-y-axis"),
        series: series.collect(),
        is_logarithmic: false,
    };

    let section = Section::new(
        text!("outage-title", event = column.label),
        Text::EMPTY,
        Table::default(),
    );
    let load = scenarios[0]
        .trial
        .load
        .rate
        .map(|rate| text!("setup-rate", rate = rate));
    let caption = Text::Sentences(vec![
        text!("outage-chart-note"),
        setup::statement_with_load(run, &[Condition::BASE], Vec::from_iter(load)),
    ]);
    Some(section.with_chart(id, caption, Plot::Lines(chart)))
}
