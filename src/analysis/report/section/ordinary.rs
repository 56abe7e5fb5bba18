//! What a run says about ordinary transactions.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Chart, Section, Status, Table};
use flashlock_trial::check::Verdict;
use flashlock_trial::definition::{Front, Workload};
use flashlock_trial::metrics::lock_faults::SECOND_HOLDERS;
use flashlock_trial::ordinary::FLAG_LIFETIME;

use super::decision::rate_cell;
use super::rates::{bars, chart_title, rate, round_trips_cell};
use super::{distinct, setup};
use crate::by_id;
use crate::run::{Row, Run};

/// Tabulates the designs under every condition that measured them, unless the summary has the only one.
pub(super) fn section(run: &Run) -> Option<Section> {
    let mut conditions = run.measured_conditions();
    conditions.retain(|condition| {
        let mut measured = run.ordinary().filter_map(|row| run.at(row, *condition));
        measured.any(|row| row.throughput().is_some())
    });
    if conditions.len() < 2 {
        return None;
    }
    let mut headings: Vec<_> = conditions.iter().map(|it| it.label(run)).collect();
    headings.push(text!("round-trips-heading"));

    let rows = run.ordinary().map(|row| {
        let mut cells = vec![Cell::Text(row.design_label())];
        cells.extend(conditions.iter().map(|it| rate_cell(run.at(row, *it))));
        cells.push(round_trips_cell(run, row));
        cells
    });
    let table = Table::new(headings, rows);
    let mut note = vec![text!("ordinary-rates")];
    if table.headings.contains(&text!("round-trips-heading")) {
        note.push(text!("slope-note"));
    }
    let measured = Vec::from_iter(fastest_first(run).into_iter().map(|(_, measured)| measured));
    Some(Section {
        chart: bars(run, &measured, Row::design_label).map(|plot| Chart {
            id: "ordinary".to_string(),
            title: chart_title(run, text!("ordinary-heading")),
            caption: caption(run),
            plot,
        }),
        ..Section::new(text!("ordinary-title"), Text::Sentences(note), table)
    })
}

/// Tells the unsafe design `lua` from the safe ones with similar names, if the run has it.
pub(super) fn lua_note(run: &Run) -> Option<Text> {
    run.ordinary()
        .any(|row| row.trial.trusts_redis())
        .then(|| text!("ordinary-lua"))
}

fn caption(run: &Run) -> Text {
    let mut sentences = vec![text!("chart-ordinary")];
    sentences.extend(lua_note(run));
    sentences.push(setup::statement(run, &[run.headline_condition()]));
    sentences.extend(setup::batch_clients(run));
    Text::Sentences(sentences)
}

/// Returns each design with its measurement under the summary's condition.
pub(super) fn fastest_first(run: &Run) -> Vec<(&Row, &Row)> {
    let measured = |row| Some((row, run.at(row, run.headline_condition())?));
    let mut rows: Vec<_> = run.ordinary().filter_map(measured).collect();
    if !run.is_partial() {
        rows.sort_by(|(_, a), (_, b)| rate(b).total_cmp(&rate(a)));
    }
    rows
}

/// Shows what the checks under load have found, or what the design is known to get wrong.
pub(super) fn safety(run: &Run, row: &Row) -> Cell {
    match run.verdict(row) {
        Verdict::Violated => Cell::status(Status::Bad, text!("verdict-violated")),
        Verdict::Unknown => Cell::status(Status::Unknown, text!("verdict-unknown")),
        _ if row.trial.trusts_redis() => Cell::status(Status::Bad, text!("ordinary-trusts-redis")),
        _ if row.trial.front() == Some(Front::Flag) => Cell::status(
            Status::Good,
            text!("ordinary-flag", seconds = FLAG_LIFETIME.as_secs_f64()),
        ),
        _ if run.has_survived_pause(row) => survival_cell(run, row),
        _ => Cell::status(Status::Good, text!("verdict-safe-under-load")),
    }
}

/// Says what has kept the stock right when the holder of a lock was paused.
fn survival_cell(run: &Run, row: &Row) -> Cell {
    let measured = run.at(row, run.headline_condition()).unwrap_or(row);
    let pause = run.with_workload(measured, Workload::HolderPause);
    let verdict = if pause.and_then(|it| it.figure(SECOND_HOLDERS)) > Some(0.0) {
        text!("verdict-safe-by-update")
    } else {
        text!("verdict-safe")
    };
    Cell::status(Status::Good, verdict)
}

/// Explains [`survival_cell`], if one of `cells` credits the update.
pub(super) fn survival_note<'a>(mut cells: impl Iterator<Item = &'a Cell>) -> Option<Text> {
    let verdict = text!("verdict-safe-by-update");
    cells
        .any(|cell| cell.verdict() == Some(&verdict))
        .then(|| text!("summary-safe-by-update"))
}

/// Shows the worst verdict on a design, including its steady load and its crash.
pub(super) fn design_safety(run: &Run, row: &Row) -> Cell {
    match safety(run, row) {
        Cell::Status {
            status: Status::Good,
            ..
        } if !run.has_passed(row) => checks_cell(run, row),
        cell => cell,
    }
}

/// Shows the worst verdict on any trial of `row`.
pub(super) fn checks_cell(run: &Run, row: &Row) -> Cell {
    let checks = run.all_workloads(row).flat_map(|load| &load.checks);
    let violated = checks.filter(|(_, finding)| finding.verdict == Verdict::Violated);
    let violated = distinct(violated.map(|(id, _)| by_id::invariant(id)));
    match run.lock_verdict(row) {
        Verdict::Ok if run.has_survived_pause(row) => survival_cell(run, row),
        Verdict::Ok | Verdict::NotTried => {
            Cell::status(Status::Good, text!("verdict-safe-under-load"))
        }
        Verdict::Unknown => Cell::status(Status::Unknown, text!("verdict-unknown")),
        Verdict::Violated => Cell::status(
            Status::Bad,
            text!("locks-violated", invariants = Text::List(violated)),
        ),
    }
}
