//! Reads stock counts and reservations from Redis.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use jiff::Timestamp;
use redis::{Cmd, RedisResult, Value, cmd, from_redis_value_ref, pipe};
use serde::Serialize;

use super::{Gate, QUEUE_INDEX, QUEUE_STATE, field};
use crate::domain::activity::Sku;
use crate::domain::order::{NewOrder, OrderId};
use crate::gate::GateError;

/// A reservation: an order that Redis has admitted and that is not known to be in the database.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
pub struct Hold {
    #[serde(flatten)]
    pub order: NewOrder,
    /// The time of admission, by the clock of Redis.
    #[serde(with = "crate::domain::time")]
    pub admitted_at: Timestamp,
    pub age_ms: i64,
}

/// The contents of a gate when it was read.
#[derive(Debug, Default)]
pub struct Snapshot {
    /// The unreserved units under `SKU`, and the version of that count under `SKU#`. Other names
    /// that end with `#` are internal.
    pub left: HashMap<String, i64>,
    pub holds: Vec<Hold>,
}

/// What a read of a gate's hashes has found.
pub(super) struct Contents {
    pub snapshot: Snapshot,
    pub has_queue: bool,
}

impl Snapshot {
    pub fn counts(&self) -> BTreeMap<String, i64> {
        self.left
            .iter()
            .filter_map(|(name, units)| Some((field::sku(name)?.into(), *units)))
            .collect()
    }

    pub(super) fn count(&self, sku: &Sku) -> Option<i64> {
        self.left.get(&*field::count(sku)).copied()
    }

    /// Returns the added units that the count is known to include.
    pub(super) fn added(&self, sku: &Sku) -> Option<i64> {
        let is_current = self.left.get(&field::added_at(sku)).copied() == self.version(sku);
        self.left
            .get(&field::added(sku))
            .copied()
            .filter(|_| is_current)
    }

    pub(super) fn version(&self, sku: &Sku) -> Option<i64> {
        self.left.get(&field::version(sku)).copied()
    }
}

impl Gate {
    /// Returns the order's reservation, queued or not, if it has one.
    pub async fn hold(&self, id: OrderId) -> Result<Option<Hold>, GateError> {
        let purchase = id.purchase.to_string();
        let (time, held, queued): (_, Option<String>, Option<String>) = pipe()
            .cmd("TIME")
            .hget(&self.holds, &purchase)
            .hget(self.key(QUEUE_INDEX), &purchase)
            .query_async(&mut self.redis.clone())
            .await?;
        let record = held.or(queued);
        Ok(record.and_then(|record| self.parse_hold(&purchase, &record, time_ms(time))))
    }

    /// Returns whether each of the orders has a reservation, queued or not.
    pub(crate) async fn are_held(&self, orders: &[Arc<NewOrder>]) -> Result<Vec<bool>, GateError> {
        type Records = Vec<Option<String>>;
        let (held, queued): (Records, Records) = pipe()
            .add_command(find(&self.holds, orders))
            .add_command(find(&self.key(QUEUE_INDEX), orders))
            .query_async(&mut self.redis.clone())
            .await?;
        let records = held.into_iter().zip(queued);
        Ok(records
            .map(|(held, queued)| held.or(queued).is_some())
            .collect())
    }

    fn parse_snapshot(&self, [left, holds, time, queues]: &[Value; 4]) -> RedisResult<Contents> {
        let records: HashMap<String, String> = from_redis_value_ref(holds)?;
        let now_ms = time_ms(from_redis_value_ref(time)?);
        let holds = records
            .iter()
            .filter_map(|(purchase, record)| self.parse_hold(purchase, record, now_ms))
            .collect();
        let left = from_redis_value_ref(left)?;
        Ok(Contents {
            snapshot: Snapshot { left, holds },
            has_queue: from_redis_value_ref(queues)?,
        })
    }

    pub(super) fn parse_hold(&self, purchase: &str, record: &str, now_ms: i64) -> Option<Hold> {
        let (admitted_ms, json) = record.split_once(' ')?;
        let admitted_ms: i64 = admitted_ms.parse().ok()?;
        let (user, lines) = serde_json::from_str(json).ok()?;
        let id = OrderId {
            activity: self.activity,
            purchase: purchase.parse().ok()?,
        };
        Some(Hold {
            order: NewOrder { id, user, lines },
            admitted_at: Timestamp::from_millisecond(admitted_ms).ok()?,
            age_ms: now_ms - admitted_ms,
        })
    }
}

/// Reads gates of one shard in a single pipeline. A damaged key fails only its own gate.
pub(super) async fn read_all(
    gates: &[Gate],
) -> Result<Vec<Result<Contents, GateError>>, GateError> {
    let Some(first) = gates.first() else {
        return Ok(Vec::new());
    };

    let mut read = pipe();
    read.ignore_errors();
    for gate in gates {
        // The counts come first, so that an admission between the two reads shows up as a changed
        // count when reconciliation writes.
        read.hgetall(&gate.left).hgetall(&gate.holds).cmd("TIME");
        read.exists(gate.key(QUEUE_STATE));
    }
    let replies: Vec<Value> = read.query_async(&mut first.redis.clone()).await?;

    let (per_gate, _) = replies.as_chunks();
    Ok(gates
        .iter()
        .zip(per_gate)
        .map(|(gate, replies)| Ok(gate.parse_snapshot(replies)?))
        .collect())
}

/// Builds the command that looks up the orders in a hash of reservations.
pub(super) fn find(hash: &str, orders: &[Arc<NewOrder>]) -> Cmd {
    let mut command = cmd("HMGET");
    command.arg(hash);
    for order in orders {
        command.arg(order.id.purchase.to_string());
    }
    command
}

/// Converts a reply to `TIME` into Unix milliseconds.
pub(crate) fn time_ms((seconds, microseconds): (i64, i64)) -> i64 {
    seconds * 1000 + microseconds / 1000
}
