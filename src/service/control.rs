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
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::domain::order::{Change, NewOrder, Order, Verdict};
use crate::gate::{Admission, Admit, Gate};
use crate::store::{Session, Store};
use crate::strategy::db_conditional_update::ConditionalUpdate;
use crate::strategy::db_for_update::ForUpdate;
use crate::strategy::redis_lua::Lua;
use crate::strategy::{Flaw, Servers, Strategy, Substitute};

impl Flaw {
    /// Returns the handler of purchases that has this flaw, or `None` for a bug in locking.
    pub(crate) fn handler(self) -> Option<Arc<dyn Substitute>> {
        match self {
            Self::ReleaseBeforeCommit | Self::ReadBeforeLock | Self::ConstantToken => None,
            Self::CheckThenDecrement => Some(Arc::new(Handler::Counter(Decrement::TwoCommands))),
            Self::TrustRedis => Some(Arc::new(Handler::Counter(Decrement::Script))),
            Self::UnboundedWaiters => Some(Arc::new(Handler::ForUpdate)),
            Self::ClientRetries => Some(Arc::new(Handler::OneVersionCheck)),
            Self::LeakReservation => Some(Arc::new(Handler::LeakingGate)),
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum Handler {
    Counter(Decrement),
    ForUpdate,
    OneVersionCheck,
    LeakingGate,
}

#[async_trait]
impl Substitute for Handler {
    async fn book(
        &self,
        store: &Store,
        servers: &Servers,
        activity: &Activity,
        order: &Arc<NewOrder>,
    ) -> Result<Option<Order>, Refusal> {
        let session = &Session::unlimited(store);
        let change = Change::Book(from_ref(order));
        let verdicts = match *self {
            Self::Counter(decrement) => {
                let redis = servers.redis(activity.strategy)?;
                return Counter { redis, decrement }
                    .book(session, activity, order)
                    .await;
            }
            Self::ForUpdate => ForUpdate.apply(session, activity, &change).await?,
            Self::OneVersionCheck => version_retry::book(session, activity, &change).await?,
            Self::LeakingGate => {
                reserve_under_new_id(servers, activity, order).await?;
                ConditionalUpdate.apply(session, activity, &change).await?
            }
        };
        Ok(verdicts.first().and_then(Verdict::order).cloned())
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
        _ => Err(BusyCause::GateFull.into()),
    }
}
