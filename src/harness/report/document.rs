//! The content of a report, independent of language and output format.

use crate::harness::run::{Point, Timeline, Value};
use crate::harness::text::{Language, Text};

/// The placeholder for a value that was not measured or does not apply.
pub(super) const MISSING: &str = "–";

pub(super) struct Document {
    pub title: Text,
    pub sections: Vec<Section>,
}

pub(super) struct Section {
    pub title: Text,
    /// The paragraph that introduces the table.
    pub note: Text,
    pub table: Table,
    pub chart: Option<Chart>,
}

/// A table whose first column holds the row labels.
pub(super) struct Table {
    pub headings: Vec<Text>,
    pub rows: Vec<Vec<Cell>>,
}

pub(super) enum Cell {
    /// The value was not measured or does not apply.
    Missing,
    Number(Value),
    Text(Text),
    /// A violated invariant or an unexpected result, which exporters may highlight.
    Failure(Text),
}

pub(super) enum Chart {
    Lines(LineChart),
    Timelines(Vec<NamedTimeline>),
}

pub(super) struct LineChart {
    pub x_label: Text,
    pub y_label: Text,
    pub series: Vec<Series>,
}

/// One line of a chart.
pub(super) struct Series {
    pub name: String,
    pub points: Vec<Point>,
}

pub(super) struct NamedTimeline {
    pub name: String,
    pub timeline: Timeline,
}

impl Section {
    pub(super) fn new(title: Text, note: Text, table: Table) -> Self {
        Self {
            title,
            note,
            table,
            chart: None,
        }
    }

    pub(super) fn with_chart(mut self, chart: Chart) -> Self {
        self.chart = Some(chart);
        self
    }
}

impl Table {
    /// Builds a table, omitting the columns in which every cell is missing.
    ///
    /// Each row starts with its label. `headings` names the columns after the label.
    pub(super) fn new(
        headings: impl IntoIterator<Item = Text>,
        rows: impl IntoIterator<Item = Vec<Cell>>,
    ) -> Self {
        let mut headings: Vec<_> = std::iter::once(Text::EMPTY).chain(headings).collect();
        let mut rows: Vec<_> = rows.into_iter().collect();

        for column in (1..headings.len()).rev() {
            let is_missing = |row: &Vec<Cell>| matches!(row.get(column), Some(Cell::Missing));
            if !rows.is_empty() && rows.iter().all(is_missing) {
                headings.remove(column);
                for row in &mut rows {
                    row.remove(column);
                }
            }
        }
        Self { headings, rows }
    }
}

impl Cell {
    pub(super) fn text(text: impl Into<Text>) -> Self {
        Self::Text(text.into())
    }

    /// Builds a cell that shows a value with its confidence interval.
    pub(super) fn value(value: Option<Value>) -> Self {
        value.map_or(Self::Missing, Self::Number)
    }

    /// Builds a cell that shows a number without a confidence interval.
    pub(super) fn number(number: Option<f64>) -> Self {
        Self::value(number.map(Value::without_interval))
    }

    /// Builds a comma-separated list, or a missing cell if there are no items.
    pub(super) fn list(items: Vec<impl Into<Text>>) -> Self {
        if items.is_empty() {
            Self::Missing
        } else {
            Self::Text(Text::list(items))
        }
    }

    pub(super) fn render(&self, language: Language) -> String {
        match self {
            Self::Missing => MISSING.to_string(),
            Self::Number(value) => value.to_string(),
            Self::Text(text) | Self::Failure(text) => text.render(language),
        }
    }
}
