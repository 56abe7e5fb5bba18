//! Translatable descriptions of a row, built from its trial's parameters.

use flashlock_document::format_number;
use flashlock_document::text::{Text, text};
use flashlock_service::domain::activity::Booking;
use flashlock_trial::definition::{COMPARED_BATCH_MAX, Failure, Purpose, Subject, Workload};

use super::fault::Expectation;
use super::row::Row;
use crate::by_id;

impl Row {
    /// Returns the translatable form of [`Row::name`].
    pub fn label(&self) -> Text {
        let trial = &self.trial;
        let mut label = self.configuration_label();

        if trial.is_twin {
            label = text!("row-repeat", row = label);
        }
        label = match trial.workload {
            Workload::SaturationStep => {
                Text::list([label, text!("setup-clients", count = trial.load.crowd)])
            }
            Workload::Sale(Purpose::MapCheck) => Text::list([
                label,
                text!(
                    "setup-stock",
                    count = format_number(trial.load.stock.into())
                ),
                text!(
                    "setup-rate",
                    rate = format_number(trial.load.rate.unwrap_or_default())
                ),
            ]),
            Workload::Sale(Purpose::Spike) => text!("row-spike", row = label),
            Workload::Latency { percent } => Text::list([label, format!("{percent} %").into()]),
            Workload::WholeFlow => text!("row-flow", row = label),
            Workload::Ramp => text!("row-ramp", row = label),
            Workload::Steady => text!("row-steady", row = label),
            Workload::Crash => text!("row-crash", row = label),
            Workload::HolderPause => text!("row-holder-paused", row = label),
            Workload::Failover(failover) => {
                match (failover.is_on_redis_cluster, failover.failure) {
                    (false, Failure::Killed) => text!("row-node-killed", row = label),
                    (false, Failure::Frozen) => text!("row-node-frozen", row = label),
                    (true, Failure::Killed) => text!("row-cluster-killed", row = label),
                    (true, Failure::Frozen) => text!("row-cluster-frozen", row = label),
                }
            }
            Workload::Expiry { .. } => text!("row-unpaid", row = label),
            Workload::Sale(Purpose::Own)
            | Workload::SellOut
            | Workload::Slice
            | Workload::LongSlice
            | Workload::Fault(_) => label,
        };
        if let Some((parameter, value)) = &trial.conditions.varied {
            label = Text::list([label, format!("{parameter} {value}").into()]);
        }
        if let Some(fault) = self.fault_label() {
            label = text!("row-fault", row = label, fault = fault);
        }
        label
    }

    /// Returns the name by which `flashlock faults` selects the row's scenario, or else its own.
    pub(crate) fn scenario_name(&self) -> &str {
        let scenario = self.scenario.as_ref();
        scenario.map_or(&self.name, |scenario| &scenario.name)
    }

    /// Names the strategy, guard, batch size and booking mode, without the load.
    pub(crate) fn configuration_label(&self) -> Text {
        let mut label = self.strategy_label();
        if self.trial.batch_max() > 1 {
            label = text!("row-batch", row = label, size = self.trial.batch_max());
        }
        self.with_booking(label)
    }

    /// Names the configuration, without its batch size if that is the usual one.
    pub(crate) fn short_label(&self) -> Text {
        if self.trial.batch_max() == COMPARED_BATCH_MAX {
            self.with_booking(self.strategy_label())
        } else {
            self.configuration_label()
        }
    }

    /// Names the strategy, its variant and its guard.
    pub(crate) fn strategy_name(&self) -> String {
        let name = self.trial.qualified_strategy();
        match self.trial.named_guard() {
            Some(guard) => format!("{name} + {guard}"),
            None => name,
        }
    }

    pub(crate) fn strategy_label(&self) -> Text {
        self.strategy_name().into()
    }

    /// Names the design of an ordinary transaction, where the context says that it is one.
    pub(crate) fn design_label(&self) -> Text {
        match self.trial.subject {
            Subject::Ordinary(design) => design.to_string().into(),
            Subject::Strategy(_) | Subject::Variant(..) | Subject::Library { .. } => {
                self.short_label()
            }
        }
    }

    /// Adds the booking mode to `label`, unless it is the default.
    pub(crate) fn with_booking(&self, label: Text) -> Text {
        match self.trial.booking() {
            Booking::Async => text!("row-async", row = label),
            Booking::Sync => label,
        }
    }

    /// Names the row's fault and its injection point, if it has a fault.
    pub(crate) fn fault_label(&self) -> Option<Text> {
        let recorded = self.trial.fault()?;
        Some(match self.scenario_id() {
            Some(id) => text!(
                "fault-at-point",
                fault = by_id::fault(id.fault),
                point = by_id::point(id.point)
            ),
            None => recorded.into(),
        })
    }

    /// Explains a fault scenario's result. If that differs from the prediction, returns the
    /// journal's note instead, which has the server's response or the error.
    pub(crate) fn fault_explanation(&self) -> Text {
        self.scenario
            .as_ref()
            .filter(|_| self.expectation() == Expectation::Met)
            .and_then(|scenario| by_id::scenario_reason(&scenario.name))
            .unwrap_or_else(|| {
                text!(
                    "fault-journal-note",
                    note = self.fault_note.as_deref().unwrap_or_default()
                )
            })
    }
}
