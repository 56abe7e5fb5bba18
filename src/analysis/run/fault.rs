//! The types that describe the result of a fault scenario.

use std::collections::BTreeMap;
use std::fmt;

use flashlock_trial::check::{self, Evaluation, Verdict};
use flashlock_trial::history::History;
use serde::{Serialize, Serializer};

/// The parts of a scenario's name, `FAULT.STRATEGY.GUARD.POINT`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ScenarioId<'a> {
    pub fault: &'a str,
    pub guard: &'a str,
    /// The step of the purchase at which the fault is injected.
    pub point: &'a str,
}

/// What the harness recorded when it confirmed that a fault had taken effect.
#[derive(Debug, Clone, Copy)]
pub(super) struct Confirmation {
    /// The number of units that must end up oversold, given what other clients bought meanwhile.
    pub expected_oversold: i64,
    /// Whether the interrupted request received the response that the scenario predicts.
    pub is_response_expected: bool,
}

/// How a scenario's result compares with its prediction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Expectation {
    Met,
    /// Sales did not resume within the scenario's deadline.
    SlowRecovery,
    /// The violated invariants, the oversold units or the response differ from the prediction.
    WrongResult,
    /// The fault was not confirmed, a check lacked the data to decide, or the run was suspended.
    Undecided,
}

/// A scenario's observed or predicted verdict. `Display` gives the form used in `faults.json`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FaultVerdict {
    Ok,
    Unknown,
    /// An invariant is violated, but no units are known to be oversold.
    Violated,
    Oversold {
        units: i64,
    },
}

/// Adds the violations of a scenario's `retried` attempts to the `evaluations` of its `last` one.
///
/// A predicted violation is left out if the last attempt was confirmed, because its count must then
/// match that attempt's prediction.
pub(super) fn add_violations<'a>(
    evaluations: &mut BTreeMap<&'static str, Evaluation>,
    retried: &'a [History<'a>],
    last: &History,
) {
    let confirmed = last.cell().filter(|_| last.confirmation().is_some());
    for attempt in retried {
        for (id, earlier) in check::worst_evaluations(std::iter::once(attempt)) {
            let counts = earlier.finding.verdict == Verdict::Violated
                && !confirmed.is_some_and(|cell| cell.predicts_violation(id));
            if counts && earlier.is_worse_than(&evaluations[id]) {
                evaluations.insert(id, earlier);
            }
        }
    }
}

impl<'a> ScenarioId<'a> {
    pub(super) fn parse(name: &'a str) -> Option<Self> {
        let parts: Vec<_> = name.split('.').collect();
        let [fault, _strategy, guard, point] = parts.try_into().ok()?;
        Some(Self {
            fault,
            guard,
            point,
        })
    }
}

impl Confirmation {
    pub(super) fn of(history: &History) -> Option<Self> {
        let (expected_oversold, is_response_expected) = history.confirmation()?;
        Some(Self {
            expected_oversold,
            is_response_expected,
        })
    }
}

/// `report.json` stores a confirmation as a two-element array.
impl Serialize for Confirmation {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.expected_oversold, self.is_response_expected).serialize(serializer)
    }
}

impl Expectation {
    /// Returns whether the prediction came true, or `None` if that is undecided.
    pub(crate) fn is_met(self) -> Option<bool> {
        (self != Self::Undecided).then_some(self == Self::Met)
    }
}

impl FaultVerdict {
    pub(super) fn violation(oversold_units: i64) -> Self {
        match oversold_units {
            ..=0 => Self::Violated,
            units => Self::Oversold { units },
        }
    }
}

impl fmt::Display for FaultVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ok => f.write_str("ok"),
            Self::Unknown => f.write_str("unknown"),
            Self::Violated => f.write_str("violated"),
            Self::Oversold { units } => write!(f, "violated({units})"),
        }
    }
}
