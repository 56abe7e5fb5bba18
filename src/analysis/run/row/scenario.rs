//! The result of a row that is a fault scenario, and how it compares with its prediction.

use flashlock_trial::check::Verdict;
use flashlock_trial::metric;
use flashlock_trial::metrics::outage::LONGEST_GAP;

use super::Row;
use crate::run::fault::{Expectation, FaultVerdict, ScenarioId};

impl Row {
    pub(crate) fn scenario_id(&self) -> Option<ScenarioId<'_>> {
        ScenarioId::parse(&self.scenario.as_ref()?.name)
    }

    /// Returns whether an independent observation confirmed that the row's fault took effect.
    pub fn is_fault_confirmed(&self) -> bool {
        self.confirmation.is_some()
    }

    /// Returns the worst verdict of a fault scenario, which is at best unknown unless its fault was
    /// confirmed.
    pub(in crate::run) fn worst_under_fault(&self) -> Verdict {
        if self.is_fault_confirmed() {
            self.worst()
        } else {
            self.worst().max(Verdict::Unknown)
        }
    }

    /// Returns the verdict that the row's fault scenario produced.
    pub(crate) fn observed_verdict(&self) -> FaultVerdict {
        match self.worst_under_fault() {
            Verdict::Ok | Verdict::NotTried => FaultVerdict::Ok,
            Verdict::Unknown => FaultVerdict::Unknown,
            Verdict::Violated => FaultVerdict::violation(self.oversold_units()),
        }
    }

    /// Returns the verdict that the row's fault scenario predicts. The number of oversold units is
    /// known only for a confirmed fault, because it depends on what other clients bought.
    pub(crate) fn expected_verdict(&self) -> FaultVerdict {
        if self
            .scenario
            .as_ref()
            .is_none_or(|scenario| scenario.breaks.is_empty())
        {
            return FaultVerdict::Ok;
        }
        FaultVerdict::violation(
            self.confirmation
                .map_or(0, |confirmation| confirmation.expected_oversold),
        )
    }

    /// Compares the result of the row's fault scenario with its prediction.
    pub(crate) fn expectation(&self) -> Expectation {
        let Some(scenario) = &self.scenario else {
            return Expectation::Undecided;
        };
        // This counts even if the fault was not confirmed.
        let has_surprise = self.checks.iter().any(|(id, finding)| {
            finding.verdict == Verdict::Violated && !scenario.predicts_violation(id)
        });
        if has_surprise {
            return Expectation::WrongResult;
        }

        let Some(confirmation) = self.confirmation else {
            return Expectation::Undecided;
        };
        let mut verdicts = self.checks.values().map(|finding| finding.verdict);
        if verdicts.any(|it| it == Verdict::Unknown) || self.suspensions.dropped_trials > 0 {
            return Expectation::Undecided;
        }

        let has_recovered = self
            .figure(LONGEST_GAP)
            .or(self.figure(metric::RECOVERY_MS))
            .is_some_and(|ms| ms <= scenario.recovery_ms_max as f64);
        if !has_recovered {
            return Expectation::SlowRecovery;
        }

        let violations_match = self.checks.iter().all(|(id, finding)| {
            scenario.predicts_violation(id) == (finding.verdict == Verdict::Violated)
        });
        if violations_match
            && confirmation.is_response_expected
            && confirmation.expected_oversold == self.oversold_units()
        {
            Expectation::Met
        } else {
            Expectation::WrongResult
        }
    }
}
