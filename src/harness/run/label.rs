//! Translatable descriptions of a row, built from its trial's parameters.

use super::row::Row;
use crate::domain::activity::{Booking, Guard};
use crate::harness::text::{Text, by_id, text};

impl Row {
    /// Returns the translatable form of [`Row::name`].
    pub(crate) fn label(&self) -> Text {
        let trial = &self.trial;
        let mut label = self.configuration_label();

        if trial.is_twin {
            label = text!("row-repeat", row = label);
        }
        if let Some(percent) = trial.load_percent {
            label = Text::list([label, format!("{percent} %").into()]);
        } else if trial.lasts_ms.is_some() {
            label = text!("row-ramp", row = label);
        }
        if let Some((parameter, value)) = &trial.varied {
            label = Text::list([label, format!("{parameter} {value}").into()]);
        }
        if let Some(fault) = self.fault_label() {
            label = text!("row-fault", row = label, fault = fault);
        }
        if trial.pay_window_s.is_some() {
            label = text!("row-unpaid", row = label);
        }
        label
    }

    /// Names the strategy, guard, batch size and booking mode, without the load.
    pub(crate) fn configuration_label(&self) -> Text {
        let trial = &self.trial;
        let mut label = if self.has_guard(Guard::None) {
            Text::from(trial.strategy.as_str())
        } else {
            Text::from(format!("{} + {}", trial.strategy, trial.guard))
        };

        if trial.batch_max > 1 {
            label = text!("row-batch", row = label, size = trial.batch_max);
        }
        if trial.booking == Booking::Async {
            label = text!("row-async", row = label);
        }
        label
    }

    /// Names the row's fault and its injection point, if it has a fault.
    pub(crate) fn fault_label(&self) -> Option<Text> {
        let recorded = self.trial.fault.as_deref()?;
        Some(match self.scenario_id() {
            Some(id) => text!("fault-at-point", fault = id.fault, point = id.point),
            None => recorded.into(),
        })
    }

    /// Describes the response to the request that the fault interrupted, and the reason for it.
    pub(crate) fn fault_explanation(&self) -> Text {
        let note = self.fault_note.as_deref().unwrap_or_default();

        // The journal records `RESPONSE: REASON`, or an error if the scenario could not run.
        if let Some(scenario) = &self.scenario
            && let Some(response) = note.strip_suffix(&format!(": {}", scenario.why))
            && let Some(reason) = by_id::scenario_reason(&scenario.name)
        {
            return text!("fault-explanation", response = response, reason = reason);
        }
        note.into()
    }
}
