//! The queue of purchases that were accepted with 202: a Redis Stream with one consumer group.
//! `lua/queue.lua` describes the life of an entry.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use jiff::Timestamp;
use redis::{Cmd, FromRedisValue, ParsingError, RedisResult, Script, ToRedisArgs, Value, pipe};

use super::{Gate, HOLDS_MAX, Hold, QUEUE_INDEX, QUEUE_STATE, REPLICATION_WAIT_MS, shard, time_ms};
use crate::domain::activity::Sku;
use crate::domain::order::{NewOrder, OrderId};

/// An order is stuck once this many of its deliveries have failed alone.
const FAILURES_MAX: u64 = 3;

static SCRIPT: LazyLock<Script> = LazyLock::new(|| Script::new(include_str!("../lua/queue.lua")));

/// An entry's id, and its field names and values.
type RawEntry = (String, Vec<String>);

/// A list of entries, which the script encodes as JSON.
struct Entries(Vec<RawEntry>);

impl FromRedisValue for Entries {
    fn from_redis_value(value: Value) -> Result<Self, ParsingError> {
        let json = Vec::<u8>::from_redis_value(value)?;
        serde_json::from_str(&String::from_utf8_lossy(&json))
            .map(Self)
            .map_err(|error| error.to_string().into())
    }
}

/// The keys of one activity's queue. They are in the same hash slot as its gate.
#[derive(Debug, Clone)]
pub(crate) struct OrderStream {
    pub gate: Gate,
    pub stream: String,
    /// Finds a queued purchase by its id. It has the same format as [`Gate::holds`].
    pub index: String,
    /// The closing time, and the [`Totals`].
    pub state: String,
}

/// An entry that a consumer has to book and then acknowledge.
#[derive(Debug, Clone)]
pub(crate) struct Delivery {
    pub entry: String,
    purchase: String,
    /// `None` if the entry is malformed.
    pub order: Option<Arc<NewOrder>>,
}

/// An atomic read of the stock counts and the queue. Its size does not depend on the backlog.
#[derive(Debug)]
pub(crate) struct Inspection {
    pub counts: HashMap<String, i64>,
    pub totals: Totals,
    /// The number of entries that have not been delivered.
    pub waiting: usize,
    /// The entries that are delivered but not acknowledged. They may already be booked.
    pub pending: Vec<Hold>,
}

/// Running totals of units by SKU.
#[derive(Debug)]
pub(crate) struct Totals(HashMap<String, i64>);

impl Totals {
    /// Returns the units of the entries that have not been delivered.
    pub(crate) fn waiting(&self, sku: &Sku) -> i64 {
        self.get(&Self::waiting_field(sku))
    }

    /// Returns the units of all entries that were ever delivered.
    pub(crate) fn delivered(&self, sku: &Sku) -> i64 {
        self.get(&format!("delivered:{sku}"))
    }

    pub(crate) fn waiting_field(sku: &Sku) -> String {
        format!("waiting:{sku}")
    }

    /// A total can be negative after the state was evicted.
    fn get(&self, field: &str) -> i64 {
        self.0.get(field).map_or(0, |units| (*units).max(0))
    }
}

impl OrderStream {
    pub(crate) fn of(gate: &Gate) -> Self {
        Self {
            gate: gate.clone(),
            stream: gate.key("queue"),
            index: gate.key(QUEUE_INDEX),
            state: gate.key(QUEUE_STATE),
        }
    }

    /// Returns the backlog: the number of entries that have not been acknowledged.
    pub(crate) async fn depth(&self) -> RedisResult<u64> {
        self.gate.query(&Cmd::xlen(&self.stream)).await
    }

    /// Returns the oldest `count` entries.
    pub(crate) async fn oldest(&self, count: i64) -> RedisResult<Vec<Hold>> {
        let (Entries(entries), time) = self.run(("oldest", count)).await?;
        Ok(self.parse_all(&entries, time_ms(time)))
    }

    /// Takes up to `count` entries, preferring those that another consumer has left pending for
    /// `reclaim_after`. It takes no new ones while [`HOLDS_MAX`] are pending.
    pub(crate) async fn deliver(
        &self,
        consumer: &str,
        count: usize,
        reclaim_after: Duration,
    ) -> RedisResult<Vec<Delivery>> {
        let arguments = (consumer, count, reclaim_after.as_millis() as u64, HOLDS_MAX);
        let Entries(entries) = self.run(("deliver", arguments)).await?;
        let deliveries = entries.into_iter().map(|(entry, fields)| Delivery {
            entry,
            order: self.parse(&fields, 0).map(|hold| Arc::new(hold.order)),
            purchase: fields.into_iter().nth(1).unwrap_or_default(),
        });
        Ok(deliveries.collect())
    }

    /// Deletes entries whose outcome is committed to the database. It is idempotent.
    pub(crate) async fn acknowledge(&self, deliveries: &[Delivery]) -> RedisResult<()> {
        if deliveries.is_empty() {
            return Ok(());
        }
        let ids: Vec<_> = deliveries
            .iter()
            .map(|delivery| (&delivery.entry, &delivery.purchase))
            .collect();
        self.run(("acknowledge", ids)).await
    }

    /// Deletes the pending entry of an order whose rejection is committed. It is idempotent.
    pub(crate) async fn withdraw(&self, order: OrderId) -> RedisResult<()> {
        self.run(("withdraw", order.purchase.to_string())).await
    }

    /// Records that a pending order has failed alone. Returns its id if that has made it stuck.
    pub(crate) async fn count_failure(&self, delivery: &Delivery) -> RedisResult<Option<OrderId>> {
        let failures: u64 = self.run(("count_failure", &delivery.purchase)).await?;
        let order = delivery.order.as_ref().filter(|_| failures == FAILURES_MAX);
        Ok(order.map(|order| order.id))
    }

    /// Returns the pending orders that keep failing alone.
    pub(crate) async fn stuck(&self) -> RedisResult<Vec<OrderId>> {
        let purchases: Vec<String> = self.run(("stuck", FAILURES_MAX)).await?;
        let activity = self.gate.activity;
        let purchases = purchases
            .iter()
            .filter_map(|purchase| purchase.parse().ok());
        Ok(purchases
            .map(|purchase| OrderId { activity, purchase })
            .collect())
    }

    pub(crate) async fn inspect(&self) -> RedisResult<Inspection> {
        let (counts, state, depth, Entries(pending), time): (_, _, usize, _, _) =
            self.run("inspect").await?;
        Ok(Inspection {
            counts,
            totals: Totals(state),
            waiting: depth - pending.len(),
            pending: self.parse_all(&pending, time_ms(time)),
        })
    }

    pub(crate) async fn totals(&self) -> RedisResult<Totals> {
        self.gate
            .query(&Cmd::hgetall(&self.state))
            .await
            .map(Totals)
    }

    /// Sets the time, by the clock of Redis, from which nothing is admitted.
    pub(crate) async fn close_at(&self, closes_at: Timestamp) -> RedisResult<()> {
        self.run(("close_at", closes_at.as_millisecond())).await
    }

    /// Stops admission for good, and returns the number of entries that are left.
    pub(crate) async fn seal(&self) -> RedisResult<u64> {
        self.run("seal").await
    }

    /// Stops admission for good, and deletes the queue with any entries. Returns their number.
    pub(crate) async fn discard(&self) -> RedisResult<u64> {
        self.run("discard").await
    }

    /// Stops admission and deletes the queue, unless it has a backlog. Returns whether it did.
    pub(crate) async fn remove_if_empty(&self) -> RedisResult<bool> {
        self.run("remove").await
    }

    /// Returns for each order whether its entry is known to be on the master and `replicas` replicas.
    ///
    /// WAIT covers only what precedes the last write of its own connection. The pipeline therefore
    /// finds the entries and then writes, which also works for a replay and across a failover.
    pub(crate) async fn replicated(
        &self,
        orders: &[Arc<NewOrder>],
        replicas: usize,
    ) -> RedisResult<Vec<bool>> {
        let find = super::snapshot::find(&self.index, orders);
        if replicas == 0 {
            let entries: Vec<Option<String>> =
                find.query_async(&mut self.gate.redis.clone()).await?;
            return Ok(entries.iter().map(Option::is_some).collect());
        }

        let barrier = format!("flashlock:{{{}}}:barrier", shard(self.gate.activity));
        let mut pipeline = pipe();
        pipeline.add_command(find);
        pipeline.cmd("SET").arg((barrier, "", "PX", 1000)).ignore();
        pipeline.cmd("WAIT").arg((replicas, REPLICATION_WAIT_MS));

        // WAIT would block the other users of the shared connection.
        let mut connection = self.gate.redis.take_own();
        let (entries, copies): (Vec<Option<String>>, usize) =
            pipeline.query_async(&mut connection).await?;
        self.gate.redis.give_back(connection);

        let is_replicated = copies >= replicas;
        Ok(entries
            .iter()
            .map(|entry| is_replicated && entry.is_some())
            .collect())
    }

    async fn run<T: FromRedisValue>(&self, arguments: impl ToRedisArgs) -> RedisResult<T> {
        SCRIPT
            .key(&[&self.gate.left, &self.index, &self.stream, &self.state])
            .arg(arguments)
            .invoke_async(&mut self.gate.redis.clone())
            .await
    }

    fn parse_all(&self, entries: &[RawEntry], now_ms: i64) -> Vec<Hold> {
        entries
            .iter()
            .filter_map(|(_, fields)| self.parse(fields, now_ms))
            .collect()
    }

    fn parse(&self, fields: &[String], now_ms: i64) -> Option<Hold> {
        let [_, purchase, _, hold] = fields else {
            return None;
        };
        self.gate.parse_hold(purchase, hold, now_ms)
    }
}
