//! A line chart with linear axes from zero and a two-column legend.

use super::WIDTH;
use crate::harness::report::document::{LineChart, Series};
use crate::harness::text::Language;

/// The height of the chart without its legend.
const HEIGHT: f64 = 300.0;
const MARGIN_LEFT: f64 = 48.0;
const MARGIN_RIGHT: f64 = 16.0;
const MARGIN_TOP: f64 = 16.0;
const MARGIN_BOTTOM: f64 = 36.0;
const LEGEND_COLUMN_WIDTH: f64 = 300.0;
const LEGEND_ROW_HEIGHT: f64 = 20.0;
/// The number of colour classes in `page.html`. Further series reuse them with dashed lines.
const COLOURS: usize = 8;
/// Longer series are downsampled, because more points would not be visible.
const POINTS_MAX: usize = 200;

/// Maps data values to SVG coordinates.
struct Scale {
    x_max: f64,
    y_max: f64,
}

impl Scale {
    fn fitting(series: &[Series]) -> Self {
        let points = || series.iter().flat_map(|series| &series.points);
        Self {
            x_max: points().map(|point| point.x).fold(0.0, f64::max),
            y_max: points().map(|point| point.y).fold(0.0, f64::max),
        }
    }

    fn x(&self, value: f64) -> f64 {
        MARGIN_LEFT + value / self.x_max * (WIDTH - MARGIN_LEFT - MARGIN_RIGHT)
    }

    fn y(&self, value: f64) -> f64 {
        HEIGHT - MARGIN_BOTTOM - value / self.y_max * (HEIGHT - MARGIN_BOTTOM - MARGIN_TOP)
    }
}

pub(super) fn render(chart: &LineChart, language: Language) -> String {
    let scale = Scale::fitting(&chart.series);
    let height = HEIGHT + LEGEND_ROW_HEIGHT * chart.series.len().div_ceil(2) as f64;

    let mut svg = format!("<svg viewBox='0 0 {WIDTH} {height}' role='img'>");
    svg += &format!("<title>{} over {}</title>", chart.y_label, chart.x_label);
    svg += &axes(chart, &scale, language);

    for (index, series) in chart.series.iter().enumerate() {
        let dashed = if index < COLOURS { "" } else { " dashed" };
        let class = format!("line c{}{dashed}", index % COLOURS);
        svg += &polyline(series, &scale, &class);
        svg += &legend_entry(&series.name, index, &class);
    }
    svg + "</svg>"
}

fn axes(chart: &LineChart, scale: &Scale, language: Language) -> String {
    let right = WIDTH - MARGIN_RIGHT;
    let mut svg = String::new();

    for tick in ticks(scale.x_max) {
        let x = scale.x(tick);
        let y = HEIGHT - 20.0;
        svg += &format!("<text x='{x:.0}' y='{y}' text-anchor='middle'>{tick}</text>");
    }
    for tick in ticks(scale.y_max) {
        let x = MARGIN_LEFT - 6.0;
        let y = scale.y(tick);
        let baseline = y + 4.0;
        svg += &format!("<path class='grid' d='M{MARGIN_LEFT} {y:.0}H{right}'/>");
        svg += &format!("<text x='{x}' y='{baseline:.0}' text-anchor='end'>{tick}</text>");
    }

    let x_label = chart.x_label.render(language);
    let y_label = chart.y_label.render(language);
    let bottom = HEIGHT - 4.0;
    svg += &format!("<text x='{right}' y='{bottom}' text-anchor='end'>{x_label}</text>");
    svg + &format!("<text x='{MARGIN_LEFT}' y='12'>{y_label}</text>")
}

fn polyline(series: &Series, scale: &Scale, class: &str) -> String {
    let step = series.points.len().div_ceil(POINTS_MAX).max(1);
    let points: Vec<_> = series
        .points
        .iter()
        .step_by(step)
        .chain(series.points.last())
        .map(|point| format!("{:.1},{:.1}", scale.x(point.x), scale.y(point.y)))
        .collect();
    format!("<polyline class='{class}' points='{}'/>", points.join(" "))
}

fn legend_entry(name: &str, index: usize, class: &str) -> String {
    let x = MARGIN_LEFT + LEGEND_COLUMN_WIDTH * (index % 2) as f64;
    let y = HEIGHT + 16.0 + LEGEND_ROW_HEIGHT * (index / 2) as f64;
    format!(
        "<path class='{class}' d='M{x} {}h20'/><text x='{}' y='{y}'>{name}</text>",
        y - 4.0,
        x + 26.0
    )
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
