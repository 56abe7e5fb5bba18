//! Finds the sale of a purchase, passes the purchase to that sale's `checkout`, and counts the response.

mod substitute;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use super::App;
use super::queue::START_TIME;
use super::sale::OpenSale;
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, OrderState};
use crate::domain::outcome::{Outcome, PurchaseOutcome};
use crate::strategy::check_control;

/// How many changes of its activity one purchase follows.
const RELOADS_MAX: u32 = 8;

/// Counts a purchase when it is dropped, so that one whose caller has gone is counted too.
struct Counter<'a> {
    app: &'a App,
    activity: Uuid,
    sale: Option<Arc<OpenSale>>,
    arrived: Instant,
    /// `None` if the activity does not exist.
    outcome: Option<PurchaseOutcome>,
}

impl App {
    /// Makes a purchase. It is idempotent: the same order id buys at most once, in any process.
    ///
    /// Dropping the future withdraws the purchase, unless its transaction has begun or Redis has queued it.
    pub(crate) fn purchase<'a>(
        &'a self,
        order: &'a Arc<NewOrder>,
        arrived: Instant,
    ) -> impl Future<Output = Result<Outcome, Refusal>> {
        let mut counter = Counter {
            app: self,
            activity: order.id.activity,
            sale: None,
            arrived,
            outcome: Some(PurchaseOutcome::Abandoned),
        };
        async move {
            let result = self.buy(order, arrived, &mut counter.sale).await;
            counter.outcome = match &result {
                Err(Refusal::NotFound { .. }) if counter.sale.is_none() => None,
                result => Some(result.into()),
            };
            drop(counter);
            result
        }
    }

    async fn buy(
        &self,
        order: &Arc<NewOrder>,
        arrived: Instant,
        loaded: &mut Option<Arc<OpenSale>>,
    ) -> Result<Outcome, Refusal> {
        let id = order.id.activity;
        let mut reloads = 0;
        let mut is_in_doubt = false;
        loop {
            let sale = &*loaded.insert(match self.cached_sale(id) {
                Some(sale) => sale,
                None => match Box::pin(self.load_in_time(id, arrived)).await {
                    Err(_) if is_in_doubt => return Err(Refusal::OutcomeUnknown),
                    sale => sale?,
                },
            });
            if sale.activity.is_control() {
                check_control(&self.servers)
                    .map_err(|cause| self.unservable.report(&sale.activity, &cause))?;
            }
            let result = match &sale.substitute {
                None => sale.checkout.buy(order, arrived).await,
                Some(substitute) => Box::pin(self.buy_with(substitute, sale, order, arrived)).await,
            };

            match &result {
                Err(refusal) if !refusal.is_final() => {
                    is_in_doubt |= matches!(refusal, Refusal::OutcomeUnknown);
                    // The purchase starts again under the new settings, and keeps its deadline.
                    if sale.is_outdated() && reloads < RELOADS_MAX {
                        reloads += 1;
                        continue;
                    }
                    if is_in_doubt {
                        return Err(Refusal::OutcomeUnknown);
                    }
                }
                // The request that committed this order may have lost its response, and so not confirmed it.
                Ok(Outcome::Replayed(original))
                    if original.is_live() && original.status != OrderState::Accepted =>
                {
                    self.store.confirm_again(original);
                }
                Ok(Outcome::Accepted(_) | Outcome::AcceptedAgain(_)) => self.wake_consumer(sale),
                _ => {}
            }
            return result;
        }
    }

    async fn load_in_time(&self, id: Uuid, arrived: Instant) -> Result<Arc<OpenSale>, Refusal> {
        let deadline = arrived + self.queue_options.queue_wait() + START_TIME;
        let sale = timeout_at(deadline, self.sale(id)).await;
        sale.map_err(|_elapsed| BusyCause::SlowDatabase)?
    }

    /// Returns the seconds after which a refused purchase should be retried, if it should.
    pub(crate) fn retry_after_s(
        &self,
        order: &NewOrder,
        arrived: Instant,
        refusal: &Refusal,
    ) -> Option<u64> {
        let usual_s = refusal.retry_s()?;
        match self.cached_sale(order.id.activity) {
            Some(sale) => sale.checkout.retry_after_s(order, arrived, refusal),
            None => Some(usual_s),
        }
    }

    /// Counts a purchase that has ended before it reached its sale.
    pub(crate) fn count_early_refusal(
        &self,
        id: Uuid,
        outcome: PurchaseOutcome,
        latency: Duration,
    ) {
        if let Some(sale) = self.cached_sale(id) {
            sale.count_response(outcome, latency);
        } else if let Some(recorder) = self.recorders.of_unverified(id) {
            recorder.count_response(outcome, latency);
        }
    }
}

impl Drop for Counter<'_> {
    fn drop(&mut self) {
        let latency = self.arrived.elapsed();
        match (self.outcome, &self.sale) {
            (Some(outcome), Some(sale)) => sale.count_response(outcome, latency),
            (Some(outcome), None) => self
                .app
                .count_early_refusal(self.activity, outcome, latency),
            (None, _) => {}
        }
    }
}
