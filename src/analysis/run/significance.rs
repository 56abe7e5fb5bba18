//! Decides whether two configurations differ in throughput. Reports and advice share this test.
//!
//! It is a paired t-test on the logarithms of the throughputs in each block, with a Bonferroni
//! correction for comparing one configuration with all the others, and for any interim looks. The
//! A/A run checks the method: if two identical configurations differ, no difference is trusted.

use flashlock_document::Value;
use flashlock_trial::stats::{self, PairedRatio, RANKED_BLOCKS_MIN};

use super::{Condition, Difference, Row, Run, THROUGHPUT};

/// A tie must exclude a difference of this factor.
const TIE_FACTOR_MAX: f64 = 1.5;
/// The probability that a sound run fails the A/A check.
const A_A_ALPHA: f64 = 0.01;

/// How one throughput compares with another. Every sentence, table and ranking uses this rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// The difference is significant, and large enough to matter.
    Faster,
    Slower,
    /// Neither is faster, and the run would have shown a large difference.
    Tied,
    /// The run is too short or too noisy to tell.
    Undecided,
}

impl Standing {
    /// Judges a ratio of two throughputs by its interval.
    pub fn of(ratio: Value) -> Self {
        let Some([low, high]) = ratio.interval else {
            return Self::Undecided;
        };
        let is_speed_up = |value, interval| PairedRatio { value, interval }.is_speed_up();
        if is_speed_up(ratio.value, [low, high]) {
            Self::Faster
        } else if is_speed_up(1.0 / ratio.value, [1.0 / high, 1.0 / low]) {
            Self::Slower
        } else if high < TIE_FACTOR_MAX && low > 1.0 / TIE_FACTOR_MAX {
            Self::Tied
        } else {
            Self::Undecided
        }
    }
}

/// The reason why two throughputs cannot be compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Incomparable {
    NotMeasured,
    ClientBound,
    TooFewBlocks,
    /// The A/A run is missing, or differs significantly from its original.
    Biased,
}

impl Run {
    /// Returns the throughput of `row` over that of `other`, with the interval that decides whether
    /// they differ.
    pub(crate) fn tested_ratio(&self, row: &Row, other: &Row) -> Result<Value, Incomparable> {
        let (rate, other_rate) = row
            .throughput()
            .zip(other.throughput())
            .ok_or(Incomparable::NotMeasured)?;
        let ratio = if row.samples(THROUGHPUT).is_empty() {
            unpaired_ratio(rate, other_rate)?
        } else {
            let ratio = paired_ratio(row, other, self.corrected_alpha())?;
            if self.passes_a_a_check(Condition::of(row)) != Some(true) {
                return Err(Incomparable::Biased);
            }
            ratio
        };

        // A rate that the load generator limited is a lower bound, so it can win but not lose.
        let is_understated = match difference(ratio) {
            Some(Difference::Higher) => other.is_client_bound(),
            Some(Difference::Lower) => row.is_client_bound(),
            None => row.is_client_bound() || other.is_client_bound(),
        };
        if is_understated {
            return Err(Incomparable::ClientBound);
        }
        Ok(ratio)
    }

    /// Returns how the throughput of `row` compares with that of `other`.
    pub fn standing(&self, row: &Row, other: &Row) -> Standing {
        self.tested_ratio(row, other)
            .map_or(Standing::Undecided, Standing::of)
    }

    /// Returns the configuration that ran twice under `condition`, and its repeat.
    pub(crate) fn a_a_run(&self, condition: Condition) -> Option<(&Row, &Row)> {
        let is_repeat = |row: &&Row| row.trial.is_twin && row.trial.subject.is_library();
        if let Some(repeat) = self.loads().iter().find(is_repeat) {
            let mut libraries = self.libraries().into_iter();
            return Some((libraries.find(|it| it.has_setting_of(repeat))?, repeat));
        }
        let repeat = self.rows_at(condition).find(|row| row.trial.is_twin)?;
        Some((self.at(repeat, condition)?, repeat))
    }

    /// Returns the ratio of the A/A run to its original, with the interval of the A/A check.
    pub(crate) fn a_a_ratio(&self, condition: Condition) -> Option<Value> {
        let (original, repeat) = self.a_a_run(condition)?;
        paired_ratio(repeat, original, A_A_ALPHA).ok()
    }

    /// Returns whether the A/A run agrees with its original, or `None` if that cannot be tested.
    pub(crate) fn passes_a_a_check(&self, condition: Condition) -> Option<bool> {
        Some(difference(self.a_a_ratio(condition)?).is_none())
    }

    /// Estimates the smallest relative difference that would be significant, for a pair of
    /// configurations that is as noisy as the A/A run.
    pub(crate) fn detectable_difference(&self, condition: Condition) -> Option<f64> {
        let (original, repeat) = self.a_a_run(condition)?;
        let ratio = paired_ratio(repeat, original, self.corrected_alpha()).ok()?;
        let [low, high] = ratio.interval?;
        Some((high / low).sqrt() - 1.0)
    }

    fn corrected_alpha(&self) -> f64 {
        let of_fixed_blocks = || {
            let rows = self.choices().count() + self.lock_rows().len();
            stats::bonferroni(rows.saturating_sub(1))
        };
        self.plan.significance_level.unwrap_or_else(of_fixed_blocks)
    }
}

/// Returns on which side of 1 the interval of a ratio lies, unless it contains 1.
fn difference(ratio: Value) -> Option<Difference> {
    Difference::of(ratio.interval?, 1.0)
}

fn paired_ratio(row: &Row, other: &Row, alpha: f64) -> Result<Value, Incomparable> {
    let (rates, others) = row
        .rates()
        .zip(other.rates())
        .ok_or(Incomparable::TooFewBlocks)?;
    if stats::paired_ratios(rates, others).len() < RANKED_BLOCKS_MIN {
        return Err(Incomparable::TooFewBlocks);
    }
    let ratio = PairedRatio::of(rates, others, alpha).ok_or(Incomparable::NotMeasured)?;
    Ok(Value {
        value: ratio.value,
        interval: Some(ratio.interval),
    })
}

/// Compares two rates of which only the intervals are known. They differ if those do not overlap.
fn unpaired_ratio(rate: Value, other: Value) -> Result<Value, Incomparable> {
    let intervals = rate.interval.zip(other.interval);
    let ([low, high], [other_low, other_high]) = intervals.ok_or(Incomparable::TooFewBlocks)?;
    Ok(Value {
        value: rate.value / other.value,
        interval: Some([low / other_high, high / other_low]),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tie_excludes_a_large_difference() {
        for (value, interval, standing) in [
            (1.55, [1.02, 2.36], Standing::Faster),
            (1.55, [0.98, 2.45], Standing::Undecided),
            (1.0, [0.6, 1.6], Standing::Undecided),
            (1.2, [0.98, 1.47], Standing::Tied),
            (1.05, [1.03, 1.07], Standing::Tied),
            (0.8, [0.7, 0.9], Standing::Slower),
        ] {
            let interval = Some(interval);
            assert_eq!(Standing::of(Value { value, interval }), standing);
        }
    }
}
