//! Shows the rates on standard error as soon as they are known, minutes before the report.

use flashlock_analysis::run::{Row, Run};
use flashlock_document::export::terminal;
use flashlock_document::text::{Language, Text, text};
use flashlock_document::{Cell, Section, Table};
use flashlock_platform::print_notice;
use flashlock_trial::definition::{Transactions, Trial};

/// Prints the orders per second that `results` has for each of `rows`, with and without batching.
pub(super) fn print(results: &Run, rows: &[Trial], language: Language) {
    if rows.is_empty() {
        return;
    }
    let mut output = format!("\n{}\n", text!("preview-title").render(language));
    for (transactions, title) in [
        (Transactions::Flashlock, text!("preview-service")),
        (Transactions::Ordinary, text!("preview-own-code")),
    ] {
        let group = rows.iter().filter(|row| row.transactions() == transactions);
        let section = Section::new(Text::EMPTY, Text::EMPTY, table(results, group, title));
        output += &terminal::section(&section, language);
    }
    print_notice(format_args!("{output}"));
}

/// The rates of a strategy or a design, in orders per second.
struct Rates {
    name: String,
    unbatched: Option<f64>,
    batched: Option<f64>,
}

/// Lists `rows`, starting with the highest rate without batching.
fn table<'a>(results: &Run, rows: impl Iterator<Item = &'a Trial>, title: Text) -> Table {
    let mut rows = Vec::from_iter(rows.map(|row| rates(results, row)));
    let key = |rates: &Rates| rates.unbatched.unwrap_or_default();
    rows.sort_by(|a, b| key(b).total_cmp(&key(a)));

    let cells = rows.into_iter().map(|rates| {
        vec![
            Cell::text(rates.name),
            Cell::number(rates.unbatched),
            Cell::number(rates.batched),
        ]
    });
    let headings = [text!("preview-unbatched"), text!("preview-batched")];
    let mut table = Table::new(headings, cells);
    table.headings[0] = title;
    table
}

fn rates(results: &Run, row: &Trial) -> Rates {
    let is_alike = |other: &&Row| {
        let other = &other.trial;
        other.subject.has_mechanism_of(&row.subject)
            && other.booking() == row.booking()
            && other.conditions.varied == row.conditions.varied
            && !other.is_twin
            && !other.workload.is_load_test()
    };
    let rate = |is_batched: bool| {
        let alike = results.rows_without_faults().filter(is_alike);
        let measured =
            alike.filter(|it| it.is_batched() == is_batched && it.throughput().is_some());
        let largest = measured.max_by_key(|it| it.trial.batch_max())?;
        Some(largest.throughput()?.value)
    };
    Rates {
        name: (row.design()).map_or_else(|| row.qualified_strategy(), |it| it.to_string()),
        unbatched: rate(false),
        batched: rate(true),
    }
}
