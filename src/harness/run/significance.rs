//! Decides whether two configurations differ in throughput. Reports and advice share this test.
//!
//! It is a paired t-test on the logarithms of the throughputs in each block, with a Bonferroni
//! correction for comparing one configuration with all the others. The A/A run checks the method:
//! if two identical configurations differ, no difference is trusted.

use super::{ACCEPTANCE, Difference, Row, Run, THROUGHPUT};
use crate::harness::bench::stats::{self, LogMean};

/// With fewer blocks than this, a single disturbance could decide the ranking.
const RANKED_BLOCKS_MIN: usize = 5;
/// A smaller speed-up does not justify a more complex strategy, however precisely it is measured.
const SPEED_UP_MIN: f64 = 1.1;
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
    /// Returns how the throughput of `row` differs from that of `other`, or `None` if the
    /// difference is not significant.
    pub(crate) fn throughput_difference(
        &self,
        row: &Row,
        other: &Row,
    ) -> Result<Option<Difference>, Incomparable> {
        self.difference(row, THROUGHPUT, other)
    }

    /// Returns whether `row` accepts purchases significantly faster than `other` books orders.
    pub(crate) fn accepts_faster(&self, row: &Row, other: &Row) -> bool {
        self.difference(row, ACCEPTANCE, other) == Ok(Some(Difference::Higher))
    }

    /// Compares the metric `rate` of `row` with the throughput of `other`.
    fn difference(
        &self,
        row: &Row,
        rate: &str,
        other: &Row,
    ) -> Result<Option<Difference>, Incomparable> {
        let interval = ratio_interval(row, rate, other, self.corrected_alpha())?;
        if self.passes_a_a_check() != Some(true) {
            return Err(Incomparable::Biased);
        }

        // A rate that the load generator limited is a lower bound, so it can win but not lose.
        let difference = Difference::of(interval, 1.0);
        let is_understated = match difference {
            Some(Difference::Higher) => other.is_client_bound(),
            Some(Difference::Lower) => row.is_client_bound(),
            None => row.is_client_bound() || other.is_client_bound(),
        };
        if is_understated {
            return Err(Incomparable::ClientBound);
        }
        Ok(difference)
    }

    /// Returns whether the A/A run agrees with its original, or `None` if that cannot be tested.
    pub(crate) fn passes_a_a_check(&self) -> Option<bool> {
        Some(Difference::of(self.a_a_interval(A_A_ALPHA)?, 1.0).is_none())
    }

    /// Estimates the smallest relative difference that would be significant, for a pair of
    /// configurations that is as noisy as the A/A run.
    pub(crate) fn detectable_difference(&self) -> Option<f64> {
        let [low, high] = self.a_a_interval(self.corrected_alpha())?;
        Some((high / low).sqrt() - 1.0)
    }

    fn a_a_interval(&self, alpha: f64) -> Option<[f64; 2]> {
        let repeat = self.results.iter().find(|row| row.trial.is_twin)?;
        let (original, _) = self.band()?;
        ratio_interval(repeat, THROUGHPUT, original, alpha).ok()
    }

    fn corrected_alpha(&self) -> f64 {
        stats::bonferroni(self.choices().count().saturating_sub(1))
    }

    /// Returns whether the throughput of `row` is significantly higher than that of `other`, and by
    /// enough to matter.
    pub(crate) fn is_faster(&self, row: &Row, other: &Row) -> bool {
        self.throughput_difference(row, other) == Ok(Some(Difference::Higher))
            && row
                .throughput_ratio(other)
                .is_some_and(|ratio| ratio.value >= SPEED_UP_MIN)
    }
}

/// Returns the confidence interval of the metric `rate` of `row` over the throughput of `other`.
fn ratio_interval(
    row: &Row,
    rate: &str,
    other: &Row,
    alpha: f64,
) -> Result<[f64; 2], Incomparable> {
    if row.metric(rate).is_none() || other.throughput().is_none() {
        return Err(Incomparable::NotMeasured);
    }
    let ratios = row.paired_ratios(rate, other);
    if ratios.len() < RANKED_BLOCKS_MIN {
        return Err(Incomparable::TooFewBlocks);
    }
    LogMean::of(&ratios)
        .and_then(|ratio| ratio.interval(alpha))
        .ok_or(Incomparable::NotMeasured)
}
