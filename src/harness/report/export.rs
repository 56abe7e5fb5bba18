//! The output formats of a report, one per module.

pub(super) mod html;
pub(super) mod json;
pub(super) mod markdown;
mod svg;
pub(super) mod terminal;

use super::document::Table;
use crate::harness::text::Language;

/// Lays `table` out as plain text. `borders` is a `comfy_table` preset.
fn text_table(table: &Table, borders: &str, language: Language) -> comfy_table::Table {
    let mut output = comfy_table::Table::new();
    output.load_preset(borders);
    output.set_header(table.headings.iter().map(|text| text.render(language)));
    for row in &table.rows {
        output.add_row(row.iter().map(|cell| cell.render(language)));
    }
    output
}
