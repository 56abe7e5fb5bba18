//! The detailed tables of throughput and cost.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Section, Table};
use flashlock_trial::definition::Workload;
use flashlock_trial::metric;
use flashlock_trial::metrics::{ANSWERS, COST, FLOW, Metric, SPEED, refusal};

use super::condition::labelled;
use super::decision::rate_cell;
use crate::by_id;
use crate::run::{Condition, Incomparable, Row, Run, Standing};

/// Reports the closed-loop metrics, and how each throughput compares with the first configuration's.
pub(super) fn throughput(run: &Run) -> Option<Section> {
    let rows: Vec<_> = run
        .choices()
        .filter(|row| row.trial.load.rate.is_none())
        .collect();
    let reference = run.a_a_run(Condition::BASE).filter(|_| !run.is_partial());

    let mut headings = metric_headings(SPEED);
    headings.extend([text!("ranking-ratio"), text!("result")]);
    let cells = rows.iter().map(|row| {
        let mut cells = metrics_row(SPEED, row);
        cells.extend(
            match reference.filter(|(reference, _)| reference.name != row.name) {
                Some((reference, _)) => comparison_cells(run, row, reference),
                None => [Cell::Missing, Cell::Missing],
            },
        );
        cells
    });

    let table = labelled(run, &rows, Table::new(headings, cells));
    let mut note = vec![text!("throughput-note")];
    if let Some((reference, _)) = reference.filter(|_| rows.len() > 1) {
        note.push(text!("ranking-note", reference = reference.label()));
    }
    let section = Section::new(text!("throughput-title"), Text::Sentences(note), table);
    (!rows.is_empty()).then(|| section.collapsed())
}

/// Reports the resources used per order, and the number of inconclusive responses.
pub(super) fn cost(run: &Run) -> Option<Section> {
    let rows: Vec<_> = run.choices().collect();
    let table = metrics_table(run, &[COST, ANSWERS].concat(), &rows);
    (!rows.is_empty()).then(|| Section::new(text!("cost-title"), text!("cost-note"), table))
}

/// Reports both rates under the summary's condition, and what each buyer costs the database.
pub(super) fn database_cost(run: &Run) -> Option<Section> {
    let costs = [
        metric::STATEMENTS_PER_WINNER,
        metric::STATEMENTS_PER_LOSER,
        metric::DATABASE_CPU_US,
        metric::LOSER_DATABASE_CPU_US,
    ];
    let mut headings = vec![text!("decision-throughput"), by_id::metric(refusal::RATE)];
    headings.extend(costs.map(|name| match name {
        metric::DATABASE_CPU_US => text!("buyers-winner-cpu"),
        _ => by_id::metric(name),
    }));

    let designs = run.ordinary().chain(run.choices());
    let measured = designs.filter_map(|row| run.at(row, run.headline_condition()));
    let rows = Vec::from_iter(
        measured.filter(|row| row.throughput().is_some() && row.metric(refusal::RATE).is_some()),
    );
    let cells = rows.iter().map(|row| {
        let mut cells = vec![
            Cell::Text(row.configuration_label()),
            rate_cell(Some(row)),
            row.metric(refusal::RATE).map_or(Cell::Missing, Cell::Rate),
        ];
        cells.extend(costs.map(|name| Cell::number(row.figure(name))));
        cells
    });
    let table = labelled(run, &rows, Table::new(headings, cells));
    (!rows.is_empty()).then(|| Section::new(text!("buyers-title"), text!("buyers-note"), table))
}

/// Reports the trials with rate limits, payments and event delivery, if the run has any.
pub(super) fn whole_flow(run: &Run) -> Option<Section> {
    let rows: Vec<_> = run
        .loads()
        .iter()
        .filter(|row| row.trial.workload == Workload::WholeFlow)
        .collect();
    let table = metrics_table(run, FLOW, &rows);
    (!rows.is_empty()).then(|| Section::new(text!("flow-title"), text!("flow-note"), table))
}

/// Shows the ratio of two throughputs and its verdict. The interval is the one that the verdict
/// rests on, so there is none without a verdict.
pub(super) fn comparison_cells(run: &Run, row: &Row, reference: &Row) -> [Cell; 2] {
    let untested = Cell::number(row.throughput_ratio(reference).map(|ratio| ratio.value));
    if run.class(row) != run.class(reference) {
        return [untested, Cell::Text(text!("ranking-different-durability"))];
    }

    let tested = run.tested_ratio(row, reference);
    let verdict = match tested.map(Standing::of) {
        Ok(Standing::Faster) => text!("ranking-faster"),
        Ok(Standing::Slower) => text!("ranking-slower"),
        Ok(Standing::Tied) => text!("ranking-tied"),
        Ok(Standing::Undecided) => text!("ranking-undecided"),
        Err(Incomparable::NotMeasured) => text!("ranking-not-sold-out"),
        Err(Incomparable::ClientBound) => text!("client-bound"),
        Err(Incomparable::Biased) => text!("ranking-biased"),
        Err(Incomparable::TooFewBlocks) => text!("ranking-too-few-blocks"),
    };
    [tested.map_or(untested, Cell::Number), Cell::Text(verdict)]
}

/// Tabulates `metrics` for each row, after a column that counts its sold-out trials.
pub(super) fn metrics_table(run: &Run, metrics: &[Metric], rows: &[&Row]) -> Table {
    let cells = rows.iter().map(|row| metrics_row(metrics, row));
    labelled(run, rows, Table::new(metric_headings(metrics), cells))
}

fn metric_headings(metrics: &[Metric]) -> Vec<Text> {
    let mut headings = vec![text!("sold-out-heading")];
    headings.extend(metrics.iter().map(|metric| by_id::metric(metric.name)));
    headings
}

fn metrics_row(metrics: &[Metric], row: &Row) -> Vec<Cell> {
    let mut sold_out = vec![text!(
        "count-of-total",
        count = row.sold_out_in,
        total = row.trials
    )];
    if row.void > 0 {
        sold_out.push(text!("void-trials", count = row.void));
    }

    // Such a sale has a metric for the units that it sold.
    if row.trial.workload.is_sale() {
        sold_out.clear();
    }

    let mut cells = vec![Cell::Text(row.label()), Cell::list(sold_out)];
    cells.extend(
        metrics
            .iter()
            .map(|metric| Cell::value(row.metric(metric.name))),
    );
    cells
}
