//! Counts the trials during which the run was suspended.

use flashlock_trial::history::History;
use flashlock_trial::journal::Suspension;
use serde::Serialize;

use super::Run;

#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(crate) struct Suspensions {
    pub repeated_trials: usize,
    /// The trials whose last attempt was suspended, and which therefore have no metrics.
    pub dropped_trials: usize,
    pub longest_s: f64,
}

impl Suspensions {
    /// `retried` are the earlier attempts at a fault scenario, and `others` the row's other journals.
    pub(super) fn of(retried: &[History], others: &[History]) -> Self {
        let mut repeated: Vec<_> = retried
            .iter()
            .filter_map(|history| history.suspension(Suspension::Void))
            .collect();
        let mut dropped = Vec::new();
        for history in others {
            repeated.extend(history.suspension(Suspension::Repeated));
            dropped.extend(history.suspension(Suspension::Void));
        }

        let longest = repeated.iter().chain(&dropped).max();
        Self {
            repeated_trials: repeated.len(),
            dropped_trials: dropped.len(),
            longest_s: longest.copied().unwrap_or_default().as_secs_f64(),
        }
    }
}

impl Run {
    /// Returns `None` if no trial was suspended.
    pub(crate) fn suspensions(&self) -> Option<Suspensions> {
        let mut all = Suspensions::default();
        for row in self.rows().iter() {
            all.repeated_trials += row.suspensions.repeated_trials;
            all.dropped_trials += row.suspensions.dropped_trials;
            all.longest_s = all.longest_s.max(row.suspensions.longest_s);
        }
        (all.repeated_trials + all.dropped_trials > 0).then_some(all)
    }
}
