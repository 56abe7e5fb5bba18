//! Lets the harness sell with code that the service does not offer.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use uuid::Uuid;

use super::Servers;
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order};
use crate::store::Store;

/// Books each purchase on its own, without the pre-check, limits, batching or the activity's strategy.
#[async_trait]
pub trait Substitute: Debug + Send + Sync {
    /// Returns whether it handles the purchases of `activity`.
    fn replaces(&self, _activity: Uuid) -> bool {
        true
    }

    /// Books one order. Without an order in the result, the
    /// pre-check explains why there is none.
    async fn book(
        &self,
        store: &Store,
        servers: &Servers,
        activity: &Activity,
        order: &Arc<NewOrder>,
    ) -> Result<Option<Order>, Refusal>;

    /// Is called at least once before a cancellation is confirmed.
    async fn cancelled(&self, _servers: &Servers, _order: &Order) -> Result<(), Refusal> {
        Ok(())
    }
}
