//! The overall result of a run.

use serde::Serialize;

use super::text::{Text, text};

/// The overall result of a run. The discriminant is the command's exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// Every invariant held wherever it was expected to.
    Held = 0,
    /// A strategy violated an invariant under load, or a fault scenario had an unexpected result.
    Violated = 1,
    /// A check lacked the data to decide, or a fault could not be confirmed.
    Unknown = 3,
    /// A `--fail-if` condition is true.
    BeyondLimit = 4,
    /// The control did not oversell in every trial, so the load may not expose races.
    NotValid = 5,
}

impl Outcome {
    /// Terminates the process with the outcome's exit code.
    pub fn exit(self) -> ! {
        std::process::exit(self as i32)
    }

    /// Describes the outcome in one translatable sentence.
    pub fn summary(self) -> Text {
        match self {
            Self::Held | Self::BeyondLimit => text!("outcome-held"),
            Self::Violated => text!("outcome-violated"),
            Self::Unknown => text!("outcome-unknown"),
            Self::NotValid => text!("outcome-not-valid"),
        }
    }
}
