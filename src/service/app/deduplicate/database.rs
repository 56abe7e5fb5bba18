//! What a purchase reads from the database. The simulation replaces it with one in virtual time.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use jiff::Timestamp;
use uuid::Uuid;

use crate::domain::activity::UserId;
use crate::domain::order::{NewOrder, Order, OrderId};
use crate::store::{Lane, Permits, Stock, Store, StoreError};

/// The methods of [`Store`] that have the same names.
#[async_trait]
pub(in crate::app) trait Database: Debug + Send + Sync {
    fn permits(&self) -> &Permits;

    fn can_encode(&self, text: &str) -> bool;

    async fn stock_in(&self, lane: Lane<'_>, activity: Uuid) -> Result<Stock, StoreError>;

    async fn orders_of(
        &self,
        lane: Lane<'_>,
        activity: Uuid,
        purchases: &[Arc<NewOrder>],
    ) -> Result<Vec<Order>, StoreError>;

    async fn booked_orders(
        &self,
        lane: Lane<'_>,
        ids: &[OrderId],
    ) -> Result<Vec<Order>, StoreError>;

    async fn buyers(
        &self,
        lane: Lane<'_>,
        activity: Uuid,
        since: (Timestamp, Uuid),
        limit: i64,
    ) -> Result<Vec<(Timestamp, Uuid, UserId)>, StoreError>;
}

#[async_trait]
impl Database for Store {
    fn permits(&self) -> &Permits {
        Self::permits(self)
    }

    fn can_encode(&self, text: &str) -> bool {
        Self::can_encode(self, text)
    }

    async fn stock_in(&self, lane: Lane<'_>, activity: Uuid) -> Result<Stock, StoreError> {
        Self::stock_in(self, lane, activity).await
    }

    async fn orders_of(
        &self,
        lane: Lane<'_>,
        activity: Uuid,
        purchases: &[Arc<NewOrder>],
    ) -> Result<Vec<Order>, StoreError> {
        Self::orders_of(self, lane, activity, purchases).await
    }

    async fn booked_orders(
        &self,
        lane: Lane<'_>,
        ids: &[OrderId],
    ) -> Result<Vec<Order>, StoreError> {
        Self::booked_orders(self, lane, ids).await
    }

    async fn buyers(
        &self,
        lane: Lane<'_>,
        activity: Uuid,
        since: (Timestamp, Uuid),
        limit: i64,
    ) -> Result<Vec<(Timestamp, Uuid, UserId)>, StoreError> {
        Self::buyers(self, lane, activity, since, limit).await
    }
}
