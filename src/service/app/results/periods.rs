//! The periods in which a sale has sold, each with its own strategy.

use jiff::Timestamp;

use crate::domain::activity::Activity;
use crate::store::{PERIODS_MAX, Store, StoreError};

#[derive(Debug, Clone)]
pub(super) struct SalePeriod {
    pub settings: Activity,
    /// `None` for the current period.
    pub ended_at: Option<Timestamp>,
}

impl SalePeriod {
    /// Returns the last periods since the opening, oldest first, or none if there is only one.
    pub(super) async fn read_all(
        store: &Store,
        activity: &Activity,
    ) -> Result<Vec<Self>, StoreError> {
        let ended = store.ended_periods(activity, PERIODS_MAX - 1).await?;
        let mut periods = Vec::from_iter(ended.into_iter().rev().map(|period| Self {
            settings: period.settings,
            ended_at: Some(period.ended_at),
        }));
        if !periods.is_empty() {
            periods.push(Self {
                settings: activity.clone(),
                ended_at: None,
            });
        }
        Ok(periods)
    }

    pub(super) fn number(&self) -> i64 {
        self.settings.period.number
    }

    /// Returns whether an order with this creation time was booked in the period.
    pub(super) fn includes(&self, at_ms: i64) -> bool {
        let began_at = self.settings.period.began_at;
        began_at.is_none_or(|began_at| at_ms > began_at.as_millisecond())
            && (self.ended_at).is_none_or(|ended_at| at_ms <= ended_at.as_millisecond())
    }
}
