//! The rule: every figure of a report is in `report.json`, and is shown with its condition. A derived one is marked.

use std::collections::BTreeSet;

use flashlock_trial::metric;
use flashlock_trial::metrics::{self, refusal};
use serde_json::Value;

use super::facts::{self, Condition, Fact};
use super::page::{Block, Page, Table, mentions, numbers};

pub const MISSING: &str = "is not in report.json";
pub const UNLABELLED: &str = "is not shown with its condition";
pub const UNMARKED: &str = "is derived, but not marked";
pub const DERIVED_MARK: char = '†';

/// The numbers in these columns describe a row, and are not its results.
const DESCRIPTIONS: [&str; 3] = ["Sale", "Servers to operate", "Extra servers"];
/// These sections quote commands and settings.
const QUOTATIONS: [&str; 2] = ["Commands to reproduce this report", "Environment"];
/// In a sentence, only a number with one of these units is a figure.
const UNITS: [&str; 4] = ["orders/s", "ms", "s", "times"];

struct Rule {
    facts: Vec<Fact>,
    subjects: BTreeSet<String>,
    conditions: BTreeSet<Condition>,
    setup: String,
    /// The number of figures that were checked.
    count: usize,
    faults: Vec<String>,
}

/// A cell or a paragraph, with what a reader sees around it.
struct Place<'a> {
    description: String,
    text: &'a str,
    /// The row of the table, or the paragraph.
    line: &'a str,
    /// The fields that the column's heading names. If there are none, any field will do.
    fields: Vec<&'static str>,
    is_marked: bool,
    /// The texts that can name the condition, from the nearest. The first that names any decides.
    labels: Vec<String>,
}

/// Returns a sentence for each figure of `html` that breaks the rule.
pub fn faults(html: &str, report: &Value) -> Vec<String> {
    let page = Page::parse(html);
    let facts = facts::of(report);
    let rows = || facts.iter().filter_map(|fact| fact.row.as_ref());
    let mut rule = Rule {
        subjects: rows().map(|row| row.subject.clone()).collect(),
        conditions: rows().filter_map(|row| row.condition.clone()).collect(),
        setup: page.setup,
        facts,
        count: 0,
        faults: Vec::new(),
    };

    for block in page
        .blocks
        .iter()
        .filter(|it| !QUOTATIONS.contains(&it.title.as_str()))
    {
        for table in &block.tables {
            rule.check_table(block, table);
        }
        if block.is_summary {
            rule.check_paragraphs(block);
        }
    }
    assert!(rule.count > 0, "the report has no figure");
    rule.faults
}

impl Rule {
    fn check_table(&mut self, block: &Block, table: &Table) {
        let heading = |column: usize| table.headings.get(column).map_or("", String::as_str);
        for row in &table.rows {
            let line = row.join(" | ");
            for (column, cell) in row.iter().enumerate().skip(1) {
                let heading = heading(column);
                if DESCRIPTIONS.contains(&heading) || cell.ends_with('.') {
                    continue;
                }
                let corner = table.headings.first().map_or("", String::as_str);
                let has_words = cell.contains(char::is_alphabetic);
                let place = Place {
                    description: format!("{} / {} / {heading}: {cell}", block.title, row[0]),
                    text: cell,
                    line: &line,
                    fields: if has_words {
                        Vec::new()
                    } else {
                        fields(heading)
                    },
                    is_marked: [cell, heading, &row[0]].concat().contains(DERIVED_MARK),
                    labels: vec![
                        heading.to_string(),
                        line.clone(),
                        format!("{corner} | {}", block.title),
                        block.paragraphs.join(" "),
                        self.setup.clone(),
                    ],
                };
                self.check(&place, |_| true);
            }
        }
    }

    /// Checks the paragraphs that name a row. The others state the method.
    fn check_paragraphs(&mut self, block: &Block) {
        for paragraph in &block.paragraphs {
            let line = format!("{} | {paragraph}", block.title);
            let place = Place {
                description: line.clone(),
                text: paragraph,
                line: &line,
                fields: Vec::new(),
                is_marked: paragraph.contains(DERIVED_MARK),
                labels: Vec::new(),
            };
            if !self.subjects_in(&line).is_empty() {
                self.check(&place, |unit| UNITS.contains(&unit));
            }
        }
    }

    fn check(&mut self, place: &Place, is_unit_of_figure: fn(&str) -> bool) {
        let subjects = self.subjects_in(place.line);
        let is_prose = place.labels.is_empty();
        let is_relevant = |fact: &&Fact| {
            let is_of_row = match &fact.row {
                Some(row) => subjects.is_empty() || subjects.contains(&row.subject),
                None => subjects.is_empty() || is_prose,
            };
            let mut fields = place.fields.iter();
            is_of_row && (place.fields.is_empty() || fields.any(|name| fact.is_of(name)))
        };
        let relevant = Vec::from_iter(self.facts.iter().filter(is_relevant));

        for printed in numbers(place.text) {
            let is_condition =
                |it: &Condition| it.is_named_in(&format!("{} {}", printed.text, printed.unit));
            if !is_unit_of_figure(printed.unit) || self.conditions.iter().any(is_condition) {
                continue;
            }
            self.count += 1;

            let sources = relevant.iter().filter(|it| it.is_printed_as(&printed));
            let sources = Vec::from_iter(sources);
            let fault = if sources.is_empty() {
                MISSING
            } else if sources.iter().all(|it| it.is_derived) && !place.is_marked {
                UNMARKED
            } else if !is_prose && !sources.iter().any(|it| self.is_labelled(it, place)) {
                UNLABELLED
            } else {
                continue;
            };
            let figure = printed.text;
            self.faults
                .push(format!("{figure} {fault}, in {}", place.description));
        }
    }

    fn is_labelled(&self, fact: &Fact, place: &Place) -> bool {
        let condition = fact.row.as_ref().and_then(|row| row.condition.as_ref());
        // A derived figure can rest on several conditions, and the evidence of a violation needs none.
        let needs_label = self.conditions.len() > 1 && !fact.is_derived && !fact.is_of("checks");
        let Some(condition) = condition.filter(|_| needs_label) else {
            return true;
        };
        let names_any = |text: &&String| self.conditions.iter().any(|it| it.is_named_in(text));
        let label = place.labels.iter().find(names_any);
        label.is_some_and(|text| condition.is_named_in(text))
    }

    fn subjects_in(&self, text: &str) -> Vec<String> {
        let subjects = self.subjects.iter();
        subjects.filter(|it| mentions(text, it)).cloned().collect()
    }
}

/// Returns the metrics that a column's heading names, as in `Unbatched, Orders/s`.
fn fields(heading: &str) -> Vec<&'static str> {
    let named = metrics::all().filter(|metric| heading.split(", ").any(|it| it == metric.head));
    let mut fields = Vec::from_iter(named.map(|metric| metric.name));
    // Without slices of refusals, their rate comes from the sell-out trials.
    if fields.contains(&refusal::RATE) {
        fields.push(metric::ANSWERS_PER_S_AFTER);
    }
    fields
}
