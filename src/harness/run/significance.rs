//! Decides whether two configurations differ in throughput. Reports and advice share this test.

use super::{Difference, Row, Run};

/// With fewer blocks than this, a single disturbance could decide the ranking.
const RANKED_BLOCKS_MIN: usize = 5;

/// The reason why two throughputs cannot be compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Incomparable {
    NotMeasured,
    ClientBound,
    TooFewBlocks,
}

impl Run {
    /// Returns how the throughput of `row` differs from that of `other`, or `None` if the
    /// difference is not significant.
    pub(crate) fn throughput_difference(
        &self,
        row: &Row,
        other: &Row,
    ) -> Result<Option<Difference>, Incomparable> {
        if row.throughput().is_none() || other.throughput().is_none() {
            return Err(Incomparable::NotMeasured);
        }
        if row.is_client_bound() || other.is_client_bound() {
            return Err(Incomparable::ClientBound);
        }
        if row.trials.min(other.trials) < RANKED_BLOCKS_MIN {
            return Err(Incomparable::TooFewBlocks);
        }

        let ratio = row
            .throughput_ratio(other)
            .ok_or(Incomparable::NotMeasured)?;
        Ok(ratio.significant_difference(self.noise_factor()))
    }

    /// Estimates the smallest relative difference that would be significant, for a pair of
    /// configurations that is as noisy as the A/A run.
    pub(crate) fn detectable_difference(&self) -> Option<f64> {
        let (_, ratio) = self
            .band()
            .filter(|(row, _)| row.trials >= RANKED_BLOCKS_MIN)?;
        let [low, _] = ratio.interval?;
        Some(self.noise_factor()? * ratio.value / low - 1.0)
    }

    /// Returns whether the throughput of `row` is significantly higher than that of `other`.
    pub(crate) fn is_faster(&self, row: &Row, other: &Row) -> bool {
        self.throughput_difference(row, other) == Ok(Some(Difference::Higher))
    }
}
