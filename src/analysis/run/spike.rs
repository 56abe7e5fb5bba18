//! The real sales with which a run checks its model.

use flashlock_trial::definition::{Purpose, Workload};

use super::{Row, Run};

impl Run {
    /// Returns the sales of the spike: the ordinary transactions first, and each kind from the simplest.
    pub fn spikes(&self) -> Vec<&Row> {
        let mut rows: Vec<_> = self.rows_with(Workload::Sale(Purpose::Spike)).collect();
        rows.sort_by_key(|row| (row.trial.transactions(), row.trial.complexity()));
        rows
    }

    /// Returns the further sales that check the map.
    pub(crate) fn map_checks(&self) -> Vec<&Row> {
        self.rows_with(Workload::Sale(Purpose::MapCheck)).collect()
    }
}
