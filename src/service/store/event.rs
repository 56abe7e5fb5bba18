//! The events of an order: their ids, their sequence and their payload.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::to_json;
use crate::domain::order::{Order, OrderId, OrderState};

const CREATED: &str = "order.created";
const PAID: &str = "order.paid";
const CLOSED: &str = "order.closed";
const REJECTED: &str = "order.rejected";
pub(crate) const EVENT_TYPES: [&str; 4] = [CREATED, PAID, CLOSED, REJECTED];

/// A new row of the outbox.
#[derive(Serialize)]
pub struct EventRow {
    pub id: Uuid,
    order_id: OrderId,
    pub payload: String,
}

#[derive(Serialize)]
struct Payload<'a> {
    data: &'a Order,
    #[serde(with = "crate::domain::time")]
    timestamp: Timestamp,
    r#type: &'static str,
}

/// The part of a stored [`Payload`] from which event ids derive.
#[derive(Deserialize)]
struct StoredPayload {
    data: StoredOrder,
}

#[derive(Deserialize)]
struct StoredOrder {
    created_at: Timestamp,
}

/// Derives the ids of one order's events.
///
/// An activity's id may be used again after retention, and the same user and key then give the same
/// order id. The order's creation time keeps the events of the two sales apart. The id of a
/// stored event can also be derived without that time.
pub(super) struct EventIds {
    order: OrderId,
    created_at: Option<Timestamp>,
}

impl EventIds {
    /// Takes the order and the payload of a stored event.
    pub(crate) fn of_stored(order: OrderId, payload: &str) -> Self {
        let stored = serde_json::from_str::<StoredPayload>(payload).ok();
        Self {
            order,
            created_at: stored.map(|stored| stored.data.created_at),
        }
    }

    /// Returns the ids that the events before `event` may have.
    pub(crate) fn predecessors(&self, event: Uuid) -> Vec<Uuid> {
        let sequence = [CREATED, PAID].into_iter().map(|kind| self.of(kind));
        let earlier = sequence.take_while(|ids| !ids.contains(&event));
        earlier.flatten().collect()
    }

    /// Returns the ids that the events after the first may have.
    pub(crate) fn successors(&self) -> Vec<Uuid> {
        [self.of(PAID), self.of(CLOSED)].concat()
    }

    fn of(&self, kind: &str) -> Vec<Uuid> {
        let without_time = Uuid::new_v5(&self.order.purchase, kind.as_bytes());
        let with_time = self.created_at.map(|time| event_id(self.order, time, kind));
        with_time.into_iter().chain([without_time]).collect()
    }
}

fn event_id(order: OrderId, created_at: Timestamp, kind: &str) -> Uuid {
    let name = format!("{kind} {}", created_at.as_millisecond());
    Uuid::new_v5(&order.purchase, name.as_bytes())
}

impl EventRow {
    /// Describes the order's current state. `at` defaults to its closing or creation time.
    pub fn new(order: &Order, at: Option<Timestamp>) -> Self {
        let kind = match order.status {
            OrderState::Accepted | OrderState::PendingPayment => CREATED,
            OrderState::Paid => PAID,
            OrderState::Closed => CLOSED,
            OrderState::Rejected => REJECTED,
        };
        let payload = Payload {
            data: order,
            timestamp: at.or(order.closed_at).unwrap_or(order.created_at),
            r#type: kind,
        };
        Self {
            id: event_id(order.id, order.created_at, kind),
            order_id: order.id,
            payload: to_json(&payload),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn row(status: &str, created_at: &str) -> EventRow {
        let order = json!({
            "id": format!("{}.{}", Uuid::nil(), Uuid::max()),
            "activity_id": Uuid::nil(),
            "user_id": "ann",
            "status": status,
            "lines": [],
            "created_at": created_at,
        });
        EventRow::new(&serde_json::from_value(order).unwrap(), None)
    }

    #[test]
    fn events_keep_their_sequence_across_both_forms_of_ids() {
        let [created, paid, closed] =
            ["PENDING_PAYMENT", "PAID", "CLOSED"].map(|status| row(status, "2027-01-01T00:00:00Z"));
        let released = |kind: &str| Uuid::new_v5(&Uuid::max(), kind.as_bytes());
        let ids = EventIds::of_stored(closed.order_id, &closed.payload);

        for first in [created.id, released(CREATED)] {
            assert!(ids.predecessors(first).is_empty());
        }
        for second in [paid.id, released(PAID)] {
            assert_eq!(ids.predecessors(second), [created.id, released(CREATED)]);
        }
        assert_eq!(ids.predecessors(closed.id).len(), 4);
        assert_eq!(
            ids.successors(),
            [paid.id, released(PAID), closed.id, released(CLOSED)]
        );
        assert_ne!(paid.id, row("PAID", "2027-01-01T00:00:00.001Z").id);
    }
}
