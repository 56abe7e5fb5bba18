//! The parameters of a trial that a comparison can fix or vary.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use strum::VariantNames;

use super::Trial;

/// A field of [`Trial`] that a sweep can vary.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    strum::Display,
    strum::EnumString,
    VariantNames,
    Serialize,
    Deserialize,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Parameter {
    RttMs,
    HoldMs,
    Crowd,
    Stock,
    Skus,
    Processes,
}

impl Parameter {
    fn range(self) -> RangeInclusive<f64> {
        match self {
            Self::RttMs | Self::HoldMs => 0.0..=1000.0,
            Self::Crowd => 1.0..=10_000.0,
            Self::Stock => 20.0..=1_000_000.0,
            Self::Skus => 1.0..=20.0,
            Self::Processes => 1.0..=8.0,
        }
    }

    /// Returns `value` if the parameter can take it.
    pub fn validate(self, value: f64) -> Result<f64, String> {
        let range = self.range();
        let is_duration = self.is_duration();
        if range.contains(&value) && (is_duration || value.fract() == 0.0) {
            // This turns a negative zero, which would name a row of its own, into zero.
            return Ok(value.abs());
        }
        let kind = if is_duration { "" } else { "a whole number " };
        let (min, max) = range.into_inner();
        let mut message = format!("{self} must be {kind}from {min} to {max}");
        if self == Self::Skus && value > max {
            message += ". Size a larger sale by its hottest product: leave out skus, and give that \
                product's stock, buyers and rate. See docs/comparison.md#your-own-sale";
        }
        Err(message)
    }

    /// A count has no decimal point, because `80.000` could mean 80 or 80,000.
    pub fn parse(self, text: &str) -> Result<f64, String> {
        let is_ambiguous = !self.is_duration() && text.contains('.');
        let number = text.trim().parse().ok().filter(|_| !is_ambiguous);
        self.validate(number.unwrap_or(f64::NAN))
    }

    fn is_duration(self) -> bool {
        matches!(self, Self::RttMs | Self::HoldMs)
    }

    pub fn set(self, trial: &mut Trial, value: f64) {
        match self {
            Self::RttMs => trial.conditions.rtt_ms = value,
            Self::HoldMs => trial.conditions.hold_ms = value,
            Self::Crowd => trial.load.crowd = value as u16,
            Self::Stock => trial.load.stock = value as u32,
            Self::Skus => trial.load.skus = value as u16,
            Self::Processes => trial.conditions.processes = Some(value as u16),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_duration_may_have_a_decimal_point() {
        assert_eq!(Parameter::Stock.parse("80000"), Ok(80_000.0));
        assert_eq!(Parameter::RttMs.parse("1.250"), Ok(1.25));
        let error = Parameter::Stock.parse("80.000").unwrap_err();
        assert!(error.starts_with("stock must be a whole number"), "{error}");
    }
}
