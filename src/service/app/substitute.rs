//! The handler of purchases in a process that runs with a deliberate design flaw.

use std::sync::Arc;

use async_trait::async_trait;

use super::App;
use super::booking::Outcome;
use super::open_sale::OpenSale;
use super::purchase::{Handler, check_cart};
use crate::domain::error::Refusal;
use crate::domain::order::NewOrder;
use crate::service::strategy::Flaw;

#[async_trait]
impl Handler for Flaw {
    /// Like any purchase, this continues if its client disconnects.
    async fn buy(
        &self,
        app: &App,
        sale: Arc<OpenSale>,
        order: Arc<NewOrder>,
    ) -> Result<Outcome, Refusal> {
        check_cart(&sale.activity, &order)?;

        let flaw = *self;
        let store = app.store.clone();
        let servers = app.servers.clone();
        let purchase = app.tasks.spawn(async move {
            let mut booked = flaw.book(&store, &servers, &sale.activity, &order).await?;
            if let Some(booked) = booked.pop().flatten() {
                return Ok(Outcome::Booked(booked));
            }
            let original = sale.precheck.check(&order).await?;
            original.map(Outcome::Replayed).ok_or(Refusal::Conflict)
        });
        purchase.await.unwrap_or(Err(Refusal::OutcomeUnknown))
    }
}
