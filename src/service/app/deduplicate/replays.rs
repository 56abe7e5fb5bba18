//! Finds the replays among the purchases that overloaded sales would refuse.
//!
//! Those far outnumber the orders, so a whole pre-check for each would slow the sales. This looks up only their
//! primary keys, for all sales together and outside of the pool, and pauses between its batches.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::database::Database;
use super::last_read::LastRead;
use crate::app::batch::Batcher;
use crate::domain::order::{Order, OrderId};
use crate::store::{Lane, StoreError};

const BATCH_SIZE: usize = 1024;
/// A shorter pause would cost more statements. After a longer one, the burst of refusals would delay the bookings.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);
/// Refusals rest on the closing time and the stock, so each batch reads those of one sale again, if they have this age.
const STOCK_AGE_MAX: Duration = Duration::from_millis(250);
/// A database that has stalled does not delay a refusal for longer.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Replays {
    database: Arc<dyn Database>,
    /// It starts on first use, because an `App` may be created outside of a runtime.
    lookups: OnceLock<Batcher<Lookup, Option<Order>>>,
}

#[derive(Debug, Clone)]
struct Lookup {
    id: OrderId,
    last_read: Arc<LastRead>,
}

impl Replays {
    pub(crate) fn new(database: Arc<dyn Database>) -> Self {
        Self {
            database,
            lookups: OnceLock::new(),
        }
    }

    /// Returns the order with this id, if the database shows one in time. `last_read` belongs to its sale.
    pub(crate) async fn original(&self, id: OrderId, last_read: &Arc<LastRead>) -> Option<Order> {
        let lookups = self.lookups.get_or_init(|| {
            let database = Arc::clone(&self.database);
            Batcher::new("replay", BATCH_SIZE, 1, move |batch| {
                look_up(Arc::clone(&database), batch)
            })
        });
        let last_read = Arc::clone(last_read);
        timeout(LOOKUP_TIMEOUT, lookups.submit(Lookup { id, last_read }))
            .await
            .ok()?
            .ok()?
    }
}

async fn look_up(
    database: Arc<dyn Database>,
    batch: Vec<Lookup>,
) -> Result<Vec<Option<Order>>, StoreError> {
    if batch.len() < BATCH_SIZE {
        sleep(BATCH_INTERVAL).await;
    }
    if let Some(stalest) = batch.iter().max_by_key(|it| it.last_read.age())
        && stalest.last_read.age() > STOCK_AGE_MAX
        && let Ok(stock) = database.stock_in(Lane::Spare, stalest.id.activity).await
    {
        stalest.last_read.record(&stock);
    }

    let ids = Vec::from_iter(batch.iter().map(|lookup| lookup.id));
    let orders = database.booked_orders(Lane::Spare, &ids).await?;
    let by_id: HashMap<_, _> = orders.into_iter().map(|order| (order.id, order)).collect();
    Ok(ids.iter().map(|id| by_id.get(id).cloned()).collect())
}
