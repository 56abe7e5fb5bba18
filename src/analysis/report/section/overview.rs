//! The summary's tables of the strategies, and the chart of the batched ones.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Conclusion, Section, Table};
use flashlock_service::domain::activity::Guard;
use flashlock_trial::metrics::refusal;

use super::decision::worst_stall;
use super::entry::{Entry, entries, label};
use super::rates::{
    bars, chart_title, is_open_loop, orders_cell, refusals_cell, speed_cell, titled,
};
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
        table(run, text!("summary-locks"), &locks),
        table(run, text!("summary-alternatives"), &alternatives),
        sweep_table(run, &entries),
        ordinary::table(run),
        steady::table(run),
    ];
    let mut cells = tables.iter().flat_map(|table| &table.rows).flatten();
    let has_star = cells.any(|cell| matches!(cell, Cell::Starred(_)));

    let mut notes = Vec::from_iter(has_star.then(|| text!("summary-processor-bound")));
    notes.push(text!("summary-columns"));
    notes.extend(steady::note(run).filter(|_| run.plan.locks.is_empty()));
    notes.extend(worst_stall(run));
    notes.extend(run.ordinary().next().map(|_| text!("summary-ordinary")));
    notes.extend(setup::batch_clients(run));
    notes.extend(ordinary::lua_note(run));
    Conclusion {
        tables,
        notes,
        ..Conclusion::new(
            text!("summary-compare"),
            Vec::from_iter(notes::fencing(run)),
        )
    }
}

/// Lists strategies under the summary's condition. Columns that the run did not measure are omitted.
fn table(run: &Run, title: Text, entries: &[&Entry]) -> Table {
    let condition = run.headline_condition();
    let mut headings = speed_headings(run).to_vec();
    headings.push(by_id::metric(refusal::RATE));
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
        cells.push(refusals_cell(
            run,
            measured[0].or(measured[1]).filter(|_| !is_open_loop(run)),
        ));
        cells.extend(GUARDS.map(|guard| entry.pause_cell(guard)));
        cells
    });
    let mut table = Table::new(headings, rows);
    table.headings[0] = titled(run, title);
    table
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
