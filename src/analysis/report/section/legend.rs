//! Describes each label in plain words, where a report first shows it.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Table};
use flashlock_trial::definition::Subject;

use super::contender::Contender;
use super::explanation::{description, java_methods};
use crate::by_id;
use crate::run::{Row, Run};

pub(super) fn table(run: &Run, contenders: &[Contender]) -> Table {
    let rows = contenders.iter().map(|contender| {
        let method = java_methods(&contender.row.trial);
        vec![
            Cell::Text(contender.label.clone()),
            mechanism(run, contender.row).map_or(Cell::Missing, Cell::Text),
            method.map_or(Cell::Missing, Cell::text),
        ]
    });
    let mut table = Table::new(
        [text!("decision-mechanism"), text!("ordinary-method")],
        rows,
    );
    table.headings[0] = text!("brief-design");
    table
}

/// A library is described by its adapter, unless that has not started.
fn mechanism(run: &Run, row: &Row) -> Option<Text> {
    match row.trial.subject {
        Subject::Ordinary(_) => Some(description(row)),
        Subject::Strategy(_) | Subject::Variant(..) => Some(by_id::mechanism(row.strategy())),
        Subject::Library { .. } => {
            let facts = run.library_facts(row)?;
            let mut parts = vec![format!("{} {}", facts.name, facts.version), facts.settings];
            parts.retain(|part| !part.is_empty());
            Some(parts.join(". ").into())
        }
    }
}
