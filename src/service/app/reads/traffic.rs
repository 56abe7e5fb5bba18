//! Reads an activity's order rate and backlog for monitoring.

use futures::future::join_all;
use jiff::Timestamp;
use serde::Serialize;

use crate::app::{ActivitySnapshot, App, lock};
use crate::domain::activity::{Activity, Booking};
use crate::domain::error::Refusal;

/// The load on an activity, over all service processes.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct Traffic {
    /// The orders booked per second, averaged over the last two seconds.
    orders_per_s: f64,
    /// The accepted orders that are not booked yet. Absent with sync booking, and while Redis is
    /// unavailable.
    #[serde(skip_serializing_if = "Option::is_none")]
    backlog: Option<u64>,
}

impl App {
    /// Returns the traffic of each activity at `now`, by the database's clock.
    pub(crate) async fn traffic(
        &self,
        activities: &[ActivitySnapshot],
        now: Timestamp,
    ) -> Result<Vec<Traffic>, Refusal> {
        let ids: Vec<_> = activities.iter().map(|each| each.settings.id).collect();
        let rates = self.store.order_rates(&ids, now).await?;

        // Concurrent reads let an unresponsive Redis cost only one timeout.
        let backlogs = activities
            .iter()
            .map(|each| self.backlog_depth(&each.settings));
        let backlogs = join_all(backlogs).await;

        let traffic = ids.iter().zip(backlogs).map(|(id, backlog)| Traffic {
            orders_per_s: rates.get(id).copied().unwrap_or_default(),
            backlog,
        });
        Ok(traffic.collect())
    }

    async fn backlog_depth(&self, activity: &Activity) -> Option<u64> {
        if activity.booking == Booking::Sync {
            return None;
        }
        let current = lock(&self.queued_sales)
            .iter()
            .find(|sale| sale.activity.id == activity.id)
            .cloned();
        match current {
            Some(sale) => sale.backlog()?.queue.depth().await.ok(),
            // The activity has not started, or is settled.
            None => self.servers.redis.is_some().then_some(0),
        }
    }
}
