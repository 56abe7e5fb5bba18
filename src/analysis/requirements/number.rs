//! Reads the numbers of the requirements, and refuses those that have two readings.
//!
//! Much of the world writes 2.500 for 2,500, and 0,250 for 0.25.

use flashlock_document::format_number;
use flashlock_document::text::{Text, text};

/// The most units, and the most buyers. Each buyer leaves several lines in a journal, which is kept in memory.
pub const COUNT_MAX: u32 = 1_000_000;
const THOUSANDS_SEPARATORS: [char; 3] = [',', '_', ' '];

/// The kind of number that a field takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quantity {
    /// A whole number up to [`COUNT_MAX`]. Some fields have a lower limit of their own.
    Count,
    /// A number that may have a fraction, and may be in the thousands.
    Amount,
    /// Milliseconds that are never in the thousands, so that a point is a decimal point.
    Delay,
}

impl Quantity {
    /// Returns `None` if `field` takes no number.
    pub(super) fn of(field: &str) -> Option<Self> {
        match field {
            "stock" | "buyers" | "zones" | "processes" | "skus" | "extra_statements" => {
                Some(Self::Count)
            }
            "peak_rate_per_s" | "p99_ms" => Some(Self::Amount),
            "rtt_ms" | "hold_ms" => Some(Self::Delay),
            _ => None,
        }
    }

    /// Reads the number of `field` as it was written, or says what is wrong with it.
    pub(super) fn read(self, field: &str, written: &str) -> Result<f64, Text> {
        let (digits, exponent) = match written.strip_suffix('万') {
            Some(digits) => (digits.trim(), "e4"),
            None => (written, ""),
        };
        let digits = digits.trim_start_matches(['+', '-']);
        let plain = digits.replace(THOUSANDS_SEPARATORS, "") + exponent;
        let has_thousands_points = digits.contains('.') && is_grouped(digits, &['.']);
        let number = plain.parse::<f64>().ok().filter(|it| it.is_finite());

        if (has_thousands_points && self != Self::Delay)
            || (number.is_some() && !self.allows_separators(digits))
        {
            return Err(text!("number-ambiguous", field = field, number = written));
        }
        let number = number.ok_or(text!("number-expected", field = field))?;
        if written.starts_with('-') && number > 0.0 {
            return Err(text!("number-negative", field = field));
        }
        if self == Self::Count && number.fract() != 0.0 {
            return Err(text!("number-not-whole", field = field));
        }
        if self == Self::Count && number > COUNT_MAX.into() {
            return Err(text!(
                "number-too-large",
                field = field,
                max = format_number(COUNT_MAX.into())
            ));
        }
        Ok(number)
    }

    /// Returns whether each separator in `digits` can only be one of thousands.
    fn allows_separators(self, digits: &str) -> bool {
        let (whole, _) = digits.split_once('.').unwrap_or((digits, ""));
        let fraction = &digits[whole.len()..];
        !digits.contains(THOUSANDS_SEPARATORS)
            || (self != Self::Delay
                && is_grouped(whole, &THOUSANDS_SEPARATORS)
                && !fraction.contains(THOUSANDS_SEPARATORS))
    }
}

/// Returns whether `separators` divide `digits` as they divide thousands.
fn is_grouped(digits: &str, separators: &[char]) -> bool {
    let mut groups = digits.split(separators);
    let first = groups.next().unwrap_or_default();
    digits
        .chars()
        .all(|it| it.is_ascii_digit() || separators.contains(&it))
        && (1..=3).contains(&first.len())
        && !first.starts_with('0')
        && groups.all(|group| group.len() == 3)
}
