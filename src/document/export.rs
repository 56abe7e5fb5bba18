//! The output formats of a document, one per module. Each escapes the text that it renders.

pub(super) mod html;
pub(super) mod junit;
pub(super) mod markdown;
pub mod svg;
pub mod terminal;

// These files are links to the console's, so that reports look like it.
const BASE_STYLE: &str = include_str!("export/base.css");
const CHART_STYLE: &str = include_str!("export/chart.css");
