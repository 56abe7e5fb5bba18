//! Selects the rows of a run by their subject and workload.

use flashlock_trial::definition::{Listing, Purpose, Workload};

use super::{Condition, Row, Run};
use crate::plan::Plan;

/// The part that a row plays in the report.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Group {
    /// The sell-out trials of a strategy, including the control and the A/A run, or the reader's own sale.
    #[default]
    Results,
    /// Any other workload or subject, and the slices that only serve to fit the round trips.
    Loads,
    /// A strategy in the parameter sweep, or with the delay that a default run adds.
    Curves,
    Faults,
}

impl Group {
    pub(super) fn of(row: &Row, plan: &Plan) -> Self {
        let only_fits = plan.vary.is_none() && Condition::of(row) == Condition::FITTED;
        let subject = &row.trial.subject;
        match (&row.trial.workload, subject.listing()) {
            (Workload::Fault(_), _) => Self::Faults,
            (Workload::Sale(Purpose::Own), _) if subject.is_main() => Self::Results,
            (_, Listing::Ordinary | Listing::Locks) => Self::Loads,
            (workload, _) if workload.is_load_test() || only_fits => Self::Loads,
            _ if row.trial.conditions.varied.is_some() => Self::Curves,
            (Workload::SellOut, Listing::Results) => Self::Results,
            _ => Self::Loads,
        }
    }
}

impl Run {
    pub fn rows(&self) -> &[Row] {
        &self.rows
    }

    /// Returns the rows that ran with `workload`.
    pub(crate) fn rows_with(&self, workload: Workload) -> impl Iterator<Item = &Row> {
        self.rows
            .iter()
            .filter(move |row| row.trial.workload == workload)
    }

    pub fn rows_without_faults(&self) -> impl Iterator<Item = &Row> {
        self.rows
            .iter()
            .take_while(|row| row.group != Group::Faults)
    }

    /// Returns the sell-out trials of every strategy, including the control and the A/A run.
    pub fn results(&self) -> &[Row] {
        self.rows_in(Group::Results)
    }

    pub fn loads(&self) -> &[Row] {
        self.rows_in(Group::Loads)
    }

    pub(crate) fn curves(&self) -> &[Row] {
        self.rows_in(Group::Curves)
    }

    /// Returns the fault scenarios.
    pub fn faults(&self) -> &[Row] {
        self.rows_in(Group::Faults)
    }

    /// Adds the fault scenarios of `other`, as further evidence about the same strategies.
    pub(crate) fn add_faults_of(&mut self, other: Self) {
        let rows = other.rows.into_iter();
        self.rows
            .extend(rows.filter(|row| row.group == Group::Faults));
    }

    #[cfg(test)]
    pub(crate) fn rows_mut(&mut self) -> &mut [Row] {
        &mut self.rows
    }

    fn rows_in(&self, group: Group) -> &[Row] {
        let start = self.rows.partition_point(|row| row.group < group);
        let end = self.rows.partition_point(|row| row.group <= group);
        &self.rows[start..end]
    }
}
