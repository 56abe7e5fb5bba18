//! The rate of the steady load, and the rows that were too slow for it.

use flashlock_trial::definition::Workload;

use super::{Row, Run, THROUGHPUT};

impl Run {
    /// Returns the buyers per second of the steady load, which all rows of a run share.
    pub(crate) fn steady_rate(&self) -> Option<f64> {
        let mut loads = self.rows_with(Workload::Steady);
        let measured = loads.next().and_then(|load| load.trial.load.rate);
        measured.or(self.plan.steady_rate)
    }

    /// Returns the rows under the summary's condition whose steady load was skipped.
    pub(crate) fn skipped_steady_loads(&self) -> impl Iterator<Item = &Row> {
        let designs = self.choices().chain(self.ordinary());
        let measured = designs.filter_map(|row| self.at(row, self.headline_condition()));
        measured
            .chain(self.libraries())
            .filter(|row| self.has_skipped_steady_load(row))
    }

    /// Returns whether `row` has no latency because its throughput had already missed the steady rate.
    pub(crate) fn has_skipped_steady_load(&self, row: &Row) -> bool {
        let rates = row.figure(THROUGHPUT).zip(self.plan.steady_rate);
        let is_same_lock_with_guard = |other: &Row| {
            row.is_unguarded_lock()
                && other.strategy() == row.strategy()
                && !other.is_unguarded_lock()
        };
        // Of a lock that ran with several guards, only a guarded row gets the steady load.
        rates.is_some_and(|(sold, offered)| sold <= offered)
            && self.with_workload(row, Workload::Steady).is_none()
            && !self.choices().any(is_same_lock_with_guard)
    }
}
