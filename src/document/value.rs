//! A metric's estimate with its confidence interval, and how numbers are shown.

use std::fmt;

use serde::Serialize;

/// An interval whose ends differ by more than this factor says nothing, and is not shown.
const INTERVAL_FACTOR_MAX: f64 = 20.0;

/// The value of a metric, aggregated over blocks.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Value {
    /// The geometric mean (arithmetic if a sample is zero), or the sum if the metric is a count.
    pub value: f64,
    /// The 95% confidence interval of the mean. Counts and single samples have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval: Option<[f64; 2]>,
}

impl Value {
    /// Formats the value with half the width of its interval, as in `1,250 ±4%`. If the interval is
    /// too wide to say anything, the value is only marked as approximate.
    pub fn with_margin(self) -> String {
        let value = format_number(self.value);
        match self
            .interval
            .map(|[low, high]| 50.0 * (high - low) / self.value)
        {
            Some(percent) if percent < 100.0 => format!("{value} ±{percent:.0}%"),
            Some(_) => format!("≈{value}"),
            None => value,
        }
    }

    pub fn without_interval(value: f64) -> Self {
        Self {
            value,
            interval: None,
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = format_number(self.value);
        match self.interval {
            None => f.write_str(&value),
            Some([low, high]) if high > low * INTERVAL_FACTOR_MAX && low > 0.0 => {
                write!(f, "≈{value}")
            }
            Some([low, high]) => {
                write!(
                    f,
                    "{value} [{}–{}]",
                    format_number(low),
                    format_number(high)
                )
            }
        }
    }
}

/// Formats a number with up to two decimals; larger numbers get fewer, and integers none.
pub fn format_number(value: f64) -> String {
    match value {
        f64::INFINITY => "∞".to_string(),
        99.95.. => group_thousands(format!("{value:.0}")),
        // The geometric mean of equal integers has a rounding error.
        _ if (value - value.round()).abs() < 1e-9 => format!("{value:.0}"),
        9.995.. => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

fn group_thousands(mut digits: String) -> String {
    for position in (1..digits.len().saturating_sub(2)).rev().step_by(3) {
        digits.insert(position, ',');
    }
    digits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interval_that_says_nothing_is_not_shown() {
        let shown = |interval| {
            let value = Value {
                value: 2783.0,
                interval: Some(interval),
            };
            [value.with_margin(), value.to_string()]
        };
        assert_eq!(shown([47.0, 163_000.0]), ["≈2,783", "≈2,783"]);
        assert_eq!(
            shown([2500.0, 3100.0]),
            ["2,783 ±11%", "2,783 [2,500–3,100]"]
        );
    }

    #[test]
    fn numbers_are_rounded_and_grouped() {
        let formatted = [0.0, 0.126, 3.0, 12.34, 999.0, 999.9, 1_234_567.0].map(format_number);
        assert_eq!(
            formatted,
            ["0", "0.13", "3", "12.3", "999", "1,000", "1,234,567"]
        );
        assert_eq!([9.997, 99.97].map(format_number), ["10.0", "100"]);
    }
}
