//! Changes to a running activity: more stock, and a new closing time.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::json;
use uuid::Uuid;

use super::App;
use crate::domain::activity::{Sku, is_units};
use crate::domain::error::Refusal;
use crate::domain::order::{Change, Correction, CorrectionKind};
use crate::service::store::{ChangeKey, ChangeProgress, Stock};

const CONFLICTS_MAX: u32 = 5;

#[derive(Debug)]
pub(crate) struct ChangeRequest {
    pub add: BTreeMap<Sku, i64>,
    pub closes_at: Option<Timestamp>,
}

impl App {
    /// Applies a change once per idempotency key. A retry completes an interrupted change. An
    /// invalid request changes nothing and does not use up its key.
    pub(crate) async fn change_activity(
        &self,
        id: Uuid,
        request: &ChangeRequest,
        key: &str,
    ) -> Result<(), Refusal> {
        let body = json!([
            request.add,
            request.closes_at.map(Timestamp::as_millisecond)
        ])
        .to_string();
        let change = ChangeKey {
            activity: id,
            id: Uuid::new_v5(&id, key.as_bytes()),
            fingerprint: Uuid::new_v5(&id, body.as_bytes()),
        };

        // These reads come first: if the change then proves to be new, no concurrent replay has
        // affected them.
        let stock = self.store.stock(id).await?;
        let added = self.added_with_key(id, &stock, key).await?;
        match self.store.change_progress(change).await? {
            ChangeProgress::Applied => return Ok(()),
            ChangeProgress::Started => {}
            ChangeProgress::New if added.is_empty() => {
                check_request(request, &stock)?;
                self.store.start_change(change).await?;
            }
            // Release 222d87d recorded only the added stock under a key.
            ChangeProgress::New => return self.add_stock(id, &request.add, key).await,
        }

        let steps = async {
            self.add_stock(id, &request.add, key).await?;
            // By the time of a retry, the requested closing time may have passed.
            check_closes_at(request, &stock)?;
            self.store.finish_change(change, request.closes_at).await
        };
        match steps.await {
            Ok(true) => {
                if request.closes_at.is_some() {
                    self.refresh_gate(&*self.sale(id).await?).await;
                }
                Ok(())
            }
            Ok(false) => Err(Refusal::ActivityEnded {
                closes_at: stock.closes_at,
            }),
            // These errors state that nothing was done, but an earlier step may have been
            // committed.
            Err(Refusal::Busy | Refusal::Conflict | Refusal::Unavailable { .. }) => {
                Err(Refusal::OutcomeUnknown)
            }
            Err(refusal) => Err(refusal),
        }
    }

    /// Adds units to a running activity, once per key and SKU. All additions are validated before
    /// the first is made.
    pub async fn add_stock(
        &self,
        id: Uuid,
        units: &BTreeMap<Sku, i64>,
        key: &str,
    ) -> Result<(), Refusal> {
        let sale = self.sale(id).await?;
        let mut conflicts = 0;
        while conflicts < CONFLICTS_MAX {
            let stock = self.store.stock(id).await?;
            let mut remaining = units.clone();
            for (sku, added) in self.added_with_key(id, &stock, key).await? {
                if remaining.remove(&sku) != Some(added) {
                    return Err(Refusal::IdempotencyKeyReused);
                }
            }

            check_additions(&remaining, &stock)?;
            let Some((sku, units)) = remaining.pop_first() else {
                self.refresh_gate(&sale).await;
                return Ok(());
            };
            check_not_ended(&stock)?;

            let available = stock.left_of(&sku);
            let addition = Correction {
                id: addition_id(id, &sku, key),
                kind: CorrectionKind::Added,
                sku,
                was: Some(available),
                became: available + units,
                live_orders: None,
                at: stock.now,
            };
            match self.apply_correction(id, addition).await {
                Err(Refusal::Conflict) => conflicts += 1,
                applied => applied?,
            }
        }
        Err(Refusal::Busy)
    }

    /// Runs in a spawned task, so that cancelling the caller cannot release the lock during COMMIT.
    pub(super) async fn apply_correction(
        &self,
        id: Uuid,
        correction: Correction,
    ) -> Result<(), Refusal> {
        let sale = self.sale(id).await?;
        let task = self
            .tasks
            .spawn(async move { sale.apply(&Change::Correct(&correction)).await });
        task.await.unwrap_or(Err(Refusal::OutcomeUnknown)).map(drop)
    }

    /// Returns the units that have been added to each SKU under this idempotency key.
    async fn added_with_key(
        &self,
        id: Uuid,
        stock: &Stock,
        key: &str,
    ) -> Result<BTreeMap<Sku, i64>, Refusal> {
        let ids: Vec<Uuid> = stock
            .skus
            .keys()
            .map(|sku| addition_id(id, sku, key))
            .collect();
        let corrections = self.store.corrections_made(&ids).await?;
        let additions = corrections
            .into_iter()
            .filter(|correction| correction.kind == CorrectionKind::Added);
        Ok(additions
            .map(|added| (added.sku, added.became - added.was.unwrap_or_default()))
            .collect())
    }
}

fn addition_id(activity: Uuid, sku: &Sku, key: &str) -> Uuid {
    Uuid::new_v5(&activity, format!("{sku}\0{key}").as_bytes())
}

fn check_request(request: &ChangeRequest, stock: &Stock) -> Result<(), Refusal> {
    check_additions(&request.add, stock)?;
    if request.closes_at.is_some() || !request.add.is_empty() {
        check_not_ended(stock)?;
    }
    check_closes_at(request, stock)
}

fn check_closes_at(request: &ChangeRequest, stock: &Stock) -> Result<(), Refusal> {
    match request.closes_at {
        Some(closes_at) if closes_at <= stock.now => Err(Refusal::invalid(
            "closes_at must be in the future; to end the sale now, use POST \
             /v1/activities/{id}/close",
        )),
        Some(closes_at) if closes_at.as_millisecond() <= stock.opens_at.as_millisecond() => {
            Err(Refusal::invalid("closes_at must be after opens_at"))
        }
        Some(_) | None => Ok(()),
    }
}

fn check_additions(units: &BTreeMap<Sku, i64>, stock: &Stock) -> Result<(), Refusal> {
    for (sku, units) in units {
        let Some(current) = stock.skus.get(sku) else {
            return Err(Refusal::invalid(format!(
                "add: this activity does not sell {sku}"
            )));
        };
        if !is_units(current.total.saturating_add(*units)) {
            return Err(Refusal::invalid(format!(
                "add: the total stock of {sku} must not exceed 100,000,000"
            )));
        }
    }
    Ok(())
}

fn check_not_ended(stock: &Stock) -> Result<(), Refusal> {
    match stock.check_open() {
        Err(ended @ Refusal::ActivityEnded { .. }) => Err(ended),
        Ok(()) | Err(_) => Ok(()),
    }
}
