//! Applies a change to an activity in up to three steps: its settings, its stock, and its name and times.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use uuid::Uuid;

use crate::app::sale::OpenSale;
use crate::app::{App, SettingsRequest};
use crate::domain::activity::{Booking, Sku, is_units};
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::domain::order::{Change, Correction, CorrectionKind};
use crate::store::{ChangeKey, ChangeProgress, NewTimes, Rejection, Stock, StoreError};

const CONFLICTS_MAX: u32 = 5;
/// An opening that is further in the past does not mean "now". It is a mistake, such as the zero value of
/// a time, and an opening cannot be undone.
const OPENING_AGE_MAX: SignedDuration = SignedDuration::from_hours(24);

#[derive(Debug)]
pub(crate) struct ChangeRequest {
    /// The new name. An empty one removes the name.
    pub name: Option<String>,
    /// The units to add to each SKU. A negative number removes units.
    pub units: BTreeMap<Sku, i64>,
    pub times: NewTimes,
    pub settings: SettingsRequest,
}

impl ChangeRequest {
    /// Returns the text whose hash is stored with the idempotency key. A replay is compared with
    /// that hash, so the text of a request must never change.
    fn canonical_form(&self) -> String {
        let closes_at = self.times.closes_at.map(Timestamp::as_millisecond);
        let mut parts = vec![json!(self.units), json!(closes_at)];
        parts.extend(self.times.opens_at.map(|at| json!(at.as_millisecond())));
        parts.extend(self.name.as_ref().map(|name| json!({"name": name})));
        if !self.settings.is_empty() {
            let mut settings = json!(self.settings.change);
            settings["discard_backlog"] = json!(self.settings.discards_backlog.then_some(true));
            if let Some(fields) = settings.as_object_mut() {
                fields.retain(|_, value| !value.is_null());
                fields.sort_keys();
            }
            parts.push(settings);
        }
        json!(parts).to_string()
    }

    /// Returns `units`, and the differences that give the existing SKUs in `skus` their new totals. `added` is
    /// what an earlier attempt of this request has changed.
    fn stock_changes(
        &self,
        stock: &Stock,
        added: &BTreeMap<Sku, i64>,
    ) -> Result<BTreeMap<Sku, i64>, Refusal> {
        let mut changes = self.units.clone();
        for (index, line) in self.settings.change.skus.iter().flatten().enumerate() {
            let invalid = |why| Refusal::invalid_field(&format!("/skus/{index}/stock"), why);
            if changes.contains_key(&line.sku) {
                return Err(invalid("a SKU in skus must not also be in add or remove"));
            }
            let difference = match (added.get(&line.sku), stock.skus.get(&line.sku)) {
                (Some(added), _) => *added,
                (None, Some(units)) if units.total != line.stock && stock.now >= stock.opens_at => {
                    return Err(invalid(
                        "after the opening, change the stock with add or remove",
                    ));
                }
                (None, Some(units)) => line.stock.saturating_sub(units.total),
                (None, None) => 0,
            };
            if difference != 0 {
                changes.insert(line.sku.clone(), difference);
            }
        }
        Ok(changes)
    }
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
        let change = ChangeKey {
            activity: id,
            id: Uuid::new_v5(&id, key.as_bytes()),
            fingerprint: Uuid::new_v5(&id, request.canonical_form().as_bytes()),
        };

        // These reads come first: if the change then proves to be new, no concurrent replay has
        // affected them.
        let stock = self.store.stock(id).await?;
        let added = self.added_with_key(id, &stock, key).await?;
        let name = request.name.as_deref();
        let times = moved_times(request.times, &stock);
        let progress = self.store.change_progress(change).await?;
        if progress == ChangeProgress::Applied {
            return Ok(());
        }
        let units = &request.stock_changes(&stock, &added)?;
        match progress {
            ChangeProgress::Started | ChangeProgress::Applied => {}
            ChangeProgress::New if added.is_empty() => {
                self.check_settings(id, &request.settings).await?;
                if !units.is_empty() {
                    check_units(units, &stock)?;
                }
                check_times(times, &stock)?;
                if let Some(name) = name {
                    self.store.check_name_encoding(name).await?;
                }
                if units.values().any(|units| *units < 0) {
                    if request.settings.change.booking == Some(Booking::Async) {
                        check_not_accepting(&stock)?;
                    }
                    check_unpromised(&*self.current_sale(id).await?, units, &stock).await?;
                }
                self.store.start_change(change).await?;
            }
            // A stored key can have added stock without a record of its change.
            ChangeProgress::New => return self.add_stock(id, units, key).await,
        }

        let steps = async {
            if !request.settings.is_empty() {
                self.change_settings(change, &request.settings).await?;
            }
            if !units.is_empty() {
                self.add_stock(id, units, key).await?;
            }
            self.finish_change(change, name, times).await
        };
        match steps.await {
            Ok(()) => Ok(()),
            // These errors state that nothing was done, but an earlier step may have been
            // committed.
            Err(Refusal::Busy { .. } | Refusal::Conflict | Refusal::Unavailable { .. }) => {
                Err(Refusal::OutcomeUnknown)
            }
            Err(refusal) => Err(refusal),
        }
    }

    /// Sets the name, moves the times, and marks the change as applied.
    async fn finish_change(
        &self,
        change: ChangeKey,
        name: Option<&str>,
        times: NewTimes,
    ) -> Result<(), Refusal> {
        if !self.store.finish_change(change, name, times).await? {
            let stock = self.store.stock(change.activity).await?;
            check_times(moved_times(times, &stock), &stock)?;
            return Err(Refusal::Conflict);
        }
        if !times.is_empty()
            && let Ok(sale) = self.current_sale(change.activity).await
        {
            self.refresh_gate(&sale).await;
        }
        Ok(())
    }

    /// Adds units to an activity that has not ended, once per key and SKU. A negative number
    /// removes available units. Either all SKUs change or none does.
    pub(crate) async fn add_stock(
        &self,
        id: Uuid,
        units: &BTreeMap<Sku, i64>,
        key: &str,
    ) -> Result<(), Refusal> {
        let mut conflicts = 0;
        while conflicts < CONFLICTS_MAX {
            let sale = self.sale(id).await?;
            let stock = self.store.stock(id).await?;
            let mut remaining = units.clone();
            for (sku, added) in self.added_with_key(id, &stock, key).await? {
                if remaining.remove(&sku) != Some(added) {
                    return Err(Refusal::IdempotencyKeyReused);
                }
            }

            if remaining.is_empty() {
                self.refresh_gate(&sale).await;
                return Ok(());
            }
            check_units(&remaining, &stock)?;
            check_unpromised(&sale, &remaining, &stock).await?;

            let adjustments = remaining.into_iter().map(|(sku, units)| Correction {
                id: addition_id(id, &sku, key),
                kind: if units < 0 {
                    CorrectionKind::Removed
                } else {
                    CorrectionKind::Added
                },
                was: Some(stock.left_of(&sku)),
                became: stock.left_of(&sku) + units,
                sku,
                live_orders: None,
                at: stock.now,
            });
            match self.apply_corrections(sale, adjustments.collect()).await {
                Err(Refusal::Conflict) => conflicts += 1,
                applied => applied?,
            }
        }
        Err(BusyCause::Conflicts.into())
    }

    /// Runs in a spawned task, so that cancelling the caller cannot release the lock during COMMIT.
    pub(in crate::app) async fn apply_corrections(
        &self,
        sale: Arc<OpenSale>,
        corrections: Vec<Correction>,
    ) -> Result<(), Refusal> {
        let task = self
            .tasks
            .spawn(async move { sale.apply(&Change::CorrectAll(&corrections)).await });
        task.await.unwrap_or(Err(StoreError::MayHaveCommitted))?;
        Ok(())
    }

    /// Returns the units that have been added to or removed from each SKU under this idempotency key.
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
        let additions = corrections.into_iter().filter(|correction| {
            matches!(
                correction.kind,
                CorrectionKind::Added | CorrectionKind::Removed
            )
        });
        Ok(additions
            .map(|added| (added.sku.clone(), added.total_effect()))
            .collect())
    }
}

fn addition_id(activity: Uuid, sku: &Sku, key: &str) -> Uuid {
    Uuid::new_v5(&activity, format!("{sku}\0{key}").as_bytes())
}

/// Leaves out the times that the activity already has, as a form resends them.
///
/// Times are compared in milliseconds, as they are stored. One that can no longer move also counts as
/// unchanged without its fraction of a second, which many clients drop.
fn moved_times(times: NewTimes, stock: &Stock) -> NewTimes {
    let has_ended = check_not_ended(stock).is_err();
    let moved = |requested: Option<Timestamp>, current: Timestamp| {
        let can_move = !has_ended && current > stock.now;
        let current_ms = current.as_millisecond();
        let whole_second_ms = current_ms - current_ms.rem_euclid(1000);
        requested.filter(|requested| {
            let requested_ms = requested.as_millisecond();
            requested_ms != current_ms && (can_move || requested_ms != whole_second_ms)
        })
    };
    NewTimes {
        opens_at: moved(times.opens_at, stock.opens_at),
        closes_at: moved(times.closes_at, stock.closes_at),
    }
}

fn check_times(times: NewTimes, stock: &Stock) -> Result<(), Refusal> {
    if times.is_empty() {
        return Ok(());
    }
    check_not_ended(stock)?;
    if times.opens_at.is_some() && stock.opens_at <= stock.now {
        return Err(Refusal::invalid_field(
            "/opens_at",
            "opens_at cannot change after the opening; to suspend the sale, use POST \
             /v1/activities/{id}/pause",
        ));
    }

    if let Some(opens_at) = times.opens_at
        && stock.now.duration_since(opens_at) > OPENING_AGE_MAX
    {
        return Err(Refusal::invalid_field(
            "/opens_at",
            format!(
                "opens_at is more than a day in the past ({opens_at:.3}); leave it out to keep the \
                 opening, or send the current time to open the sale now"
            ),
        ));
    }

    let opens_at = times.opens_at.unwrap_or(stock.opens_at).as_millisecond();
    let closes_at = times.closes_at.unwrap_or(stock.closes_at).as_millisecond();
    if closes_at <= stock.now.as_millisecond() {
        return Err(Refusal::invalid_field(
            "/closes_at",
            "closes_at must be in the future; to end the sale now, use POST \
             /v1/activities/{id}/close",
        ));
    }
    if closes_at <= opens_at {
        return Err(Refusal::invalid_field(
            "/closes_at",
            "closes_at must be after opens_at",
        ));
    }
    Ok(())
}

fn check_units(units: &BTreeMap<Sku, i64>, stock: &Stock) -> Result<(), Refusal> {
    for (sku, &units) in units {
        let field = if units < 0 { "remove" } else { "add" };
        let problem = match stock.skus.get(sku) {
            None => {
                format!("this activity does not sell {sku}; until the opening, skus adds a product")
            }
            Some(current) if current.left.saturating_add(units) < 0 => {
                format!("{sku} has only {} unsold units", current.left)
            }
            Some(current) if units > 0 && !is_units(current.total.saturating_add(units)) => {
                format!("the total stock of {sku} must not exceed 100,000,000")
            }
            Some(_) => continue,
        };
        return Err(Refusal::invalid_field(
            &format!("/{field}"),
            format!("{field}: {problem}"),
        ));
    }
    check_not_ended(stock)
}

/// Refuses to remove units that a queue has promised, or could promise in the meantime.
async fn check_unpromised(
    sale: &OpenSale,
    units: &BTreeMap<Sku, i64>,
    stock: &Stock,
) -> Result<(), Refusal> {
    let removes = units.values().any(|units| *units < 0);
    let Some(backlog) = sale.backlog().filter(|_| removes) else {
        return Ok(());
    };
    check_not_accepting(stock)?;

    // The pause may not have reached Redis.
    let gate = &backlog.queue.gate;
    gate.shut().await?;
    if !gate.snapshot().await?.holds.is_empty() {
        return Err(Refusal::invalid_field(
            "/remove",
            "remove: accepted orders wait to be booked; resume the activity until its backlog is \
             empty, and then pause it again",
        ));
    }
    Ok(())
}

fn check_not_accepting(stock: &Stock) -> Result<(), Refusal> {
    if stock.check_open().is_ok() {
        return Err(Refusal::invalid_field(
            "/remove",
            "remove: an activity with async booking must be paused or not yet open",
        ));
    }
    Ok(())
}

fn check_not_ended(stock: &Stock) -> Result<(), Refusal> {
    match stock.check_open() {
        Err(ended @ Rejection::Ended { .. }) => Err(ended.into()),
        Ok(()) | Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_keeps_its_released_canonical_form() {
        let mut request = ChangeRequest {
            name: None,
            units: BTreeMap::from([(Sku::try_from("tea".to_string()).unwrap(), 5)]),
            times: NewTimes {
                opens_at: Timestamp::from_millisecond(1).ok(),
                closes_at: None,
            },
            settings: SettingsRequest::default(),
        };
        assert_eq!(request.canonical_form(), r#"[{"tea":5},null,1]"#);

        request.name = Some("Tea".to_string());
        assert_eq!(
            request.canonical_form(),
            r#"[{"tea":5},null,1,{"name":"Tea"}]"#
        );

        request.settings.change.pay_window_s = Some(60);
        request.settings.change.batch_max = Some(8);
        assert_eq!(
            request.canonical_form(),
            r#"[{"tea":5},null,1,{"name":"Tea"},{"batch_max":8,"pay_window_s":60}]"#
        );
    }
}
