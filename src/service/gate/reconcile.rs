//! Corrects Redis from the database, by one rule: a SKU's count is the database's available stock
//! minus the reservations that the database does not know yet.

use std::collections::{BTreeMap, HashSet};

use futures::future::join_all;
use redis::{cmd, pipe};
use uuid::Uuid;

use super::restock::{self, CountUpdate, UpdateResult};
use super::snapshot::{self, Hold, Snapshot};
use super::{Gate, shard};
use crate::domain::activity::Sku;
use crate::domain::error::Refusal;
use crate::domain::order::{Correction, CorrectionKind, NewOrder};
use crate::service::store::{GateView, Store};

/// An older reservation is abandoned: its process has died, or never received the reply from Redis.
const ORPHAN_AGE_MS: i64 = 3000;
/// The lease on reconciling a shard is slightly shorter than the job's interval.
const LEASE_MS: u64 = 900;

/// The result of reconciling one gate.
#[derive(Debug, Default)]
pub struct Reconciled {
    pub corrections: Vec<Correction>,
    /// Abandoned reservations, which the caller should book.
    pub orphans: Vec<NewOrder>,
    /// The number of reservations that were found.
    pub holds: usize,
    /// Whether the activity is neither paused nor over.
    pub sells: bool,
    /// False if a count changed concurrently, and so has to be reconciled again.
    pub is_right: bool,
}

/// Reconciles one gate with the database.
pub async fn reconcile_one(store: &Store, gate: &Gate) -> Result<Reconciled, Refusal> {
    reconcile_all(store, std::slice::from_ref(gate))
        .await?
        .pop()
        .ok_or(Refusal::Internal)?
}

/// Reconciles all gates of one shard, and returns a result for each. Once none has stale counts, it
/// loads the shard's script, which enables admission.
pub async fn reconcile_shard(
    store: &Store,
    gates: &[Gate],
) -> Result<Vec<Result<Reconciled, Refusal>>, Refusal> {
    let results = reconcile_all(store, gates).await?;
    for (gate, result) in gates.iter().zip(&results) {
        let is_safe = match result {
            Ok(reconciled) => reconciled.is_right,
            // Without counts this gate is bypassed, so it need not hold back the others.
            Err(_) => gate.shut().await.is_ok(),
        };
        if !is_safe {
            return Ok(results);
        }
    }

    if let Some(gate) = gates.first() {
        // PERSIST routes the pipeline to the shard's master in a cluster. A replica must not get
        // the script, because its counts may be stale when it is promoted.
        pipe()
            .persist(&gate.left)
            .load_script(gate.script())
            .exec_async(&mut gate.redis.clone())
            .await?;
    }
    Ok(results)
}

/// Reads Redis before the database, so that a reservation which is booked in between is counted
/// exactly once.
async fn reconcile_all(
    store: &Store,
    gates: &[Gate],
) -> Result<Vec<Result<Reconciled, Refusal>>, Refusal> {
    let snapshots = snapshot::read_all(gates).await?;
    let reserved: Vec<Uuid> = snapshots
        .iter()
        .flatten()
        .flat_map(|snapshot| &snapshot.holds)
        .map(|hold| hold.order.id.purchase)
        .collect();
    let activities: Vec<Uuid> = gates.iter().map(|gate| gate.activity).collect();
    let views = &store.gate_views(&activities, &reserved).await?;

    let results = gates
        .iter()
        .zip(snapshots)
        .map(|(gate, snapshot)| async move {
            let database = views
                .get(&gate.activity)
                .ok_or(Refusal::NotFound { what: "activity" })?;
            gate.reconcile(&snapshot?, database).await
        });
    Ok(join_all(results).await)
}

impl Gate {
    /// Tries to take the lease on reconciling this gate's shard, which saves other processes the
    /// work for about a second.
    pub async fn claim_healing(&self) -> Result<bool, Refusal> {
        let key = format!("flashlock:{{{}}}:healer", shard(self.activity));
        let reply: Option<String> = self
            .query(
                cmd("SET")
                    .arg(key)
                    .arg("")
                    .arg("NX")
                    .arg("PX")
                    .arg(LEASE_MS),
            )
            .await?;
        Ok(reply.is_some())
    }

    async fn reconcile(
        &self,
        redis: &Snapshot,
        database: &GateView,
    ) -> Result<Reconciled, Refusal> {
        let unbooked = unbooked_holds(redis, database);
        let counts = expected_counts(database, &unbooked);
        let mut reconciled = Reconciled {
            corrections: Vec::new(),
            orphans: orphans(&unbooked),
            holds: redis.holds.len(),
            sells: database.sells,
            is_right: true,
        };

        self.booked(database.orders.iter().filter(|order| order.is_live()));
        let mut ended: Vec<NewOrder> = database
            .orders
            .iter()
            .filter(|order| !order.is_live())
            .map(NewOrder::from)
            .collect();

        let counts_match = counts
            .iter()
            .all(|(sku, units)| redis.count(sku) == Some(*units));
        if counts_match || !database.sells {
            ended.retain(|order| redis.holds.iter().any(|hold| hold.order.id == order.id));
            self.release_without_units(ended).await;
            if !database.sells {
                self.shut().await?;
            }
            return Ok(reconciled);
        }

        // Orders that do not fit into the atomic call are released before it.
        let overflow = ended.split_off(ended.len().min(restock::BATCH_SIZE));
        self.release_without_units(overflow).await;

        // Matching counts are set too. Otherwise the script would add the ended orders' units to
        // them again.
        let updates: Vec<CountUpdate> = counts
            .into_iter()
            .map(|(sku, new_count)| CountUpdate {
                expected_count: redis.count(&sku),
                expected_version: redis.version(&sku),
                sku,
                new_count,
            })
            .collect();
        let results = self.restock(&updates, &ended).await?;

        for (update, result) in updates.into_iter().zip(results) {
            match result {
                UpdateResult::Skipped => reconciled.is_right = false,
                UpdateResult::Applied { previous } if previous == Some(update.new_count) => {}
                UpdateResult::Applied { previous } => reconciled.corrections.push(Correction {
                    id: Uuid::now_v7(),
                    kind: CorrectionKind::Gate,
                    sku: update.sku,
                    was: previous,
                    became: update.new_count,
                    live_orders: None,
                    at: database.now,
                }),
            }
        }
        Ok(reconciled)
    }

    /// Releases orders whose units the reconciled counts already include.
    async fn release_without_units(&self, mut orders: Vec<NewOrder>) {
        orders.iter_mut().for_each(|order| order.lines.clear());
        self.ended(&orders).await;
    }
}

fn unbooked_holds<'a>(redis: &'a Snapshot, database: &GateView) -> Vec<&'a Hold> {
    let known: HashSet<_> = database.orders.iter().map(|order| order.id).collect();
    redis
        .holds
        .iter()
        .filter(|hold| !known.contains(&hold.order.id))
        .collect()
}

fn expected_counts(database: &GateView, unbooked: &[&Hold]) -> BTreeMap<Sku, i64> {
    let mut counts = database.available.clone();
    for line in unbooked.iter().flat_map(|hold| &hold.order.lines) {
        if let Some(count) = counts.get_mut(&line.sku) {
            *count = (*count - line.quantity).max(0);
        }
    }
    counts
}

/// A negative age means that the clock of Redis has stepped back, and also counts as abandoned.
fn orphans(unbooked: &[&Hold]) -> Vec<NewOrder> {
    unbooked
        .iter()
        .filter(|hold| !(0..=ORPHAN_AGE_MS).contains(&hold.age_ms))
        .map(|hold| hold.order.clone())
        .collect()
}
