//! The activities that a process has loaded. Their settings never change, but retention can delete
//! an activity, whose id may then be used again.

use std::sync::{Arc, PoisonError};

use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use uuid::Uuid;

use super::OpenSale;
use crate::app::App;
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::domain::strategy::StrategyKind;

/// An activity stays cached for this long after it closes, for late buyers.
const CACHE_AFTER_END: SignedDuration = SignedDuration::from_hours(1);
/// The most activities that one statement reads.
const CHECK_SIZE: usize = 500;

impl App {
    /// Returns the cached state of an activity, loading it on first use.
    pub(in crate::app) async fn sale(&self, id: Uuid) -> Result<Arc<OpenSale>, Refusal> {
        match self.cached_sale(id) {
            Some(sale) => Ok(sale),
            // Boxing this rare path keeps the future of every purchase small.
            None => Box::pin(self.load_sale(id)).await,
        }
    }

    pub(in crate::app) fn cached_sale(&self, id: Uuid) -> Option<Arc<OpenSale>> {
        self.open_sales
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(&id)
            .cloned()
    }

    async fn load_sale(&self, id: Uuid) -> Result<Arc<OpenSale>, Refusal> {
        let activity = self.reads.settings(id).await?;
        if let Some(sale) = self.cached_sale(id) {
            return Ok(sale);
        }
        let activity = Arc::unwrap_or_clone(activity);
        let sale =
            OpenSale::new(activity, self).map_err(|cause| self.unservable.report(id, &cause))?;
        self.unservable.clear(id);
        if sale.backlog().is_some() {
            self.store.require_queue_readers(id).await?;
        }

        let mut open_sales = self
            .open_sales
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        let cutoff = Timestamp::now() - CACHE_AFTER_END;
        open_sales.retain(|_, sale| {
            sale.activity.closes_at > cutoff || sale.backlog().is_some_and(|queue| queue.was_seen())
        });
        Ok(Arc::clone(open_sales.entry(id).or_insert(Arc::new(sale))))
    }

    /// Makes the next request load the activity again.
    pub(in crate::app) fn evict_sale(&self, id: Uuid) {
        self.open_sales
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(&id);
    }

    /// Evicts the activities that have been deleted or replaced, and those that the database can no
    /// longer run. Always returns `false`.
    pub(in crate::app) async fn evict_outdated_sales(&self) -> Result<bool, Refusal> {
        let cached: Vec<Arc<Activity>> = {
            let sales = self
                .open_sales
                .read()
                .unwrap_or_else(PoisonError::into_inner);
            sales
                .values()
                .map(|sale| Arc::clone(&sale.activity))
                .collect()
        };
        for cached in cached.chunks(CHECK_SIZE) {
            let ids: Vec<Uuid> = cached.iter().map(|activity| activity.id).collect();
            let mut stored = self.store.activities_by_id(&ids).await?;
            for activity in cached {
                let is_current = stored.remove(&activity.id).is_some_and(|readable| {
                    readable.is_none_or(|stored| is_same_sale(activity, stored))
                });
                let has_lost_its_lock = activity.strategy == StrategyKind::DbAdvisory
                    && self.servers.check_advisory(activity.strategy).is_err();
                if !is_current || has_lost_its_lock {
                    self.evict_sale(activity.id);
                }
            }
        }
        Ok(false)
    }
}

/// The name and the closing time can change during a sale, and are never taken from the cache.
fn is_same_sale(cached: &Activity, mut stored: Activity) -> bool {
    stored.name.clone_from(&cached.name);
    stored.closes_at = cached.closes_at;
    stored.key_suffix == cached.key_suffix && json!(stored) == json!(cached)
}
