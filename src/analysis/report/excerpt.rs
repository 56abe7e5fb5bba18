//! Parts of a report as JSON, for a page that shows them while it runs.

use std::io;
use std::path::Path;

use flashlock_document::export::svg;
use flashlock_document::text::{Language, Text, text};
use flashlock_document::{Cell, Chart, LineChart, Plot, Point, Section, Series, Status};
use flashlock_service::domain::activity::Guard;
use flashlock_trial::incident::Results;
use serde::Serialize;

use super::incident;
use super::section::faults;
use crate::run::load;

/// A text or an SVG chart in every language.
#[derive(Clone, Serialize)]
pub struct Localized {
    en: String,
    zh: String,
}

/// The section of a report on one fault scenario or incident.
#[derive(Serialize)]
pub struct Excerpt {
    title: Localized,
    verdict: Option<Entry>,
    note: Localized,
    chart: Option<Localized>,
    headings: Vec<Localized>,
    rows: Vec<Vec<Entry>>,
    /// The command that repeats the run.
    command: Option<String>,
}

/// A verdict or a cell of a table.
#[derive(Serialize)]
struct Entry {
    text: Localized,
    status: Option<Status>,
}

/// Returns the result and the timeline of each fault scenario in the run directory `dir`.
pub fn of_faults(dir: &Path) -> io::Result<Vec<Excerpt>> {
    let run = load(dir)?;
    let mut rows = Vec::from_iter(run.faults());
    // The failure comes before its remedy.
    rows.sort_by_key(|row| (row.has_guard(Guard::Fence), row.has_guard(Guard::Lease)));
    let excerpts = rows.iter().enumerate().map(|(index, row)| {
        let verdict = faults::verdict_cell(index, row);
        Excerpt::new(&faults::scenario(index, row), Some(&verdict))
    });
    Ok(excerpts.collect())
}

/// Returns the result of each incident in the run directory `dir`.
pub fn of_incidents(dir: &Path) -> io::Result<Vec<Excerpt>> {
    let results = Results::load(dir)?.ok_or_else(|| io::Error::other("no incident was run"))?;
    let document = incident::document(&results, dir);
    let sections = document
        .chapters
        .into_iter()
        .flat_map(|chapter| chapter.sections);
    let excerpts = sections
        .zip(document.summary.tables.iter().flat_map(|it| &it.rows))
        .map(|(mut section, summary)| {
            section.command = Some(format!("flashlock incident {}", section.title).into());
            Excerpt::new(&section, summary.last())
        });
    Ok(excerpts.collect())
}

/// Draws the units sold (y) over the seconds (x) of each named sale.
pub fn sales_chart(sales: impl Iterator<Item = (Text, Vec<Point>)>) -> Localized {
    Localized::from(&Chart {
        id: "sales".to_string(),
        title: text!("sales-title"),
        caption: Text::EMPTY,
        plot: Plot::Lines(LineChart {
            x_label: text!("throughput-x-axis"),
            y_label: text!("throughput-y-axis"),
            series: sales
                .map(|(name, points)| Series {
                    name,
                    points,
                    marks: Vec::new(),
                })
                .collect(),
            is_logarithmic: false,
        }),
    })
}

impl Excerpt {
    fn new(section: &Section, verdict: Option<&Cell>) -> Self {
        let rows = section.table.rows.iter();
        Self {
            title: Localized::from(&section.title),
            verdict: verdict.map(Entry::from),
            note: Localized::from(&section.note),
            chart: section.chart.as_ref().map(Localized::from),
            headings: section.table.headings.iter().map(Localized::from).collect(),
            rows: rows
                .map(|row| row.iter().map(Entry::from).collect())
                .collect(),
            command: section.command.as_ref().map(Text::to_string),
        }
    }
}

impl From<&Cell> for Entry {
    fn from(cell: &Cell) -> Self {
        Self {
            text: Localized::new(|language| cell.render(language)),
            status: match cell {
                Cell::Status { status, .. } => Some(*status),
                _ => None,
            },
        }
    }
}

impl Localized {
    fn new(render: impl Fn(Language) -> String) -> Self {
        Self {
            en: render(Language::En),
            zh: render(Language::Zh),
        }
    }
}

impl From<&Text> for Localized {
    fn from(text: &Text) -> Self {
        Self::new(|language| text.render(language))
    }
}

impl From<&Chart> for Localized {
    fn from(chart: &Chart) -> Self {
        Self::new(|language| svg::inline(chart, language))
    }
}
