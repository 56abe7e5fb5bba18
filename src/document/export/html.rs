//! Renders `report.html`, a self-contained page with inline styles, script and charts.

use minijinja::value::Serde;
use minijinja::{Environment, Value, context};

use super::svg;
use super::{BASE_STYLE, CHART_STYLE};
use crate::text::{Language, Text, text};
use crate::{Cell, Chapter, Chart, Conclusion, Document, Section, Summary, Table};

/// Converts the parts of a document into template values in one language.
#[derive(Clone, Copy)]
struct Page(Language);

pub(crate) fn render(document: &Document, language: Language) -> String {
    let page = Page(language);
    let chapters: Value = document
        .chapters
        .iter()
        .map(|chapter| page.chapter(chapter))
        .collect();
    let context = context! {
        lang => language.tag(),
        title => page.text(&document.title),
        summary => page.summary(&document.summary),
        chapters,
        data_files => Serde(document.data_files),
        citation => page.text(&document.citation),
        styles => [CHART_STYLE, BASE_STYLE, include_str!("html/page.css")].concat(),
        script => include_str!("html/page.js"),
    };

    // The `.html` suffix turns on automatic escaping.
    Environment::new()
        .render_named_str("page.html", include_str!("html/page.html"), context)
        .expect("the embedded template is valid")
}

impl Page {
    fn text(self, text: &Text) -> String {
        text.render(self.0)
    }

    fn texts(self, texts: &[Text]) -> Value {
        texts.iter().map(|text| self.text(text)).collect()
    }

    fn summary(self, summary: &Summary) -> Value {
        context! {
            title => self.text(&text!("chapter-summary")),
            alert => self.texts(summary.alert.as_slice()),
            setup => self.text(&summary.setup),
            conclusions => summary.conclusions.iter().map(|it| self.conclusion(it)).collect::<Value>(),
            warnings => self.texts(&summary.warnings),
            next => summary.next.as_ref().map(|next| self.text(next)),
            tables => summary.tables.iter().map(|it| self.table(it)).collect::<Value>(),
            notes => self.texts(&summary.notes),
        }
    }

    fn conclusion(self, conclusion: &Conclusion) -> Value {
        context! {
            headline => self.text(&conclusion.headline),
            reasons => self.texts(&conclusion.reasons),
            tables => conclusion.tables.iter().map(|it| self.table(it)).collect::<Value>(),
            notes => self.texts(&conclusion.notes),
            chart => conclusion.chart.as_ref().map(|chart| self.chart(chart)),
        }
    }

    fn chapter(self, chapter: &Chapter) -> Value {
        let sections: Value = chapter
            .sections
            .iter()
            .map(|section| self.section(section))
            .collect();
        context! { anchor => chapter.anchor, title => self.text(&chapter.title), sections }
    }

    fn section(self, section: &Section) -> Value {
        context! {
            title => self.text(&section.title),
            note => self.text(&section.note),
            chart => section.chart.as_ref().map(|chart| self.chart(chart)),
            table => self.table(&section.table),
            command => section.command.as_ref().map(|command| self.text(command)),
            visibility => Serde(section.visibility),
        }
    }

    fn chart(self, chart: &Chart) -> Value {
        context! { id => &chart.id, path => chart.path(), svg => Value::from_safe_string(svg::inline(chart, self.0)) }
    }

    fn table(self, table: &Table) -> Value {
        let rows: Vec<Value> = table
            .rows
            .iter()
            .map(|row| row.iter().map(|cell| self.cell(cell)).collect())
            .collect();
        context! { headings => self.texts(&table.headings), rows }
    }

    fn cell(self, cell: &Cell) -> Value {
        let text = cell.render(self.0);
        match cell {
            Cell::Missing => context! { text, class => "missing" },
            Cell::Number(value) | Cell::Rate(value) | Cell::Starred(value) => {
                context! { text, class => "number", value => value.value.min(f64::MAX) }
            }
            Cell::Text(_) => context! { text, class => "text" },
            Cell::Status { status, link, .. } => {
                context! { text, class => Serde(status), link => link.as_deref() }
            }
        }
    }
}
