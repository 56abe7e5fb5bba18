//! The gate: stock reservation in Redis, for the strategies `redis-lua` and `redis-watch`.
//!
//! It admits about as many purchases as there are units, which shields the database from a spike.
//! The database remains the source of truth, so the gate may be wrong briefly after a fault without
//! overselling.
//!
//! Redis keeps three hashes per activity: `left` (unreserved units by SKU), `holds` (reservations) and `buyers` (each user's
//! latest purchase, and a marker for each ended one). `lua/admit.lua` reserves units, and `lua/restock.lua` returns them.
//!
//! | Result of admission | Handling |
//! |---|---|
//! | `Admitted` | The order is booked, or left to the consumers of the queue |
//! | `Replay`, or `Buyer` (the user has another purchase) | The earlier order is looked up in Redis, then in the database |
//! | `SoldOut` | The database is checked for an existing order before the refusal is sent |
//! | `Full` | Units are left, but 4,000 reservations are waiting, the queue is full, or `redis-watch` has lost 20 races, so the response is 503 |
//! | `Unknown` | Redis has no count. It is loaded, and the call is repeated. If the activity does not sell, the database decides |
//! | An error, or no reply within 400 ms (1 s with async booking) | The gate is bypassed for a second, or until a late reply arrives. Redis may still have made the reservation |
//! | `NOSCRIPT` | Redis has restarted or failed over. It is reconciled, and the call is repeated |

mod connection;
mod error;
pub(crate) mod field;
mod patience;
mod queue;
mod reconcile;
mod replicas;
mod restock;
mod snapshot;

use std::fmt::Debug;
use std::sync::{Arc, LazyLock};

use async_trait::async_trait;
pub use connection::{Redis, Server};
pub use error::GateError;
pub(crate) use patience::with_patience;
pub(crate) use queue::{Delivery, OrderStream, Totals};
#[cfg(test)]
pub(crate) use reconcile::Reading;
pub(crate) use reconcile::{Reconciled, reconcile_one, reconcile_shard};
use redis::{Cmd, FromRedisValue, RedisError, RedisResult, Script};
pub(crate) use replicas::{REPLICATION_WAIT_MS, ReplicaSet, ReplicaSets, Replicas, replicas_key};
pub(crate) use snapshot::{Hold, Snapshot, time_ms};
use uuid::Uuid;

use crate::domain::activity::{Sku, UserId};
use crate::domain::order::{NewOrder, Order, OrderId};
use crate::store::{READER_VERSION, StoreError};

/// An older reservation is abandoned: its process has died, or never received the reply from Redis.
const ORPHAN_AGE_MS: i64 = 3000;
/// The most reservations that an activity may have, apart from those that wait in its queue.
/// Reconciliation reads them all.
pub(crate) const HOLDS_MAX: i64 = 4_000;
pub(crate) const SHARDS: u8 = 64;
const QUEUE_INDEX: &str = "queue-index";
const QUEUE_STATE: &str = "queue-state";

/// One copy of the admit script per shard, each with its own hash. A copy is loaded only after its
/// shard is reconciled, so `NOSCRIPT` reveals a restart or failover before stale counts are used.
static ADMIT_SCRIPTS: LazyLock<Vec<Script>> = LazyLock::new(|| {
    let source =
        include_str!("lua/admit.lua").replace("@READER_VERSION@", &READER_VERSION.to_string());
    (0..SHARDS)
        .map(|shard| Script::new(&source.replace("@SHARD@", &shard.to_string())))
        .collect()
});

/// A method of reserving stock atomically.
#[async_trait]
pub(crate) trait Admit: Debug + Send + Sync {
    /// Decides on the orders in sequence, and reserves units for those that it admits. Returns
    /// `None` if the shard has to be reconciled first.
    async fn admit(
        &self,
        gate: &Gate,
        orders: &[Arc<NewOrder>],
    ) -> RedisResult<Option<Vec<Admission>>>;

    /// Decides as [`Self::admit`] does while the queue has fewer than `backlog_max` entries, and
    /// queues the admitted orders in the same atomic step.
    async fn enqueue(
        &self,
        queue: &OrderStream,
        backlog_max: i64,
        orders: &[Arc<NewOrder>],
    ) -> RedisResult<Option<Vec<Admission>>>;
}

/// The gate's decision on one purchase.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Admission {
    /// The units are now reserved.
    Admitted,
    /// This purchase was admitted before.
    Replay,
    /// The user already has this other purchase, reserved or booked.
    Buyer(Uuid),
    /// Too few units of this SKU are unreserved.
    SoldOut(Sku),
    /// The gate has no count for a SKU, so the database has to decide.
    Unknown,
    /// The activity already has [`HOLDS_MAX`] reservations, its queue is full, or the gate is too
    /// contended to decide.
    Full,
}

/// The three Redis hashes of one activity.
#[derive(Clone)]
pub struct Gate {
    pub activity: Uuid,
    pub redis: Redis,
    key_suffix: String,
    /// The start of each of the activity's keys.
    prefix: String,
    /// The key of the counts. `SKU` maps to its unreserved units, and `SKU#` to a version that
    /// increases whenever the count is raised or set. A SKU that ends with `#` is followed by a tab.
    pub left: String,
    /// The key of the reservations. A purchase id maps to the admission time in milliseconds, a
    /// space, and a [`record`].
    pub holds: String,
    /// The key of the buyers. A user id maps to the latest purchase id, prefixed with `-` once that
    /// has ended. Each ended purchase also has an empty field, named by a tab and its id.
    pub buyers: String,
}

impl Gate {
    /// Names the activity's keys. The shard is their hash tag, so a cluster keeps them on the node
    /// that has the shard's script.
    pub fn new(activity: Uuid, key_suffix: &str, redis: Redis) -> Self {
        let prefix = format!("flashlock:{{{}}}:{activity}{key_suffix}", shard(activity));
        Self {
            activity,
            redis,
            key_suffix: key_suffix.to_string(),
            left: format!("{prefix}:left"),
            holds: format!("{prefix}:holds"),
            buyers: format!("{prefix}:buyers"),
            prefix,
        }
    }

    fn key(&self, name: &str) -> String {
        format!("{}:{name}", self.prefix)
    }

    /// Returns the admit script of this gate's shard.
    pub fn script(&self) -> &'static Script {
        &ADMIT_SCRIPTS[usize::from(shard(self.activity))]
    }

    /// Returns the counts and the reservations. Of a queue, it lists the oldest `HOLDS_MAX`.
    pub async fn snapshot(&self) -> Result<Snapshot, GateError> {
        let mut contents = snapshot::read_all(std::slice::from_ref(self))
            .await?
            .pop()
            .ok_or(StoreError::Internal)??;
        if contents.has_queue {
            let queued = OrderStream::of(self).oldest(HOLDS_MAX).await?;
            contents.snapshot.holds.extend(queued);
        }
        Ok(contents.snapshot)
    }

    /// Returns the unreserved units of a SKU, or 0 if it has no count.
    pub async fn count(&self, sku: &Sku) -> Result<i64, GateError> {
        let count: Option<i64> = self
            .query(&Cmd::hget(&self.left, &*field::count(sku)))
            .await?;
        Ok(count.unwrap_or(0))
    }

    /// Deletes, in the background, the reservations of orders that are now in the database.
    pub fn booked<'a>(&self, orders: impl Iterator<Item = &'a Order>) {
        let ids: Vec<String> = orders.map(|order| order.id.purchase.to_string()).collect();
        if !ids.is_empty() {
            self.send_in_background(Cmd::hdel(&self.holds, ids));
        }
    }

    /// Records, in the background, that the user has an order which bypassed the gate.
    pub(crate) fn remember(&self, user: &UserId, id: OrderId) {
        self.send_in_background(Cmd::hset(
            &self.buyers,
            user.as_ref(),
            id.purchase.to_string(),
        ));
    }

    /// Deletes the counts, so that nothing is admitted until they are reconciled.
    pub(crate) async fn shut(&self) -> Result<(), GateError> {
        Ok(self.query(&Cmd::unlink(&self.left)).await?)
    }

    /// Deletes the three hashes.
    pub async fn remove(&self) -> Result<(), GateError> {
        Ok(self
            .query(&Cmd::unlink(&[&self.left, &self.holds, &self.buyers]))
            .await?)
    }

    /// Runs a command on the shared connection.
    pub async fn query<T: FromRedisValue>(&self, command: &Cmd) -> RedisResult<T> {
        command.query_async(&mut self.redis.clone()).await
    }

    /// Keeps an unresponsive Redis from delaying the buyer's response.
    fn send_in_background(&self, command: Cmd) {
        let gate = self.clone();
        tokio::spawn(async move {
            let _logged = gate.query::<()>(&command).await.inspect_err(log_failure);
        });
    }
}

impl Debug for Gate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Gate({})", self.activity)
    }
}

/// Serializes what another process would need to book the order: its user and its lines.
pub fn record(order: &NewOrder) -> String {
    serde_json::to_string(&(&order.user, &order.lines)).unwrap_or_default()
}

/// Returns the activity's shard. Activities in a shard have one hash slot and one script, and are
/// reconciled together.
pub fn shard(activity: Uuid) -> u8 {
    activity.as_bytes()[15] % SHARDS
}

fn log_failure(error: &RedisError) {
    tracing::warn!(%error, "the gate was not updated; reconciliation will correct it");
}
