//! The sections on the real sales of a comparison: the spike, and the checks of the map.

use flashlock_document::text::text;
use flashlock_document::{Cell, Section, Status, Table};
use flashlock_trial::definition::Transactions;
use flashlock_trial::queueing::Waits;
use flashlock_trial::spike::SPIKE_LIMIT;

use super::condition::labelled;
use super::map::wait;
use super::own_sale::{demand_label, load_label, sale_table};
use crate::advise::map_of;
use crate::run::Run;

/// Compares each real sale with the model's prediction.
pub(super) fn checks(run: &Run) -> Option<Section> {
    run.spikes().first().or(run.map_checks().first())?;
    let maps = [Transactions::Ordinary, Transactions::Flashlock].map(|it| map_of(run, it));
    let mut sales = Vec::new();
    let mut rows = Vec::new();
    for cell in maps.iter().flatten() {
        for check in &cell.checks {
            let result = match (check.contradicts(), check.has_held) {
                (false, _) => Cell::status(Status::Good, text!("checks-confirmed")),
                (true, true) => Cell::status(Status::Unknown, text!("checks-better")),
                (true, false) => Cell::status(Status::Bad, text!("checks-worse")),
            };
            sales.push(check.sale);
            rows.push(vec![
                Cell::Text(check.sale.configuration_label()),
                Cell::Text(demand_label(cell.demand)),
                Cell::number(check.predicted.waits.map(Waits::longest_s)),
                Cell::number(Some(check.predicted.distance_s)),
                Cell::Text(wait(check.sale)),
                result,
            ]);
        }
    }
    let headings = [
        text!("checks-sale"),
        text!("checks-predicted"),
        text!("checks-cautious"),
        text!("checks-measured"),
        text!("result"),
    ];
    (!rows.is_empty()).then(|| {
        Section::new(
            text!("checks-title"),
            text!("checks-note"),
            labelled(run, &sales, Table::new(headings, rows)),
        )
    })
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
        sale_table(run, &spikes),
    ))
}
