//! One timeline per fault scenario: the fault is shaded, lock holds are bars and orders are ticks.

use super::WIDTH;
use crate::harness::report::document::NamedTimeline;
use crate::harness::text::{Language, text};

const ROW_HEIGHT: f64 = 46.0;
/// Overlapping holds are drawn in separate lanes. Any further ones share the last lane.
const LANES: usize = 3;
const SHOWN_BEFORE_FAULT_MS: f64 = 200.0;
const SHOWN_AFTER_FAULT_MS: f64 = 600.0;

/// Renders the timelines as one image inside a collapsible HTML element.
pub(super) fn render(timelines: &[NamedTimeline], language: Language) -> String {
    let legend = text!("timelines-legend").render(language);
    let title = text!("timelines-title").render(language);
    let height = ROW_HEIGHT * timelines.len() as f64;

    let mut svg = format!(
        "<details open><summary>{legend}</summary>\
         <svg viewBox='0 0 {WIDTH} {height}' role='img'><title>{title}</title>"
    );
    for (index, timeline) in timelines.iter().enumerate() {
        svg += &row(timeline, ROW_HEIGHT * index as f64);
    }
    svg + "</svg></details>"
}

fn row(NamedTimeline { name, timeline }: &NamedTimeline, top: f64) -> String {
    let fault_end_ms = timeline.fault_end_ms;
    let start_ms = -SHOWN_BEFORE_FAULT_MS;
    let end_ms = fault_end_ms + SHOWN_AFTER_FAULT_MS;
    let x = |ms: f64| (ms.clamp(start_ms, end_ms) - start_ms) / (end_ms - start_ms) * WIDTH;

    let left = x(0.0);
    let width = x(fault_end_ms) - left;
    let mut svg = format!(
        "<rect x='{left:.1}' y='{}' width='{width:.1}' height='26' opacity='.15'/>\
         <text x='0' y='{}'>{name}, {fault_end_ms:.0} ms</text>",
        top + 16.0,
        top + 12.0,
    );

    let mut lane_ends_ms = [f64::MIN; LANES];
    for hold in &timeline.holds_ms {
        if hold.end <= start_ms || hold.start >= end_ms {
            continue;
        }
        let lane = lane_ends_ms
            .iter()
            .position(|end| *end <= hold.start)
            .unwrap_or(LANES - 1);
        lane_ends_ms[lane] = hold.end;

        let y = top + 20.0 + 5.0 * lane as f64;
        let left = x(hold.start);
        let right = x(hold.end) + 1.0;
        svg += &format!("<path class='line c{lane}' d='M{left:.1} {y}H{right:.1}'/>");
    }

    let y = top + 35.0;
    for &order_ms in &timeline.orders_ms {
        if start_ms < order_ms && order_ms < end_ms {
            svg += &format!("<path class='line c2' d='M{:.1} {y}v7'/>", x(order_ms));
        }
    }
    svg
}
