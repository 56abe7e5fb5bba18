//! Decides what becomes of a reservation in Redis, once the database has been asked to book its order.

use tokio::time::Instant;

use crate::domain::activity::Booking;
use crate::domain::error::Refusal;
use crate::domain::order::{NewOrder, Order};
use crate::domain::outcome::Outcome;
use crate::gate::Gate;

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
pub(in crate::app) enum Settlement<'a> {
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

impl<'a> Settlement<'a> {
    pub(crate) fn of(
        order: &NewOrder,
        reservation: Reservation,
        booking: Booking,
        result: &'a Result<Outcome, Refusal>,
    ) -> Self {
        match reservation {
            // The database keeps refusing the order, which would otherwise keep its units for ever.
            Reservation::Abandoned
                if matches!(result, Err(Refusal::Internal | Refusal::Conflict)) =>
            {
                Self::Release(order.clone())
            }
            Reservation::New { .. } | Reservation::Held | Reservation::Abandoned => {
                settle_held(order, result)
            }
            Reservation::Unconfirmed => settle_unconfirmed(order, result, booking),
        }
    }

    pub(super) async fn apply(self, gate: &Gate, order: &NewOrder) {
        match self {
            Self::Nothing | Self::LeaveUndecided => {}
            Self::RecordBuyer => gate.remember(&order.user, order.id),
            Self::Confirm(booked) => gate.booked(std::iter::once(booked)),
            Self::Release(units) => gate.ended(&[units]).await,
            Self::ReleaseInBackground(units) => {
                let gate = gate.clone();
                tokio::spawn(async move { gate.ended(&[units]).await });
            }
            Self::Reject(refusal) => release_refused(gate, &[(order, refusal)]).await,
        }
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
    use crate::domain::busy::BusyCause;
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
                Err(BusyCause::LockWait.into()),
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
