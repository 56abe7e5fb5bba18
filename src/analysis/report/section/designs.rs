//! The sections on the optional designs.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Section, Table};
use flashlock_trial::buyers::{CHECKOUT_TIME, NON_PAYER_EVERY};
use flashlock_trial::metric;
use flashlock_trial::metrics::CHECKOUT;

use super::condition::labelled;
use super::decision::rate_cell;
use super::performance::{comparison_cells, metrics_table};
use crate::by_id;
use crate::run::{Alternative, Run};

pub(super) fn sections(run: &Run) -> Vec<Section> {
    let (checkouts, others): (Vec<_>, Vec<_>) = run
        .designs()
        .partition(|design| design.row.trial.has_checkout());
    let mut sections = Vec::new();
    if !others.is_empty() && !run.is_partial() && !run.is_own_sale() {
        sections.push(performance(run, &others));
    }
    sections.extend(checkouts.iter().map(|design| deduction(run, design)));
    sections
}

fn performance(run: &Run, designs: &[Alternative]) -> Section {
    let metrics = [metric::SELLING_RATE_PER_S, metric::BOOKED_P50_MS].map(by_id::metric);
    let mut headings = vec![text!("designs-baseline")];
    for metric in metrics {
        headings.push(text!("designs-without", metric = metric.clone()));
        headings.push(text!("designs-with", metric = metric));
    }
    headings.extend([
        text!("ranking-ratio"),
        text!("result"),
        text!("designs-purpose"),
    ]);

    let rows = designs.iter().map(
        |Alternative {
             row,
             baseline,
             purpose,
         }| {
            let [ratio, verdict] = match row.throughput() {
                Some(_) => comparison_cells(run, row, baseline),
                None => [Cell::Missing, Cell::Missing],
            };
            vec![
                Cell::Text(row.label()),
                Cell::Text(baseline.label()),
                rate_cell(Some(baseline)),
                rate_cell(Some(row)),
                Cell::value(baseline.metric(metric::BOOKED_P50_MS)),
                Cell::value(row.metric(metric::BOOKED_P50_MS)),
                ratio,
                verdict,
                Cell::Text(purpose.clone()),
            ]
        },
    );
    let variants = Vec::from_iter(designs.iter().map(|design| design.row));
    Section::new(
        text!("designs-title"),
        text!("designs-note"),
        labelled(run, &variants, Table::new(headings, rows)),
    )
}

fn deduction(run: &Run, design: &Alternative) -> Section {
    let load = text!(
        "deduct-note",
        stock = u64::from(design.row.trial.load.stock),
        every = u64::from(NON_PAYER_EVERY),
        ms = CHECKOUT_TIME.as_millis() as u64
    );
    Section::new(
        text!("deduct-title"),
        Text::Sentences(vec![load, design.purpose.clone()]),
        metrics_table(run, CHECKOUT, &[design.baseline, design.row]),
    )
}
