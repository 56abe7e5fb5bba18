//! What a run says about ordinary transactions, and where their code is.

use super::decision::rate_cell;
use super::rates::{bars, chart_title, metric_cell, rate, refusals_cell, round_trips_cell, titled};
use crate::domain::activity::Guard;
use crate::domain::strategy::StrategyKind;
use crate::harness::bench::check::Verdict;
use crate::harness::bench::metrics::refusal;
use crate::harness::bench::ordinary::FLAG_LIFETIME;
use crate::harness::bench::plan::{Deduction, Front, Trial};
use crate::harness::document::{Cell, Chart, Section, Status, Table};
use crate::harness::run::{Row, Run, THROUGHPUT};
use crate::harness::text::{Text, by_id, text};

const JAVA_DIRECTORY: &str = "examples/shops/java/src";

/// Lists the designs under the summary's condition, fastest first.
pub(super) fn table(run: &Run) -> Table {
    let headings = [
        text!("decision-throughput"),
        by_id::metric(refusal::RATE),
        text!("ordinary-safety"),
    ];
    let rows = fastest_first(run).into_iter().map(|(row, measured)| {
        vec![
            Cell::Text(row.design_label()),
            metric_cell(run, Some(measured), THROUGHPUT),
            refusals_cell(run, Some(measured)),
            safety(run, row),
        ]
    });
    let mut table = Table::new(headings, rows);
    table.headings[0] = titled(run, text!("ordinary-heading"));
    table
}

/// Tabulates the designs under every condition that measured them.
pub(super) fn section(run: &Run) -> Option<Section> {
    run.ordinary().next()?;
    let conditions = run.measured_conditions();
    let mut headings: Vec<_> = conditions.iter().map(|it| it.label()).collect();
    headings.extend([text!("round-trips-heading"), text!("ordinary-method")]);

    let rows = run.ordinary().map(|row| {
        let mut cells = vec![Cell::Text(row.design_label())];
        cells.extend(conditions.iter().map(|it| rate_cell(run.at(row, *it))));
        cells.push(round_trips_cell(run, row));
        cells.push(Cell::list(Vec::from_iter(java_methods(&row.trial))));
        cells
    });
    let note = Text::Sentences(vec![
        text!("ordinary-note", file = JAVA_DIRECTORY),
        text!("slope-note"),
    ]);
    let measured = fastest_first(run).into_iter().map(|(_, measured)| measured);
    Some(Section {
        chart: bars(run, measured, Row::design_label).map(|plot| Chart {
            id: "ordinary".to_string(),
            title: chart_title(run, text!("ordinary-heading")),
            plot,
        }),
        ..Section::new(text!("ordinary-title"), note, Table::new(headings, rows))
    })
}

/// Says where the Java reference shop has the design of `row`, if it does.
pub(in crate::harness::report) fn java_reference(row: &Row) -> Option<Text> {
    let method = java_methods(&row.trial)?;
    Some(if row.trial.has_guard(Guard::Fence) {
        text!(
            "ordinary-java-unfenced",
            method = method,
            file = JAVA_DIRECTORY
        )
    } else {
        text!("ordinary-java", method = method, file = JAVA_DIRECTORY)
    })
}

fn java_methods(trial: &Trial) -> Option<String> {
    let deduction = match (trial.deduction(), trial.kind()) {
        _ if trial.is_batched() => return None,
        (Some(Deduction::UpdateFirst), _) => "updateFirst",
        (Some(Deduction::UpdateLast), _) => "updateLast",
        (Some(Deduction::InsertOnly), _) => "lua",
        (Some(Deduction::RedisLock), _) | (_, StrategyKind::RedisSetNx) => "redisLock",
        (_, StrategyKind::DbForUpdate) => "forUpdate",
        (_, StrategyKind::DbVersion) => "version",
        (_, StrategyKind::DbBuckets) => "buckets",
        (_, StrategyKind::DbConditionalUpdate) => "oneRequest",
        _ => return None,
    };
    let front = match trial.front() {
        Some(Front::Read) => "Fronts.read() + ",
        Some(Front::Flag) => "Fronts.flag() + ",
        Some(Front::Lua) => "Fronts.lua() + ",
        Some(Front::None) | None => "",
    };
    Some(format!("{front}Designs.{deduction}()"))
}

/// Says what an ordinary transaction does, in one sentence.
pub(super) fn description(trial: &Trial) -> Option<Text> {
    let deduction = match trial.deduction()? {
        Deduction::UpdateFirst => text!("deduction-update-first"),
        Deduction::UpdateLast => text!("deduction-update-last"),
        Deduction::ForUpdate => text!("deduction-for-update"),
        Deduction::Version => text!("deduction-version"),
        Deduction::Buckets => text!("deduction-buckets"),
        Deduction::RedisLock => text!("deduction-redis-lock"),
        Deduction::InsertOnly => return None,
    };
    Some(match trial.front()? {
        Front::None => text!("front-none", deduction = deduction),
        Front::Read => text!("front-read", deduction = deduction),
        Front::Flag => text!("front-flag", deduction = deduction),
        Front::Lua => text!("front-lua", deduction = deduction),
    })
}

/// Returns each design with its measurement under the summary's condition.
fn fastest_first(run: &Run) -> Vec<(&Row, &Row)> {
    let measured = |row| Some((row, run.at(row, run.headline_condition())?));
    let mut rows: Vec<_> = run.ordinary().filter_map(measured).collect();
    if !run.is_partial() {
        rows.sort_by(|(_, a), (_, b)| rate(b).total_cmp(&rate(a)));
    }
    rows
}

fn safety(run: &Run, row: &Row) -> Cell {
    match run.verdict(row) {
        Verdict::Violated => Cell::status(Status::Bad, text!("verdict-violated")),
        Verdict::Unknown => Cell::status(Status::Unknown, text!("verdict-unknown")),
        _ if row.trial.trusts_redis() => Cell::status(Status::Bad, text!("ordinary-trusts-redis")),
        _ if row.trial.front() == Some(Front::Flag) => Cell::status(
            Status::Good,
            text!("ordinary-flag", seconds = FLAG_LIFETIME.as_secs_f64()),
        ),
        _ => Cell::status(Status::Good, text!("verdict-safe")),
    }
}
