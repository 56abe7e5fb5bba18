//! The overall result of a run.

use std::sync::OnceLock;

use serde::Serialize;

use super::row::Row;
use crate::harness::bench::check::Verdict;
use crate::harness::text::{Text, text};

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
    /// Describes the outcome in one English sentence.
    pub fn says(self) -> &'static str {
        // Indexed by exit code. The rendered sentence is cached to give it a static lifetime.
        static SENTENCES: [OnceLock<String>; Outcome::NotValid as usize + 1] =
            [const { OnceLock::new() }; _];
        SENTENCES[self as usize].get_or_init(|| self.summary().to_string())
    }

    /// Terminates the process with the outcome's exit code.
    pub fn exit(self) -> ! {
        std::process::exit(self as i32)
    }

    /// Describes the outcome in one translatable sentence.
    pub(crate) fn summary(self) -> Text {
        match self {
            Self::Held | Self::BeyondLimit => text!("outcome-held"),
            Self::Violated => text!("outcome-violated"),
            Self::Unknown => text!("outcome-unknown"),
            Self::NotValid => text!("outcome-not-valid"),
        }
    }

    /// Derives the outcome from all rows of a run. A violation counts even if the run is invalid.
    pub(crate) fn of(rows: &[Row]) -> Self {
        let (faults, sales): (Vec<&Row>, Vec<&Row>) =
            rows.iter().partition(|row| row.trial.fault.is_some());
        let worst = sales
            .iter()
            .filter(|row| !row.is_control())
            .map(|row| row.worst())
            .max();
        let expectations: Vec<_> = faults
            .iter()
            .map(|row| row.expectation().is_met())
            .collect();

        // A run of fault scenarios alone needs no control, and somebody's deployment must not get one.
        let has_only_faults = sales.is_empty() && !faults.is_empty();
        let is_valid = has_only_faults
            || sales
                .iter()
                .any(|row| row.validates_load() || row.is_remote);

        if worst == Some(Verdict::Violated) || expectations.contains(&Some(false)) {
            Self::Violated
        } else if !is_valid {
            Self::NotValid
        } else if worst == Some(Verdict::Unknown) || expectations.contains(&None) {
            Self::Unknown
        } else {
            Self::Held
        }
    }
}
