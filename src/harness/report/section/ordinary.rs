//! What a run says about ordinary transactions: their table, their chart, and the cheapest fixes.

use super::decision::rate_cell;
use super::overview::{marked_rate_cell, rate, round_trips_cell};
use crate::domain::activity::Guard;
use crate::domain::strategy::StrategyKind;
use crate::harness::bench::check::Verdict;
use crate::harness::bench::plan::{Trial, Variant};
use crate::harness::document::{Bar, Cell, Chart, Plot, Section, Status, Table};
use crate::harness::run::{Condition, ROUND_TRIPS, Row, Run};
use crate::harness::text::{Text, text};

const JAVA_FILE: &str = "examples/shops/java/src/Designs.java";

/// Lists the designs under the summary's condition, fastest first.
pub(super) fn table(run: &Run) -> Table {
    let headings = [
        text!("decision-throughput"),
        text!("round-trips-heading"),
        text!("ordinary-caveat"),
    ];
    // These two book as `update-last` does, so only the spike's table tells them apart.
    let has_spike = run.spikes().iter().any(|row| row.trial.is_ordinary());
    let mut designs = fastest_first(run);
    designs.retain(|(row, _)| {
        !has_spike
            || !matches!(
                row.trial.variant,
                Some(Variant::ReadFirst | Variant::LuaGate)
            )
    });

    let rows = designs.into_iter().map(|(row, measured)| {
        vec![
            Cell::Text(row.design_label()),
            marked_rate_cell(run, Some(measured)),
            round_trips_cell(row),
            caveat(run, row),
        ]
    });
    let mut table = Table::new(headings, rows);
    table.headings[0] = text!("ordinary-heading");
    table
}

pub(super) fn chart(run: &Run, recommended: &Row) -> Option<Chart> {
    let bar = |(row, measured): (&Row, &Row)| {
        let is_recommended = row.name == recommended.name;
        Some(Bar {
            label: row.design_label(),
            value: measured.throughput()?,
            status: (is_recommended.then_some(Status::Good))
                .or(row.can_oversell().then_some(Status::Bad)),
        })
    };
    let bars: Vec<_> = fastest_first(run).into_iter().filter_map(bar).collect();

    let condition = run.headline_condition();
    let mut subject = vec![text!("ordinary-heading")];
    subject.extend((condition != Condition::BASE).then(|| condition.label()));
    (!bars.is_empty()).then(|| Chart {
        id: "ordinary".to_string(),
        title: text!("summary-chart", subject = Text::List(subject)),
        plot: Plot::Bars(bars),
    })
}

/// Tabulates the designs under every condition that measured them.
pub(super) fn section(run: &Run) -> Option<Section> {
    let conditions = run.measured_conditions();
    let mut headings: Vec<_> = conditions.iter().map(|it| it.label()).collect();
    headings.extend([text!("round-trips-heading"), text!("ordinary-method")]);

    let rows = run.ordinary().map(|row| {
        let mut cells = vec![Cell::Text(row.design_label())];
        cells.extend(conditions.iter().map(|it| rate_cell(run.at(row, *it))));
        cells.push(round_trips_cell(row));
        cells.push(Cell::list(Vec::from_iter(java_method(&row.trial))));
        cells
    });
    let table = Table::new(headings, rows);
    let note = text!("ordinary-note", file = JAVA_FILE);
    (!table.rows.is_empty()).then(|| Section::new(text!("ordinary-title"), note, table))
}

/// Says what the simplest design would gain by updating last, or by sending one request.
pub(super) fn cheapest_fixes(run: &Run) -> Option<Text> {
    let at_headline = |row| run.at(row, run.headline_condition());
    let design = |variant| run.ordinary().find(|it| it.trial.variant == Some(variant));
    let first = at_headline(design(Variant::UpdateFirst)?)?;
    let gain = |row| {
        Some(format!(
            "{:.1}",
            at_headline(row)?.throughput_ratio(first)?.value
        ))
    };

    let last = gain(design(Variant::UpdateLast)?)?;
    let mut choices = run.choices();
    let one_request = choices.find(|row| java_method(&row.trial) == Some(ONE_REQUEST));
    // The service runs no extra statements, so it would not be the same transaction.
    let one_request = one_request.filter(|_| run.extra_statements() == 0);
    Some(match one_request.and_then(gain) {
        Some(request) => text!("ordinary-fixes", last = last, request = request),
        None => text!("ordinary-fix", last = last),
    })
}

/// Names the method of the Java reference shop that has the design of `row`, if there is one.
///
/// The shop's lock takes more round trips than the service's, so it is named with its own count.
pub(in crate::harness::report) fn java_reference(run: &Run, row: &Row) -> Option<Text> {
    let method = java_method(&row.trial)?;
    if !row.trial.has_guard(Guard::Fence) {
        return Some(text!("ordinary-java", method = method, file = JAVA_FILE));
    }
    let design = run
        .ordinary()
        .find(|it| java_method(&it.trial) == Some(method));
    Some(match design.and_then(|it| it.figure(ROUND_TRIPS)) {
        Some(count) => text!(
            "ordinary-java-lock",
            method = method,
            file = JAVA_FILE,
            count = format!("{count:.1}")
        ),
        None => text!("ordinary-java-unfenced", method = method, file = JAVA_FILE),
    })
}

const ONE_REQUEST: &str = "oneRequest";

fn java_method(trial: &Trial) -> Option<&'static str> {
    match (trial.variant, trial.kind()) {
        _ if trial.is_batched() => None,
        (Some(Variant::UpdateFirst), _) => Some("updateFirst"),
        (Some(Variant::UpdateLast), _) => Some("updateLast"),
        (Some(Variant::ForUpdate), _) | (None, StrategyKind::DbForUpdate) => Some("forUpdate"),
        (Some(Variant::Version), _) | (None, StrategyKind::DbVersion) => Some("version"),
        (Some(Variant::Buckets), _) | (None, StrategyKind::DbBuckets) => Some("buckets"),
        (Some(Variant::RedisLock), _) | (None, StrategyKind::RedisSetNx) => Some("redisLock"),
        (Some(Variant::Lua), _) => Some("lua"),
        (Some(Variant::ReadFirst), _) => Some("readFirst"),
        (Some(Variant::LuaGate), _) => Some("luaGate"),
        (None, StrategyKind::DbConditionalUpdate) => Some(ONE_REQUEST),
        _ => None,
    }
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

fn caveat(run: &Run, row: &Row) -> Cell {
    match run.verdict(row) {
        Verdict::Violated => Cell::status(Status::Bad, text!("verdict-violated")),
        Verdict::Unknown => Cell::status(Status::Unknown, text!("verdict-unknown")),
        _ if row.trial.trusts_redis() => Cell::status(Status::Bad, text!("ordinary-trusts-redis")),
        _ => Cell::text(Text::EMPTY),
    }
}
