//! Renders `report.md`, which embeds the chart files.

use comfy_table::presets::ASCII_MARKDOWN;

use crate::text::{Language, Text, text};
use crate::{Cell, Chart, Document, Section, Table, Visibility};

/// A document as a list of blocks, which blank lines will separate.
struct Markdown {
    language: Language,
    blocks: Vec<String>,
}

pub(crate) fn render(document: &Document, language: Language) -> String {
    let mut markdown = Markdown {
        language,
        blocks: Vec::new(),
    };
    let summary = &document.summary;
    markdown.text("# ", &document.title);
    if let Some(alert) = &summary.alert {
        markdown.text("> ", alert);
    }
    markdown.text("", &summary.setup);
    for conclusion in &summary.conclusions {
        markdown.text("## ", &conclusion.headline);
        for reason in &conclusion.reasons {
            markdown.text("", reason);
        }
        markdown.chart(conclusion.chart.as_ref());
        for table in &conclusion.tables {
            markdown.table(table);
        }
        for note in &conclusion.notes {
            markdown.text("- ", note);
        }
    }
    for warning in &summary.warnings {
        markdown.text("", warning);
    }
    for table in &summary.tables {
        markdown.table(table);
    }
    for note in &summary.notes {
        markdown.text("- ", note);
    }
    if let Some(next) = &summary.next {
        markdown.text("", next);
    }

    let mut omitted_titles = Vec::new();
    for chapter in &document.chapters {
        let (omitted, shown): (Vec<_>, Vec<_>) = chapter
            .listed_sections()
            .partition(|section| section.visibility == Visibility::Appendix);
        omitted_titles.extend(omitted.into_iter().map(|section| section.title.clone()));
        if !shown.is_empty() {
            markdown.text("## ", &chapter.title);
        }
        for section in shown {
            markdown.section(section);
        }
    }
    if !omitted_titles.is_empty() {
        let titles = Text::Clauses(omitted_titles);
        markdown.text("", &text!("appendix", titles = titles));
    }
    markdown.blocks.push("---".to_string());
    markdown.text("", &document.citation);
    markdown.blocks.join("\n\n") + "\n"
}

impl Markdown {
    fn section(&mut self, section: &Section) {
        self.text("### ", &section.title);
        self.text("", &section.note);
        self.chart(section.chart.as_ref());
        self.table(&section.table);
        if let Some(command) = &section.command {
            // A rendered text has no line breaks, so it cannot close the code block.
            self.blocks.push(format!("```sh\n{command}\n```"));
        }
    }

    fn text(&mut self, prefix: &str, text: &Text) {
        if *text != Text::EMPTY {
            self.blocks
                .push(prefix.to_string() + &escape(&text.render(self.language)));
        }
    }

    fn chart(&mut self, chart: Option<&Chart>) {
        if let Some(chart) = chart {
            let title = escape(&chart.title.render(self.language));
            self.blocks.push(format!("![{title}]({})", chart.path()));
        }
    }

    fn table(&mut self, table: &Table) {
        if table.rows.is_empty() {
            return;
        }

        let mut output = comfy_table::Table::new();
        output.load_style(ASCII_MARKDOWN);
        output.set_header(
            table
                .headings
                .iter()
                .map(|text| escape(&text.render(self.language))),
        );
        for row in &table.rows {
            output.add_row(row.iter().map(|cell| match cell {
                Cell::Number(value) => value.to_string(),
                _ => escape(&cell.render(self.language)),
            }));
        }
        self.blocks.push(output.to_string());
    }
}

/// Escapes the characters that could start HTML, a link, a code span or another table cell.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        match character {
            '<' => escaped += "&lt;",
            '&' => escaped += "&amp;",
            '\\' | '|' | '[' | ']' | '`' | '*' => escaped.extend(['\\', character]),
            _ => escaped.push(character),
        }
    }
    escaped
}
