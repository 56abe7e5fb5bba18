//! The one table that the terminal shows of a comparison.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Table};
use flashlock_trial::definition::Workload;
use flashlock_trial::metrics::steady::{P50, P99};

use super::contender::{Contender, Group};
use super::rates::{speed_cell, titled};
use super::{decision, locks, overview, steady};
use crate::by_id;
use crate::run::Run;

/// Lists the rates, the latency, the outage after a crash and the safety, as far as they were measured.
pub(super) fn table(run: &Run, contenders: Vec<Contender>) -> Table {
    let rows = contenders.into_iter().map(|contender| {
        let load = (contender.rows()).find_map(|row| run.with_workload(row, Workload::Steady));
        let outage = outage_cell(run, &contender);
        vec![
            Cell::Text(contender.label),
            speed_cell(run, contender.unbatched),
            speed_cell(run, contender.batched),
            steady::cell(run, load, P50),
            steady::cell(run, load, P99),
            outage,
            contender.safety,
        ]
    });
    let mut headings = overview::speed_headings(run).to_vec();
    headings.extend([P50, P99].map(by_id::metric));
    headings.extend([text!("locks-outage"), text!("chapter-safety")]);
    let mut table = Table::new(headings, rows);
    table.headings[0] = titled(run, text!("brief-design"));
    table
}

fn outage_cell(run: &Run, contender: &Contender) -> Cell {
    match (contender.group, contender.rows().next()) {
        (_, None) => Cell::Missing,
        (Group::OwnCode, Some(row)) => locks::outage_cell(run, row),
        (_, Some(row)) => Cell::number(decision::crash_outage_ms(run, row).map(|ms| ms / 1e3)),
    }
}

/// Explains the rows and the columns that `table` has.
pub(super) fn notes(run: &Run, table: &Table, own_code: Vec<Text>) -> Vec<Text> {
    let mut cells = table.rows.iter().flatten();
    let has_star = cells.any(|cell| matches!(cell, Cell::Starred(_)));
    let has_outage = table.headings.contains(&text!("locks-outage"));
    let rows = if run.has_only_locks() {
        Some(text!("brief-libraries"))
    } else {
        (!own_code.is_empty()).then(|| text!("brief-own-code", rows = Text::List(own_code)))
    };
    let has_pauses = !run.faults().is_empty();
    let legend = [
        rows,
        has_pauses.then(|| text!("brief-pauses")),
        steady::rate(run).map(|rate| text!("brief-latency", rate = rate)),
        has_outage.then(|| text!("brief-outage")),
        Some(text!("brief-more")),
    ];
    let mut notes = Vec::from_iter(has_star.then(|| text!("summary-processor-bound")));
    notes.push(Text::Sentences(legend.into_iter().flatten().collect()));
    notes.extend(steady::caveats(run));
    notes
}
