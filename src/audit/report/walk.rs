//! Shows the steps of a failed walk with the books after each, and what the walks have covered.

use flashlock_document::text::{Text, text};
use flashlock_document::{Cell, Section, Table};

use super::timeline;
use crate::history::{Books, Entry};
use crate::results::FindingResult;
use crate::results::walk::{ActionCount, Coverage, Request, Sequence};
use crate::statement::shorten;
use crate::trial::{Line, MoveKind};

const SUMMARY_STEPS_MAX: usize = 10;
const SUMMARY_UNTESTED_MAX: usize = 3;
const FAILURE_CHARS_MAX: usize = 140;

/// Returns one line for each move.
pub(super) fn lines(sequence: &Sequence) -> Vec<Text> {
    let moves = sequence
        .requests
        .chunk_by(|a, b| a.entry.index == b.entry.index)
        .filter_map(<[_]>::last);
    let line = |Request { step, entry, .. }: &Request| {
        let mut action = describe(sequence, entry);
        if !entry.has_succeeded() && entry.taken.kind != MoveKind::SellOut {
            action = text!(
                "qualified",
                name = action,
                qualifier = timeline::answer(entry.answer)
            );
        }
        let books = entry
            .books
            .get(sequence.product)
            .map_or(text!("audit-step-races"), books);
        text!("audit-step", number = *step, action = action, books = books)
    };
    let mut lines = Vec::from_iter(moves.map(line));
    lines.drain(..lines.len().saturating_sub(SUMMARY_STEPS_MAX));
    lines.insert(0, start(sequence));
    lines
}

fn start(sequence: &Sequence) -> Text {
    match sequence.products.get(sequence.product) {
        Some(name) => text!(
            "audit-step-start-of",
            product = product(name),
            stock = sequence.initial_stock
        ),
        None => text!("audit-step-start", stock = sequence.initial_stock),
    }
}

/// Returns one row for each request.
pub(super) fn table(sequence: &Sequence) -> Table {
    let first = [Cell::text(0_usize), Cell::Text(start(sequence))]
        .into_iter()
        .chain(std::iter::repeat_with(|| Cell::Missing).take(5));
    let rows = sequence
        .requests
        .iter()
        .map(|Request { step, total, entry }| {
            let books = entry.books.get(sequence.product);
            let numbers = [
                books.map(|it| it.sold),
                books.and_then(|it| it.held),
                books.and_then(|it| it.left),
                books.map(|_| *total),
            ];
            let response = timeline::response(&entry.request, entry.status, entry.answer);
            let mut row = vec![
                Cell::text(*step),
                Cell::Text(describe(sequence, entry)),
                Cell::Text(response),
            ];
            row.extend(numbers.map(|number| number.map_or(Cell::Missing, Cell::text)));
            row
        });
    let headings = [
        text!("audit-column-step"),
        text!("audit-column-request"),
        text!("audit-column-sold"),
        text!("audit-column-held"),
        text!("audit-column-left"),
        text!("audit-column-total"),
    ];
    Table::new(headings, [first.collect()].into_iter().chain(rows))
}

fn books(books: &Books) -> Text {
    let numbers = [
        Some(text!("audit-sold", count = books.sold)),
        books.held.map(|count| text!("audit-held", count = count)),
        books.left.map(|count| text!("audit-left", count = count)),
    ];
    Text::List(numbers.into_iter().flatten().collect())
}

fn product(name: &str) -> Text {
    if name.parse::<i64>().is_ok() {
        text!("audit-product", id = name)
    } else {
        name.into()
    }
}

fn describe(sequence: &Sequence, entry: &Entry) -> Text {
    let taken = &entry.taken;
    let line = |line: &Line| match sequence.products.get(line.product) {
        Some(name) => text!(
            "audit-units-of",
            count = line.quantity,
            product = product(name)
        ),
        None => line.quantity.into(),
    };
    let lines = Text::List(taken.lines.iter().map(line).collect());
    let name = entry.flow.name();
    let buyer = taken.buyer.unwrap_or(0) + 1;
    let action = match taken.kind {
        MoveKind::Purchase => text!("audit-move-purchase", buyer = buyer, lines = lines),
        MoveKind::Continue => text!("audit-move-continue", buyer = buyer),
        MoveKind::Resend => text!("audit-move-resend", buyer = buyer, name = name),
        MoveKind::SecondTab => text!("audit-move-second-tab", buyer = buyer),
        MoveKind::SellOut => text!("audit-move-sell-out"),
        MoveKind::Act(_) => {
            let action = match taken.buyer {
                Some(_) => text!("audit-move-on-order", buyer = buyer, name = name),
                None => text!("audit-move-on-stock", name = name),
            };
            if taken.lines.is_empty() {
                action
            } else {
                text!("qualified", name = action, qualifier = lines)
            }
        }
    };
    match taken.until {
        Some(until) => text!("audit-move-pause", action = action, step = until + 1),
        None => action,
    }
}

/// Returns the step that has made the books wrong, and the rows of broken invariants.
pub(super) fn evidence(finding: &FindingResult) -> Vec<Text> {
    let mut sentences = Vec::new();
    if let Some(sequence) = &finding.sequence {
        let cause = sequence.cause.as_ref().filter(|it| it.is_unbalanced());
        sentences.extend(cause.map(|it| {
            let signed = |units: i64| {
                if units == 0 {
                    "0".to_string()
                } else {
                    format!("{units:+}")
                }
            };
            text!(
                "audit-cause",
                step = it.step,
                name = it.entry.flow.name(),
                actual = signed(it.left.unwrap_or(0)),
                expected = signed(it.total - it.sold)
            )
        }));
        sentences.extend(
            sequence
                .may_shrink_further
                .then(|| text!("audit-not-shortest")),
        );
    }
    sentences.extend(finding.broken_invariants.iter().map(|it| {
        let rows = it.rows.iter().map(|row| format!("({row})").into());
        text!(
            "audit-rows",
            name = it.name.as_str(),
            count = it.count,
            rows = Text::List(rows.collect())
        )
    }));
    sentences
}

pub(super) fn notes(coverage: &Coverage) -> Vec<Text> {
    let counts = coverage
        .actions
        .iter()
        .map(|it| format!("{} {}", it.name, it.succeeded).into());
    let mut notes = Vec::from_iter(coverage.seed.map(|seed| {
        text!(
            "audit-walked",
            steps = coverage.steps,
            seed = seed,
            counts = Text::List(counts.collect())
        )
    }));
    notes.extend(coverage.untested().take(SUMMARY_UNTESTED_MAX).map(outcome));
    notes.extend(
        coverage
            .actions
            .iter()
            .filter(|it| it.rejection.is_some())
            .take(SUMMARY_UNTESTED_MAX)
            .map(outcome),
    );
    notes.extend(
        coverage
            .broken_before
            .iter()
            .map(|name| text!("audit-broken-before", name = name.as_str())),
    );
    notes
}

pub(super) fn outcome(action: &ActionCount) -> Text {
    if let Some(response) = &action.rejection {
        return text!(
            "audit-action-one-process",
            name = action.name,
            response = shorten(response, FAILURE_CHARS_MAX)
        );
    }
    match &action.last_failure {
        Some(failure) => text!(
            "audit-action-failed",
            name = action.name,
            response = shorten(failure, FAILURE_CHARS_MAX)
        ),
        None if action.tried == 0 => text!("audit-action-untried", name = action.name),
        None => text!(
            "audit-action-succeeded",
            name = action.name,
            count = action.succeeded,
            tries = action.tried
        ),
    }
}

pub(super) fn section(coverage: &Coverage) -> Section {
    let rows = coverage.actions.iter().map(|it| {
        let counts = [
            Some(it.tried),
            Some(it.succeeded),
            Some(it.changed_books),
            it.raced,
        ];
        [Cell::text(it.name)]
            .into_iter()
            .chain(counts.map(|count| Cell::number(count.map(|it| it as f64))))
            .collect()
    });
    let headings = [
        text!("audit-column-tried"),
        text!("audit-column-succeeded"),
        text!("audit-column-changed"),
        text!("audit-column-raced"),
    ];
    let note = Text::Sentences(
        [text!("audit-method-walk")]
            .into_iter()
            .chain(coverage.untested().map(outcome))
            .collect(),
    );
    Section::new(text!("audit-walk"), note, Table::new(headings, rows))
}
