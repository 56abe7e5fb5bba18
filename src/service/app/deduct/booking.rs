//! Writes an order to the database, and then settles its reservation in Redis.

use std::sync::Arc;

use tokio::time::Instant;

use crate::app::sale::OpenSale;
use crate::domain::activity::Booking;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order};
use crate::gate::Gate;

/// How often a purchase is attempted while its write fails with a conflict.
pub(in crate::app) const ATTEMPTS_MAX: u32 = 5;

/// The result of a successful purchase.
#[derive(Debug)]
pub enum Outcome {
    /// The order was written to the database.
    Booked(Order),
    /// Redis has reserved the units, and the order will be written after the response.
    Accepted(Order),
    /// The idempotency key was used before, and that order is still queued.
    AcceptedAgain(Order),
    /// The idempotency key was used before. This is the current state of that order.
    Replayed(Order),
}

/// What is known about a purchase's reservation in Redis.
#[derive(Debug, Clone, Copy)]
pub(in crate::app) enum Reservation {
    /// Redis has made one for this request's sync booking.
    New { requested_at: Instant },
    /// Redis has made one for an earlier request.
    Held,
    /// Like `Held`, but its request has ended without booking it.
    Abandoned,
    /// Redis did not confirm one, but may have made one in a call that timed out.
    Unconfirmed,
}

/// What has to happen in Redis after an attempt to write an order.
#[derive(Debug)]
enum Settlement<'a> {
    Nothing,
    /// Record that the user has an order which bypassed Redis.
    RecordBuyer,
    /// Delete the reservation, because the database now accounts for its units.
    Confirm(&'a Order),
    /// Delete the reservation and return these units.
    Release(NewOrder),
    /// Like `Release`, without waiting, because Redis may be unresponsive.
    ReleaseInBackground(NewOrder),
    /// Release the reservation, and correct what the refusal shows to be wrong in Redis.
    Reject(&'a Refusal),
    /// A job may still book the reservation, so the buyer must not be told that nothing happened.
    LeaveUndecided,
}

impl OpenSale {
    /// Books an order, or finds that it is a replay or has to be refused.
    pub(in crate::app) async fn book(
        &self,
        order: Arc<NewOrder>,
        reservation: Reservation,
        deadline: Instant,
    ) -> Result<Outcome, Refusal> {
        let result = self.write_with_retries(&order, deadline).await;
        let Some(gate) = self.gate() else {
            return result;
        };

        // Otherwise, the job would book the purchase long after its deadline.
        if let (Reservation::New { requested_at }, Err(Refusal::Busy { .. })) =
            (reservation, &result)
            && gate.withdraw(&order, requested_at.into_std()).await
        {
            return result;
        }

        let settlement = match reservation {
            // The database keeps refusing the order, which would otherwise keep its units for ever.
            Reservation::Abandoned
                if matches!(result, Err(Refusal::Internal | Refusal::Conflict)) =>
            {
                Settlement::Release(NewOrder::clone(&order))
            }
            Reservation::New { .. } | Reservation::Held | Reservation::Abandoned => {
                settle_held(&order, &result)
            }
            Reservation::Unconfirmed => settle_unconfirmed(&order, &result, self.activity.booking),
        };
        match settlement {
            Settlement::Nothing => {}
            Settlement::RecordBuyer => gate.remember(&order.user, order.id),
            Settlement::Confirm(booked) => gate.booked(std::iter::once(booked)),
            Settlement::Release(units) => gate.ended(&[units]).await,
            Settlement::ReleaseInBackground(units) => {
                let gate = gate.clone();
                tokio::spawn(async move { gate.ended(&[units]).await });
            }
            Settlement::Reject(refusal) => release_refused(gate, &[(&order, refusal)]).await,
            Settlement::LeaveUndecided => return Err(Refusal::OutcomeUnknown),
        }
        result
    }

    async fn write_with_retries(
        &self,
        order: &Arc<NewOrder>,
        deadline: Instant,
    ) -> Result<Outcome, Refusal> {
        let units_left = || self.precheck.last_read().units_left(order);
        let mut attempts = 0;
        while attempts < ATTEMPTS_MAX {
            let before = units_left();
            if let Some(booked) = self.line(order).book(Arc::clone(order), deadline).await? {
                return Ok(Outcome::Booked(booked));
            }
            if let Some(original) = self.precheck.check(order).await? {
                return Ok(Outcome::Replayed(original));
            }
            // A batch that asks for all of the last units loses to every smaller one. Its answer is
            // near while others sell, so only the deadline limits those attempts.
            if units_left() >= before {
                attempts += 1;
            }
        }
        Err(Refusal::Conflict)
    }
}

/// Releases the reservations of refused purchases.
pub(in crate::app) async fn release_refused(gate: &Gate, refused: &[(&NewOrder, &Refusal)]) {
    let units: Vec<NewOrder> = refused
        .iter()
        .map(|(order, refusal)| returnable_units(order, refusal))
        .collect();
    gate.ended(&units).await;

    for (order, refusal) in refused {
        if let Refusal::AlreadyPurchased { order_id, .. } = refusal {
            gate.remember(&order.user, *order_id);
        }
    }
}

fn settle_held<'a>(order: &NewOrder, result: &'a Result<Outcome, Refusal>) -> Settlement<'a> {
    match result {
        // The batch that wrote the order has confirmed the reservation.
        Ok(Outcome::Booked(_) | Outcome::Accepted(_) | Outcome::AcceptedAgain(_)) => {
            Settlement::Nothing
        }
        Ok(Outcome::Replayed(original)) if original.is_live() => Settlement::Confirm(original),
        Ok(Outcome::Replayed(original)) => Settlement::Release(original.into()),
        Err(Refusal::ActivityPaused) => Settlement::Release(order.clone()),
        Err(refusal) if refusal.is_final() => Settlement::Reject(refusal),
        Err(_) => Settlement::LeaveUndecided,
    }
}

fn settle_unconfirmed<'a>(
    order: &NewOrder,
    result: &'a Result<Outcome, Refusal>,
    booking: Booking,
) -> Settlement<'a> {
    let refusal = match result {
        Ok(Outcome::Booked(_)) => return Settlement::RecordBuyer,
        Ok(Outcome::Accepted(_) | Outcome::AcceptedAgain(_) | Outcome::Replayed(_)) => {
            return Settlement::Nothing;
        }
        Err(refusal) => refusal,
    };
    match (refusal, booking) {
        (Refusal::Busy { .. } | Refusal::Conflict | Refusal::Unavailable { .. }, _) => {
            Settlement::LeaveUndecided
        }
        // The purchase may be queued, and returned units may still fulfil it.
        (Refusal::SoldOut { .. }, Booking::Async) => Settlement::LeaveUndecided,
        (_, Booking::Sync) if refusal.is_final() => {
            Settlement::ReleaseInBackground(returnable_units(order, refusal))
        }
        _ => Settlement::Nothing,
    }
}

/// Leaves out a SKU that the database reports as sold out, because its count in Redis was too high.
fn returnable_units(order: &NewOrder, refusal: &Refusal) -> NewOrder {
    let mut units = order.clone();
    if let Refusal::SoldOut { sku, .. } = refusal {
        units.lines.retain(|line| line.sku != *sku);
    }
    units
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use uuid::Uuid;

    use super::*;
    use crate::domain::order::{Line, OrderId, OrderState};

    fn name(settlement: Settlement) -> String {
        match settlement {
            Settlement::Nothing => "nothing".into(),
            Settlement::RecordBuyer => "record".into(),
            Settlement::Confirm(_) => "confirm".into(),
            Settlement::Release(units) => format!("release-{}", units.units()),
            Settlement::ReleaseInBackground(units) => format!("background-{}", units.units()),
            Settlement::Reject(_) => "reject".into(),
            Settlement::LeaveUndecided => "undecided".into(),
        }
    }

    #[test]
    fn each_result_has_its_settlement() {
        let user = "ann".to_string().try_into().unwrap();
        let lines = ["cup", "tea"].map(|sku| Line {
            sku: sku.to_string().try_into().unwrap(),
            quantity: 1,
        });
        let order =
            NewOrder::new(OrderId::new(Uuid::nil(), &user, "1"), user, lines.to_vec()).unwrap();
        let live = order.into_order(OrderState::PendingPayment, Timestamp::UNIX_EPOCH);
        let closed = order.into_order(OrderState::Closed, Timestamp::UNIX_EPOCH);
        let sold_out = Refusal::SoldOut {
            sku: lines[0].sku.clone(),
            left: 0,
        };

        for (result, expected) in [
            (Ok(Outcome::Booked(live.clone())), "nothing record record"),
            (Ok(Outcome::Replayed(live)), "confirm nothing nothing"),
            (Ok(Outcome::Replayed(closed)), "release-2 nothing nothing"),
            (Err(sold_out), "reject background-1 undecided"),
            (
                Err(Refusal::IdempotencyKeyReused),
                "reject background-2 nothing",
            ),
            (Err(Refusal::ActivityPaused), "release-2 nothing nothing"),
            (
                Err(crate::domain::busy::BusyCause::LockWait.into()),
                "undecided undecided undecided",
            ),
            (Err(Refusal::Internal), "undecided nothing nothing"),
        ] {
            let settlements = [
                settle_held(&order, &result),
                settle_unconfirmed(&order, &result, Booking::Sync),
                settle_unconfirmed(&order, &result, Booking::Async),
            ];
            assert_eq!(settlements.map(name).join(" "), expected, "{result:?}");
        }
    }
}
