//! The summary's tables of the strategies, and the chart of the batched ones.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Conclusion, Section, Table};
use flashlock_service::domain::activity::Guard;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::Workload;
use flashlock_trial::metrics::refusal;
use flashlock_trial::metrics::steady::{P50, P99};

use super::condition::titled;
use super::decision::{self, worst_stall};
use super::entry::{Entry, entries, label};
use super::explanation::JAVA_DIRECTORY;
use super::rates::{bars, chart_title, is_open_loop, orders_cell, refusals_cell, speed_cell};
use super::{notes, ordinary, setup, steady};
use crate::advise::Field;
use crate::by_id;
use crate::run::{Row, Run};

const GUARDS: [Guard; 3] = [Guard::None, Guard::Lease, Guard::Fence];
const FIELDS: [Field; 2] = [Field::Unbatched, Field::Batched];

pub(super) fn conclusion(run: &Run) -> Conclusion {
    let entries = entries(run);
    let (locks, alternatives): (Vec<_>, Vec<_>) = entries.iter().partition(|it| it.is_lock());
    let tables = vec![
        service_table(run, text!("summary-locks"), &locks),
        service_table(run, text!("summary-alternatives"), &alternatives),
        own_code_table(run),
        sweep_table(run, &entries),
    ];
    Conclusion {
        notes: legend(run, &tables, &entries),
        tables,
        ..Conclusion::new(
            text!("summary-compare"),
            Vec::from_iter(notes::fencing(run)),
        )
    }
}

/// Explains the columns and the marks that `tables` have.
fn legend(run: &Run, tables: &[Table], entries: &[Entry]) -> Vec<Text> {
    let cells = || tables.iter().flat_map(|table| &table.rows).flatten();
    let has_column = |heading: Text| {
        let mut shown = tables.iter().filter(|table| !table.rows.is_empty());
        shown.any(|table| table.headings.contains(&heading))
    };
    let rows = || entries.iter().flat_map(|entry| &entry.rows);
    let has_pauses = rows().any(|row| run.confirmed_faults(row).next().is_some());

    let mut rates = Vec::new();
    if rows().any(|row| row.is_batched()) {
        rates.push(text!("summary-batching"));
    }
    rates.extend(setup::batch_clients(run));
    if has_column(by_id::metric(refusal::RATE)) {
        rates.push(text!("summary-refusals"));
    }
    if rows().any(|row| row.has_guard(Guard::Fence)) {
        rates.push(text!("summary-fenced-rates"));
    }
    if rows().any(|row| row.is_candidate() && !row.strategy().has_lock()) && has_pauses {
        rates.push(text!("summary-no-fence-needed"));
    }
    if rows().any(|row| row.strategy() == StrategyKind::DbAdvisory) {
        rates.push(text!("summary-advisory"));
    }

    let has_star = cells().any(|cell| matches!(cell, Cell::Starred(_)));
    let mut notes = Vec::from_iter(has_star.then(|| text!("summary-processor-bound")));
    notes.extend((!rates.is_empty()).then_some(Text::Sentences(rates)));
    notes.extend(steady::note(run).filter(|_| run.plan.locks.is_empty()));
    if has_column(text!("locks-outage")) {
        let mut sentences = vec![text!("summary-outage")];
        let mut crashes = run.rows_with(Workload::Crash);
        if crashes
            .any(|row| row.trial.subject.is_strategy() && row.strategy() == StrategyKind::Zookeeper)
        {
            sentences.push(text!("summary-outage-tick"));
        }
        notes.push(Text::Sentences(sentences));
    }
    notes.extend(decision::other_condition(run));
    notes.extend(worst_stall(run).filter(|_| has_pauses));
    if run.ordinary().next().is_some() {
        let settings = text!("ordinary-note", file = JAVA_DIRECTORY);
        notes.push(Text::Sentences(vec![text!("summary-ordinary"), settings]));
    }
    notes.extend(ordinary::survival_note(cells()));
    notes.extend(ordinary::lua_note(run));

    let derived = notes::derived(cells().filter_map(Cell::verdict).chain(&notes));
    notes.extend(derived);
    notes
}

/// Lists strategies under the summary's condition. Columns that the run did not measure are omitted.
fn service_table(run: &Run, title: Text, entries: &[&Entry]) -> Table {
    let condition = run.headline_condition();
    let mut headings = speed_headings(run).to_vec();
    headings.extend(measure_headings());
    let guards = [
        text!("summary-unfenced"),
        text!("summary-lease"),
        text!("summary-fenced"),
    ];
    headings.extend(guards.map(|guard| Text::list([text!("summary-pause"), guard])));

    let rows = entries.iter().map(|entry| {
        let measured = FIELDS.map(|field| entry.row(field, condition));
        let mut cells = vec![Cell::Text(label(entry.rows[0]))];
        cells.extend(measured.map(|row| speed_cell(run, row)));
        cells.extend(measure_cells(
            run,
            &Vec::from_iter(measured.into_iter().flatten()),
        ));
        cells.extend(GUARDS.map(|guard| entry.pause_cell(guard)));
        cells
    });
    let mut table = Table::new(headings, rows);
    table.headings[0] = titled(run, text!("summary-in-service", subject = title));
    table
}

/// Lists the ordinary transactions under the summary's condition, fastest first.
fn own_code_table(run: &Run) -> Table {
    let mut headings = vec![text!("decision-throughput")];
    headings.extend(measure_headings());
    headings.push(text!("chapter-safety"));
    let rows = ordinary::fastest_first(run)
        .into_iter()
        .map(|(row, measured)| {
            let mut cells = vec![
                Cell::Text(row.design_label()),
                orders_cell(run, Some(measured)),
            ];
            cells.extend(measure_cells(run, &[measured]));
            cells.push(ordinary::design_safety(run, row));
            cells
        });
    let mut table = Table::new(headings, rows);
    table.headings[0] = titled(run, text!("summary-in-own-code"));
    table
}

fn measure_headings() -> [Text; 5] {
    let [refusals, p50, p99] = [refusal::RATE, P50, P99].map(by_id::metric);
    [
        refusals,
        p50,
        p99,
        text!("locks-lease"),
        text!("locks-outage"),
    ]
}

/// Shows each figure of the first of a design's `rows` that has it.
fn measure_cells(run: &Run, rows: &[&Row]) -> [Cell; 5] {
    let refusing = rows.iter().find(|row| row.figure(refusal::RATE).is_some());
    let [p50, p99] = steady::cells(run, rows);
    // The summary of a replicated run has a table of outages.
    let outage = match rows.first() {
        Some(row) if !run.is_replicated() => decision::crash_cell(run, row),
        _ => Cell::Missing,
    };
    let lease = match (&outage, rows.first().and_then(|row| row.lease_s())) {
        (Cell::Missing, _) | (_, None) => Cell::Missing,
        (_, Some(seconds)) => Cell::text(seconds.to_string()),
    };
    [
        refusals_cell(run, refusing.copied()),
        p50,
        p99,
        lease,
        outage,
    ]
}

/// Shows the throughput at both ends of a sweep.
fn sweep_table(run: &Run, entries: &[Entry]) -> Table {
    let [first, .., last] = run.summary_conditions()[..] else {
        return Table::default();
    };
    let columns = FIELDS.map(|field| [(field, first), (field, last)]).concat();
    let headings = columns
        .iter()
        .map(|(field, condition)| Text::list([field_label(*field), condition.label(run)]));
    let rows = entries
        .iter()
        .filter(|entry| !entry.rows[0].is_control())
        .map(|entry| {
            let mut cells = vec![Cell::Text(label(entry.rows[0]))];
            cells.extend(
                columns
                    .iter()
                    .map(|(field, condition)| orders_cell(run, entry.row(*field, *condition))),
            );
            cells
        });
    let mut table = Table::new(headings, rows);
    table.headings[0] = text!("decision-throughput");
    table
}

/// Returns the transactions by which the summary compares the strategies.
pub(super) fn main_field(run: &Run) -> Field {
    if measurements(run, Field::Unbatched).is_empty() {
        Field::Batched
    } else {
        Field::Unbatched
    }
}

/// Returns the unbatched or the batched rows that the summary's tables show.
pub(super) fn measurements(run: &Run, field: Field) -> Vec<&Row> {
    let entries = entries(run).into_iter();
    entries
        .filter_map(|entry| entry.row(field, run.headline_condition()))
        .collect()
}

/// Charts every batched strategy, unless the first chart has them already.
pub(super) fn batched_chart(run: &Run) -> Option<Section> {
    if main_field(run) == Field::Batched {
        return None;
    }
    let rows = measurements(run, Field::Batched);
    let bars = bars(run, &rows, |row| row.with_booking(row.strategy_label()))?;
    let mut caption = vec![text!("map-batching-note")];
    caption.extend(setup::async_exception(rows.iter().copied()));
    let has_fence = rows.iter().any(|row| row.has_guard(Guard::Fence));
    caption.extend(has_fence.then(|| text!("chart-fence")));
    caption.push(setup::statement(run, &[run.headline_condition()]));
    caption.extend(setup::batch_clients(run));

    let title = chart_title(run, field_label(Field::Batched));
    let section = Section::new(title, Text::EMPTY, Table::default());
    Some(section.with_chart("batched", Text::Sentences(caption), bars))
}

/// Names the columns of [`speed_cell`] for unbatched and for batched orders.
pub(super) fn speed_headings(run: &Run) -> [Text; 2] {
    let unit = if is_open_loop(run) {
        text!("summary-p50")
    } else {
        text!("decision-throughput")
    };
    FIELDS.map(|field| Text::list([field_label(field), unit.clone()]))
}

fn field_label(field: Field) -> Text {
    if field == Field::Batched {
        text!("summary-batched")
    } else {
        text!("summary-unbatched")
    }
}
