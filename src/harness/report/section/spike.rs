//! What a run says about the spike: the summary's answer and table, and every metric.

use super::overview::marked_cell;
use super::own_sale::{load_label, sale_table, sell_out_cell};
use crate::harness::bench::spike::SPIKE_LIMIT;
use crate::harness::document::{Cell, Conclusion, Section, Table};
use crate::harness::run::{LOSER_P99, RedisInFront, Run, format_number};
use crate::harness::text::{by_id, text};

const STATEMENTS: &str = "statements_per_buyer";

pub(super) fn conclusion(run: &Run) -> Option<Conclusion> {
    Some(Conclusion {
        headline: text!("spike-question"),
        reasons: vec![RedisInFront::answer(run, &run.redis_in_front())?],
        chart: None,
    })
}

pub(super) fn table(run: &Run) -> Table {
    let spikes = run.spikes();
    let headings = [
        text!("own-sale-time"),
        by_id::metric(LOSER_P99),
        by_id::metric(STATEMENTS),
    ];
    let rows = spikes.iter().map(|row| {
        vec![
            Cell::Text(row.configuration_label()),
            sell_out_cell(row),
            marked_cell(run, Some(row), LOSER_P99),
            Cell::number(row.figure(STATEMENTS)),
        ]
    });
    let mut table = Table::new(headings, rows);
    if let Some(buyers) = spikes.first().and_then(|row| row.trial.buyers()) {
        table.headings[0] = text!("spike-heading", buyers = format_number(buyers as f64));
    }
    table
}

pub(super) fn section(run: &Run) -> Option<Section> {
    let spikes = run.spikes();
    let note = text!(
        "spike-note",
        load = load_label(spikes.first()?)?,
        limit = SPIKE_LIMIT.as_secs()
    );
    Some(Section::new(
        text!("spike-title"),
        note,
        sale_table(&spikes),
    ))
}
