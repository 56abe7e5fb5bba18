//! A line chart with a two-column legend.

use super::{Canvas, ticks};
use crate::LineChart;
use crate::text::Language;

const WIDTH: f64 = 640.0;
/// The height of the chart without its legend.
const HEIGHT: f64 = 340.0;
const MARGIN_LEFT: f64 = 48.0;
const MARGIN_RIGHT: f64 = 16.0;
const MARGIN_TOP: f64 = 28.0;
const MARGIN_BOTTOM: f64 = 36.0;
const LEGEND_COLUMN_WIDTH: f64 = 300.0;
const LEGEND_ROW_HEIGHT: f64 = 20.0;
/// The number of colour classes in `chart.css`. Further series reuse them with dashed lines.
const COLOURS: usize = 8;
/// Longer series are downsampled, because more points would not be visible.
const POINTS_MAX: usize = 200;
/// The shortest axis. It avoids a division by zero when all values are zero.
const AXIS_MIN: f64 = 0.001;

/// Maps data values to SVG coordinates.
struct Scale {
    x_max: f64,
    y_max: f64,
    /// The bottom of a logarithmic axis. A linear one starts at zero.
    y_min: Option<f64>,
}

impl Scale {
    fn fitting(chart: &LineChart) -> Self {
        let points = || {
            chart
                .series
                .iter()
                .flat_map(|series| series.points.iter().chain(&series.marks))
        };
        let lowest = points()
            .map(|point| point.y)
            .filter(|y| *y > 0.0)
            .reduce(f64::min);
        Self {
            x_max: points().map(|point| point.x).fold(AXIS_MIN, f64::max),
            y_max: points().map(|point| point.y).fold(AXIS_MIN, f64::max),
            y_min: lowest.filter(|_| chart.is_logarithmic).map(|y| y * 0.8),
        }
    }

    fn x(&self, value: f64) -> f64 {
        MARGIN_LEFT + value / self.x_max * (WIDTH - MARGIN_LEFT - MARGIN_RIGHT)
    }

    fn y(&self, value: f64) -> f64 {
        let share = match self.y_min {
            Some(min) => (value.max(min) / min).ln() / (self.y_max / min).ln(),
            None => value / self.y_max,
        };
        HEIGHT - MARGIN_BOTTOM - share * (HEIGHT - MARGIN_BOTTOM - MARGIN_TOP)
    }

    fn y_ticks(&self) -> Vec<f64> {
        let Some(min) = self.y_min else {
            return ticks(self.y_max).collect();
        };
        (0..7)
            .flat_map(|power| [1.0, 2.0, 5.0].map(|factor| factor * 10_f64.powi(power)))
            .filter(|tick| (min..=self.y_max).contains(tick))
            .collect()
    }
}

pub(super) fn draw(chart: &LineChart, language: Language) -> Canvas {
    let scale = Scale::fitting(chart);
    let height = HEIGHT + LEGEND_ROW_HEIGHT * chart.series.len().div_ceil(2) as f64;
    let mut canvas = Canvas::new(WIDTH, height, language);
    draw_axes(&mut canvas, chart, &scale);

    for (index, series) in chart.series.iter().enumerate() {
        let dashed = if index < COLOURS { "" } else { " dashed" };
        let class = format!("line series-{}{dashed}", index % COLOURS);

        let step = series.points.len().div_ceil(POINTS_MAX).max(1);
        let points = series
            .points
            .iter()
            .step_by(step)
            .chain(series.points.last());
        canvas.line(
            &class,
            points.map(|point| [scale.x(point.x), scale.y(point.y)]),
        );
        for mark in &series.marks {
            canvas.circle(
                &format!("line series-{}", index % COLOURS),
                scale.x(mark.x),
                scale.y(mark.y),
            );
        }

        let x = MARGIN_LEFT + LEGEND_COLUMN_WIDTH * (index % 2) as f64;
        let y = HEIGHT + LEGEND_ROW_HEIGHT * ((index / 2) as f64 + 0.5);
        canvas.line(&class, [[x, y], [x + 20.0, y]]);
        canvas.text("", x + 26.0, y, &series.name);
    }
    canvas
}

fn draw_axes(canvas: &mut Canvas, chart: &LineChart, scale: &Scale) {
    let right = WIDTH - MARGIN_RIGHT;
    for tick in ticks(scale.x_max) {
        canvas.text("middle muted", scale.x(tick), HEIGHT - 24.0, &tick.into());
    }
    for tick in scale.y_ticks() {
        let y = scale.y(tick);
        canvas.line("grid", [[MARGIN_LEFT, y], [right, y]]);
        canvas.text("end muted", MARGIN_LEFT - 6.0, y, &tick.into());
    }

    canvas.text("end", right, HEIGHT - 8.0, &chart.x_label);
    canvas.text("", MARGIN_LEFT, 10.0, &chart.y_label);
}
