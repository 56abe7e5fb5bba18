//! Coalesces the reads that buyers poll. Nothing is cached: a request shares only a read that
//! starts after it arrived, so it sees every change that was confirmed before.

pub(super) mod shared;
pub(super) mod traffic;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::timeout;
use uuid::Uuid;

use super::batch::{Batcher, PerActivity};
use crate::domain::activity::{Activity, ActivityFilter, ActivityState, Position, Sku};
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::domain::order::{Order, OrderId};
use crate::store::{Lane, Store, StoreError, Units};

const BATCH_SIZE: usize = 512;
/// With a second worker, one slow read does not delay all later requests.
const WORKERS: usize = 2;
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// An activity with its current state and stock.
#[derive(Debug, Clone)]
pub struct ActivitySnapshot {
    pub settings: Activity,
    pub state: ActivityState,
    pub counts: BTreeMap<Sku, Units>,
    /// The database's time at the read.
    pub now: Timestamp,
}

#[derive(Debug)]
pub(crate) struct Reads {
    store: Store,
    settings: PerActivity<(), Result<Arc<Activity>, StoreError>>,
    activities: PerActivity<(), Result<Arc<ActivitySnapshot>, StoreError>>,
    orders: PerActivity<OrderId, Result<Option<Order>, StoreError>>,
}

impl Reads {
    pub(super) fn new(store: Store) -> Self {
        Self {
            store,
            settings: PerActivity::default(),
            activities: PerActivity::default(),
            orders: PerActivity::default(),
        }
    }

    /// Returns the order, if it is in the database.
    pub(super) async fn order(&self, id: OrderId) -> Result<Option<Order>, Refusal> {
        let batcher = self.orders.get_or_start(id.activity, || {
            let store = self.store.clone();
            Batcher::new("order", BATCH_SIZE, WORKERS, move |ids| {
                let store = store.clone();
                async move { store.orders_by_id(&ids).await }
            })
        });
        read(batcher.submit(id)).await
    }

    /// Returns the activity's settings, which all the first buyers of a spike need.
    pub(super) async fn settings(&self, id: Uuid) -> Result<Arc<Activity>, Refusal> {
        let batcher = self.settings.get_or_start(id, || {
            let store = self.store.clone();
            Batcher::new("settings", BATCH_SIZE, 1, move |requests| {
                let store = store.clone();
                async move {
                    let settings = store
                        .activity(id)
                        .await
                        .map(|(settings, _)| Arc::new(settings));
                    Ok(vec![settings; requests.len()])
                }
            })
        });
        read(batcher.submit(())).await
    }

    /// Returns the activity, or `NotFound`.
    pub(crate) async fn activity(&self, id: Uuid) -> Result<Arc<ActivitySnapshot>, Refusal> {
        let batcher = self.activities.get_or_start(id, || {
            let store = self.store.clone();
            Batcher::new("activity", BATCH_SIZE, WORKERS, move |requests| {
                let store = store.clone();
                async move { Ok(vec![snapshot(&store, id).await; requests.len()]) }
            })
        });
        read(batcher.submit(())).await
    }

    /// Lists activities in descending order of id.
    pub(crate) async fn activities(
        &self,
        filter: ActivityFilter,
        after: Option<Uuid>,
        limit: i64,
    ) -> Result<Vec<ActivitySnapshot>, Refusal> {
        let store = &self.store;
        Ok(with_stock(
            store,
            Lane::List,
            store.activities(filter, after, limit).await?,
        )
        .await?)
    }

    /// Returns a page of the list that has running activities first, and the position of its last
    /// activity if more follow.
    pub(crate) async fn activities_running_first(
        &self,
        filter: ActivityFilter,
        now: Timestamp,
        after: Option<Position>,
        page_size: usize,
    ) -> Result<(Vec<ActivitySnapshot>, Option<Position>), Refusal> {
        let store = &self.store;
        let mut page = store
            .activities_running_first(filter, now, after, page_size + 1)
            .await?;
        let has_more = page.len() > page_size;
        page.truncate(page_size);

        let next = page.last().filter(|_| has_more).map(|(last, _)| *last);
        let activities = page.into_iter().map(|(_, activity)| activity).collect();
        Ok((with_stock(store, Lane::List, activities).await?, next))
    }
}

/// Waits for the result of one request in a shared read.
async fn read<T>(
    request: impl Future<Output = Result<Result<T, StoreError>, StoreError>>,
) -> Result<T, Refusal> {
    let result = timeout(READ_TIMEOUT, request).await;
    Ok(result.map_err(|_elapsed| BusyCause::SlowDatabase)???)
}

async fn snapshot(store: &Store, id: Uuid) -> Result<Arc<ActivitySnapshot>, StoreError> {
    let mut snapshots = with_stock(store, Lane::Shared, vec![store.activity(id).await?]).await?;
    snapshots.pop().map(Arc::new).ok_or(StoreError::Internal)
}

async fn with_stock(
    store: &Store,
    lane: Lane<'_>,
    activities: Vec<(Activity, ActivityState)>,
) -> Result<Vec<ActivitySnapshot>, StoreError> {
    let ids: Vec<Uuid> = activities.iter().map(|(activity, _)| activity.id).collect();
    let mut counts = store.stock_counts(lane, &ids).await?;
    let now = store.now_in(lane).await?;

    let snapshots = activities
        .into_iter()
        .map(|(settings, state)| ActivitySnapshot {
            counts: counts.remove(&settings.id).unwrap_or_default(),
            settings,
            state,
            now,
        });
    Ok(snapshots.collect())
}
