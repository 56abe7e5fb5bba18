//! The handler of purchases in a process whose strategies the harness has replaced.

use std::sync::Arc;

use async_trait::async_trait;
use futures::FutureExt;

use super::{Checkout, Handler, check_cart};
use crate::app::App;
use crate::app::deduct::booking::Outcome;
use crate::app::sale::OpenSale;
use crate::app::waiting::caller::Caller;
use crate::domain::error::Refusal;
use crate::domain::order::NewOrder;
use crate::strategy::Substitute;

#[async_trait]
impl Handler for Arc<dyn Substitute> {
    /// A substitute's purchase continues if its client disconnects.
    async fn buy(
        &self,
        app: &App,
        sale: Arc<OpenSale>,
        order: Arc<NewOrder>,
        caller: &Caller,
    ) -> Result<Outcome, Refusal> {
        if !self.replaces(sale.activity.id) {
            return Checkout.buy(app, sale, order, caller).await;
        }
        check_cart(&sale.activity, &order)?;

        let substitute = Arc::clone(self);
        let store = app.store.clone();
        let servers = app.servers.clone();
        let purchase = app.tasks.spawn(async move {
            let booking = substitute.book(&store, &servers, &sale.activity, &order);
            if let Some(booked) = booking.await? {
                return Ok(Outcome::Booked(booked));
            }
            let original = sale.precheck.check(&order).await?;
            original.map(Outcome::Replayed).ok_or(Refusal::Conflict)
        });
        let outcome = purchase.map(|joined| joined.unwrap_or(Err(Refusal::OutcomeUnknown)));
        caller.wait_for_outcome(outcome).await
    }
}
