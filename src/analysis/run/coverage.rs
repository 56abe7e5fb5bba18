//! Compares what a run contains with its plan and with the full fault matrix.

mod planned;

use std::sync::LazyLock;

use flashlock_platform::facts::Facts;
use flashlock_service::domain::activity::Guard;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::SKIPPED_SECTION;
use flashlock_trial::definition::Workload;
use flashlock_trial::fault::{self, Cell, Expect, Setup};

use self::planned::planned_scenarios;
use super::{Origin, Row, Run};

/// Every fault scenario. Related faults are adjacent, and seeded bugs come last.
static MATRIX: LazyLock<Vec<Cell>> = LazyLock::new(|| fault::matrix().collect());

impl Run {
    /// Returns whether the run stopped before it had written all planned journals.
    ///
    /// Missing blocks or stages do not show this, because the time limit may skip them. A
    /// comparison ends with its expiry trials and fault scenarios, so those are checked instead.
    pub(crate) fn is_partial(&self) -> bool {
        match &self.origin {
            Origin::InProgress | Origin::Other => false,
            Origin::UnfinishedOnTarget => true,
            Origin::Faults(_) => self.lacks_faults(),
            Origin::Comparison | Origin::BuiltIn => !self.is_remote() && self.lacks_last_stage(),
        }
    }

    fn lacks_last_stage(&self) -> bool {
        let has_expiry_trial = self
            .loads()
            .iter()
            .any(|row| matches!(row.trial.workload, Workload::Expiry { .. }));
        // A plan that names only the control has no expiry trial.
        let has_subject =
            self.choices().next().is_some() || self.plan.strategies != [StrategyKind::NoLock];
        let lacks_expiry_trials = has_subject && !has_expiry_trial;

        self.results().is_empty()
            || lacks_expiry_trials
            || self.lacks_faults()
            || self.lacks_crashes()
    }

    fn lacks_faults(&self) -> bool {
        self.faults().len() < planned_scenarios(self)
    }

    /// Returns the servers that were skipped because they are not installed, with their packages.
    /// The stored plan already leaves them out, so they do not make the run partial.
    pub(crate) fn skipped_servers(&self) -> Option<&Facts> {
        self.environment.get(SKIPPED_SECTION)
    }

    /// Returns the file names of the journals that are truncated or have an unreadable line.
    pub(crate) fn damaged_journals(&self) -> Vec<&str> {
        self.rows()
            .iter()
            .flat_map(|row| &row.damaged_journals)
            .map(String::as_str)
            .collect()
    }
}

impl Row {
    /// Returns whether a fault can make it oversell. That is so for every lock without fencing,
    /// even if no scenario can show it reliably: a lease can expire after its last check.
    pub(crate) fn can_oversell(&self) -> bool {
        let is_unfenced = self.strategy().has_lock() && !self.has_guard(Guard::Fence);
        is_unfenced || self.trial.trusts_redis() || self.known_oversell().is_some()
    }

    /// Returns the name of a scenario in which this strategy and guard are known to oversell,
    /// whether or not the run includes it. Seeded bugs do not count.
    pub(crate) fn known_oversell(&self) -> Option<String> {
        self.known_oversells(self.trial.guard())
            .next()
            .map(Cell::name)
    }

    /// Returns every scenario in which this strategy is known to oversell with `guard`.
    pub(crate) fn known_oversells(&self, guard: Guard) -> impl Iterator<Item = &'static Cell> {
        MATRIX
            .iter()
            .filter(|cell| cell.strategy == self.trial.strategy() && !is_seeded_bug(cell))
            .filter(|cell| cell.variant().is_none() || cell.variant() == self.trial.variant())
            .filter(move |cell| cell.guard == guard && cell.of.expect == Expect::Oversells)
    }

    /// Returns where the row's fault and injection point first appear in the fault matrix.
    pub(crate) fn matrix_position(&self) -> Option<usize> {
        let id = self.scenario_id()?;
        MATRIX
            .iter()
            .position(|cell| cell.fault.name == id.fault && cell.of.at.name == id.point)
    }

    /// Returns whether the row's fault is a deliberate bug, which tests the checks and not the
    /// strategy.
    pub(crate) fn has_seeded_bug(&self) -> bool {
        self.matrix_position()
            .is_some_and(|position| is_seeded_bug(&MATRIX[position]))
    }
}

fn is_seeded_bug(cell: &Cell) -> bool {
    matches!(cell.fault.setup, Setup::Planted(_))
}
