//! Purchase handlers with well-known design flaws, which `flashlock incident` runs.
//!
//! Each handles one request on its own, as a first version of a shop would: without the pre-check,
//! limits, batching or a per-activity share of the connection pool.

mod redis_counter;
mod version_retry;

use std::slice::from_ref;
use std::sync::Arc;

pub(crate) use self::redis_counter::stock_key;
use self::redis_counter::{Counter, Decrement};
use crate::domain::activity::Activity;
use crate::domain::order::{Change, NewOrder};
use crate::service::store::Store;
use crate::service::strategy::db_for_update::ForUpdate;
use crate::service::strategy::{Applied, Flaw, Servers, Strategy};

impl Flaw {
    /// Books one order. `store` must not be isolated to a workload.
    pub(crate) async fn book(
        self,
        store: &Store,
        servers: &Servers,
        activity: &Activity,
        order: &Arc<NewOrder>,
    ) -> Applied {
        let change = Change::Book(from_ref(order));
        let decrement = match self {
            Self::UnboundedWaiters => return ForUpdate.apply(store, activity, &change).await,
            Self::ClientRetries => return version_retry::book(store, activity, &change).await,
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
