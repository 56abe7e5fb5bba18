//! Finds the replays among the purchases for which an overloaded sale has no room.
//!
//! Those far outnumber the orders, so a whole pre-check for each would slow the sale. This looks up
//! only their primary keys, and pauses between its batches.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::last_read::LastRead;
use crate::domain::order::{NewOrder, Order, OrderId};
use crate::service::app::batch::Batcher;
use crate::service::store::Store;

const BATCH_SIZE: usize = 1024;
/// A shorter pause would cost more statements. After a longer one, the burst of refusals would delay the bookings.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);
/// `Retry-After` rests on a closing time that was read within this time.
const STOCK_AGE_MAX: Duration = Duration::from_millis(250);
/// A database that has stalled does not delay a refusal for longer.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(in crate::service::app) struct Replays(Batcher<OrderId, Option<Order>>);

impl Replays {
    pub(super) fn new(activity: Uuid, store: Store, last_read: Arc<LastRead>) -> Self {
        Self(Batcher::new(
            "replay",
            BATCH_SIZE,
            1,
            move |ids: Vec<OrderId>| {
                let store = store.clone();
                let last_read = Arc::clone(&last_read);
                async move {
                    if ids.len() < BATCH_SIZE {
                        sleep(BATCH_INTERVAL).await;
                    }
                    if last_read.age() > STOCK_AGE_MAX {
                        last_read.record(&store.stock(activity).await?);
                    }
                    let orders = store.booked_orders(&ids).await?;
                    let by_id: HashMap<_, _> =
                        orders.into_iter().map(|order| (order.id, order)).collect();
                    Ok(ids.iter().map(|id| by_id.get(id).cloned()).collect())
                }
            },
        ))
    }

    /// Returns the order with the purchase's id, if the database shows one in time.
    pub async fn original(&self, purchase: &NewOrder) -> Option<Order> {
        timeout(LOOKUP_TIMEOUT, self.0.submit(purchase.id))
            .await
            .ok()?
            .ok()?
    }
}
