//! The sections on how much load a configuration can take, and how long buyers wait under it.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Section, Table, format_number};
use flashlock_trial::metric;

use super::condition::labelled;
use super::decision::shortlist;
use crate::by_id;
use crate::run::{Row, Run, TYPICAL_LOAD_PERCENT};

const LATENCY_METRICS: [&str; 5] = [
    metric::OFFERED_PER_S,
    metric::BOOKED_P50_MS,
    metric::BOOKED_P99_MS,
    metric::ACCEPTED_P50_MS,
    metric::ACCEPTED_P99_MS,
];

/// Returns `None` unless the run raised the clients of any configuration.
pub(super) fn saturation(run: &Run) -> Option<Section> {
    let conditions = run.conditions();
    let cell = |row: &Row, condition| {
        let saturation = run.saturation(run.at(row, condition)?)?;
        let bound = if saturation.is_lower_bound {
            "≥ "
        } else {
            ""
        };
        Some(Cell::Text(text!(
            "saturation-cell",
            rate = format!("{bound}{}", format_number(saturation.rate.value)),
            clients = format_number(saturation.row.trial.load.crowd.into())
        )))
    };

    let mut rows = Vec::new();
    for row in shortlist(run) {
        let cells: Vec<_> = conditions
            .iter()
            .map(|condition| cell(row, *condition))
            .collect();
        if cells.iter().any(Option::is_some) {
            let cells = cells.into_iter().map(|cell| cell.unwrap_or(Cell::Missing));
            rows.push(
                std::iter::once(Cell::Text(row.label()))
                    .chain(cells)
                    .collect(),
            );
        }
    }
    let headings = conditions
        .iter()
        .map(|condition| match run.varied_parameter() {
            Some(_) => condition.label(run),
            None => text!("decision-throughput"),
        });
    (!rows.is_empty()).then(|| {
        Section::new(
            text!("saturation-title"),
            text!("saturation-note"),
            Table::new(headings, rows),
        )
    })
}

/// Reports the open-loop trials: those of `--rate`, and those at a fraction of capacity.
pub(super) fn latency(run: &Run) -> Option<Section> {
    let conditions = run.conditions();
    let main_rows = || {
        conditions
            .iter()
            .flat_map(|it| run.rows_at(*it))
            .filter(|row| row.is_candidate())
    };
    let mut note = vec![text!("latency-note")];
    let mut loads = Vec::new();
    let mut rows = Vec::new();

    for row in main_rows() {
        let at_fixed_rate = row.trial.load.rate.map(|_| row);
        for load in at_fixed_rate
            .into_iter()
            .chain(run.under_load(row, TYPICAL_LOAD_PERCENT))
        {
            let capacity = if run.is_capacity_refuted(row) {
                Cell::Text(text!("capacity-refuted"))
            } else {
                Cell::value(run.capacity(row))
            };
            let mut cells = vec![Cell::Text(row.configuration_label()), capacity];
            cells.extend(LATENCY_METRICS.map(|name| Cell::value(load.metric(name))));
            let delay = load
                .figure(metric::LATE_P99_MS)
                .filter(|_| load.is_client_bound());
            cells.push(Cell::number(delay));
            loads.push(row);
            rows.push(cells);
        }
    }
    if main_rows().any(|row| run.capacity(row).is_some()) {
        note.push(text!(
            "capacity-note",
            percent = u16::from(TYPICAL_LOAD_PERCENT)
        ));
    }
    if rows
        .iter()
        .any(|cells| matches!(cells.last(), Some(Cell::Number(_))))
    {
        note.push(text!("latency-client-bound"));
    }

    let mut headings = vec![text!("capacity-heading")];
    headings.extend(
        LATENCY_METRICS
            .into_iter()
            .chain([metric::LATE_P99_MS])
            .map(by_id::metric),
    );
    (!rows.is_empty()).then(|| {
        Section::new(
            text!("latency-title"),
            Text::Sentences(note),
            labelled(run, &loads, Table::new(headings, rows)),
        )
    })
}
