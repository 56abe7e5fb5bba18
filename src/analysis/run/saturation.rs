//! Tells a rate that is a configuration's limit from one that more clients could raise.

use flashlock_document::Value;
use flashlock_trial::definition::Workload;
use flashlock_trial::metrics::SATURATION_GAIN_MIN;

use super::{Row, Run};

/// With fewer clients, a row or lock can stand idle while they make their other round trips.
const SLICE_CLIENTS_MIN: u16 = 16;

/// The highest rate that a configuration reached as its clients were multiplied.
#[derive(Clone, Copy)]
pub(crate) struct Saturation<'a> {
    /// The step with that rate.
    pub row: &'a Row,
    /// Acceptances per second with async booking, or else orders per second.
    pub rate: Value,
    /// Whether the rate was still rising, or the load generator limited it.
    pub is_lower_bound: bool,
}

impl Run {
    /// Returns `None` unless the run raised the clients of `row`'s configuration and condition.
    pub(crate) fn saturation<'a>(&'a self, row: &'a Row) -> Option<Saturation<'a>> {
        let steps = self.rows_with(Workload::SaturationStep);
        let mut steps: Vec<_> = std::iter::once(row)
            .chain(steps.filter(|step| step.has_setting_of(row)))
            .filter_map(|step| Some((step, step.intake()?)))
            .collect();
        steps.sort_by_key(|(step, _)| step.trial.load.crowd);

        let fastest = |steps: &[(&'a Row, Value)]| {
            steps
                .iter()
                .copied()
                .max_by(|(_, a), (_, b)| a.value.total_cmp(&b.value))
        };
        let ((last, last_rate), earlier) = steps.split_last()?;
        let (_, earlier_rate) = fastest(earlier)?;
        let (row, rate) = fastest(&steps)?;
        let is_rising = last_rate.value >= earlier_rate.value * SATURATION_GAIN_MIN;
        Some(Saturation {
            row,
            rate,
            is_lower_bound: is_rising || row.is_client_bound() || last.is_client_bound(),
        })
    }
}

impl Row {
    /// Returns whether orders pass one row or lock one at a time while others wait, so that more
    /// clients could not raise the rate.
    pub(crate) fn is_serial(&self) -> bool {
        let is_spread = self.trial.has_several_stock_rows()
            || self.trial.load.skus > 1
            || self.trial.trusts_redis();
        let clients_min = if self.slices > 0 {
            SLICE_CLIENTS_MIN
        } else {
            2
        };
        let lacks_clients = (1..clients_min).contains(&self.trial.load.crowd);
        !self.is_batched() && !is_spread && !lacks_clients && !self.is_client_bound()
    }
}
