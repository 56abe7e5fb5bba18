//! Changes an activity's strategy and its other settings. `store/period.rs` explains why that is safe.

use std::time::Duration;

use serde_json::json;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::{App, CHANGE_STRATEGY};
use crate::domain::activity::{Activity, ActivityState, Booking, SettingsChange};
use crate::domain::error::Refusal;
use crate::domain::strategy::Server;
use crate::gate::{Gate, OrderStream};
use crate::store::{BacklogPolicy, ChangeKey, ChangeProgress, StoreError};
use crate::strategy::check_control;
use crate::strategy::locked::Lock;

const CONFLICTS_MAX: u32 = 5;
/// A request waits this long for a backlog to be booked. The change then completes without it.
const DRAIN_WAIT: Duration = Duration::from_secs(8);
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(20);
const TRIAL_WAIT_MS: i64 = 2_000;
const BACKLOG_DISCARDED: &str =
    "any orders that Redis has accepted and that are not booked were given up";

/// A request to change settings.
#[derive(Debug, Default)]
pub(crate) struct SettingsRequest {
    pub change: SettingsChange,
    /// Whether accepted orders may be given up, if their Redis is unavailable.
    pub discards_backlog: bool,
}

impl SettingsRequest {
    pub(super) fn is_empty(&self) -> bool {
        self.change.is_empty() && !self.discards_backlog
    }
}

/// A valid change of the settings.
struct Plan {
    current: Activity,
    /// An earlier change that still waits for its backlog, and to which this one is added.
    pending: Option<Activity>,
    next: Activity,
    backlog: BacklogPolicy,
}

impl App {
    /// Fails unless this process has the options that the activity needs.
    pub(super) fn check_configured(&self, activity: &Activity) -> Result<(), Refusal> {
        if activity.is_control() {
            check_control(&self.servers)?;
        }
        activity.strategy.open(&self.servers)?;
        if let Some(gate) = activity.gate_strategy() {
            self.servers.redis(gate)?;
        }
        if activity.effective_rate_limits().shared && self.servers.redis.is_none() {
            return Err(Refusal::invalid_field(
                "/rate_limits/shared",
                "rate_limits.shared needs the option --redis-url of flashlock serve",
            ));
        }
        Ok(())
    }

    /// Fails unless the change is valid, and would move the sale only to servers that are available.
    pub(super) async fn check_settings(
        &self,
        id: Uuid,
        request: &SettingsRequest,
    ) -> Result<(), Refusal> {
        let Some(Plan { current, next, .. }) = self.plan(id, request).await? else {
            if request.discards_backlog && request.change.is_empty() {
                return Err(Refusal::invalid_field(
                    "/discard_backlog",
                    "discard_backlog needs a change of settings, such as a new strategy",
                ));
            }
            return Ok(());
        };
        for server in current.servers_added_by(&next) {
            if !self.servers.probe(server).await {
                return Err(unavailable(server));
            }
        }
        if next.strategy != current.strategy {
            self.check_lock_is_granted(&next).await?;
        }
        if current.booking == Booking::Sync {
            self.check_durable_queue(&next).await?;
        }
        Ok(())
    }

    /// Fails unless the activity's lock, if it has one, is granted now. A server that responds may still refuse, as
    /// a Redis does that has just lost its data. This also opens the connection before a buyer needs it.
    async fn check_lock_is_granted(&self, activity: &Activity) -> Result<(), Refusal> {
        let Ok(client) = self.servers.lock(activity.strategy) else {
            return Ok(());
        };
        let mut trial = activity.clone();
        trial.key_suffix += "-trial";
        trial.lock.get_or_insert_default().wait_ms = TRIAL_WAIT_MS;
        Lock::acquire(&client, &trial).await?.release().await;
        Ok(())
    }

    /// Applies the part of the request `change` that concerns the settings, once.
    pub(super) async fn change_settings(
        &self,
        change: ChangeKey,
        request: &SettingsRequest,
    ) -> Result<(), Refusal> {
        let id = change.activity;
        let key = ChangeKey {
            id: Uuid::new_v5(&change.id, b"settings"),
            ..change
        };
        let mut conflicts = 0;
        while self.store.change_progress(key).await? != ChangeProgress::Applied {
            let Some(Plan {
                pending,
                next,
                backlog,
                ..
            }) = self.plan(id, request).await?
            else {
                break;
            };
            match self
                .store
                .change_settings(key, pending.as_ref(), &next, backlog)
                .await
            {
                Err(StoreError::Conflict) if conflicts < CONFLICTS_MAX => conflicts += 1,
                changed => {
                    changed?;
                    tracing::info!(activity = %id, strategy = %next.strategy, "the settings were changed");
                    if backlog == BacklogPolicy::Discard {
                        tracing::warn!(activity = %id, "{BACKLOG_DISCARDED}");
                    }
                    break;
                }
            }
        }

        let drained = async {
            loop {
                match self.advance_draining(id).await {
                    Ok(true) => sleep(DRAIN_POLL_INTERVAL).await,
                    Ok(false) => return Ok(()),
                    Err(Refusal::Unavailable { server: "Redis" }) if request.discards_backlog => {
                        return self.discard_backlog(id).await;
                    }
                    Err(refusal) => return Err(refusal),
                }
            }
        };
        timeout(DRAIN_WAIT, drained)
            .await
            .unwrap_or(Err(Refusal::OutcomeUnknown))?;
        if let Ok(sale) = self.current_sale(id).await {
            self.refresh_gate(&sale).await;
            // The sale may have opened while the change waited.
            if let Ok(requested) = request.change.applied_to(&sale.activity) {
                self.check_fixed_settings(&sale.activity, &requested)
                    .await?;
            }
        }
        Ok(())
    }

    /// Returns `None` if the activity has these settings already.
    async fn plan(&self, id: Uuid, request: &SettingsRequest) -> Result<Option<Plan>, Refusal> {
        if request.is_empty() {
            return Ok(None);
        }
        let (current, state) = self.store.activity(id).await?;
        let pending = self.store.pending_settings(id).await?;
        let next = request
            .change
            .applied_to(pending.as_ref().unwrap_or(&current))?;
        // A sealed queue stays sealed, so even a return to its settings needs a new period.
        if json!(next) == json!(current) && pending.is_none() {
            return Ok(None);
        }

        self.check_fixed_settings(&current, &next).await?;
        self.check_configured(&next)?;
        let backlog = self.backlog_policy(&current, state, request).await?;
        Ok(Some(Plan {
            current,
            pending,
            next,
            backlog,
        }))
    }

    async fn check_fixed_settings(
        &self,
        current: &Activity,
        next: &Activity,
    ) -> Result<(), Refusal> {
        if let Some(setting) = current.fixed_setting_changed_by(next)
            && self.store.now().await? >= current.opens_at
        {
            return Err(Refusal::invalid_field(
                &format!("/{setting}"),
                format!("{setting} cannot change after the opening"),
            ));
        }
        Ok(())
    }

    /// Refuses a change that would wait for a backlog which nobody can book now.
    async fn backlog_policy(
        &self,
        current: &Activity,
        state: ActivityState,
        request: &SettingsRequest,
    ) -> Result<BacklogPolicy, Refusal> {
        if !self.store.may_have_backlog(current).await? {
            return Ok(BacklogPolicy::Book);
        }
        let depth = async { Ok::<_, Refusal>(self.queue_of(current)?.depth().await?) };
        match depth.await {
            Ok(1..) if state == ActivityState::Paused => Err(Refusal::invalid(
                "accepted orders have to be booked first, which the pause prevents; resume the activity, \
                 and then change it",
            )),
            Ok(_) => Ok(BacklogPolicy::Book),
            Err(_) if request.discards_backlog => Ok(BacklogPolicy::Discard),
            Err(_) => Err(Refusal::invalid_field(
                "/discard_backlog",
                "Redis is unavailable, and may have accepted orders that have to be booked first; restore it, \
                 or give those orders up with \"discard_backlog\": true",
            )),
        }
    }

    /// Completes a change whose Redis has failed before its backlog was booked.
    async fn discard_backlog(&self, id: Uuid) -> Result<(), Refusal> {
        if let Some(draining) = self.store.draining_period(id).await? {
            self.store.begin_next_period(&draining).await?;
            tracing::warn!(activity = %id, "{BACKLOG_DISCARDED}");
        }
        Ok(())
    }

    fn queue_of(&self, activity: &Activity) -> Result<OrderStream, Refusal> {
        let redis = self.servers.redis(activity.strategy)?;
        let gate = Gate::new(activity.id, &activity.key_suffix, redis);
        Ok(OrderStream::of(&gate))
    }

    /// Seals the queue for which a change waits, and completes that change if the queue is empty. Returns
    /// whether the change still waits.
    pub(super) async fn advance_draining(&self, id: Uuid) -> Result<bool, Refusal> {
        let Some(draining) = self.store.draining_period(id).await? else {
            return Ok(false);
        };
        if self.queue_of(&draining)?.seal().await? > 0 {
            self.wake_consumer(&self.sale(id).await?);
            return Ok(true);
        }
        match self.store.begin_next_period(&draining).await {
            Err(StoreError::Conflict) => Ok(true),
            begun => Ok(begun.map(|()| false)?),
        }
    }

    /// Deletes the keys of the periods that have ended. Always returns `false`: no work remains.
    pub(super) async fn delete_expired_gates(&self) -> Result<bool, Refusal> {
        let Some(redis) = &self.servers.redis else {
            return Ok(false);
        };
        for expired in self.store.expired_gates().await? {
            let gate = Gate::new(expired.activity, &expired.key_suffix, redis.clone());
            // An unavailable Redis is often the reason for the change, and has a warning of its own.
            let Ok(orders) = OrderStream::of(&gate).discard().await else {
                break;
            };
            if orders > 0 {
                tracing::warn!(activity = %gate.activity, orders, "deleted a backlog that was given up");
            }
            if gate.remove().await.is_ok() {
                self.store.gate_deleted(&expired).await?;
            }
        }
        Ok(false)
    }

    /// Returns an alarm for each sale that has stopped, because the server of its lock is unavailable.
    pub(super) fn lock_server_alarms(&self) -> Vec<(Uuid, String)> {
        let sales = self.cached_sales();
        let stopped = sales
            .iter()
            .filter(|it| it.lacks_lock() && !it.is_outdated());
        let alarms = stopped.filter_map(|sale| {
            let strategy = sale.activity.strategy;
            let server = strategy.spec().server?;
            let alarm = format!(
                "purchases, cancellations, refunds and expiry have stopped, because the lock server of \
                 {strategy} ({}) is unavailable. To continue without it, {CHANGE_STRATEGY}",
                server.flag()
            );
            (strategy.has_lock() && !self.servers.is_up(server)).then_some((sale.activity.id, alarm))
        });
        alarms.collect()
    }
}

fn unavailable(server: Server) -> Refusal {
    let server = match server {
        Server::Redis => "Redis",
        Server::Redlock => "the majority of RedLock's servers",
        Server::Zookeeper => "ZooKeeper",
        Server::Etcd => "etcd",
    };
    Refusal::Unavailable { server }
}
