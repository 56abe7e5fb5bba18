//! The jobs that watch the queues of all current activities. Every process runs them, because it
//! needs the last known backlog when Redis becomes unavailable.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use futures::future::join_all;
use futures::{StreamExt, stream};
use uuid::Uuid;

use crate::app::reserve::backlog::Backlog;
use crate::app::sale::OpenSale;
use crate::app::stalls::Work;
use crate::app::{App, lock};
use crate::domain::error::Refusal;
use crate::domain::order::Order;
use crate::metric;
use crate::store::QueuedActivity;

/// The survey runs in every process, so it also reports a queue that no process consumes.
pub(in crate::app) const JOB: &str = "booking";
/// With more queues than this, they take turns in the frequent poll.
const QUEUES_PER_POLL: usize = 100;
/// The most orders that one alarm names.
const LISTED_MAX: usize = 5;

#[derive(Default)]
struct Status {
    depth: u64,
    age_ms: i64,
}

impl App {
    /// Finds the current queues, tells them their closing time, and exports their depth and age.
    pub(in crate::app) async fn survey_queues(&self) -> Result<bool, Refusal> {
        if self.servers.redis.is_none() {
            return Ok(false);
        }

        let activities = self.store.queued_activities().await?;
        self.stalls.retain(JOB, |id| {
            activities.iter().any(|activity| activity.id == id)
        });
        let mut sales = Vec::new();
        let mut surveys = Vec::new();
        for activity in activities {
            // The stock check reports an activity that cannot be loaded.
            if let Ok(sale) = self.sale(activity.id).await {
                sales.push(Arc::clone(&sale));
                surveys.push(self.survey(sale, activity));
            }
        }
        *lock(&self.queued_sales) = sales;

        let results: Vec<_> = stream::iter(surveys)
            .buffer_unordered(QUEUES_PER_POLL)
            .collect()
            .await;

        if !results.is_empty()
            && let Err(error) = self.close_orders_with_tombstones().await
        {
            tracing::warn!(%error, "cannot check yet whether a cancelled order was booked");
        }

        // While no queue can be read, the gauges keep their last values.
        let statuses: Vec<&Status> = results.iter().flatten().collect();
        if results.is_empty() || !statuses.is_empty() {
            let depth: u64 = statuses.iter().map(|status| status.depth).sum();
            let age_ms = statuses
                .iter()
                .map(|status| status.age_ms)
                .fold(0, i64::max);
            metrics::gauge!(metric::BACKLOG_DEPTH).set(depth as f64);
            metrics::gauge!(metric::BACKLOG_AGE_SECONDS).set(age_ms as f64 / 1000.0);
        }
        results
            .into_iter()
            .find_map(Result::err)
            .map_or(Ok(false), Err)
    }

    async fn survey(
        &self,
        sale: Arc<OpenSale>,
        activity: QueuedActivity,
    ) -> Result<Status, Refusal> {
        let Some(backlog) = sale.backlog() else {
            return Ok(Status::default());
        };
        backlog.is_recorded.store(activity.has_backlog, SeqCst);
        let status = async {
            if activity.is_draining {
                self.advance_draining(activity.id).await?;
            }
            backlog.queue.close_at(activity.closes_at).await?;
            let depth = backlog.depth().await?;
            let oldest = backlog.queue.oldest(1).await?;
            let age_ms = oldest.first().map_or(0, |hold| hold.age_ms);

            let has_advanced = backlog.has_advanced(oldest.first().map(|hold| hold.order.id));
            let progress = if has_advanced || activity.is_paused {
                Ok(())
            } else {
                Err(format!(
                    "the oldest of {depth} accepted orders is not being booked"
                ))
            };
            self.stalls.record(Work::For(JOB, activity.id), &progress);
            let stuck = if depth > 0 {
                backlog.queue.stuck().await?
            } else {
                Vec::new()
            };
            *lock(&backlog.stuck) = stuck;
            Ok(Status { depth, age_ms })
        };
        let status = status.await;

        if backlog.was_seen() {
            self.wake_consumer(&sale);
        }
        // Without Redis, a process can report a backlog that it saw, but cannot rule one out.
        if status.is_ok() || backlog.was_seen() {
            self.record_backlog(backlog).await;
        }
        status
    }

    /// Returns an alarm for each activity with accepted orders that the database keeps refusing.
    pub(in crate::app) fn stuck_order_alarms(&self) -> Vec<(Uuid, String)> {
        let sales = lock(&self.queued_sales);
        let alarms = sales.iter().filter_map(|sale| {
            let stuck = lock(&sale.backlog()?.stuck);
            let listed: Vec<String> = stuck
                .iter()
                .take(LISTED_MAX)
                .map(ToString::to_string)
                .collect();
            let alarm = format!(
                "accepted orders that the database keeps refusing: {}, including {}. Remove the \
                 cause, such as a constraint or the buyer's other order, or cancel these",
                stuck.len(),
                listed.join(", ")
            );
            (!stuck.is_empty()).then_some((sale.activity.id, alarm))
        });
        alarms.collect()
    }

    /// Returns up to `limit` orders that the database keeps refusing, and whose purchase id starts
    /// with `prefix`.
    pub(crate) async fn stuck_orders(
        &self,
        prefix: &str,
        limit: usize,
    ) -> Result<Vec<Order>, Refusal> {
        let mut ids = Vec::new();
        for sale in lock(&self.queued_sales).iter() {
            if let Some(backlog) = sale.backlog().filter(|_| !sale.activity.rehearsal) {
                ids.extend_from_slice(&lock(&backlog.stuck));
            }
        }
        ids.retain(|id| id.purchase.to_string().starts_with(prefix));

        let mut orders = Vec::new();
        for id in ids.into_iter().take(limit) {
            orders.extend(self.sale(id.activity).await?.accepted(id).await?);
        }
        Ok(orders)
    }

    /// Notices entries that other processes have queued, and queues that have drained.
    pub(in crate::app) async fn poll_queues(&self) -> Result<bool, Refusal> {
        let polled = {
            let mut sales = lock(&self.queued_sales);
            let count = sales.len().min(QUEUES_PER_POLL);
            let polled = sales[..count].to_vec();
            sales.rotate_left(count);
            polled
        };
        join_all(polled.iter().map(|sale| self.poll_queue(sale))).await;
        Ok(false)
    }

    async fn poll_queue(&self, sale: &Arc<OpenSale>) {
        let Some(backlog) = sale.backlog() else {
            return;
        };
        match backlog.depth().await {
            Ok(0) => self.record_backlog(backlog).await,
            Ok(_) => self.wake_consumer(sale),
            Err(_logged_by_the_survey) => {}
        }
    }

    async fn record_backlog(&self, backlog: &Backlog) {
        let has_entries = backlog.was_seen();
        if backlog.is_recorded.swap(has_entries, SeqCst) != has_entries {
            let activity = backlog.queue.gate.activity;
            let _retried_after_the_next_survey =
                self.store.record_backlog(activity, has_entries).await;
        }
    }
}
