//! Corrects Redis from the database, by one rule: a SKU's count is the database's available stock
//! minus the reservations that the database does not know yet.
//!
//! That rule cannot raise a count while purchases change it. Units that an operator adds are therefore
//! credited separately, from their running total, as `lua/restock.lua` describes.
//!
//! A queue is not scanned. Its waiting entries cannot be in the database, so their running total is
//! subtracted, and only its pending entries are looked up. Entries that are delivered between the
//! read of Redis and that of the database may be subtracted twice, so a count is left alone if it
//! exceeds the result by no more than their units.
//!
//! # With a queue
//!
//! The keys start with `flashlock:{SHARD}:ACTIVITY:`, so they share a hash slot with the gate. `ACTIVITY` is
//! the activity's id and its key suffix.
//!
//! | Key | Contents |
//! |---|---|
//! | `queue` | The stream, with the consumer group `booking`. An entry is *waiting* until it is delivered, then *pending* until it is acknowledged |
//! | `queue-index` | The same orders by purchase id, for polling and replays |
//! | `queue-state` | `closes_at`, whether the queue is `sealed`, running totals of the units of each SKU, and the failures of orders that fail alone |
//!
//! Every second, reconciliation checks that the unreserved units in Redis equal the database's available units minus those of the
//! unbooked entries. It looks up only the pending entries, of which there are fewer than 4,500. A count that is too high is lowered immediately. One that is too low is raised once purchases stop changing it, at the latest at zero.

use std::collections::{BTreeMap, HashSet};

use futures::future::join_all;
use redis::{cmd, pipe};
use uuid::Uuid;

use super::restock::{self, CountUpdate, NewCount, UpdateResult};
use super::snapshot::{self, Contents, Hold, Snapshot};
use super::{Gate, ORPHAN_AGE_MS, OrderStream, Totals};
use crate::domain::activity::{Sku, is_units};
use crate::domain::order::{Correction, CorrectionKind, NewOrder, Order};
use crate::gate::GateError;
use crate::store::{GateView, READER_VERSION, Rejection, Store, StoreError};

/// The lease on reconciling a shard is slightly shorter than the job's interval.
const LEASE_MS: u64 = 900;

/// The result of reconciling one gate.
#[derive(Debug, Default)]
pub struct Reconciled {
    pub corrections: Vec<Correction>,
    /// Abandoned reservations, which the caller should book.
    pub orphans: Vec<NewOrder>,
    /// The number of reservations that were found, including queued ones.
    pub holds: usize,
    /// Whether the gate may admit buyers: its activity is neither paused, over nor being changed.
    pub sells: bool,
    /// False if a count changed concurrently, and so has to be reconciled again.
    pub is_right: bool,
}

/// The state of a gate and its queue, read before the database.
#[derive(Debug)]
pub struct Reading {
    /// The holds are followed by the queue's pending entries.
    snapshot: Snapshot,
    /// The number of holds that are not queued.
    unqueued: usize,
    /// The number of entries that have not been delivered.
    waiting: usize,
    /// `None` if the gate has no queue.
    totals: Option<Totals>,
}

impl Reading {
    /// Reads gates of one shard.
    pub async fn of(gates: &[Gate]) -> Result<Vec<Result<Self, GateError>>, GateError> {
        let readings = gates
            .iter()
            .zip(snapshot::read_all(gates).await?)
            .map(|(gate, contents)| async move { Self::with_queue(gate, contents?).await });
        Ok(join_all(readings).await)
    }

    async fn with_queue(gate: &Gate, contents: Contents) -> Result<Self, GateError> {
        let mut reading = Self {
            unqueued: contents.snapshot.holds.len(),
            snapshot: contents.snapshot,
            waiting: 0,
            totals: None,
        };
        if contents.has_queue {
            let queue = OrderStream::of(gate).inspect().await?;
            reading.snapshot.left = queue.counts;
            reading.snapshot.holds.extend(queue.pending);
            reading.waiting = queue.waiting;
            reading.totals = Some(queue.totals);
        }
        Ok(reading)
    }

    /// Only a queue's totals prove that an excess is not caused by admissions after this reading.
    /// It can therefore be removed even during a spike, when the count keeps changing.
    fn correction(&self, sku: &Sku, expected: i64) -> NewCount {
        match self
            .snapshot
            .count(sku)
            .map(|count| count.saturating_sub(expected))
        {
            Some(excess) if self.totals.is_some() && is_units(excess) => NewCount::LowerBy(excess),
            _ => NewCount::Exactly(expected),
        }
    }

    /// Returns the purchases that have to be looked up in the database.
    pub fn purchases(&self) -> impl Iterator<Item = Uuid> {
        self.snapshot
            .holds
            .iter()
            .map(|hold| hold.order.id.purchase)
    }
}

/// Reconciles one gate with the database.
pub(crate) async fn reconcile_one(store: &Store, gate: &Gate) -> Result<Reconciled, GateError> {
    reconcile_all(store, std::slice::from_ref(gate))
        .await?
        .pop()
        .ok_or(StoreError::Internal)?
}

/// Reconciles all gates of one shard, and returns a result for each. Once none has stale counts, it
/// loads the shard's script, which enables admission.
pub(crate) async fn reconcile_shard(
    store: &Store,
    gates: &[Gate],
) -> Result<Vec<Result<Reconciled, GateError>>, GateError> {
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
) -> Result<Vec<Result<Reconciled, GateError>>, GateError> {
    let readings = Reading::of(gates).await?;
    let reserved: Vec<Uuid> = readings
        .iter()
        .flatten()
        .flat_map(Reading::purchases)
        .collect();
    let activities: Vec<Uuid> = gates.iter().map(|gate| gate.activity).collect();
    let views = &store.gate_views(&activities, &reserved).await?;

    let results = gates
        .iter()
        .zip(readings)
        .map(|(gate, reading)| async move {
            let database = views
                .get(&gate.activity)
                .ok_or(StoreError::Rejected(Rejection::NotFound("activity")))?;
            gate.reconcile(&reading?, database).await
        });
    Ok(join_all(results).await)
}

impl Gate {
    /// Tries to take the lease on reconciling this gate's shard, which saves other processes the
    /// work for about a second.
    ///
    /// The lease is named after this gate, so that deployments with separate databases can share a
    /// Redis. The processes of one deployment must therefore pick the same gate of the shard.
    pub(crate) async fn claim_reconciliation(&self) -> Result<bool, GateError> {
        let key = self.key("healer");
        let mut claim = cmd("SET");
        claim.arg((key, READER_VERSION, "NX", "GET", "PX", LEASE_MS));
        match self.query::<Option<String>>(&claim).await {
            // An older process skips newer activities, so its lease does not count. Reader version
            // 1 stored an empty value.
            Ok(Some(holder)) => Ok(holder.is_empty()
                || holder
                    .parse()
                    .is_ok_and(|version: i64| version < READER_VERSION)),
            Ok(None) => Ok(true),
            // Deleting the gates of ended activities frees memory.
            Err(error) if GateError::classify(&error) == GateError::OutOfMemory => Ok(true),
            Err(error) => Err(error.into()),
        }
    }

    /// Corrects the gate from a view of the database that was read after `reading`.
    pub async fn reconcile(
        &self,
        reading: &Reading,
        database: &GateView,
    ) -> Result<Reconciled, GateError> {
        let redis = &reading.snapshot;
        // A process may still have the gate of an earlier period.
        let sells = database.sells && database.key_suffix.as_ref() == Some(&self.key_suffix);
        let counts = self.expected_counts(reading, database).await?;
        let mut reconciled = Reconciled {
            corrections: Vec::new(),
            orphans: orphans(&unbooked(&redis.holds[..reading.unqueued], database)),
            holds: redis.holds.len() + reading.waiting,
            sells,
            is_right: true,
        };

        self.booked(database.orders.iter().filter(|order| order.is_live()));
        let mut ended: Vec<NewOrder> = database
            .orders
            .iter()
            .filter(|order| !order.is_live())
            .map(Order::to_release)
            .collect();

        let counts_match = counts.iter().all(|(sku, units)| {
            redis.count(sku) == Some(*units) && redis.added(sku) == Some(database.added[sku])
        });
        if counts_match || !sells {
            ended.retain(|order| redis.holds.iter().any(|hold| hold.order.id == order.id));
            self.release_without_units(ended).await;
            if !sells {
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
            .map(|(sku, units)| CountUpdate {
                expected_count: redis.count(&sku),
                expected_version: redis.version(&sku),
                new_count: reading.correction(&sku, units),
                added: database.added[&sku],
                sku,
            })
            .collect();
        let results = self.restock(&updates, &ended).await?;

        for (update, result) in updates.into_iter().zip(results) {
            match result {
                UpdateResult::Skipped => reconciled.is_right = false,
                UpdateResult::Applied { previous }
                    if previous == Some(update.new_count.applied_to(previous)) => {}
                UpdateResult::Applied { previous } => reconciled.corrections.push(Correction {
                    id: Uuid::now_v7(),
                    kind: CorrectionKind::Gate,
                    sku: update.sku,
                    was: previous,
                    became: update.new_count.applied_to(previous),
                    live_orders: None,
                    at: database.now,
                }),
            }
        }
        Ok(reconciled)
    }

    async fn expected_counts(
        &self,
        reading: &Reading,
        database: &GateView,
    ) -> Result<BTreeMap<Sku, i64>, GateError> {
        let mut counts = database.available.clone();
        for hold in unbooked(&reading.snapshot.holds, database) {
            for line in &hold.order.lines {
                if let Some(count) = counts.get_mut(&line.sku) {
                    *count -= line.quantity;
                }
            }
        }

        if let Some(before) = &reading.totals {
            let after = OrderStream::of(self).totals().await?;
            for (sku, count) in &mut counts {
                let lowest = *count - before.waiting(sku);
                let highest = lowest + after.delivered(sku) - before.delivered(sku);
                *count = reading
                    .snapshot
                    .count(sku)
                    .filter(|actual| (lowest..=highest).contains(actual))
                    .unwrap_or(lowest);
            }
        }

        counts.values_mut().for_each(|count| *count = 0.max(*count));
        Ok(counts)
    }

    /// Releases orders whose units the reconciled counts already include.
    async fn release_without_units(&self, mut orders: Vec<NewOrder>) {
        orders.iter_mut().for_each(|order| order.lines.clear());
        self.ended(&orders).await;
    }
}

fn unbooked<'a>(holds: &'a [Hold], database: &GateView) -> Vec<&'a Hold> {
    let known: HashSet<_> = database.orders.iter().map(|order| order.id).collect();
    holds
        .iter()
        .filter(|hold| !known.contains(&hold.order.id))
        .collect()
}

/// A negative age means that the clock of Redis has stepped back, and also counts as abandoned.
fn orphans(unbooked: &[&Hold]) -> Vec<NewOrder> {
    unbooked
        .iter()
        .filter(|hold| !(0..=ORPHAN_AGE_MS).contains(&hold.age_ms))
        .map(|hold| hold.order.clone())
        .collect()
}
