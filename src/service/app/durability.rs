//! Keeps the service from confirming what a server may lose.
//!
//! A [`Risk`] refuses new activities. It never stops one that exists, and raises an alarm instead.
//! A database that has lost a confirmed order pauses that sale.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use futures::future::join_all;
use uuid::Uuid;

use super::{App, lock};
use crate::diagnosis::Risk;
use crate::domain::activity::{Activity, Booking};
use crate::domain::error::Refusal;
use crate::gate::{self, ReplicaSet};

const LOST_ORDERS: &str = "the sale is paused, because the database has lost confirmed orders, as in \
    a failover or a restore. Their units would be sold again: remove them from the stock, or restore \
    the orders, and then resume the sale";

impl App {
    /// Fails if every new activity would be refused, and none is left to settle.
    pub(crate) async fn check_start(&self) -> Result<(), Box<dyn std::error::Error>> {
        let risks = self.general_risks().await?;
        if !risks.is_empty() && !self.store.has_unsettled_activity().await? {
            return Err(refusal(&risks).into());
        }
        self.set_risk_alarms(BTreeMap::from([(Uuid::nil(), risks)]));
        Ok(())
    }

    /// Fails if a server may lose the activity's orders or events. The settings are read now, so that a
    /// correction takes effect immediately.
    pub(super) async fn check_durable(&self, activity: &Activity) -> Result<(), Refusal> {
        let risks = self.general_risks().await?;
        if !risks.is_empty() {
            return Err(Refusal::invalid(refusal(&risks)));
        }
        self.check_durable_queue(activity).await
    }

    /// Fails if the activity has a queue, which its Redis may lose.
    pub(super) async fn check_durable_queue(&self, activity: &Activity) -> Result<(), Refusal> {
        if activity.booking == Booking::Async {
            let master = self.servers.replica_set(gate::shard(activity.id))?;
            let risks = self.redis_risks(&master).await;
            if !risks.is_empty() {
                return Err(Refusal::invalid_field("/booking", refusal(&risks)));
            }
        }
        Ok(())
    }

    /// Updates the alarms about risks. Always returns `false`: no work remains.
    pub(super) async fn watch_risks(&self) -> Result<bool, Refusal> {
        // The health check reports a database that is unavailable.
        let Ok(general) = self.general_risks().await else {
            return Ok(false);
        };

        let queues = self.queue_masters();
        let masters: HashMap<_, _> = queues.iter().map(|(_, it)| (&it.key, it)).collect();
        let reads = masters.values().map(|master| self.redis_risks(master));
        let results = join_all(Vec::from_iter(reads)).await;
        let by_master: HashMap<_, _> = masters.keys().copied().zip(results).collect();

        let mut risks = BTreeMap::from([(Uuid::nil(), general)]);
        for (activity, master) in &queues {
            risks.insert(*activity, by_master[&master.key].clone());
        }
        self.set_risk_alarms(risks);
        Ok(false)
    }

    /// Counts the replicas of Redis. Always returns `false`: no work remains.
    pub(super) async fn watch_replicas(&self) -> Result<bool, Refusal> {
        if let Some(sets) = &self.servers.replica_sets {
            sets.refresh().await;
        }
        Ok(false)
    }

    /// Pauses the sales that have lost orders, and reads which are paused for that reason. Always returns
    /// `false`: no work remains.
    pub(super) async fn watch_orders(&self) -> Result<bool, Refusal> {
        self.store.check_confirmed_orders().await?;
        let paused = self.store.paused_for_lost_orders().await?;
        *lock(&self.sales_with_lost_orders) = paused;
        Ok(false)
    }

    /// Returns the alarms about risks, lost orders and missing replicas, by activity.
    pub(crate) fn durability_alarms(&self) -> Vec<(Uuid, String)> {
        let mut alarms = Vec::from_iter(lock(&self.risk_alarms).clone());
        let paused = lock(&self.sales_with_lost_orders).clone();
        alarms.extend(paused.into_iter().map(|it| (it, LOST_ORDERS.to_string())));
        for (activity, master) in self.queue_masters() {
            let shortfall = master.shortfall();
            alarms.extend(shortfall.map(|it| (activity, format!("purchases receive 503: {it}"))));
        }
        alarms.retain(|(activity, _)| !self.is_rehearsal(*activity));
        alarms
    }

    /// Returns the risks that concern every activity: those of the database and of the event stream.
    async fn general_risks(&self) -> Result<Vec<Risk>, Refusal> {
        if self.servers.accepts_data_loss {
            return Ok(Vec::new());
        }
        let mut risks = Risk::of_database(&self.store).await?;
        if let Some(master) = &self.servers.stream_master {
            risks.extend(self.redis_risks(master).await);
        }
        Ok(risks)
    }

    async fn redis_risks(&self, master: &ReplicaSet) -> Vec<Risk> {
        if self.servers.accepts_data_loss {
            return Vec::new();
        }
        Risk::of_redis(master).await
    }

    /// Returns the Redis master of each current activity with async booking.
    fn queue_masters(&self) -> Vec<(Uuid, Arc<ReplicaSet>)> {
        let sales = lock(&self.queued_sales);
        let masters = sales.iter().filter_map(|sale| {
            let backlog = sale.backlog()?;
            Some((sale.activity.id, Arc::clone(&backlog.replicas)))
        });
        masters.collect()
    }

    fn set_risk_alarms(&self, mut risks: BTreeMap<Uuid, Vec<Risk>>) {
        risks.retain(|_, risks| !risks.is_empty());
        let mut alarms = lock(&self.risk_alarms);
        let previous = std::mem::take(&mut *alarms);
        for (activity, risks) in risks {
            let refused = if activity.is_nil() { "" } else { "async " };
            let alarm = format!("new {refused}activities are refused: {}", describe(&risks));
            if previous.get(&activity) != Some(&alarm) {
                tracing::error!(%activity, "{alarm}");
            }
            alarms.insert(activity, alarm);
        }
    }
}

fn describe(risks: &[Risk]) -> String {
    Vec::from_iter(risks.iter().map(Risk::to_string)).join("; ")
}

fn refusal(risks: &[Risk]) -> String {
    format!(
        "{}. To sell despite this, start the service with --accept-data-loss",
        describe(risks)
    )
}
