//! The summary's map, which answers "What should I build?".

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Conclusion, Table, format_number};
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{Front, Transactions};
use flashlock_trial::metric;
use flashlock_trial::queueing::{
    ARRIVALS_S, MAP_RATES, PROMPT_S, SERVICE_TIME_S, USABLE_SHARE, USABLE_SHARE_IN_JAVA,
};

use super::distinct;
use super::explanation::{code_reference, description};
use super::rates::titled;
use crate::advise::{Check, Effort, Fit, MapCell, flag_caveat, map_of, most_named};
use crate::by_id;
use crate::run::{Row, Run};

pub(super) fn conclusion(run: &Run, cells: &[MapCell]) -> Conclusion {
    let mut reasons = vec![text!("map-rule", arrivals = ARRIVALS_S, limit = PROMPT_S)];
    let transactions = transactions(cells);
    reasons.push(match transactions {
        Transactions::Ordinary => text!("map-ordinary"),
        Transactions::Flashlock => text!("map-service"),
    });
    if cells.iter().any(|cell| cell.assessment.ignores_losers) {
        reasons.push(text!("map-losers-unknown"));
    }

    let mut holding: Vec<_> = cells
        .iter()
        .filter(|cell| cell.assessment.fit == Fit::Holds)
        .map(|cell| cell.design)
        .collect();
    holding.sort_by_key(|row| {
        (
            (transactions == Transactions::Flashlock).then(|| Effort::of(row)),
            row.trial.complexity(),
        )
    });
    let mut notes = distinct(holding.iter().map(|row| explain_design(run, row)));
    notes.extend(
        distinct(cells.iter().filter_map(|cell| gap(cell.assessment.fit)))
            .into_iter()
            .map(|(label, content)| text!("labelled", label = label, content = content)),
    );
    notes.push(method(cells));
    if transactions == Transactions::Ordinary {
        notes.extend(service_reach(run));
    }

    Conclusion {
        tables: vec![table(run, cells)],
        notes,
        ..Conclusion::new(text!("map-question"), reasons)
    }
}

/// Returns the kind of code that a map is about, which all its cells share.
fn transactions(cells: &[MapCell]) -> Transactions {
    let first = cells.first();
    first.map_or(Transactions::Flashlock, |it| it.design.trial.transactions())
}

/// Recommends the design that the map names most often.
pub(super) fn advice(cells: &[MapCell]) -> Text {
    let held = cells
        .iter()
        .filter(|cell| cell.assessment.fit == Fit::Holds);
    let named = most_named(cells);
    let Some(largest) = named.last() else {
        return text!("answer-nothing-holds");
    };

    let design = largest.design;
    let mut sentences = vec![
        match transactions(cells) {
            Transactions::Ordinary => text!("answer-build", design = name(design)),
            Transactions::Flashlock => text!("answer-use", design = name(design)),
        },
        description(design),
        text!(
            "answer-reach",
            count = named.len(),
            total = held.count(),
            units = format_number(largest.demand.units),
            rate = format_number(largest.demand.buyers_per_s)
        ),
    ];
    sentences.extend(code_reference(design));
    Text::Sentences(sentences)
}

/// Names the largest sales that the service holds without its queue, which is less durable.
fn service_reach(run: &Run) -> Option<Text> {
    let held: Vec<_> = map_of(run, Transactions::Flashlock)
        .iter()
        .filter(|cell| {
            cell.assessment.fit == Fit::Holds && Effort::of(cell.design) != Effort::Queue
        })
        .map(|cell| cell.demand)
        .collect();
    let largest = held.iter().rev().filter(|sale| {
        held.iter()
            .all(|other| other == *sale || !sale.is_within(*other))
    });
    let sales = largest.map(|sale| {
        text!(
            "map-service-sale",
            units = format_number(sale.units),
            rate = format_number(sale.buyers_per_s)
        )
    });
    (!held.is_empty()).then(|| text!("map-service-reach", sales = Text::Clauses(sales.collect())))
}

fn table(run: &Run, cells: &[MapCell]) -> Table {
    let headings = MAP_RATES.map(|rate| text!("setup-rate", rate = format_number(rate)));
    let rows = cells.chunks(MAP_RATES.len()).map(|row| {
        let units = Cell::text(format_number(row[0].demand.units));
        std::iter::once(units).chain(row.iter().map(cell)).collect()
    });
    let mut table = Table::new(headings, rows);
    table.headings[0] = titled(run, text!("map-units"));
    table
}

/// Names the design, with its measured p99, and with that of any design which has failed the model.
fn cell(cell: &MapCell) -> Cell {
    let answer = match (gap(cell.assessment.fit), cell.assessment.sale) {
        (Some((label, _)), _) => label,
        (None, Some(sale)) => text!(
            "qualified",
            name = name(cell.design),
            qualifier = wait(sale)
        ),
        (None, None) => name(cell.design),
    };
    let refuted = cell
        .checks
        .iter()
        .filter(|check| check.contradicts() && !check.has_held);
    let refuted = refuted.map(|Check { sale, .. }| {
        text!("map-refuted", row = sale.design_label(), wait = wait(sale))
    });
    Cell::Text(Text::Clauses(
        std::iter::once(answer).chain(refuted).collect(),
    ))
}

/// Shows the p99 of a sale, unless buyers gave up.
pub(super) fn wait(sale: &Row) -> Text {
    if sale.figure(metric::UNDECIDED_BUYERS) > Some(0.0) {
        return text!("map-gave-up");
    }
    format!(
        "{} s",
        format_number(sale.worst_p99_ms().unwrap_or_default() / 1e3)
    )
    .into()
}

/// The simplest batched strategy is only called "batching", which keeps the table narrow.
fn name(design: &Row) -> Text {
    match Effort::of(design) {
        Effort::Transaction => design.design_label(),
        Effort::Batching if design.trial.is_ordinary_batch() => design.design_label(),
        Effort::Batching if design.strategy() == StrategyKind::DbConditionalUpdate => {
            text!("map-batching")
        }
        Effort::Batching => Text::list([text!("map-batching"), design.strategy_label()]),
        Effort::Queue => Text::list([text!("map-queue"), design.strategy_label()]),
    }
}

/// Returns the label of a cell in which no design is shown to hold, and its meaning.
fn gap(fit: Fit) -> Option<(Text, Text)> {
    match fit {
        Fit::Holds => None,
        Fit::Slow | Fit::Marginal => Some((text!("map-marginal"), text!("map-marginal-note"))),
        Fit::Unmeasured => Some((text!("map-beyond"), text!("map-beyond-note"))),
        Fit::Fails => Some((text!("advice-nothing"), text!("map-none-note"))),
    }
}

/// Says what a design does, what to beware of, and where its code is.
fn explain_design(run: &Run, row: &Row) -> Text {
    let mut sentences = vec![description(row)];
    sentences.extend((row.trial.front() == Some(Front::Flag)).then(flag_caveat));
    if row.trial.transactions() == Transactions::Flashlock {
        if row.is_batched() {
            sentences.push(text!("map-strategy", row = row.short_label()));
        }
        let server = row.servers().pop().map(by_id::server);
        sentences.extend(server.map(|server| text!("reason-extra-servers", servers = server)));
        if run.confirmed_faults(row).next().is_none() && !run.is_remote() {
            sentences.push(text!("reason-no-fault"));
        }
    }
    if run.purchase_durability(row).is_none() {
        sentences.push(text!("reason-unknown-durability"));
    }
    sentences.extend(code_reference(row));
    text!(
        "labelled",
        label = name(row),
        content = Text::Sentences(sentences)
    )
}

fn method(cells: &[MapCell]) -> Text {
    let mut sentences = vec![text!(
        "map-margin",
        percent = (USABLE_SHARE * 100.0).round(),
        seconds = SERVICE_TIME_S
    )];
    if transactions(cells) == Transactions::Ordinary {
        sentences.push(text!(
            "map-margin-java",
            percent = (USABLE_SHARE_IN_JAVA * 100.0).round()
        ));
    }
    let checks = || cells.iter().flat_map(|cell| &cell.checks);
    if checks().next().is_some() {
        sentences.push(text!(
            "map-checked",
            count = checks().filter(|it| !it.contradicts()).count(),
            total = checks().count()
        ));
    }
    Text::Sentences(sentences)
}
