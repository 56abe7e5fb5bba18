//! Parameter sweeps, as requested with `--vary`.

use std::str::FromStr;

use flashlock_trial::definition::{Parameter, Trial};
use serde::{Deserialize, Serialize};
use strum::VariantNames;

/// A parameter sweep, written as `NAME=VALUE,…`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Vary {
    #[serde(rename = "name")]
    pub parameter: Parameter,
    /// The values at which every strategy runs.
    pub values: Vec<f64>,
}

impl Vary {
    /// Returns a copy of `base` for each value of the parameter.
    pub fn sweep(&self, base: &Trial) -> impl Iterator<Item = Trial> {
        self.values.iter().map(|&value| {
            let mut trial = base.clone();
            trial.conditions.varied = Some((self.parameter, value));
            self.parameter.set(&mut trial, value);
            trial
        })
    }
}

impl FromStr for Vary {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, values) = text
            .split_once('=')
            .ok_or("expected a name and values, such as rtt_ms=0.1,1,10")?;
        let Ok(parameter) = name.parse::<Parameter>() else {
            let names = Parameter::VARIANTS.join(", ");
            return Err(format!("the parameter must be one of {names}"));
        };

        let mut distinct = Vec::new();
        for value in values.split(',') {
            let value = parameter.parse(value)?;
            if !distinct.contains(&value) {
                distinct.push(value);
            }
        }
        Ok(Self {
            parameter,
            values: distinct,
        })
    }
}
