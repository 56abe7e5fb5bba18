//! Decides whether two configurations differ in throughput. Reports and advice share this test.
//!
//! It is a paired t-test on the logarithms of the throughputs in each block, with a Bonferroni
//! correction for comparing one configuration with all the others. The A/A run checks the method:
//! if two identical configurations differ, no difference is trusted.

use super::{Condition, Difference, Row, Run, THROUGHPUT, Value};
use crate::harness::bench::stats::{self, LogMean, RANKED_BLOCKS_MIN};

/// A smaller speed-up does not justify a more complex strategy, however precisely it is measured.
pub(crate) const SPEED_UP_MIN: f64 = 1.1;
/// The probability that a sound run fails the A/A check.
const A_A_ALPHA: f64 = 0.01;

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
        let is_understated = match ratio.difference() {
            Some(Difference::Higher) => other.is_client_bound(),
            Some(Difference::Lower) => row.is_client_bound(),
            None => row.is_client_bound() || other.is_client_bound(),
        };
        if is_understated {
            return Err(Incomparable::ClientBound);
        }
        Ok(ratio)
    }

    /// Returns whether the throughput of `row` is significantly higher than that of `other`, and by
    /// enough to matter.
    pub(crate) fn is_faster(&self, row: &Row, other: &Row) -> bool {
        // Most pairs fail this first test, which is far cheaper than the second.
        let looks_faster = row
            .throughput_ratio(other)
            .is_none_or(|ratio| ratio.value >= SPEED_UP_MIN);
        looks_faster
            && self.tested_ratio(row, other).is_ok_and(|ratio| {
                ratio.difference() == Some(Difference::Higher) && ratio.value >= SPEED_UP_MIN
            })
    }

    /// Returns the configuration that ran twice under `condition`, and its repeat.
    pub(crate) fn a_a_run(&self, condition: Condition) -> Option<(&Row, &Row)> {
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
        Some(self.a_a_ratio(condition)?.difference().is_none())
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
        stats::bonferroni(self.choices().count().saturating_sub(1))
    }
}

impl Value {
    /// Returns on which side of 1 the interval of a ratio lies, unless it contains 1.
    pub(crate) fn difference(self) -> Option<Difference> {
        Difference::of(self.interval?, 1.0)
    }
}

fn paired_ratio(row: &Row, other: &Row, alpha: f64) -> Result<Value, Incomparable> {
    let ratios = row.paired_ratios(other);
    if ratios.len() < RANKED_BLOCKS_MIN {
        return Err(Incomparable::TooFewBlocks);
    }
    let interval = LogMean::of(&ratios).and_then(|ratio| ratio.interval(alpha));
    Ok(Value {
        value: stats::mean(&ratios),
        interval: Some(interval.ok_or(Incomparable::NotMeasured)?),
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
