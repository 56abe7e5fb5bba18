//! The orders are the truth: the stock is put right from them, and the gate from the stock.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::future::join_all;
use serde::Serialize;
use uuid::Uuid;

use super::{App, lock};
use crate::domain::error::Refusal;
use crate::domain::order::{Change, Correction, CorrectionKind};
use crate::service::gate::{self, Gate, Healed, Hold, Picture};
use crate::service::store::{Book, Watched};

/// Activities that are looked after at once.
const AT_ONCE: usize = 8;
/// Gates that are healed in one pass; more take turns.
const GATES_MAX: usize = 1000;
/// Adding up the orders of a large sale takes a while: it is done again after so many times that.
const REST_FACTOR: u32 = 20;
const REST_MAX: Duration = Duration::from_secs(30);
/// An order that is changed by hand does not move the stock: after this time they are compared in any case.
const COMPARE_AGAIN: Duration = Duration::from_secs(300);

/// The books of an activity: what database and gate have, and what was corrected.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub struct Reconciliation {
    pub stock: Vec<Book>,
    /// For each SKU the units that the gate would still admit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gate: Option<BTreeMap<String, i64>>,
    /// Admitted, and not booked yet. Missing while the gate is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holds: Option<Vec<Hold>>,
    /// Why the gate is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gate_error: Option<String>,
    pub corrections: Vec<Correction>,
}

impl App {
    pub async fn reconciliation(&self, id: Uuid) -> Result<Reconciliation, Refusal> {
        let sale = self.sale(id).await?;
        let (gate, holds, gate_error) = match &sale.gate {
            None => (None, Some(Vec::new()), None),
            Some(gate) => match gate.picture().await {
                Ok(Picture { left, holds }) => {
                    let figures = left.into_iter().filter(|(sku, _)| !sku.ends_with('#'));
                    (Some(figures.collect()), Some(holds), None)
                }
                Err(error) => (None, None, Some(error.to_string())),
            },
        };
        let stock = self.store.books(id).await?;
        Ok(Reconciliation {
            stock,
            gate,
            holds,
            gate_error,
            corrections: self.store.corrections(id).await?,
        })
    }

    /// Puts stock and gate right now, also those of a control, which no job touches.
    pub async fn reconcile(&self, id: Uuid) -> Result<Reconciliation, Refusal> {
        self.correct_stock(id).await?;
        if let Some(gate) = &self.sale(id).await?.gate {
            let healed = gate::heal(&self.store, gate).await?;
            self.record_drift(id, &healed).await?;
        }
        self.reconciliation(id).await
    }

    /// Compares stock and orders, from a minute before a sale opens until nothing of it is left to do.
    pub async fn check_stocks(&self) -> Result<bool, Refusal> {
        let watched = self.store.watched().await?;
        let ids: HashSet<Uuid> = watched.iter().map(|watched| watched.id).collect();
        lock(&self.checked).retain(|id, _| ids.contains(id));
        futures::stream::iter(&watched)
            .for_each_concurrent(AT_ONCE, async |watched| {
                if self.is_check_due(watched) {
                    self.check_stock(watched).await;
                }
                if watched.is_over && !watched.strategy.has_gate() {
                    let _tried_again = self.store.settled(watched.id).await;
                }
            })
            .await;
        Ok(false)
    }

    fn is_check_due(&self, watched: &Watched) -> bool {
        let checked = lock(&self.checked);
        let last = checked.get(&watched.id);
        last.is_none_or(|(was, rests_until)| {
            let rests_longer = if was.as_ref() == Some(watched) {
                COMPARE_AGAIN
            } else {
                Duration::ZERO
            };
            Instant::now() > *rests_until + rests_longer
        })
    }

    async fn check_stock(&self, watched: &Watched) {
        let at = Instant::now();
        let compared = match self.sale(watched.id).await {
            Ok(sale) if sale.activity.is_control() => Ok(()),
            Ok(_) => self.correct_stock(watched.id).await,
            Err(refusal) => Err(refusal),
        };
        if let Err(error) = &compared {
            tracing::warn!(activity = %watched.id, %error, "cannot compare stock and orders");
        }
        // What was not decided is tried again though nothing has moved.
        let was = compared
            .err()
            .is_none_or(|refusal| refusal.is_final())
            .then(|| watched.clone());
        let rests_until = at + (at.elapsed() * REST_FACTOR).min(REST_MAX);
        lock(&self.checked).insert(watched.id, (was, rests_until));
    }

    /// Makes `available` what the total leaves beside the live orders.
    async fn correct_stock(&self, id: Uuid) -> Result<(), Refusal> {
        for book in self.store.books(id).await? {
            let right = (book.total - book.held).max(0);
            // Two who find the same have the same number: one of them corrects and records it.
            let number = match book.available == right {
                true if book.held <= book.total => continue,
                // More is sold than there is. It is recorded, too, though the figure cannot be lower.
                true => format!("{}\0sold {}", book.sku, book.held),
                false => format!("{}\0correction {}", book.sku, book.corrections),
            };
            let correction = Correction {
                id: Uuid::new_v5(&id, number.as_bytes()),
                kind: CorrectionKind::Stock,
                sku: book.sku.clone(),
                was: Some(book.available),
                became: right,
                live_orders: Some(book.live_orders),
                at: self.store.now().await?,
            };
            match self
                .sale(id)
                .await?
                .apply(&Change::Correct(&correction))
                .await
            {
                Err(Refusal::Conflict) => continue,
                applied => applied?,
            };
            metrics::counter!("flashlock_stock_corrections_total").increment(1);
            tracing::error!(activity = %id, ?book, "the stock did not fit the orders");
        }
        Ok(())
    }

    /// Fills the gates and puts them right, a share at a time.
    pub async fn heal_gates(&self) -> Result<bool, Refusal> {
        let watched = self.store.watched().await?;
        let mut shares: BTreeMap<u8, Vec<(&Watched, Gate)>> = BTreeMap::new();
        for watched in watched.iter().filter(|watched| watched.strategy.has_gate()) {
            if let Ok(redis) = self.servers.redis(watched.strategy) {
                shares
                    .entry(gate::share(watched.id))
                    .or_default()
                    .push((watched, Gate::new(watched.id, redis)));
            }
        }
        let ids: HashSet<Uuid> = shares
            .values()
            .flatten()
            .map(|(watched, _)| watched.id)
            .collect();
        lock(&self.alarms).retain(|id, _| ids.contains(id));
        let turns = ids.len().div_ceil(GATES_MAX).max(1);
        let turn = self.healings.fetch_add(1, Ordering::Relaxed) % turns;
        let due = shares
            .into_iter()
            .filter(|(share, _)| usize::from(*share) % turns == turn);
        futures::stream::iter(due)
            .for_each_concurrent(AT_ONCE, async |(_, share)| {
                let (watched, gates): (Vec<&Watched>, Vec<Gate>) = share.into_iter().unzip();
                self.heal_share(&watched, &gates).await;
            })
            .await;
        metrics::gauge!("flashlock_gates_not_ready").set(lock(&self.alarms).len() as f64);
        Ok(false)
    }

    /// One process does it for all. Who has raised an alarm goes on, too, to take it back.
    async fn heal_share(&self, watched: &[&Watched], gates: &[Gate]) {
        let is_alarmed = gates
            .iter()
            .any(|gate| lock(&self.alarms).contains_key(&gate.activity));
        let healed = match gates[0].claim_healing().await {
            Ok(false) if !is_alarmed => return,
            Ok(_) => gate::heal_share(&self.store, gates).await,
            Err(refusal) => Err(refusal),
        };
        let healed =
            healed.unwrap_or_else(|refusal| gates.iter().map(|_| Err(refusal.clone())).collect());
        for ((watched, gate), healed) in watched.iter().zip(gates).zip(healed) {
            let ended = match healed {
                Ok(healed) => self.end_healing(watched, gate, healed).await,
                Err(refusal) => Err(refusal),
            };
            let Err(error) = ended else {
                lock(&self.alarms).remove(&gate.activity);
                continue;
            };
            let alarm = format!("its gate is not filled: {error}");
            if lock(&self.alarms)
                .insert(gate.activity, alarm.clone())
                .as_ref()
                != Some(&alarm)
            {
                tracing::error!(activity = %gate.activity, %error, "the gate is not filled");
            }
        }
    }

    /// Records what a fault had left wrong in a gate.
    async fn record_drift(&self, id: Uuid, healed: &Healed) -> Result<(), Refusal> {
        for correction in healed
            .corrections
            .iter()
            .filter(|correction| correction.was.is_some())
        {
            let drift = correction.became - correction.was.unwrap_or_default();
            metrics::histogram!("flashlock_gate_drift_units").record(drift.abs() as f64);
            self.store.record_correction(id, correction).await?;
        }
        Ok(())
    }

    /// Books what a dead process had admitted, and removes the gate of a sale that is over.
    async fn end_healing(
        &self,
        watched: &Watched,
        gate: &Gate,
        healed: Healed,
    ) -> Result<(), Refusal> {
        self.record_drift(watched.id, &healed).await?;
        if watched.is_over && healed.holds == 0 {
            gate.remove().await?;
            self.store.settled(watched.id).await?;
        }
        if !healed.orphans.is_empty() && (healed.sells || watched.is_over) {
            let sale = self.sale(watched.id).await?;
            self.tasks.spawn(async move {
                // Those of the last healing may still wait for the database.
                let Ok(_turn) = sale.orphans.try_lock() else {
                    return;
                };
                join_all(
                    healed
                        .orphans
                        .into_iter()
                        .map(|order| sale.book(Arc::new(order), true)),
                )
                .await;
            });
        }
        Ok(())
    }
}
