//! A histogram that can be merged and stored.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::{Deserializer, Serializer, V2Serializer};
use serde::{Deserialize, Serialize};

/// A percentile is then at most 1% too high, and exact below 256.
const SIGNIFICANT_DIGITS: u8 = 2;
/// Larger values count as this one, which bounds the buckets. It is an hour in microseconds.
const VALUE_MAX: u64 = 3_600_000_000;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(into = "Stored", try_from = "Stored")]
pub(crate) struct Distribution {
    histogram: Histogram<u64>,
    /// The histogram knows only the bucket of its largest value.
    max: u64,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    /// HdrHistogram's V2 format, in Base64.
    histogram: String,
    max: u64,
}

impl Default for Distribution {
    fn default() -> Self {
        Self {
            histogram: Histogram::new(SIGNIFICANT_DIGITS).expect("the precision is supported"),
            max: 0,
        }
    }
}

impl Distribution {
    pub(crate) fn record(&mut self, value: u64) {
        let value = value.min(VALUE_MAX);
        let _grows_to_fit = self.histogram.record(value);
        self.max = self.max.max(value);
    }

    pub(super) fn merge(&mut self, other: &Self) {
        let _grows_to_fit = self.histogram.add(&other.histogram);
        self.max = self.max.max(other.max);
    }

    pub(crate) fn count(&self) -> u64 {
        self.histogram.len()
    }

    /// Returns the lowest value that at least `percent` of the samples do not exceed.
    pub(crate) fn percentile(&self, percent: f64) -> u64 {
        self.histogram.value_at_percentile(percent).min(self.max)
    }

    pub(crate) fn max(&self) -> u64 {
        self.max
    }
}

impl From<Distribution> for Stored {
    fn from(Distribution { histogram, max }: Distribution) -> Self {
        let mut bytes = Vec::new();
        V2Serializer::new()
            .serialize(&histogram, &mut bytes)
            .expect("the counts fit in 63 bits");
        Self {
            histogram: BASE64_STANDARD.encode(bytes),
            max,
        }
    }
}

impl TryFrom<Stored> for Distribution {
    type Error = Box<dyn std::error::Error>;

    fn try_from(Stored { histogram, max }: Stored) -> Result<Self, Self::Error> {
        let bytes = BASE64_STANDARD.decode(histogram)?;
        let mut histogram = Deserializer::new().deserialize(&mut bytes.as_slice())?;
        histogram.auto(true);
        Ok(Self { histogram, max })
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    fn stored_and_loaded(distribution: &Distribution) -> Distribution {
        serde_json::from_str(&serde_json::to_string(distribution).unwrap()).unwrap()
    }

    /// Each part is slower than the last, so an average of their percentiles would be far off.
    #[test]
    fn merged_percentiles_are_those_of_all_samples() {
        let mut random = StdRng::seed_from_u64(7);
        let mut samples = Vec::new();
        let mut merged = Distribution::default();
        for magnitude in 1..8 {
            let mut part = Distribution::default();
            for _ in 0..random.random_range(1..2_000) {
                let value = random.random_range(0..10_u64.pow(magnitude));
                part.record(value);
                samples.push(value);
            }
            merged = stored_and_loaded(&merged);
            merged.merge(&part);
        }

        samples.sort_unstable();
        assert_eq!(merged.count(), samples.len() as u64);
        assert_eq!(Some(&merged.max()), samples.last());
        for percent in [50, 99] {
            let exact = samples[(samples.len() * percent).div_ceil(100) - 1];
            let estimate = merged.percentile(percent as f64);
            assert!((exact..=exact + exact / 100).contains(&estimate));
        }
    }

    #[test]
    fn the_stored_form_is_small_for_any_samples() {
        let mut distribution = Distribution::default();
        let mut value = 1_u64;
        while let Some(next) = value.checked_add(value.div_ceil(500)) {
            distribution.record(value);
            value = next;
        }
        for _ in 0..20 {
            distribution.merge(&distribution.clone());
        }
        assert!(serde_json::to_string(&distribution).unwrap().len() < 20_000);
        assert_eq!(stored_and_loaded(&distribution), distribution);
    }
}
