//! Renders `report.html`, a self-contained page with inline charts.

use minijinja::{Value, context};

use super::svg;
use crate::harness::report::document::{Cell, Document, Section};
use crate::harness::text::Language;

pub(in crate::harness::report) fn render(document: &Document, language: Language) -> String {
    let lang = language.tag();
    let title = document.title.render(language);
    let sections: Vec<_> = document
        .sections
        .iter()
        .map(|section| section_context(section, language))
        .collect();
    minijinja::render!(include_str!("page.html"), lang, title, sections)
}

fn section_context(section: &Section, language: Language) -> Value {
    let title = section.title.render(language);
    let note = section.note.render(language);
    let chart = section
        .chart
        .as_ref()
        .map(|chart| svg::render(chart, language))
        .unwrap_or_default();

    let table = &section.table;
    let headings: Vec<_> = table
        .headings
        .iter()
        .map(|text| text.render(language))
        .collect();
    let rows: Vec<Vec<_>> = table
        .rows
        .iter()
        .map(|row| {
            row.iter()
                .map(|cell| cell_context(cell, language))
                .collect()
        })
        .collect();

    context! { title, note, chart, headings, rows }
}

fn cell_context(cell: &Cell, language: Language) -> Value {
    context! {
        text => cell.render(language),
        is_failure => matches!(cell, Cell::Failure(_)),
    }
}
