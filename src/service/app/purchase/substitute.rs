//! Purchases in a sale whose checkout the harness has replaced.

use std::sync::Arc;

use tokio::time::{Instant, timeout_at};

use crate::app::App;
use crate::app::checkout::RESPONSE_TIMEOUT;
use crate::app::sale::OpenSale;
use crate::domain::error::Refusal;
use crate::domain::order::NewOrder;
use crate::domain::outcome::Outcome;
use crate::strategy::Substitute;

impl App {
    /// A substitute's purchase continues if its client disconnects.
    pub(super) async fn buy_with(
        &self,
        substitute: &Arc<dyn Substitute>,
        sale: &Arc<OpenSale>,
        order: &Arc<NewOrder>,
        arrived: Instant,
    ) -> Result<Outcome, Refusal> {
        sale.checkout.check_cart(order)?;

        let substitute = Arc::clone(substitute);
        let sale = Arc::clone(sale);
        let order = Arc::clone(order);
        let servers = self.servers.clone();
        let purchase = self.tasks.spawn(async move {
            let booking = substitute.book(&sale.store, &servers, &sale.activity, &order);
            if let Some(booked) = booking.await? {
                return Ok(Outcome::Booked(booked));
            }
            let original = sale.checkout.precheck.check(&order).await?;
            original.map(Outcome::Replayed).ok_or(Refusal::Conflict)
        });
        match timeout_at(arrived + RESPONSE_TIMEOUT, purchase).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) | Err(_) => Err(Refusal::OutcomeUnknown),
        }
    }
}
