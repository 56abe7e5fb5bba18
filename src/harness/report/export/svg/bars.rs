//! A horizontal bar chart with confidence intervals.

use std::collections::BTreeSet;

use super::{Canvas, ticks};
use crate::harness::document::{Bar, BarKind};
use crate::harness::run::format_number;
use crate::harness::text::{Language, Text, text};

const WIDTH: f64 = 500.0;
const PLOT_LEFT: f64 = 204.0;
const PLOT_RIGHT: f64 = 440.0;
const PLOT_TOP: f64 = 4.0;
const ROW_HEIGHT: f64 = 24.0;
const BAR_HEIGHT: f64 = 14.0;
const GROUP_GAP: f64 = 9.0;
/// An interval is cut off at this multiple of the longest bar, so that the bars stay legible.
const AXIS_FACTOR_MAX: f64 = 1.6;
/// The highlighting of a bar does not rely on colour alone.
const UNSAFE_MARK: &str = "✗";

pub(super) fn draw(bars: &[Bar], language: Language) -> Canvas {
    let groups = Vec::from_iter(bars.chunk_by(|a, b| a.label == b.label));
    let bottom = PLOT_TOP + BAR_HEIGHT * bars.len() as f64 + GROUP_GAP * groups.len() as f64;
    let max = axis_max(bars);
    let x = |value: f64| PLOT_LEFT + (value / max).min(1.0) * (PLOT_RIGHT - PLOT_LEFT);

    let mut canvas = Canvas::new(WIDTH, bottom + ROW_HEIGHT, language);
    for tick in ticks(max) {
        canvas.line("grid", [[x(tick), PLOT_TOP], [x(tick), bottom]]);
        canvas.text("middle muted", x(tick), bottom + 10.0, &tick.into());
    }

    let mut middles = Vec::new();
    let mut top = PLOT_TOP + GROUP_GAP / 2.0;
    for group in groups {
        let height = BAR_HEIGHT * group.len() as f64;
        canvas.text("", 18.0, top + height / 2.0, &group[0].label);
        middles.extend((0..group.len()).map(|index| top + BAR_HEIGHT * (index as f64 + 0.5)));
        top += height + GROUP_GAP;
    }

    for (bar, y) in bars.iter().zip(middles) {
        let class = if bar.is_unsafe {
            "unsafe"
        } else {
            class(bar.kind)
        };
        if bar.is_unsafe {
            canvas.text(class, 2.0, y, &UNSAFE_MARK.into());
        }
        canvas.rectangle(
            class,
            PLOT_LEFT..x(bar.value.value),
            y - BAR_HEIGHT / 2.0..y + BAR_HEIGHT / 2.0,
        );
        canvas.text(
            "end",
            WIDTH - 4.0,
            y,
            &format_number(bar.value.value).into(),
        );

        if let Some(interval) = bar.value.interval {
            canvas.line("whisker", interval.map(|end| [x(end), y]));
            for end in interval.into_iter().filter(|end| *end <= max) {
                canvas.line("whisker", [[x(end), y - 4.0], [x(end), y + 4.0]]);
            }
        }
    }
    if bars.iter().any(|bar| bar.is_unsafe) {
        let legend = text!(
            "labelled",
            label = UNSAFE_MARK,
            content = text!("chart-unsafe")
        );
        canvas.text("muted", 2.0, bottom + 10.0, &legend);
    }
    append_legend(&mut canvas, bars);
    canvas
}

fn class(kind: BarKind) -> &'static str {
    match (kind.is_lock, kind.is_batched) {
        (false, false) => "bar",
        (false, true) => "deep-bar",
        (true, false) => "lock",
        (true, true) => "deep-lock",
    }
}

/// Names the colours, two to a line.
fn append_legend(canvas: &mut Canvas, bars: &[Bar]) {
    let kinds = BTreeSet::from_iter(bars.iter().filter(|bar| !bar.is_unsafe).map(|bar| bar.kind));
    for line in Vec::from_iter(kinds).chunks(2) {
        let y = canvas.height + BAR_HEIGHT / 2.0;
        for (kind, left) in line.iter().zip([18.0, WIDTH / 2.0]) {
            let family = if kind.is_lock {
                text!("summary-locks")
            } else {
                text!("summary-alternatives")
            };
            let batching = if kind.is_batched {
                text!("chart-batched")
            } else {
                text!("chart-unbatched")
            };
            canvas.rectangle(class(*kind), left..left + 10.0, y - 5.0..y + 5.0);
            canvas.text("muted", left + 16.0, y, &Text::list([family, batching]));
        }
        canvas.height += super::LINE_HEIGHT;
    }
}

fn axis_max(bars: &[Bar]) -> f64 {
    let longest = bars.iter().map(|bar| bar.value.value).fold(1.0, f64::max);
    bars.iter()
        .filter_map(|bar| bar.value.interval)
        .map(|[_, high]| high)
        .fold(longest, f64::max)
        .min(longest * AXIS_FACTOR_MAX)
}
