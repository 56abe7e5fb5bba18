//! The table of locks, and the latency and the outage that belong to a row.

use flashlock_trial::check::Verdict;
use flashlock_trial::definition::Workload;
use flashlock_trial::metrics::{lock_faults, outage, steady};
use flashlock_trial::run_directory::LibraryFacts;

use super::{Row, Run, Standing, THROUGHPUT};
use crate::plan::NamedLock;

/// A queue has grown if fewer buyers than this had their order when the last one arrived.
const SERVED_PERCENT_MIN: f64 = 90.0;

impl Run {
    /// Returns whether the run compares libraries, and none of the service's strategies.
    pub(crate) fn has_only_locks(&self) -> bool {
        !self.plan.locks.is_empty() && self.choices().next().is_none()
    }

    /// Returns the main row of each library, in the order of the options.
    pub(crate) fn libraries(&self) -> Vec<&Row> {
        let row_of = |lock: &NamedLock| self.loads().iter().find(|row| row.name == lock.label);
        self.plan.locks.iter().filter_map(row_of).collect()
    }

    /// Returns the rows of the table of locks: the libraries, and the ordinary transactions beside them.
    pub fn lock_rows(&self) -> Vec<&Row> {
        let mut rows = self.libraries();
        if !self.plan.locks.is_empty() {
            rows.extend(self.ordinary());
        }
        rows
    }

    /// Returns what the adapter of `row` said about its library, if it started.
    pub(crate) fn library_facts(&self, row: &Row) -> Option<LibraryFacts> {
        let name = LibraryFacts::section_name(&row.name);
        LibraryFacts::from_section(self.environment.get(&name)?)
    }

    /// Returns the trials of `row`'s configuration with `workload`.
    pub(crate) fn with_workload(&self, row: &Row, workload: Workload) -> Option<&Row> {
        self.rows_with(workload)
            .find(|load| load.has_setting_of(row))
    }

    /// Returns every row of a configuration in the table of locks, including `row` itself.
    pub(crate) fn all_workloads<'a>(&'a self, row: &'a Row) -> impl Iterator<Item = &'a Row> {
        self.loads().iter().filter(|load| load.has_setting_of(row))
    }

    /// Returns the worst verdict on any trial of a row in the table of locks.
    pub(crate) fn lock_verdict(&self, row: &Row) -> Verdict {
        let verdicts = self.all_workloads(row).map(Row::worst);
        let applied = verdicts.map(|it| {
            if it == Verdict::NotTried {
                Verdict::Ok
            } else {
                it
            }
        });
        applied.max().unwrap_or(Verdict::Unknown)
    }

    pub(crate) fn has_passed(&self, row: &Row) -> bool {
        self.lock_verdict(row) == Verdict::Ok
    }

    /// Returns the outage of `row` after a process was killed. It is infinite if the sale did not resume.
    pub(crate) fn crash_outage_ms(&self, row: &Row) -> Option<f64> {
        self.with_workload(row, Workload::Crash)?
            .figure(outage::OUTAGE)
    }

    /// Returns whether the holder of `row`'s lock was paused, and every invariant held.
    pub(crate) fn has_survived_pause(&self, row: &Row) -> bool {
        // A library has only one condition.
        let measured = self.at(row, self.headline_condition()).unwrap_or(row);
        let pause = self.with_workload(measured, Workload::HolderPause);
        pause.is_some_and(|it| {
            it.figure(lock_faults::CONFIRMED_FAULTS) > Some(0.0) && it.worst() < Verdict::Unknown
        })
    }

    /// Returns the rows in the table of locks that `row` is significantly faster than.
    pub(crate) fn slower_locks(&self, row: &Row) -> Vec<&Row> {
        let passed = |row| self.has_passed(row);
        let mut rows = self.lock_rows();
        rows.retain(|other| {
            passed(row) && passed(other) && self.standing(row, other) == Standing::Faster
        });
        rows
    }

    /// Returns whether the configuration of a steady `load` kept up with its arrivals. Otherwise, its
    /// latency only reflects the length of the trial.
    pub(crate) fn sustains(&self, load: &Row) -> bool {
        let mut rows = self.rows_without_faults();
        let main = rows.find(|it| it.has_setting_of(load) && it.figure(THROUGHPUT).is_some());
        main.is_none_or(|row| row.figure(THROUGHPUT) > load.trial.load.rate)
            && load.figure(steady::SERVED) >= Some(SERVED_PERCENT_MIN)
    }

    /// Returns whether a planned library has neither finished its last trial nor failed.
    pub(super) fn lacks_crashes(&self) -> bool {
        let libraries = self.libraries();
        let has_ended = |row: &&Row| {
            row.failure().is_some() || self.with_workload(row, Workload::Crash).is_some()
        };
        libraries.len() < self.plan.locks.len() || !libraries.iter().all(has_ended)
    }
}
