//! Renders `report.md`, which has no charts.

use comfy_table::presets::ASCII_MARKDOWN;

use super::text_table;
use crate::harness::report::document::Document;
use crate::harness::text::Language;

pub(in crate::harness::report) fn render(document: &Document, language: Language) -> String {
    let mut markdown = format!("# {}\n\n", document.title.render(language));
    for section in &document.sections {
        let title = section.title.render(language);
        let note = section.note.render(language);
        let table = text_table(&section.table, ASCII_MARKDOWN, language);
        markdown += &format!("## {title}\n\n{note}\n\n{table}\n\n");
    }
    markdown
}
