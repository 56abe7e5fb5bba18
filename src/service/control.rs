//! Purchase handlers with well-known design flaws, which incidents and seeded bugs run.
//!
//! Each handles one request on its own, as a first version of a shop would: without the pre-check,
//! limits, batching or a per-activity share of the connection pool.

mod redis_counter;
mod version_retry;

use std::slice::from_ref;
use std::sync::Arc;

use async_trait::async_trait;
use uuid::Uuid;

pub use self::redis_counter::stock_key;
use self::redis_counter::{Counter, Decrement};
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::domain::order::{Change, NewOrder};
use crate::gate::{Admission, Admit, Gate};
use crate::store::Store;
use crate::strategy::db_conditional_update::ConditionalUpdate;
use crate::strategy::db_for_update::ForUpdate;
use crate::strategy::redis_lua::Lua;
use crate::strategy::{Applied, Flaw, Servers, Strategy, Substitute};

#[async_trait]
impl Substitute for Flaw {
    async fn book(
        &self,
        store: &Store,
        servers: &Servers,
        activity: &Activity,
        order: &Arc<NewOrder>,
    ) -> Applied {
        let change = Change::Book(from_ref(order));
        let decrement = match self {
            Self::UnboundedWaiters => return ForUpdate.apply(store, activity, &change).await,
            Self::ClientRetries => return version_retry::book(store, activity, &change).await,
            Self::LeakReservation => {
                reserve_under_new_id(servers, activity, order).await?;
                return ConditionalUpdate.apply(store, activity, &change).await;
            }
            Self::CheckThenDecrement => Decrement::TwoCommands,
            Self::TrustRedis => Decrement::Script,
        };
        let counter = Counter {
            redis: servers.redis(activity.strategy)?,
            decrement,
        };
        counter.book(store, activity, order).await
    }
}

async fn reserve_under_new_id(
    servers: &Servers,
    activity: &Activity,
    order: &NewOrder,
) -> Result<(), Refusal> {
    let mut reservation = order.clone();
    reservation.id.purchase = Uuid::new_v4();
    let gate = Gate::new(
        activity.id,
        &activity.key_suffix,
        servers.redis(activity.strategy)?,
    );
    match Lua.admit(&gate, &[Arc::new(reservation)]).await?.as_deref() {
        Some([Admission::Admitted]) => Ok(()),
        _ => Err(Refusal::BUSY),
    }
}
