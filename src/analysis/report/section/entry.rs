//! The results of the service, grouped as its tables list them.

use std::cmp::Reverse;

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Status};
use flashlock_service::domain::activity::{Booking, Guard};

use super::decision::{safety_problem, stall_label};
use super::distinct;
use super::rates::rate;
use crate::advise::Field;
use crate::run::{Condition, Row, Run};

/// The results of one strategy and booking mode, with every guard and batch size.
pub(super) struct Entry<'a> {
    run: &'a Run,
    /// There is at least one. The strongest guard comes first, and then the largest batch.
    pub rows: Vec<&'a Row>,
}

/// Groups the results, fastest first unless the run is partial. The control comes last.
pub(super) fn entries(run: &Run) -> Vec<Entry<'_>> {
    let is_shown =
        |row: &&Row| row.is_candidate() || (row.is_control() && row.has_guard(Guard::None));
    let mut rows: Vec<_> = run.results().iter().filter(is_shown).collect();
    let names = distinct(rows.iter().copied().map(identity));
    rows.sort_by_key(|row| Reverse((row.trial.guard_strength(), row.trial.batch_max())));
    let entry = |name| Entry {
        run,
        rows: rows
            .iter()
            .copied()
            .filter(|row| identity(row) == name)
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
    pub(super) fn is_lock(&self) -> bool {
        self.rows[0].strategy().has_lock() && !self.rows[0].is_control()
    }

    /// Returns the unbatched or the batched measurement under `condition`. The control has none,
    /// because most of its orders are invalid.
    pub(super) fn row(&self, field: Field, condition: Condition) -> Option<&'a Row> {
        let row = self
            .rows
            .iter()
            .find(|row| row.is_candidate() && field.contains(row))?;
        self.run.at(row, condition)
    }

    /// Shows what a paused process does to the sale under `guard`.
    pub(super) fn pause_cell(&self, guard: Guard) -> Cell {
        let run = self.run;
        let guarded = self.rows.iter().filter(|row| row.has_guard(guard));
        // A run can pause a lock under a guard whose throughput it does not measure.
        let paused = || {
            run.faults().iter().find(|it| {
                it.strategy() == self.rows[0].strategy()
                    && it.trial.subject.is_strategy()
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

/// Returns what the rows of an entry have in common.
fn identity(row: &Row) -> (String, Booking) {
    (row.trial.qualified_strategy(), row.trial.booking())
}

pub(super) fn label(row: &Row) -> Text {
    if row.is_control() {
        return text!("summary-control", name = row.trial.qualified_strategy());
    }
    row.with_booking(row.strategy_label())
}
