//! Routes purchases to a flawed handler, in a process that reproduces an incident.

use std::sync::Arc;

use super::App;
use super::booking::Outcome;
use super::open_sale::OpenSale;
use crate::domain::error::Refusal;
use crate::domain::order::NewOrder;
use crate::service::control::Flaw;

impl App {
    /// Handles every purchase with `flaw`, if there is one.
    pub(crate) fn with_flaw(mut self, flaw: Option<Flaw>) -> Self {
        if let Some(flaw) = flaw {
            tracing::warn!(%flaw, "handling purchases with a deliberate design flaw");
        }
        self.flaw = flaw;
        self
    }

    /// Like any purchase, this continues if its client disconnects.
    pub(super) async fn buy_with_flaw(
        &self,
        flaw: Flaw,
        sale: Arc<OpenSale>,
        order: Arc<NewOrder>,
    ) -> Result<Outcome, Refusal> {
        let store = self.store.clone();
        let servers = self.servers.clone();
        let purchase = self.tasks.spawn(async move {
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
