//! Renders charts as inline SVG. Their colours come from the CSS classes in `page.html`.

mod lines;
mod timelines;

use crate::harness::report::document::Chart;
use crate::harness::text::Language;

const WIDTH: f64 = 640.0;

pub(super) fn render(chart: &Chart, language: Language) -> String {
    match chart {
        Chart::Lines(chart) => lines::render(chart, language),
        Chart::Timelines(timelines) => timelines::render(timelines, language),
    }
}
