//! Quantiles, geometric means and confidence intervals.

use std::collections::BTreeMap;

use statrs::distribution::{ContinuousCDF, StudentsT};
use statrs::statistics::Statistics;

/// The number of samples that must lie above a quantile, so that a few outliers do not determine
/// it.
const TAIL_SAMPLES_MIN: f64 = 100.0;

/// The accepted probability of a false finding, which gives 95% confidence.
pub const ALPHA: f64 = 0.05;

/// With fewer blocks than this, a single disturbance could decide a ranking.
pub const RANKED_BLOCKS_MIN: usize = 5;
/// A smaller speed-up does not justify a more complex strategy, however precisely it is measured.
pub(crate) const SPEED_UP_MIN: f64 = 1.1;
/// A slope needs this many samples at each of its delays.
pub const SLOPE_SAMPLES_MIN: usize = 3;
/// Fewer samples than this cannot show an autocorrelation.
const SERIES_MIN: usize = 8;
/// A higher estimate is more likely a trend, for which no interval would be right.
const AUTOCORRELATION_MAX: f64 = 0.7;

/// The logarithm of a geometric mean, or of a ratio of two, with its sampling error.
#[derive(Debug, Clone, Copy)]
pub struct LogMean {
    mean: f64,
    /// The square of the standard error.
    variance: f64,
    degrees_of_freedom: f64,
}

impl LogMean {
    /// Returns `None` for fewer than two samples, or if a sample is not positive and finite.
    pub fn of(samples: &[f64]) -> Option<Self> {
        let logarithms = || samples.iter().map(|sample| sample.ln());
        let count = samples.len() as f64;
        let variance = logarithms().variance() / count;
        variance.is_finite().then(|| Self {
            mean: logarithms().mean(),
            variance,
            degrees_of_freedom: count - 1.0,
        })
    }

    /// Like [`Self::of`], for consecutive measurements on a machine whose speed wanders.
    ///
    /// Such samples resemble their neighbours, so they count as fewer independent ones: the
    /// effective sample size of an AR(1) process.
    pub fn of_series(samples: &[f64]) -> Option<Self> {
        let independent = Self::of(samples)?;
        if samples.len() < SERIES_MIN || independent.variance == 0.0 {
            return Some(independent);
        }

        let count = samples.len() as f64;
        let deviations: Vec<_> = samples
            .iter()
            .map(|it| it.ln() - independent.mean)
            .collect();
        let products: f64 = deviations.windows(2).map(|pair| pair[0] * pair[1]).sum();
        let estimate = products / deviations.iter().map(|it| it * it).sum::<f64>();
        // The estimate is too low in a short series, by about this much.
        let bias = (1.0 + 4.0 * estimate) / count;
        let autocorrelation = (estimate + bias).clamp(0.0, AUTOCORRELATION_MAX);

        let effective = count * (1.0 - autocorrelation) / (1.0 + autocorrelation);
        Some(Self {
            variance: independent.variance * count / effective,
            degrees_of_freedom: (effective - 1.0).max(2.0),
            ..independent
        })
    }

    /// Returns the ratio to the mean of an independent sample, by Welch's method.
    pub fn ratio_to(self, other: Self) -> Self {
        let variance = self.variance + other.variance;
        let weight = |mean: Self| mean.variance.powi(2) / mean.degrees_of_freedom;
        Self {
            mean: self.mean - other.mean,
            variance,
            // Without any variance the quotient is NaN, which `max` ignores.
            degrees_of_freedom: (variance.powi(2) / (weight(self) + weight(other))).max(1.0),
        }
    }

    /// Returns the two-sided t-interval that misses the true value with probability `alpha`.
    pub fn interval(self, alpha: f64) -> Option<[f64; 2]> {
        let distribution = StudentsT::new(0.0, 1.0, self.degrees_of_freedom).ok()?;
        let margin = distribution.inverse_cdf(1.0 - alpha / 2.0) * self.variance.sqrt();
        Some([(self.mean - margin).exp(), (self.mean + margin).exp()])
            .filter(|[_, high]| high.is_finite())
    }
}

/// Returns the error rate of each of several `comparisons` that keeps their total within [`ALPHA`].
pub fn bonferroni(comparisons: usize) -> f64 {
    ALPHA / comparisons.max(1) as f64
}

/// The ratio of two rates, from a paired t-test on the logarithms in the blocks that have both.
#[derive(Debug, Clone, Copy)]
pub struct PairedRatio {
    pub value: f64,
    pub interval: [f64; 2],
}

impl PairedRatio {
    /// Takes the rates by block. Returns `None` if too few blocks have both, or if a rate is zero.
    pub fn of(rates: &BTreeMap<u16, f64>, others: &BTreeMap<u16, f64>, alpha: f64) -> Option<Self> {
        let ratios = paired_ratios(rates, others);
        let interval = LogMean::of(&ratios)?.interval(alpha)?;
        (ratios.len() >= RANKED_BLOCKS_MIN).then(|| Self {
            value: mean(&ratios),
            interval,
        })
    }

    /// Returns whether the first rate is significantly higher, and by enough to matter.
    pub fn is_speed_up(self) -> bool {
        self.interval[0] > 1.0 && self.value >= SPEED_UP_MIN
    }
}

/// Divides `rates` by `others`, in each block that has both.
pub fn paired_ratios(rates: &BTreeMap<u16, f64>, others: &BTreeMap<u16, f64>) -> Vec<f64> {
    let ratio = |(block, rate): (&u16, &f64)| Some(rate / others.get(block)?);
    rates.iter().filter_map(ratio).collect()
}

/// Returns whether there are enough samples to report the `q`-quantile.
pub fn has_quantile(samples: usize, q: f64) -> bool {
    // The epsilon absorbs rounding: 1.0 - 0.9 is slightly less than 0.1.
    samples as f64 * (1.0 - q) + 1e-6 >= TAIL_SAMPLES_MIN
}

/// Returns the `q`-quantile of `samples`, or 0.0 if there are none.
pub fn quantile(mut samples: Vec<f64>, q: f64) -> f64 {
    if samples.is_empty() {
        return 0.0;
    }
    let at = ((samples.len() as f64 * q) as usize).min(samples.len() - 1);
    *samples.select_nth_unstable_by(at, f64::total_cmp).1
}

/// Returns the geometric mean, which suits rates and ratios, or the arithmetic mean if any value is
/// zero.
pub fn mean(values: &[f64]) -> f64 {
    let count = values.len() as f64;
    match values.contains(&0.0) {
        true => values.iter().sum::<f64>() / count,
        false => (values.iter().map(|value| value.ln()).sum::<f64>() / count).exp(),
    }
}

/// Returns the 95% confidence interval of the geometric mean, as a t-interval on the logarithms.
///
/// Returns `None` for fewer than two values, or if a value is not positive and finite.
pub fn interval(blocks: &[f64]) -> Option<[f64; 2]> {
    LogMean::of(blocks)?.interval(ALPHA)
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};
    use statrs::distribution::LogNormal;

    use super::*;

    /// Draws rates whose true geometric mean is 1.
    fn rates(rng: &mut StdRng, count: usize, deviation: f64) -> Vec<f64> {
        let distribution = LogNormal::new(0.0, deviation).unwrap();
        (0..count)
            .map(|_| distribution.inverse_cdf(rng.random()))
            .collect()
    }

    fn covers(interval: Option<[f64; 2]>) -> bool {
        interval.is_some_and(|[low, high]| low < 1.0 && 1.0 < high)
    }

    #[track_caller]
    fn assert_95_percent(mut experiment: impl FnMut(&mut StdRng) -> bool) {
        let mut rng = StdRng::seed_from_u64(1);
        let covered = (0..2000).filter(|_| experiment(&mut rng)).count();
        assert!((1865..=1935).contains(&covered), "{covered} of 2000");
    }

    #[test]
    fn the_interval_has_its_nominal_coverage() {
        for blocks in [2, 4, 8, 30] {
            assert_95_percent(|rng| covers(interval(&rates(rng, blocks, 0.2))));
        }
    }

    #[test]
    fn the_interval_of_an_autocorrelated_row_keeps_its_coverage() {
        let coverage =
            |blocks: usize, autocorrelation: f64, mean: fn(&[f64]) -> Option<LogMean>| {
                let mut rng = StdRng::seed_from_u64(1);
                let covered = (0..2000).filter(|_| {
                    let mut level = 1.0_f64;
                    let mut series = rates(&mut rng, blocks + 10, 0.2);
                    for rate in &mut series {
                        level = level.powf(autocorrelation) * *rate;
                        *rate = level;
                    }
                    covers(mean(&series[10..]).unwrap().interval(ALPHA))
                });
                covered.count() as f64 / 2000.0
            };

        assert!(coverage(25, 0.24, LogMean::of) < 0.9);
        for (blocks, autocorrelation) in [(25, 0.0), (12, 0.24), (25, 0.24), (75, 0.5)] {
            let covered = coverage(blocks, autocorrelation, LogMean::of_series);
            assert!(
                (0.92..0.975).contains(&covered),
                "{blocks}, {autocorrelation}: {covered}"
            );
        }
    }

    #[test]
    fn a_ratio_of_unequal_samples_has_its_nominal_coverage() {
        assert_95_percent(|rng| {
            let noisy = LogMean::of(&rates(rng, 5, 0.3)).unwrap();
            let quiet = LogMean::of(&rates(rng, 25, 0.1)).unwrap();
            covers(noisy.ratio_to(quiet).interval(ALPHA))
        });
    }

    #[test]
    fn corrected_intervals_hold_simultaneously() {
        assert_95_percent(|rng| {
            (0..12).all(|_| {
                let mean = LogMean::of(&rates(rng, 10, 0.2)).unwrap();
                covers(mean.interval(bonferroni(12)))
            })
        });
    }

    #[test]
    fn a_quantile_needs_samples_beyond_it() {
        assert!(has_quantile(1000, 0.9) && !has_quantile(999, 0.9));
        assert_eq!(quantile((0..1000).map(f64::from).collect(), 0.99), 990.0);
        assert_eq!(interval(&[1.0]), None);
    }
}
