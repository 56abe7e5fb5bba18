//! How a table names the condition of its figures, in a run that has several.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Table};
use flashlock_trial::definition::Parameter;

use super::distinct;
use crate::run::{Condition, Row, Run};

/// Names `condition`, unless the run has no other, so that its first line says it all.
pub(super) fn label(run: &Run, condition: Condition) -> Option<Text> {
    let parameter = run.varied_parameter()?;
    let label = condition.label(run);
    if condition != Condition::BASE || parameter == Parameter::RttMs {
        return Some(label);
    }
    let without = text!("condition-without", parameter = parameter.to_string());
    Some(Text::list([label, without]))
}

/// Names the condition of `row`. A fault scenario has a delay of its own, and no other parameter.
fn label_of(run: &Run, row: &Row) -> Option<Text> {
    let rtt_ms = row.trial.conditions.rtt_ms;
    if row.trial.fault().is_some() && rtt_ms != run.added_rtt_ms(Condition::BASE) {
        return Some(Condition(Some((Parameter::RttMs, rtt_ms))).label(run));
    }
    label(run, Condition::of(row))
}

/// Names the conditions of `rows`, which are those of `table` in order. A condition that all of them
/// share goes into the corner, and otherwise they get a column.
pub(super) fn labelled(run: &Run, rows: &[&Row], mut table: Table) -> Table {
    let labels = Vec::from_iter(rows.iter().map(|row| label_of(run, row)));
    match &distinct(&labels)[..] {
        [] | [None] => {}
        [Some(shared)] => {
            table.headings[0] = text!("condition-shared", condition = shared.clone());
        }
        _ => {
            table.headings.insert(1, text!("condition-heading"));
            for (cells, label) in std::iter::zip(&mut table.rows, &labels) {
                cells.insert(1, label.clone().map_or(Cell::Missing, Cell::Text));
            }
        }
    }
    table
}

/// Adds the summary's condition to the title of a table, if the run has several.
pub(super) fn titled(run: &Run, title: Text) -> Text {
    match label(run, run.headline_condition()) {
        Some(condition) => Text::list([title, condition]),
        None => title,
    }
}
