//! The conditions under which a run measured its configurations.

use flashlock_document::text::{Text, text};
use flashlock_trial::definition::{FITTED_RTT_MS, Listing, Parameter};

use super::{Row, Run};

/// One value of the parameter that a run varies, or the run's fixed conditions alone.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Condition(pub Option<(Parameter, f64)>);

impl Condition {
    /// The condition of [`Run::results`].
    pub(crate) const BASE: Self = Self(None);
    /// The delay that a default run adds to fit the round trips. No recommendation is made for it.
    pub(crate) const FITTED: Self = Self(Some((Parameter::RttMs, FITTED_RTT_MS)));

    pub fn of(row: &Row) -> Self {
        Self(row.trial.conditions.varied)
    }

    /// Returns the value of `parameter`, if that is the one which is varied.
    pub(crate) fn value_of(self, parameter: Parameter) -> Option<f64> {
        self.0
            .and_then(|(varied, value)| (varied == parameter).then_some(value))
    }

    /// Returns the delay that the condition adds, if that is what is varied.
    pub fn rtt_ms(self) -> Option<f64> {
        self.value_of(Parameter::RttMs)
    }

    /// Names the condition among those of `run`. The base is named after the run's fixed delay.
    pub fn label(self, run: &Run) -> Text {
        match self.0.unwrap_or((Parameter::RttMs, run.added_rtt_ms(self))) {
            (Parameter::RttMs, 0.0) => text!("condition-loopback"),
            (Parameter::RttMs, ms) => format!("{ms} ms").into(),
            (parameter, value) => format!("{parameter}={value}").into(),
        }
    }
}

impl Run {
    /// Returns the conditions that the report is about, in ascending order: the values of a sweep,
    /// or else the base and any delay that the run added by default.
    pub fn conditions(&self) -> Vec<Condition> {
        let mut conditions: Vec<_> = self.curves().iter().map(Condition::of).collect();
        if conditions.is_empty() || self.plan.vary.is_none() {
            conditions.push(Condition::BASE);
        }
        let value = |condition: &Condition| condition.0.map_or(-1.0, |(_, value)| value);
        conditions.sort_by(|a, b| value(a).total_cmp(&value(b)));
        conditions.dedup();
        conditions
    }

    /// Returns the [`Self::conditions`], followed by any delay that only fits the round trips.
    pub(crate) fn measured_conditions(&self) -> Vec<Condition> {
        let mut conditions = self.conditions();
        let is_fitted = self.rows_at(Condition::FITTED).next().is_some();
        if is_fitted && !conditions.contains(&Condition::FITTED) {
            conditions.push(Condition::FITTED);
        }
        conditions
    }

    /// Returns the conditions that the summary shows, which leaves out loopback in a default run.
    pub(crate) fn summary_conditions(&self) -> Vec<Condition> {
        if self.plan.vary.is_some() {
            self.conditions()
        } else {
            vec![self.headline_condition()]
        }
    }

    /// Returns the condition of the summary's recommendations, which is the last one.
    pub(crate) fn headline_condition(&self) -> Condition {
        self.conditions().pop().unwrap_or(Condition::BASE)
    }

    /// Returns the last condition that was asked for, which excludes a delay added by default.
    pub(crate) fn asked_condition(&self) -> Condition {
        if self.plan.vary.is_some() {
            self.headline_condition()
        } else {
            Condition::BASE
        }
    }

    /// Returns the parameter that differs between the run's conditions.
    pub fn varied_parameter(&self) -> Option<Parameter> {
        self.headline_condition().0.map(|(parameter, _)| parameter)
    }

    /// Returns whether the run started its servers with replicas.
    pub fn is_replicated(&self) -> bool {
        self.plan.conditions.replicated
    }

    /// Returns whether the run is known to have had no replicas. Servers that it did not start may have.
    pub(crate) fn has_single_nodes(&self) -> bool {
        !self.is_replicated() && self.plan.is_in_lab()
    }

    /// Returns the latency that was added to each round trip under `condition`.
    pub(crate) fn added_rtt_ms(&self, condition: Condition) -> f64 {
        let varied = condition.value_of(Parameter::RttMs);
        varied.or(self.plan.conditions.rtt_ms).unwrap_or_default()
    }

    /// Returns the main rows under `condition`, including the A/A run and ordinary transactions.
    pub(crate) fn rows_at(&self, condition: Condition) -> impl Iterator<Item = &Row> {
        self.main_rows()
            .filter(move |row| Condition::of(row) == condition)
    }

    fn main_rows(&self) -> impl Iterator<Item = &Row> {
        let others = self.loads().iter().filter(|row| {
            let is_main = match row.trial.subject.listing() {
                Listing::Ordinary => true,
                Listing::Locks => false,
                Listing::Results | Listing::Loads => row.trial.conditions.varied.is_some(),
            };
            is_main && !row.trial.workload.is_load_test()
        });
        self.results().iter().chain(self.curves()).chain(others)
    }

    /// Returns the measurement of `row`'s configuration under `condition`.
    pub fn at(&self, row: &Row, condition: Condition) -> Option<&Row> {
        self.main_rows().find(|other| {
            !other.trial.is_twin
                && other.has_configuration_of(row)
                && Condition::of(other) == condition
        })
    }
}
