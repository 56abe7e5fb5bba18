//! Renders the summary and the full tables for the terminal.

use comfy_table::{ColumnConstraint, ContentArrangement, LineStyle, TableStyle};

use crate::text::{Language, Text, text};
use crate::{Cell, Document, Section, Summary, Table};

/// The only border is a rule under the headings.
const BORDERS: TableStyle =
    TableStyle::new().header_separator(LineStyle::none().fill('─').junction('─'));
const WIDTH: u16 = 100;
const NAME_WIDTH_MAX: usize = 24;
const FULL_TABLE_WIDTH: u16 = 160;
/// A table with more data columns is split, so that names and numbers do not wrap.
const COLUMNS_MAX: usize = 5;

/// Renders the summary on one screen, omitting the last rows of its tables if necessary.
pub fn summary(summary: &Summary, language: Language) -> String {
    let mut shown: Vec<_> = summary.tables.iter().map(|it| it.rows.len()).collect();
    loop {
        let output = summary_with_rows(summary, &shown, language);
        // The longest table loses a row, but the first stays whole while another has any.
        let next = (0..shown.len())
            .filter(|index| shown[*index] > 0)
            .max_by_key(|index| (*index > 0, shown[*index]));
        match next {
            Some(index) if output.lines().count() > summary.lines_max => shown[index] -= 1,
            _ => return output,
        }
    }
}

/// `shown` has the number of rows to render for each table.
fn summary_with_rows(summary: &Summary, shown: &[usize], language: Language) -> String {
    let opening = summary.alert.iter().chain([&summary.setup]);
    let mut output = String::from_iter(opening.map(|it| paragraph(it, "", language))) + "\n";
    for conclusion in &summary.conclusions {
        output += &paragraph(&conclusion.headline, "", language);
        for reason in &conclusion.reasons {
            output += &paragraph(reason, "  ", language);
        }
        for Table { headings, rows } in conclusion.tables.iter().filter(|it| !it.rows.is_empty()) {
            let columns: Vec<usize> = (1..headings.len()).collect();
            let parts = columns.len().div_ceil(COLUMNS_MAX).max(1);
            for columns in columns.chunks(columns.len().div_ceil(parts).max(1)) {
                output += &table_part(headings, rows, columns, WIDTH, language);
            }
        }
        if !conclusion.tables.is_empty() || conclusion.chart.is_some() {
            output.push('\n');
        }
        for note in &conclusion.notes {
            output += &paragraph(note, "", language);
        }
        if !conclusion.notes.is_empty() {
            output.push('\n');
        }
    }
    for warning in &summary.warnings {
        output += &paragraph(warning, "", language);
    }

    let mut omitted = 0;
    for (Table { headings, rows }, shown) in summary.tables.iter().zip(shown) {
        let (mut rows, rest) = rows.split_at(*shown);
        omitted += rest.iter().filter(|row| !is_group(row)).count();
        if rows.last().is_some_and(|row| is_group(row)) {
            rows = &rows[..rows.len() - 1];
        }
        if !rows.is_empty() {
            let columns: Vec<usize> = (1..headings.len()).collect();
            output += &table_part(headings, rows, &columns, WIDTH, language);
        }
    }
    if omitted > 0 {
        output += &paragraph(&text!("summary-omitted", count = omitted), "", language);
    }

    if !summary.notes.is_empty() {
        output.push('\n');
    }
    for note in &summary.notes {
        output += &paragraph(note, "", language);
    }
    if let Some(next) = &summary.next {
        // A command is not wrapped, so that it can be copied.
        output += &format!("\n{}\n", next.render(language));
    }
    output.replace("\n\n\n", "\n\n")
}

/// Renders every section except those that are only a chart.
pub(crate) fn details(document: &Document, language: Language) -> String {
    let mut output = String::new();
    for chapter in &document.chapters {
        let sections: Vec<_> = chapter
            .listed_sections()
            .filter(|part| part.chart.is_none() || !part.table.rows.is_empty())
            .map(|part| section(part, language))
            .collect();
        if !sections.is_empty() {
            output += &format!(
                "== {} ==\n\n{}\n",
                chapter.title.render(language),
                sections.join("\n")
            );
        }
    }
    output
}

pub fn section(section: &Section, language: Language) -> String {
    let Table { headings, rows } = &section.table;
    let mut output = paragraph(&section.title, "", language);
    output += &paragraph(&section.note, "", language);
    output += &table(headings, rows, FULL_TABLE_WIDTH, language);
    if let Some(command) = &section.command {
        output += &format!("\n  {command}\n");
    }
    output
}

fn paragraph(text: &Text, indent: &str, language: Language) -> String {
    if *text == Text::EMPTY {
        return String::new();
    }
    let options = textwrap::Options::new(WIDTH.into())
        .initial_indent(indent)
        .subsequent_indent("  ")
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::fill(&text.render(language), options) + "\n"
}

fn table(headings: &[Text], rows: &[Vec<Cell>], width: u16, language: Language) -> String {
    if rows.is_empty() {
        return String::new();
    }

    let columns: Vec<usize> = (1..headings.len()).collect();
    columns
        .chunks(COLUMNS_MAX)
        .map(|columns| table_part(headings, rows, columns, width, language))
        .collect()
}

fn is_group(row: &[Cell]) -> bool {
    row.len() == 1
}

/// Renders the row labels and the given `columns`.
fn table_part(
    headings: &[Text],
    rows: &[Vec<Cell>],
    columns: &[usize],
    width: u16,
    language: Language,
) -> String {
    let columns = || std::iter::once(0).chain(columns.iter().copied());
    let mut table = comfy_table::Table::new();
    table.load_style(BORDERS);
    table.set_content_arrangement(ContentArrangement::Dynamic);
    table.set_width(width);
    // A heading of two parts, such as a metric and its condition, takes two lines.
    table.set_header(columns().map(|column| {
        match &headings[column] {
            Text::List(parts) => parts
                .iter()
                .map(|part| part.render(language))
                .collect::<Vec<_>>()
                .join("\n"),
            heading => heading.render(language),
        }
    }));
    let has_groups = rows.iter().any(|row| is_group(row));
    for row in rows {
        let cells = columns().filter_map(|column| row.get(column));
        let mut cells = Vec::from_iter(cells.map(|cell| cell.render(language)));
        if has_groups && !is_group(row) {
            cells[0].insert_str(0, "  ");
        }
        table.add_row(cells);
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 1));
    }
    // A name such as db-conditional-update would otherwise be broken to make room for sentences.
    let is_name = |row: &Vec<Cell>| {
        let label = row[0].render(language);
        // Wrapping a label would also lose the indentation of its group.
        is_group(row) || (label.len() <= NAME_WIDTH_MAX && (has_groups || !label.contains(' ')))
    };
    if let Some(labels) = table.column_mut(0).filter(|_| rows.iter().all(is_name)) {
        labels.set_constraint(ColumnConstraint::ContentWidth);
    }
    format!("\n{}\n", table.trim_fmt())
}
