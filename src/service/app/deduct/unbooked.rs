//! Explains why an accepted order cannot be paid or cancelled yet.

use crate::app::{App, lock};
use crate::domain::activity::ActivityState;
use crate::domain::busy::BusyCause;
use crate::domain::order::OrderId;

impl App {
    /// Returns what keeps an accepted order from being booked.
    pub(in crate::app) async fn why_unbooked(&self, id: OrderId) -> BusyCause {
        let sale = self.cached_sale(id.activity);
        let Some(backlog) = sale.as_ref().and_then(|sale| sale.backlog()) else {
            return BusyCause::OrderReserved;
        };
        if lock(&backlog.stuck).contains(&id) {
            return BusyCause::OrderStuck;
        }
        match self.reads.activity(id.activity).await {
            Ok(activity) if activity.state == ActivityState::Paused => BusyCause::OrderPaused,
            Ok(_) | Err(_) => BusyCause::OrderQueued,
        }
    }
}
