//! Reserves stock in Redis, before the database is written.

pub(super) mod backlog;
pub(super) mod gate_client;
mod settlement;

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use tokio::time::Instant;

pub(super) use self::settlement::{Reservation, Settlement, release_refused};
use crate::domain::activity::Sku;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order, OrderId};
use crate::gate::{Admission, GateError};

/// What a purchase needs of the gate. The simulation replaces [`gate_client::GateClient`] with one in virtual time.
#[async_trait]
pub(super) trait Reserver: Debug + Send + Sync {
    /// Tries to reserve the order's units. Returns `None` while the gate is unavailable, and `Busy`
    /// if this process could not call it in time.
    async fn admit(
        &self,
        order: &Arc<NewOrder>,
        deadline: Instant,
    ) -> Result<Option<Admission>, Refusal>;

    /// Returns whether each order has a reservation, or nothing while the gate is unavailable.
    async fn reservations(&self, orders: &[Arc<NewOrder>]) -> Vec<bool>;

    /// Returns the order if Redis holds a reservation for it.
    async fn accepted(&self, id: OrderId) -> Result<Option<Order>, GateError>;

    /// Returns the unreserved units of a SKU that were too few for `order`, or 0 if they are unknown.
    async fn units_left(&self, order: &NewOrder, sku: &Sku) -> i64;

    /// Releases a reservation that was requested at `requested_at`, and returns whether it is certain that no
    /// job will book it.
    async fn withdraw(&self, order: &NewOrder, requested_at: Instant) -> bool;

    /// Makes Redis agree with what the database did with `order`.
    async fn settle(&self, order: &NewOrder, settlement: Settlement<'_>);
}
