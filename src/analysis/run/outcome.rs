//! Derives the overall result of a comparison.

use flashlock_document::Outcome;
use flashlock_trial::check::Verdict;

use super::row::Row;

/// Derives the outcome from all rows of a run. A violation counts even if the run is invalid.
pub(crate) fn outcome_of(rows: &[Row]) -> Outcome {
    let (faults, sales): (Vec<&Row>, Vec<&Row>) =
        rows.iter().partition(|row| row.trial.fault().is_some());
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
        Outcome::Violated
    } else if !is_valid {
        Outcome::NotValid
    } else if worst == Some(Verdict::Unknown) || expectations.contains(&None) {
        Outcome::Unknown
    } else {
        Outcome::Held
    }
}
