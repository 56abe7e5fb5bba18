//! Panels of horizontal bars with confidence intervals: the throughput, and beside it the p99.

use super::{CHARACTER_WIDTH, Canvas, LINE_HEIGHT};
use crate::text::{Language, Text, text};
use crate::{Bar, MISSING, Panel, Value, format_number};

const LABEL_LEFT: f64 = 16.0;
/// A longer label widens the chart.
const LABEL_CHARACTERS_MIN: usize = 19;
const PLOT_WIDTH: f64 = 380.0;
const LATENCY_WIDTH: f64 = 140.0;
/// The room after a column's longest bar, for its number.
const NUMBER_WIDTH: f64 = 52.0;
const ARROW_SIZE: f64 = 4.0;
const ROW_HEIGHT: f64 = 20.0;
const BAR_HEIGHT: f64 = 14.0;
const PANEL_GAP: f64 = 10.0;
/// An interval is cut off at this multiple of the longest bar, so that the bars stay legible. It then
/// ends in an arrow.
const AXIS_FACTOR_MAX: f64 = 1.15;
/// The highlighting of a bar does not rely on colour alone.
const UNSAFE_MARK: &str = "✗";

/// One metric of the bars, on an axis that starts at zero and that all panels share.
struct Column {
    heading: Text,
    value: fn(&Bar) -> Option<Value>,
    left: f64,
    width: f64,
    max: f64,
}

pub(super) fn draw(panels: &[Panel], language: Language) -> Canvas {
    let bars = || panels.iter().flat_map(|panel| &panel.bars);
    let characters = bars()
        .map(|bar| textwrap::core::display_width(&bar.label.render(language)))
        .fold(LABEL_CHARACTERS_MIN, usize::max);
    let left = (LABEL_LEFT + characters as f64 * CHARACTER_WIDTH).ceil();
    let has_latency = bars().any(|bar| bar.p99_ms.is_some());
    let rate_width = PLOT_WIDTH - if has_latency { LATENCY_WIDTH } else { 0.0 };

    let mut columns = vec![Column {
        heading: text!("decision-throughput"),
        value: |bar| Some(bar.orders_per_s),
        left,
        width: rate_width,
        max: axis_max(bars().map(|bar| bar.orders_per_s)),
    }];
    columns.extend(has_latency.then(|| Column {
        heading: text!("chart-p99"),
        value: |bar| bar.p99_ms,
        left: left + rate_width,
        width: LATENCY_WIDTH,
        max: axis_max(bars().filter_map(|bar| bar.p99_ms)),
    }));

    let mut canvas = Canvas::new(left + PLOT_WIDTH, 0.0, language);
    for panel in panels {
        append_panel(&mut canvas, panel, &columns);
    }
    append_legend(&mut canvas, &Vec::from_iter(bars()));
    canvas
}

/// Extends the drawing downwards by one row, and returns the middle of that row.
fn append_row(canvas: &mut Canvas) -> f64 {
    canvas.height += ROW_HEIGHT;
    canvas.height - ROW_HEIGHT / 2.0
}

fn append_panel(canvas: &mut Canvas, panel: &Panel, columns: &[Column]) {
    let top = canvas.height;
    canvas.line("grid", [[0.0, top], [canvas.width, top]]);
    canvas.height += PANEL_GAP / 2.0;
    let y = append_row(canvas);
    canvas.text("strong", 2.0, y, &panel.title);

    let y = append_row(canvas);
    for column in columns {
        canvas.text("muted", column.left, y, &column.heading);
    }
    for bar in &panel.bars {
        let y = append_row(canvas);
        if bar.is_unsafe {
            canvas.text("unsafe", 2.0, y, &UNSAFE_MARK.into());
        }
        canvas.text("", LABEL_LEFT, y, &bar.label);
        for column in columns {
            column.draw(canvas, bar, y);
        }
    }
    canvas.height += PANEL_GAP;
}

impl Column {
    fn x(&self, value: f64) -> f64 {
        self.left + (value / self.max).clamp(0.0, 1.0) * (self.width - NUMBER_WIDTH)
    }

    fn draw(&self, canvas: &mut Canvas, bar: &Bar, y: f64) {
        let Some(Value { value, interval }) = (self.value)(bar) else {
            return canvas.text("muted", self.left, y, &MISSING.into());
        };
        let rows = y - BAR_HEIGHT / 2.0..y + BAR_HEIGHT / 2.0;
        canvas.rectangle(class(bar), self.left..self.x(value), rows);
        if let Some(interval) = interval {
            canvas.line("whisker", interval.map(|end| [self.x(end), y]));
            if interval[1] > self.max {
                let tip = self.x(self.max);
                let back = tip - ARROW_SIZE;
                canvas.line(
                    "whisker cut",
                    [[back, y - ARROW_SIZE], [tip, y], [back, y + ARROW_SIZE]],
                );
            }
        }
        let end = interval.map_or(value, |[_, high]| high.max(value));
        canvas.text("", self.x(end) + 4.0, y, &format_number(value).into());
    }
}

fn class(bar: &Bar) -> &'static str {
    match (bar.is_unsafe, bar.is_lock) {
        (true, _) => "unsafe",
        (false, true) => "lock",
        (false, false) => "no-lock",
    }
}

/// Names the colours that `bars` have, on one line.
fn append_legend(canvas: &mut Canvas, bars: &[&Bar]) {
    let mut entries = vec![
        ("no-lock", text!("chart-no-lock")),
        ("lock", text!("summary-locks")),
        ("unsafe", text!("chart-unsafe")),
    ];
    entries.retain(|(name, _)| bars.iter().any(|bar| class(bar) == *name));

    let y = canvas.height + LINE_HEIGHT / 2.0;
    let mut left = 2.0;
    for (class, name) in entries {
        canvas.rectangle(class, left..left + 10.0, y - 5.0..y + 5.0);
        canvas.text("muted", left + 14.0, y, &name);
        let characters = textwrap::core::display_width(&name.render(canvas.language));
        left += 30.0 + characters as f64 * CHARACTER_WIDTH;
    }
    canvas.height += LINE_HEIGHT + PANEL_GAP / 2.0;
}

fn axis_max(values: impl Iterator<Item = Value>) -> f64 {
    let values = Vec::from_iter(values);
    let longest = values.iter().map(|it| it.value).fold(1.0, f64::max);
    values
        .iter()
        .filter_map(|it| it.interval)
        .map(|[_, high]| high)
        .fold(longest, f64::max)
        .min(longest * AXIS_FACTOR_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn panel(rates: &[(f64, Option<[f64; 2]>)]) -> Panel {
        let bar = |&(value, interval)| Bar {
            label: "row".into(),
            orders_per_s: Value { value, interval },
            p99_ms: None,
            is_lock: false,
            is_unsafe: false,
        };
        Panel {
            title: "panel".into(),
            bars: rates.iter().map(bar).collect(),
        }
    }

    #[test]
    fn a_bar_is_as_long_as_its_rate_in_every_panel() {
        let panels = [panel(&[(100.0, None)]), panel(&[(400.0, None)])];
        let svg = draw(&panels, Language::default()).elements;
        let widths = svg.split(" width='").skip(1);
        let widths =
            Vec::from_iter(widths.map(|it| it.split('\'').next().unwrap().parse::<f64>().unwrap()));
        assert_eq!(4.0 * widths[0], widths[1], "{svg}");
    }

    #[test]
    fn only_an_interval_that_is_cut_ends_in_an_arrow() {
        for (high, arrows) in [(110.0, 0), (559.0, 1)] {
            let panels = [panel(&[
                (100.0, Some([90.0, high])),
                (50.0, Some([40.0, 60.0])),
            ])];
            let svg = draw(&panels, Language::default()).elements;
            assert_eq!(svg.matches("whisker cut").count(), arrows, "{svg}");
        }
    }
}
