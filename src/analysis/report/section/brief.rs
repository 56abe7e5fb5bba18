//! The one table that the terminal shows of a comparison.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Table};
use flashlock_trial::definition::Workload;
use flashlock_trial::metrics::steady::P99;

use super::condition::titled;
use super::contender::{Contender, Group};
use super::rates::speed_cell;
use super::{decision, locks, notes, overview, steady};
use crate::by_id;
use crate::run::Run;

/// Lists the rates, the p99, the outage after a crash and the safety, as far as they were measured.
/// The reader's own code and the service have a group each, because their rates are not comparable.
pub(super) fn table(run: &Run, contenders: Vec<Contender>) -> Table {
    let service_start = contenders.partition_point(|it| it.group == Group::OwnCode);
    let rows = contenders.into_iter().map(|contender| {
        let measured = Vec::from_iter(contender.rows());
        let [_p50, p99] = steady::cells(run, &measured);
        let outage = measured.first().map(|row| decision::crash_cell(run, row));
        let failovers = measured.first().map(|row| locks::failover_cells(run, row));
        let [node_killed, node_frozen, ..] = failovers.unwrap_or([const { Cell::Missing }; 4]);
        vec![
            Cell::Text(contender.label),
            speed_cell(run, contender.unbatched),
            speed_cell(run, contender.batched),
            p99,
            outage.unwrap_or(Cell::Missing),
            node_killed,
            node_frozen,
            contender.safety,
        ]
    });
    let mut headings = overview::speed_headings(run).to_vec();
    headings.push(by_id::metric(P99));
    headings.push(text!("locks-outage"));
    headings.extend([text!("brief-node-killed"), text!("brief-node-frozen")]);
    headings.push(text!("chapter-safety"));
    let mut table = Table::new(headings, rows);
    table.headings[0] = titled(run, text!("brief-design"));

    if service_start < table.rows.len() {
        table.insert_group(service_start, text!("brief-service"));
    }
    if service_start > 0 {
        table.insert_group(0, text!("brief-own-code"));
    }
    table
}

/// Explains the rows and the columns that `table` has.
pub(super) fn notes(run: &Run, table: &Table) -> Vec<Text> {
    let cells = || table.rows.iter().flatten();
    let has_column = |heading| table.headings.contains(&heading);
    let rows = if run.has_only_locks() {
        Some(text!("brief-libraries"))
    } else {
        run.ordinary().next().map(|_| text!("brief-groups"))
    };
    let has_pauses = !run.faults().is_empty() && !run.has_only_locks();
    let latency = steady::rate(run).filter(|_| has_column(by_id::metric(P99)));
    let legend = [
        rows,
        has_pauses.then(|| text!("brief-pauses")),
        latency.map(|rate| text!("brief-latency", rate = rate)),
        steady::batching(run),
        has_column(text!("locks-outage")).then(|| text!("brief-outage")),
        leases(run).filter(|_| has_column(text!("locks-outage"))),
    ];
    let legend = Vec::from_iter(legend.into_iter().flatten());

    let has_star = cells().any(|cell| matches!(cell, Cell::Starred(_)));
    let mut notes = Vec::from_iter(has_star.then(|| text!("summary-processor-bound")));
    notes.extend(notes::derived(cells().filter_map(Cell::verdict)));
    notes.extend((!legend.is_empty()).then_some(Text::Sentences(legend)));
    notes.extend(steady::caveats(run));
    notes
}

/// Names the leases of the rows that were killed, from the shortest.
fn leases(run: &Run) -> Option<Text> {
    let killed = run.rows_with(Workload::Crash);
    let mut leases = Vec::from_iter(killed.filter_map(|row| Some((row.lease_s()?, row))));
    leases.sort_by(|a, b| a.0.total_cmp(&b.0));
    let parts = leases.chunk_by(|a, b| a.0 == b.0).map(|same| {
        let rows = Text::abbreviated(same.iter().map(|(_, row)| row.design_label()), 1);
        text!("brief-lease-of", seconds = same[0].0, row = rows)
    });
    (!leases.is_empty()).then(|| text!("brief-leases", leases = Text::list(parts)))
}
