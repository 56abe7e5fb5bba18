//! The summary's tables of the strategies, and the charts of their throughput.

use std::cmp::Reverse;

use super::decision::{safety_problem, stall_label, worst_stall};
use super::rates::{bars, chart_title, latency_cell, orders_cell, rate, refusals_cell, titled};
use super::{distinct, notes, ordinary, setup, steady};
use crate::domain::activity::Guard;
use crate::harness::advise::Field;
use crate::harness::bench::metrics::refusal;
use crate::harness::bench::plan::Transactions;
use crate::harness::document::{Cell, Chart, Conclusion, Section, Status, Table};
use crate::harness::run::{Condition, Row, Run};
use crate::harness::text::{Text, by_id, text};

const GUARDS: [Guard; 3] = [Guard::None, Guard::Lease, Guard::Fence];
const FIELDS: [Field; 2] = [Field::Unbatched, Field::Batched];

/// The results of one strategy and booking mode, with every guard and batch size.
struct Entry<'a> {
    run: &'a Run,
    /// There is at least one. The strongest guard comes first, and then the largest batch.
    rows: Vec<&'a Row>,
}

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
    notes.extend(steady::note(run).filter(|_| run.planned_locks().is_empty()));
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
    let is_open_loop = run.plan["rate"].is_number();
    let unit = if is_open_loop {
        text!("summary-p50")
    } else {
        text!("decision-throughput")
    };
    let speed_cell = if is_open_loop {
        latency_cell
    } else {
        orders_cell
    };
    let mut headings = FIELDS
        .map(|field| Text::list([field_label(field), unit.clone()]))
        .to_vec();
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
            measured[0].or(measured[1]).filter(|_| !is_open_loop),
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

/// Charts each strategy unbatched and batched, together with the design that the summary recommends.
pub(super) fn first_chart(run: &Run, recommended: Option<&Row>) -> Option<Chart> {
    let mut rows = FIELDS.map(|field| measurements(run, field)).concat();
    let ordinary = recommended.filter(|row| row.trial.transactions() == Transactions::Ordinary);
    rows.extend(ordinary.and_then(|row| run.at(row, run.headline_condition())));
    let id = if main_field(run) == Field::Batched {
        "batched"
    } else {
        "throughput"
    };
    let has_both = FIELDS.iter().all(|field| {
        rows.iter()
            .any(|row| row.is_batched() == (*field == Field::Batched))
    });
    let subject = if has_both {
        text!("chart-strategies")
    } else {
        field_label(main_field(run))
    };
    let mut explanation = vec![text!("chart-service")];
    explanation.extend(ordinary.map(|_| text!("chart-recommended")));
    chart(run, &rows, id, subject, Text::Sentences(explanation))?.chart
}

/// Charts the batched strategies alone, if the first chart has others too.
pub(super) fn batched_chart(run: &Run) -> Option<Section> {
    let rows = measurements(run, Field::Batched);
    chart(
        run,
        &rows,
        "batched",
        field_label(Field::Batched),
        text!("map-batching-note"),
    )
    .filter(|_| main_field(run) != Field::Batched)
}

fn chart(
    run: &Run,
    rows: &[&Row],
    id: &'static str,
    subject: Text,
    explanation: Text,
) -> Option<Section> {
    let bars = bars(run, rows.iter().copied(), |row| {
        row.with_booking(row.strategy_label())
    })?;
    let mut caption = vec![explanation];
    caption.extend(setup::async_exception(rows.iter().copied()));
    caption.extend(
        run.choices()
            .any(|row| row.has_guard(Guard::Fence))
            .then(|| text!("chart-fence")),
    );
    caption.push(setup::statement(run, &[run.headline_condition()]));
    caption.extend(setup::batch_clients(run));
    let section = Section::new(chart_title(run, subject), Text::EMPTY, Table::default());
    Some(section.with_chart(id, Text::Sentences(caption), bars))
}

/// Groups the results, fastest first unless the run is partial. The control comes last.
fn entries(run: &Run) -> Vec<Entry<'_>> {
    let is_shown =
        |row: &&Row| row.is_candidate() || (row.is_control() && row.has_guard(Guard::None));
    let mut rows: Vec<_> = run.results.iter().filter(is_shown).collect();
    let names = distinct(rows.iter().copied().map(label));
    rows.sort_by_key(|row| Reverse((row.trial.guard_strength(), row.trial.batch_max)));
    let entry = |name: Text| Entry {
        run,
        rows: rows
            .iter()
            .copied()
            .filter(|row| label(row) == name)
            .collect(),
    };
    let mut entries: Vec<_> = names.into_iter().map(entry).collect();

    if !run.is_partial() {
        let condition = run.headline_condition();
        for field in [Field::Batched, Field::Unbatched] {
            let speed = |entry: &Entry| entry.row(field, condition).map_or(0.0, rate);
            entries.sort_by(|a, b| speed(b).total_cmp(&speed(a)));
        }
    }
    entries.sort_by_key(|entry| entry.rows[0].is_control());
    entries
}

impl<'a> Entry<'a> {
    fn is_lock(&self) -> bool {
        self.rows[0].kind().has_lock() && !self.rows[0].is_control()
    }

    /// Returns the unbatched or the batched measurement under `condition`. The control has none,
    /// because most of its orders are invalid.
    fn row(&self, field: Field, condition: Condition) -> Option<&'a Row> {
        let row = self
            .rows
            .iter()
            .find(|row| row.is_candidate() && field.contains(self.run, row))?;
        self.run.at(row, condition)
    }

    /// Shows what a paused process does to the sale under `guard`.
    fn pause_cell(&self, guard: Guard) -> Cell {
        let run = self.run;
        let guarded = self.rows.iter().filter(|row| row.has_guard(guard));
        // A run can pause a lock under a guard whose throughput it does not measure.
        let paused = || {
            run.faults.iter().find(|it| {
                it.kind() == self.rows[0].kind()
                    && it.trial.variant.is_none()
                    && it.has_guard(guard)
            })
        };
        let Some(row) = guarded
            .copied()
            .max_by_key(|row| run.verdict(row))
            .or_else(paused)
        else {
            return Cell::Missing;
        };
        if row.is_control() && row.oversold_units() > 0 {
            return Cell::status(Status::Bad, text!("verdict-control"));
        }
        if run
            .confirmed_faults(row)
            .any(|fault| fault.oversold_units() > 0)
        {
            return Cell::status(Status::Bad, text!("verdict-did-oversell"));
        }
        safety_problem(run, row).unwrap_or_else(|| {
            let stall = stall_label(row.stall_before_write());
            Cell::status(Status::Good, Text::list([text!("verdict-safe"), stall]))
        })
    }
}

fn field_label(field: Field) -> Text {
    if field == Field::Batched {
        text!("summary-batched")
    } else {
        text!("summary-unbatched")
    }
}

fn label(row: &Row) -> Text {
    if row.is_control() {
        return text!("summary-control", name = row.trial.qualified_strategy());
    }
    row.with_booking(row.trial.qualified_strategy().into())
}
