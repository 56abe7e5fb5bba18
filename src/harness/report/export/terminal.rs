//! Renders a section for the terminal, without its chart.

use comfy_table::ContentArrangement;

use super::text_table;
use crate::harness::report::document::Section;
use crate::harness::text::Language;

/// A `comfy_table` preset whose only border is a rule under the headings.
const BORDERS: &str = "     ──            ";
const WIDTH: u16 = 160;

pub(in crate::harness::report) fn render(section: &Section, language: Language) -> String {
    let title = section.title.render(language);
    let note = section.note.render(language);

    let mut table = text_table(&section.table, BORDERS, language);
    table.set_content_arrangement(ContentArrangement::Dynamic);
    table.set_width(WIDTH);

    format!("{title}\n{note}\n\n{table}\n")
}
