//! The summary's map, which answers "What should I build?".

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Conclusion, Table, format_number};
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{Front, Transactions};
use flashlock_trial::metric;
use flashlock_trial::queueing::{
    ARRIVALS_S, MAP_RATES, PROMPT_S, SERVICE_TIME_S, USABLE_SHARE, USABLE_SHARE_IN_JAVA,
};

use super::condition::titled;
use super::distinct;
use super::explanation::{code_reference, description};
use crate::advise::{Effort, Fit, MapCell, flag_caveat, most_named, service_reach};
use crate::by_id;
use crate::run::{Row, Run};

/// Why a cell recommends no design.
#[derive(Clone, Copy, PartialEq)]
enum Gap {
    /// A design held a real sale of this size, but the model's margin does not vouch for it.
    NoMargin,
    /// The model expects a design to hold without its margin, and no real sale shows that.
    Borderline,
    BeyondRun,
    NoDesign,
}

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
    let gaps = distinct(cells.iter().filter_map(Gap::of));
    notes.extend(gaps.into_iter().map(Gap::note));
    notes.push(method(cells));
    if transactions == Transactions::Ordinary {
        notes.extend(service_note(run));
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

fn service_note(run: &Run) -> Option<Text> {
    let sales = Vec::from_iter(service_reach(run).into_iter().map(|sale| {
        text!(
            "map-service-sale",
            units = format_number(sale.units),
            rate = format_number(sale.buyers_per_s)
        )
    }));
    (!sales.is_empty()).then(|| text!("map-service-reach", sales = Text::Clauses(sales)))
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

/// Names the design or the gap, with the measured p99 of the real sales that bear on it.
fn cell(cell: &MapCell) -> Cell {
    let with_wait =
        |name: Text, sale: &Row| text!("qualified", name = name, qualifier = wait(sale));
    let gap = Gap::of(cell);
    let answer = match (gap, held_sale(cell)) {
        (Some(Gap::NoMargin), Some(sale)) => {
            with_wait(Text::list([name(sale), Gap::NoMargin.label()]), sale)
        }
        (Some(gap), _) => gap.label(),
        (None, _) => match cell.assessment.sale {
            Some(sale) => with_wait(name(cell.design), sale),
            None => name(cell.design),
        },
    };

    // Beside a design that holds, only a failure that the model did not expect is news.
    let failed = (cell.checks.iter())
        .filter(|check| !check.has_held && (gap.is_some() || check.contradicts()))
        .map(|check| check.sale)
        .map(|sale| text!("map-refuted", row = sale.design_label(), wait = wait(sale)));
    Cell::Text(Text::Clauses(
        std::iter::once(answer).chain(failed).collect(),
    ))
}

/// Returns a real sale of the cell's size that has held.
fn held_sale<'a>(cell: &MapCell<'a>) -> Option<&'a Row> {
    let check = cell.checks.iter().find(|check| check.has_held)?;
    Some(check.sale)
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

impl Gap {
    fn of(cell: &MapCell) -> Option<Self> {
        match cell.assessment.fit {
            Fit::Holds => None,
            _ if held_sale(cell).is_some() => Some(Self::NoMargin),
            Fit::Slow | Fit::Marginal => Some(Self::Borderline),
            Fit::Unmeasured => Some(Self::BeyondRun),
            Fit::Fails => Some(Self::NoDesign),
        }
    }

    fn label(self) -> Text {
        match self {
            Self::NoMargin => text!("map-no-margin"),
            Self::Borderline => text!("map-marginal"),
            Self::BeyondRun => text!("map-beyond"),
            Self::NoDesign => text!("advice-nothing"),
        }
    }

    fn note(self) -> Text {
        let meaning = match self {
            Self::NoMargin => text!("map-no-margin-note"),
            Self::Borderline => text!("map-marginal-note"),
            Self::BeyondRun => text!("map-beyond-note"),
            Self::NoDesign => text!("map-none-note"),
        };
        text!("labelled", label = self.label(), content = meaning)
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
