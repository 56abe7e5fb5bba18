//! Turns the content of a report into terminal output, Markdown, HTML, SVG and JUnit XML.
//!
//! A command lays out its results as a [`Document`], whose tables hold translatable [`Text`].
//! [`Presentation::present`] writes and prints it in one language, and [`progress`] reports on a run
//! meanwhile.
//!
//! It knows no server, strategy or journal, and computes no result.

pub mod citation;
pub mod export;
mod outcome;
mod presentation;
pub mod progress;
pub mod text;
pub mod timeline;
mod value;

pub use self::outcome::Outcome;
pub use self::presentation::Presentation;
use self::text::{Catalogue, Language, Text};
use self::timeline::Timeline;
pub use self::value::Value;
pub use self::value::format_number;

/// The translations of this crate.
pub static MESSAGES: Catalogue = catalogue!(["document.ftl"], None);

/// The placeholder for a value that was not measured or does not apply.
pub const MISSING: &str = "–";
pub(crate) const CHARTS_DIRECTORY: &str = "charts";

pub struct Document {
    pub title: Text,
    pub summary: Summary,
    /// What the terminal shows by default, if the summary is too long for one screen.
    pub brief: Option<Summary>,
    pub chapters: Vec<Chapter>,
    /// The files beside the page that have its data.
    pub data_files: &'static [&'static str],
    /// The last line, which names the version, the date, the command and the machine.
    pub citation: Text,
}

/// The opening of a report, with its answers.
pub struct Summary {
    /// A warning that puts the whole run in doubt, and therefore comes first.
    pub alert: Option<Text>,
    /// The command, the database, the load and the machine.
    pub setup: Text,
    pub conclusions: Vec<Conclusion>,
    /// What went wrong or was left out, which the reader must see before the table.
    pub warnings: Vec<Text>,
    pub tables: Vec<Table>,
    /// The terminal omits rows of the tables to stay within this many lines.
    pub lines_max: usize,
    pub notes: Vec<Text>,
    /// A command to run next, with its purpose.
    pub next: Option<Text>,
}

/// One answer of the summary, with the chart or the tables that it rests on.
pub struct Conclusion {
    pub headline: Text,
    /// The reasons for the headline, and when to choose otherwise.
    pub reasons: Vec<Text>,
    pub chart: Option<Chart>,
    pub tables: Vec<Table>,
    /// What the reader needs to know about the tables.
    pub notes: Vec<Text>,
}

impl Conclusion {
    pub fn new(headline: Text, reasons: Vec<Text>) -> Self {
        Self {
            headline,
            reasons,
            chart: None,
            tables: Vec::new(),
            notes: Vec::new(),
        }
    }
}

/// A group of sections with an entry in the navigation.
pub struct Chapter {
    pub anchor: &'static str,
    pub title: Text,
    pub sections: Vec<Section>,
}

pub struct Section {
    pub title: Text,
    /// The paragraph that introduces the chart and the table.
    pub note: Text,
    pub table: Table,
    pub chart: Option<Chart>,
    /// The command that reproduces what the section shows.
    pub command: Option<Text>,
    pub visibility: Visibility,
}

#[derive(Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Visibility {
    Open,
    /// HTML shows only the title until the reader expands the section.
    Collapsed,
    /// A table for look-up. HTML collapses it, and Markdown, which cannot, only names it.
    Appendix,
    /// HTML shows the section when the reader follows a link to it. Other formats omit it.
    Linked,
}

/// A table whose first column holds the row labels. A row with only a label heads a group of rows.
#[derive(Default)]
pub struct Table {
    pub headings: Vec<Text>,
    pub rows: Vec<Vec<Cell>>,
}

pub enum Cell {
    /// The value was not measured or does not apply.
    Missing,
    Number(Value),
    /// A throughput with its margin of error.
    Rate(Value),
    /// A number that a note under the table qualifies.
    Starred(Value),
    Text(Text),
    /// A verdict. `link` is the id of the chart that explains it.
    Status {
        status: Status,
        text: Text,
        link: Option<String>,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    Good,
    /// Good only under a condition, which the text names.
    Caution,
    Unknown,
    Bad,
}

pub struct Chart {
    /// The HTML anchor and the stem of the SVG file. It never contains text from a journal.
    pub id: String,
    pub title: Text,
    /// What the reader needs to know if the chart is pasted alone, such as the run's conditions.
    pub caption: Text,
    pub plot: Plot,
}

pub enum Plot {
    /// All panels have the same scales.
    Bars(Vec<Panel>),
    Lines(LineChart),
    Timeline(Timeline),
}

pub struct Panel {
    pub title: Text,
    pub bars: Vec<Bar>,
}

pub struct Bar {
    pub label: Text,
    pub orders_per_s: Value,
    pub p99_ms: Option<Value>,
    pub is_lock: bool,
    pub is_unsafe: bool,
}

pub struct LineChart {
    pub x_label: Text,
    pub y_label: Text,
    pub series: Vec<Series>,
    /// Whether the y axis is logarithmic instead of starting at zero.
    pub is_logarithmic: bool,
}

/// One line of a chart.
pub struct Series {
    pub name: Text,
    pub points: Vec<Point>,
    /// The measurements, if the line is only fitted to them or connects a few of them.
    pub marks: Vec<Point>,
}

/// A point on a curve.
#[derive(Debug, Clone, Copy)]
pub struct Point {
    pub x: f64,
    pub y: f64,
}

/// The results of a run as tests, for a CI server.
pub struct TestSuite {
    pub name: Text,
    pub seconds: f64,
    pub cases: Vec<TestCase>,
}

pub struct TestCase {
    /// The same in every language, so that a CI server can follow the test across runs.
    pub id: &'static str,
    /// `None` if the test did not run.
    pub status: Option<Status>,
    pub message: Text,
    pub details: Vec<Text>,
}

impl Document {
    /// Returns the charts that Markdown embeds.
    pub fn charts(&self) -> impl Iterator<Item = &Chart> {
        let sections = self.chapters.iter().flat_map(Chapter::listed_sections);
        self.summary
            .conclusions
            .iter()
            .filter_map(|conclusion| conclusion.chart.as_ref())
            .chain(sections.filter_map(|section| section.chart.as_ref()))
    }
}

impl Summary {
    /// With the path of the report and the blank line before it, the output has at most 50 lines.
    pub const LINES_MAX: usize = 48;

    /// Returns a summary with one conclusion and no chart.
    pub fn new(setup: Text, headline: Text, reasons: Vec<Text>) -> Self {
        Self {
            alert: None,
            setup,
            conclusions: vec![Conclusion::new(headline, reasons)],
            warnings: Vec::new(),
            tables: Vec::new(),
            lines_max: Self::LINES_MAX,
            notes: Vec::new(),
            next: None,
        }
    }
}

impl Chapter {
    /// Returns the sections that formats without links show.
    pub(crate) fn listed_sections(&self) -> impl Iterator<Item = &Section> {
        self.sections
            .iter()
            .filter(|section| section.visibility != Visibility::Linked)
    }
}

impl Chart {
    /// Returns the path of the chart's file, relative to the run directory.
    pub fn path(&self) -> String {
        format!("{CHARTS_DIRECTORY}/{}.svg", self.id)
    }
}

impl Status {
    pub fn symbol(self) -> char {
        match self {
            Self::Good => '✓',
            Self::Caution => '!',
            Self::Unknown => '?',
            Self::Bad => '✗',
        }
    }
}

impl Section {
    pub fn new(title: Text, note: Text, table: Table) -> Self {
        Self {
            title,
            note,
            table,
            chart: None,
            command: None,
            visibility: Visibility::Open,
        }
    }

    pub fn collapsed(mut self) -> Self {
        self.visibility = Visibility::Collapsed;
        self
    }

    pub fn with_chart(mut self, id: impl Into<String>, caption: Text, plot: Plot) -> Self {
        self.chart = Some(Chart {
            id: id.into(),
            title: self.title.clone(),
            caption,
            plot,
        });
        self
    }
}

impl Table {
    /// Builds a table, omitting the columns in which every cell is missing.
    ///
    /// Each row starts with its label. `headings` names the columns after the label.
    pub fn new(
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

    /// Starts a group of rows at `index`.
    pub fn insert_group(&mut self, index: usize, title: Text) {
        self.rows.insert(index, vec![Cell::Text(title)]);
    }
}

impl Cell {
    pub fn text(text: impl Into<Text>) -> Self {
        Self::Text(text.into())
    }

    pub fn status(status: Status, text: Text) -> Self {
        Self::Status {
            status,
            text,
            link: None,
        }
    }

    /// Builds a cell that shows a value with its confidence interval.
    pub fn value(value: Option<Value>) -> Self {
        value.map_or(Self::Missing, Self::Number)
    }

    /// Builds a cell that shows a number without a confidence interval.
    pub fn number(number: Option<f64>) -> Self {
        Self::value(number.map(Value::without_interval))
    }

    /// Builds a comma-separated list, or a missing cell if there are no items.
    pub fn list(items: Vec<impl Into<Text>>) -> Self {
        if items.is_empty() {
            Self::Missing
        } else {
            Self::Text(Text::list(items))
        }
    }

    /// Returns the text of a verdict, without its symbol.
    pub fn verdict(&self) -> Option<&Text> {
        match self {
            Self::Status { text, .. } => Some(text),
            _ => None,
        }
    }

    pub fn render(&self, language: Language) -> String {
        match self {
            Self::Missing => MISSING.to_string(),
            Self::Number(value) => value.to_string(),
            Self::Rate(value) => value.with_margin(),
            Self::Starred(value) => format!("{value}*"),
            Self::Text(text) => text.render(language),
            Self::Status { status, text, .. } => {
                format!("{} {}", status.symbol(), text.render(language))
            }
        }
    }
}

/// Quotes `word` for a command that a reader copies into a shell.
pub fn shell_word(word: &str) -> String {
    let quoted = shlex::Quoter::new().allow_nul(true).quote(word);
    quoted.expect("only a NUL can be refused").into_owned()
}
