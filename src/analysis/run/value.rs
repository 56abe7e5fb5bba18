//! Estimates a metric and its confidence interval from the blocks of a run.

use flashlock_document::Value;
use flashlock_trial::metrics::Part;
use flashlock_trial::stats::{self, LogMean};

/// The direction of a significant difference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Difference {
    Higher,
    Lower,
}

/// Returns the mean of one sample per block, or `None` if there are no samples.
pub(super) fn mean_of(samples: &[f64]) -> Option<Value> {
    (!samples.is_empty()).then(|| Value {
        value: stats::mean(samples),
        interval: stats::interval(samples),
    })
}

/// Returns a quantile of the samples of all blocks, or `None` if a block has not measured it.
///
/// The interval is that of *sectioning*: its width comes from the spread of the blocks' own
/// quantiles, which allows for the correlation of neighbouring samples. A minimum or a maximum has none.
pub(super) fn pool(parts: Vec<Part>) -> Option<Value> {
    let mut all = Vec::new();
    let mut per_block = Vec::new();
    let mut quantile = None;
    for part in parts {
        let Part::Quantile(q, samples) = part else {
            return None;
        };
        quantile = Some(q);
        all.extend(&samples);
        per_block.push(stats::quantile(samples, q));
    }
    let q = quantile.filter(|_| !all.is_empty())?;
    let value = stats::quantile(all, q);
    let scale = value / stats::mean(&per_block);
    let interval = stats::interval(&per_block).filter(|_| 0.0 < q && q < 1.0);
    Some(Value {
        value,
        interval: interval.map(|ends| ends.map(|end| end * scale)),
    })
}

/// Combines one metric's measurements from all trials of a row.
///
/// Returns `None` if any trial lacks a mean, or if a quantile has too few samples in total.
pub(super) fn aggregate(parts: impl Iterator<Item = Part>) -> Option<Value> {
    let mut per_block = Vec::new();
    let mut total = None;
    let mut quantile = None;
    let mut sample_count = 0;

    for part in parts {
        match part {
            Part::Mean(mean) => per_block.push(mean?),
            Part::Count(count) => *total.get_or_insert(0) += count,
            Part::Quantile(q, samples) => {
                quantile = Some(q);
                sample_count += samples.len();
                if !samples.is_empty() {
                    per_block.push(stats::quantile(samples, q));
                }
            }
        }
    }

    if quantile.is_some_and(|q| !stats::has_quantile(sample_count, q)) {
        return None;
    }
    match total {
        Some(total) => Some(Value::without_interval(total as f64)),
        None => Some(Value {
            interval: LogMean::of_series(&per_block).and_then(|mean| mean.interval(stats::ALPHA)),
            ..mean_of(&per_block)?
        }),
    }
}

impl Difference {
    /// Returns on which side of `reference` a confidence interval lies, unless it contains it.
    pub(crate) fn of([low, high]: [f64; 2], reference: f64) -> Option<Self> {
        if low > reference {
            Some(Self::Higher)
        } else if high < reference {
            Some(Self::Lower)
        } else {
            None
        }
    }
}
