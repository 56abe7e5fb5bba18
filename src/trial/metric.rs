//! The types that define a metric.

use crate::history::History;

/// The definition of a metric.
#[derive(Debug, Clone, Copy)]
pub struct Metric {
    /// The key in `report.json`. It ends with the unit, if there is one.
    pub name: &'static str,
    /// The column heading in the report.
    pub head: &'static str,
    /// Computes one trial's contribution.
    pub of: fn(&History) -> Part,
}

/// One trial's contribution to a metric. The variant determines how trials are aggregated.
#[derive(Debug)]
pub enum Part {
    /// A value that is averaged over blocks, with a confidence interval.
    ///
    /// If any trial has no value, the metric is omitted, because ignoring trials that did not sell
    /// out would bias the mean.
    Mean(Option<f64>),
    /// A quantile and its samples. The blocks' quantiles are averaged if there are enough samples
    /// in total.
    Quantile(f64, Vec<f64>),
    /// A count that is summed over blocks.
    Count(usize),
}

/// Defines a metric.
pub const fn row(name: &'static str, head: &'static str, of: fn(&History) -> Part) -> Metric {
    Metric { name, head, of }
}
