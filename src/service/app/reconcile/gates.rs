//! The job that maintains the gates, which reserve stock in Redis. It loads and corrects their
//! counts, books abandoned reservations, and deletes the gates of ended activities.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::future::join_all;
use futures::{StreamExt, stream};
use uuid::Uuid;

use super::{CONCURRENCY, GATE_JOB};
use crate::app::deduct::consumer::BATCH_SIZE;
use crate::app::sale::OpenSale;
use crate::app::stalls::Work;
use crate::app::{App, CHANGE_STRATEGY, lock};
use crate::domain::error::Refusal;
use crate::domain::order::NewOrder;
use crate::gate::{self, Gate, OrderStream, Reconciled};
use crate::metric;
use crate::store::{Rejection, StoreError, Watched};

/// With more gates than this, the shards are spread over several runs.
const GATES_PER_RUN: usize = 1000;

/// Activities that are reconciled together, and their gates in the same order.
#[derive(Default)]
struct Shard {
    activities: Vec<Watched>,
    gates: Vec<Gate>,
}

impl App {
    /// Reconciles Redis with the database for the current activities. Always returns `false`: no
    /// work remains.
    pub(crate) async fn reconcile_gates(&self) -> Result<bool, Refusal> {
        let mut shards: BTreeMap<u8, Shard> = BTreeMap::new();
        let mut ids = HashSet::new();
        for activity in self.store.watched_with_gate().await? {
            if let Ok(redis) = self.servers.redis(activity.strategy) {
                ids.insert(activity.id);
                let shard = shards.entry(gate::shard(activity.id)).or_default();
                shard
                    .gates
                    .push(Gate::new(activity.id, &activity.key_suffix, redis));
                shard.activities.push(activity);
            }
        }
        lock(&self.gate_alarms).retain(|id, _| ids.contains(id));
        self.stalls.retain(GATE_JOB, |id| ids.contains(&id));

        let runs = ids.len().div_ceil(GATES_PER_RUN).max(1);
        let run = self.gate_runs.fetch_add(1, Ordering::Relaxed) % runs;
        shards.retain(|number, _| usize::from(*number) % runs == run);
        stream::iter(shards.into_values())
            .for_each_concurrent(CONCURRENCY, |shard| self.reconcile_shard(shard))
            .await;

        let mut failing = Vec::from_iter(lock(&self.gate_alarms).keys().copied());
        failing.retain(|id| !self.is_rehearsal(*id));
        metrics::gauge!(metric::GATES_NOT_READY).set(failing.len() as f64);
        Ok(false)
    }

    /// Only the process that holds the shard's lease does the work, and any process that has an
    /// alarm to clear.
    async fn reconcile_shard(&self, Shard { activities, gates }: Shard) {
        let has_alarm = gates
            .iter()
            .any(|gate| lock(&self.gate_alarms).contains_key(&gate.activity));
        let first = gates.iter().min_by_key(|gate| gate.activity);
        let results = match first.unwrap_or(&gates[0]).claim_reconciliation().await {
            Ok(false) if !has_alarm => return,
            Ok(_) => gate::reconcile_shard(&self.store, &gates).await,
            Err(error) => Err(error),
        };
        let results =
            results.unwrap_or_else(|error| gates.iter().map(|_| Err(error.clone())).collect());

        for ((activity, gate), result) in activities.iter().zip(&gates).zip(results) {
            let result = async { self.follow_up(activity, gate, result?).await }.await;
            self.update_alarm(activity.id, result);
        }
    }

    async fn follow_up(
        &self,
        activity: &Watched,
        gate: &Gate,
        reconciled: Reconciled,
    ) -> Result<(), Refusal> {
        self.record_drift(activity.id, &reconciled).await?;
        if activity.is_over
            && self.has_final_audit(activity.id)
            && reconciled.holds == 0
            && OrderStream::of(gate).remove_if_empty().await?
        {
            gate.remove().await?;
            self.store.settled(activity.id).await?;
        }

        // Reservations wait during a pause. After the end, booking them settles them.
        if !reconciled.orphans.is_empty() && (reconciled.sells || activity.is_over) {
            let sale = self.sale(activity.id).await?;
            self.tasks
                .spawn(book_orphans(sale, gate.clone(), reconciled.orphans));
        }
        Ok(())
    }

    /// Records the counts that were wrong. The initial load of a count is not drift.
    pub(super) async fn record_drift(
        &self,
        id: Uuid,
        reconciled: &Reconciled,
    ) -> Result<(), Refusal> {
        for correction in &reconciled.corrections {
            if let Some(previous) = correction.was {
                let drift = correction.became.abs_diff(previous);
                metrics::histogram!(metric::GATE_DRIFT_UNITS).record(drift as f64);
                self.store.record_correction(id, correction).await?;
            }
        }
        Ok(())
    }

    fn update_alarm(&self, activity: Uuid, result: Result<(), Refusal>) {
        self.stalls.record(Work::For(GATE_JOB, activity), &result);
        let mut alarms = lock(&self.gate_alarms);
        let Err(error) = result else {
            alarms.remove(&activity);
            return;
        };
        let alarm = match error {
            Refusal::Unavailable { server: "Redis" } => format!(
                "the gate is not ready: Redis is unavailable. To continue without it, {CHANGE_STRATEGY}. \
                 Async booking also needs \"discard_backlog\": true, which gives up the orders that are not booked"
            ),
            error => format!("the gate is not ready: {error}"),
        };
        if alarms.insert(activity, alarm.clone()).as_ref() != Some(&alarm) {
            tracing::error!(%activity, "{alarm}");
        }
    }
}

async fn book_orphans(sale: Arc<OpenSale>, gate: Gate, orphans: Vec<NewOrder>) {
    // The previous run's attempt may still be waiting for the database.
    let Ok(_recovering) = sale.orphan_recovery.try_lock() else {
        return;
    };
    let orphans = orphans.into_iter().map(Arc::new);
    if let Some(client) = sale
        .gate_client
        .as_deref()
        .filter(|it| it.backlog.is_none())
    {
        join_all(orphans.map(|order| sale.checkout.book_abandoned(client, order))).await;
        return;
    }

    // A process of reader version 1, which has no queue, has accepted these orders. The next run
    // deletes their reservations, or tries again.
    for batch in Vec::from_iter(orphans).chunks(BATCH_SIZE) {
        if let Err(StoreError::Internal | StoreError::Rejected(Rejection::Invalid { .. })) =
            sale.book_accepted(&gate, batch).await
        {
            for order in batch.chunks(1) {
                let _fails_alone = sale.book_accepted(&gate, order).await;
            }
        }
    }
}
