//! The activities that a process has loaded. A purchase or a write notices by itself that the settings have
//! changed. A job also notices that of an idle sale, and that retention has deleted an activity, whose id may then
//! be used again.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, PoisonError};

use jiff::Timestamp;
use serde_json::json;
use uuid::Uuid;

use super::OpenSale;
use crate::app::App;
use crate::domain::activity::{Activity, ActivityState};
use crate::domain::error::Refusal;
use crate::domain::strategy::StrategyKind;

/// A sale that has ended stays cached for late buyers, until this many checks in a row have found it unused.
const IDLE_CHECKS_MAX: u8 = 10;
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

    /// Like [`Self::sale`], in the period of a read that starts now. It is for callers that use the gate without
    /// writing the stock, and so would not notice a change.
    pub(in crate::app) async fn current_sale(&self, id: Uuid) -> Result<Arc<OpenSale>, Refusal> {
        if let Some(cached) = self.cached_sale(id)
            && self.reads.settings(id).await?.period != cached.activity.period
        {
            cached.mark_outdated();
        }
        self.sale(id).await
    }

    pub(in crate::app) fn cached_sale(&self, id: Uuid) -> Option<Arc<OpenSale>> {
        self.open_sales
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(&id)
            .filter(|sale| !sale.is_outdated())
            .inspect(|sale| sale.idle_checks.store(0, Relaxed))
            .cloned()
    }

    async fn load_sale(&self, id: Uuid) -> Result<Arc<OpenSale>, Refusal> {
        let activity = self.reads.settings(id).await?;
        if let Some(sale) = self.cached_sale(id) {
            return Ok(sale);
        }
        let sale = OpenSale::new(Arc::clone(&activity), self)
            .map_err(|cause| self.unservable.report(&activity, &cause))?;
        self.unservable.clear(id);
        if sale.backlog().is_some() {
            self.store.require_queue_readers(id).await?;
        }

        let mut open_sales = self
            .open_sales
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        if open_sales.get(&id).is_none_or(|it| it.is_outdated()) {
            open_sales.insert(id, Arc::new(sale));
        }
        Ok(Arc::clone(&open_sales[&id]))
    }

    pub(in crate::app) fn cached_sales(&self) -> Vec<Arc<OpenSale>> {
        let sales = self
            .open_sales
            .read()
            .unwrap_or_else(PoisonError::into_inner);
        sales.values().cloned().collect()
    }

    /// Returns an activity's cached state without counting that as a use.
    pub(in crate::app) fn peek_sale(&self, id: Uuid) -> Option<Arc<OpenSale>> {
        let sales = self
            .open_sales
            .read()
            .unwrap_or_else(PoisonError::into_inner);
        sales.get(&id).cloned()
    }

    /// Makes the next request load the activity again.
    pub(in crate::app) fn evict_sale(&self, id: Uuid) {
        self.open_sales
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(&id);
    }

    /// Evicts the activities that have been deleted or replaced, those that the database can no longer run, and
    /// those that have ended and are no longer used. Always returns `false`.
    pub(in crate::app) async fn evict_outdated_sales(&self) -> Result<bool, Refusal> {
        for cached in self.cached_sales().chunks(CHECK_SIZE) {
            let ids: Vec<Uuid> = cached.iter().map(|sale| sale.activity.id).collect();
            let mut stored = self.store.activities_by_id(&ids).await?;
            for sale in cached {
                let activity = &sale.activity;
                let is_needed = match stored.remove(&activity.id) {
                    None => false,
                    // Its settings are unreadable now.
                    Some(None) => !sale.is_finished(activity.closes_at, ActivityState::Open),
                    Some(Some((stored, _))) if stored.period != activity.period => {
                        sale.mark_outdated();
                        false
                    }
                    Some(Some((stored, state))) => {
                        !sale.is_finished(stored.closes_at, state) && is_same_sale(activity, stored)
                    }
                };
                let has_lost_its_lock = activity.strategy == StrategyKind::DbAdvisory
                    && self.servers.check_advisory(activity.strategy).is_err();
                if !is_needed || has_lost_its_lock {
                    self.evict_sale(activity.id);
                }
            }
        }
        Ok(false)
    }
}

impl OpenSale {
    /// Counts a check, and returns whether the sale has ended, has no backlog, and has long been unused.
    fn is_finished(&self, closes_at: Timestamp, state: ActivityState) -> bool {
        let has_ended = state == ActivityState::Closed || closes_at <= Timestamp::now();
        has_ended
            && !self.backlog().is_some_and(|backlog| backlog.was_seen())
            && self.idle_checks.fetch_add(1, Relaxed) >= IDLE_CHECKS_MAX
    }
}

/// The name and the closing time can change during a sale, and are never taken from the cache.
fn is_same_sale(cached: &Activity, mut stored: Activity) -> bool {
    stored.name.clone_from(&cached.name);
    stored.closes_at = cached.closes_at;
    stored.key_suffix == cached.key_suffix && json!(stored) == json!(cached)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{Connector, Store};
    use crate::strategy::Servers;

    #[tokio::test]
    async fn only_a_sale_that_has_ended_and_has_no_late_buyers_is_evicted() {
        let directory = tempfile::tempdir().unwrap();
        let url = format!("sqlite:{}/sale.db", directory.path().display());
        let store = Store::open(Connector::new(&url).unwrap(), 2).await.unwrap();
        let servers = Servers::for_unit_tests(store.connector(), None);
        let app = App::new(store, servers, None);

        let mut ids = Vec::new();
        for (year, state) in [
            (3000, ActivityState::Open),
            (3000, ActivityState::Paused),
            (3000, ActivityState::Closed),
            (2001, ActivityState::Open),
            (3000, ActivityState::Closed),
        ] {
            let activity: Activity = serde_json::from_value(json!({
                "strategy": "db-conditional-update",
                "skus": [{"sku": "tea", "stock": 1}],
                "opens_at": "2000-01-01T00:00:00Z",
                "closes_at": format!("{year}-01-01T00:00:00Z"),
            }))
            .unwrap();
            app.store.create_activity(&activity).await.unwrap();
            app.set_state(activity.id, state).await.unwrap();
            ids.push(activity.id);
        }

        for _ in 0..=IDLE_CHECKS_MAX {
            assert!(app.cached_sale(ids[4]).is_some());
            app.evict_outdated_sales().await.unwrap();
        }
        let cached = Vec::from_iter(ids.iter().map(|id| app.cached_sale(*id).is_some()));
        assert_eq!(cached, [true, true, false, false, true]);
    }
}
