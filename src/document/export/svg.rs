//! Renders charts as SVG, with light and dark themes.

mod bars;
mod lines;
mod timeline;

use std::ops::Range;

use minijinja::HtmlEscape;

use super::CHART_STYLE;
use crate::text::{Language, Text};
use crate::{Chart, Plot};

const DARK_THEME: &str = "@media screen and (prefers-color-scheme: dark)";
const LINE_HEIGHT: f64 = 18.0;
/// SVG cannot wrap text, so lines are broken for the mean character width of a wide font.
const CHARACTER_WIDTH: f64 = 7.2;
const BOLD_CHARACTER_WIDTH: f64 = 8.0;

/// A drawing in progress. The `class` of each element refers to [`CHART_STYLE`].
struct Canvas {
    width: f64,
    height: f64,
    language: Language,
    elements: String,
}

/// Renders a chart for a page that already includes `CHART_STYLE`.
pub fn inline(chart: &Chart, language: Language) -> String {
    render(chart, "", language)
}

/// Renders a chart as a self-contained file.
pub(crate) fn file(chart: &Chart, language: Language) -> String {
    let background = "<rect class='page' width='100%' height='100%'/>";
    render(
        chart,
        &format!("<style>\n{}</style>\n{background}\n", plain_style()),
        language,
    )
}

/// Returns [`CHART_STYLE`] without its variables, which librsvg and word processors do not resolve.
fn plain_style() -> String {
    let (light, dark) = CHART_STYLE
        .split_once(DARK_THEME)
        .unwrap_or((CHART_STYLE, ""));
    let rules = || {
        CHART_STYLE
            .split_inclusive('\n')
            .filter(|line| line.starts_with(".chart"))
    };
    let themed = rules().filter(|rule| rule.contains("var("));
    format!(
        "{}{DARK_THEME} {{\n{}}}\n",
        resolve(rules().collect(), light),
        resolve(themed.collect(), dark)
    )
}

/// Replaces each variable in `rules` with the value that `theme` declares.
fn resolve(rules: String, theme: &str) -> String {
    let variables = theme
        .lines()
        .filter_map(|line| line.trim().strip_suffix(';')?.split_once(": "));
    variables.fold(rules, |rules, (name, value)| {
        rules.replace(&format!("var({name})"), value)
    })
}

fn render(chart: &Chart, style: &str, language: Language) -> String {
    let mut canvas = match &chart.plot {
        Plot::Bars(panels) => bars::draw(panels, language),
        Plot::Lines(lines) => lines::draw(lines, language),
        Plot::Timeline(timeline) => timeline::draw(timeline, language),
    };
    if chart.caption != Text::EMPTY {
        canvas = canvas.framed(&chart.title, &chart.caption);
    }
    let Canvas {
        width,
        height,
        elements,
        ..
    } = canvas;
    format!(
        "<svg xmlns='http://www.w3.org/2000/svg' class='chart' role='img' width='{width}' \
         height='{height}' viewBox='0 0 {width} {height}'>\n\
         <title>{}</title>\n{style}{elements}</svg>\n",
        HtmlEscape(&chart.title.render(language))
    )
}

impl Canvas {
    fn new(width: f64, height: f64, language: Language) -> Self {
        Self {
            width,
            height,
            language,
            elements: String::new(),
        }
    }

    /// Returns this drawing between a title and a caption.
    fn framed(self, title: &Text, caption: &Text) -> Self {
        let mut frame = Self::new(self.width, 0.0, self.language);
        frame.append_paragraph("strong", BOLD_CHARACTER_WIDTH, title);
        frame.elements += &format!(
            "<g transform='translate(0 {})'>\n{}</g>\n",
            frame.height, self.elements
        );
        frame.height += self.height;
        frame.append_paragraph("muted", CHARACTER_WIDTH, caption);
        frame
    }

    /// Extends the drawing downwards by the wrapped lines of `text`.
    fn append_paragraph(&mut self, class: &str, character_width: f64, text: &Text) {
        let options = textwrap::Options::new((self.width / character_width) as usize)
            .word_splitter(textwrap::WordSplitter::NoHyphenation);
        for line in textwrap::wrap(&text.render(self.language), options) {
            self.height += LINE_HEIGHT;
            self.text(
                class,
                2.0,
                self.height - LINE_HEIGHT / 4.0,
                &line.into_owned().into(),
            );
        }
        self.height += LINE_HEIGHT / 2.0;
    }

    /// Draws one line of text, vertically centred on `y`.
    fn text(&mut self, class: &str, x: f64, y: f64, text: &Text) {
        self.elements += &format!(
            "<text class='{class}' x='{x:.1}' y='{y:.1}' dy='.35em'>{}</text>\n",
            HtmlEscape(&text.render(self.language))
        );
    }

    fn rectangle(&mut self, class: &str, x: Range<f64>, y: Range<f64>) {
        self.elements += &format!(
            "<rect class='{class}' x='{:.1}' y='{:.1}' width='{:.1}' height='{:.1}' rx='2'/>\n",
            x.start,
            y.start,
            x.end - x.start,
            y.end - y.start
        );
    }

    fn circle(&mut self, class: &str, x: f64, y: f64) {
        self.elements += &format!("<circle class='{class}' cx='{x:.1}' cy='{y:.1}' r='3'/>\n");
    }

    /// Draws a line through `[x, y]` points.
    fn line(&mut self, class: &str, points: impl IntoIterator<Item = [f64; 2]>) {
        let points: Vec<_> = points
            .into_iter()
            .map(|[x, y]| format!("{x:.1},{y:.1}"))
            .collect();
        self.elements += &format!(
            "<polyline class='{class}' points='{}'/>\n",
            points.join(" ")
        );
    }
}

/// Returns axis ticks from zero to `max`, in at most five steps of 1, 2 or 5 times a power of ten.
fn ticks(max: f64) -> impl Iterator<Item = f64> {
    let power = 10_f64.powf((max / 5.0).log10().floor());
    let step = [1.0, 2.0, 5.0, 10.0]
        .into_iter()
        .map(|factor| factor * power)
        .find(|step| max / step <= 5.0)
        .unwrap_or(max);

    // Rounding keeps floating-point error out of the labels.
    (0..=5)
        .map(move |index| f64::from(index) * step)
        .filter(move |tick| *tick <= max)
        .map(|tick| (tick * 1e6).round() / 1e6)
}
