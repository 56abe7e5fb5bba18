//! `redis-watch`: optimistic locking in Redis. It reads under WATCH, decides in this process, and
//! writes with MULTI and EXEC, which fails if a watched key has changed. Under contention, most
//! attempts have to be retried.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use redis::{Pipeline, RedisResult, pipe};

use crate::domain::activity::{Sku, UserId};
use crate::domain::order::NewOrder;
use crate::gate::{
    Admission, Admit, Gate, HOLDS_MAX, OrderStream, Redis, Totals, field, record, time_ms,
};
use crate::tally::count_conflict;

/// After this many conflicts, the buyers are asked to retry. Contention is no reason to bypass Redis.
const ATTEMPTS_MAX: u64 = 20;

/// Reserves stock with a Redis transaction.
#[derive(Debug)]
pub(crate) struct Watch;

/// Where reservations are written, and how many there may be.
struct Target<'a> {
    gate: &'a Gate,
    queue: Option<&'a OrderStream>,
    capacity: i64,
}

impl Target<'_> {
    fn holds(&self) -> &str {
        self.queue.map_or(&self.gate.holds, |queue| &queue.index)
    }
}

enum Attempt {
    Decided(Vec<Admission>),
    Conflict,
    NeedsReconciliation,
}

/// A local copy of the gate, which is updated as the orders of a batch are admitted.
struct State {
    now_ms: i64,
    /// How many more reservations fit.
    capacity: i64,
    counts: HashMap<String, i64>,
    latest_purchases: HashMap<UserId, String>,
    /// For each order of the batch, whether it is a replay of a purchase that has ended.
    has_ended: Vec<bool>,
    reserved: HashMap<Sku, i64>,
}

#[async_trait]
impl Admit for Watch {
    async fn admit(
        &self,
        gate: &Gate,
        orders: &[Arc<NewOrder>],
    ) -> RedisResult<Option<Vec<Admission>>> {
        let target = Target {
            gate,
            queue: None,
            capacity: HOLDS_MAX,
        };
        admit(&target, orders).await
    }

    async fn enqueue(
        &self,
        queue: &OrderStream,
        backlog_max: i64,
        orders: &[Arc<NewOrder>],
    ) -> RedisResult<Option<Vec<Admission>>> {
        let target = Target {
            gate: &queue.gate,
            queue: Some(queue),
            capacity: backlog_max,
        };
        admit(&target, orders).await
    }
}

async fn admit(
    target: &Target<'_>,
    orders: &[Arc<NewOrder>],
) -> RedisResult<Option<Vec<Admission>>> {
    // WATCH is connection state. After an error the connection is dropped, because it may still be
    // watching.
    let mut connection = target.gate.redis.take_own();
    let admissions = admit_with_retries(&mut connection, target, orders).await?;
    target.gate.redis.give_back(connection);
    Ok(admissions)
}

async fn admit_with_retries(
    connection: &mut Redis,
    target: &Target<'_>,
    orders: &[Arc<NewOrder>],
) -> RedisResult<Option<Vec<Admission>>> {
    for conflicts in 0..ATTEMPTS_MAX {
        match attempt(connection, target, orders).await? {
            Attempt::Decided(admissions) => return Ok(Some(admissions)),
            Attempt::NeedsReconciliation => return Ok(None),
            Attempt::Conflict => {
                count_conflict();
                tokio::time::sleep(Duration::from_millis(rand::random_range(0..=conflicts))).await
            }
        }
    }
    Ok(Some(vec![Admission::Full; orders.len()]))
}

async fn attempt(
    connection: &mut Redis,
    target: &Target<'_>,
    orders: &[Arc<NewOrder>],
) -> RedisResult<Attempt> {
    let gate = target.gate;
    let Some(mut state) = watch_and_read(connection, target, orders).await? else {
        unwatch(connection, gate).await?;
        return Ok(Attempt::NeedsReconciliation);
    };

    let mut transaction = pipe();
    let mut admissions = Vec::new();
    for (index, order) in orders.iter().enumerate() {
        let admission = if state.has_ended[index] {
            Admission::Replay
        } else {
            state.decide(order)
        };
        if admission == Admission::Admitted {
            state.reserve(order, target, &mut transaction);
        }
        admissions.push(admission);
    }
    if state.reserved.is_empty() {
        unwatch(connection, gate).await?;
        return Ok(Attempt::Decided(admissions));
    }

    for (sku, units) in &state.reserved {
        let field = field::count(sku);
        transaction.hset(&gate.left, &*field, state.counts[&*field]);
        if let Some(queue) = target.queue {
            transaction.hincr(&queue.state, Totals::waiting_field(sku), units);
        }
    }
    let executed: Option<()> = transaction.atomic().query_async(connection).await?;
    Ok(executed.map_or(Attempt::Conflict, |()| Attempt::Decided(admissions)))
}

/// Returns `None` if the shard's script is missing. This strategy never runs the script, but its
/// absence reveals a restart or failover.
async fn watch_and_read(
    connection: &mut Redis,
    target: &Target<'_>,
    orders: &[Arc<NewOrder>],
) -> RedisResult<Option<State>> {
    type Fields = Vec<Option<String>>;
    let gate = target.gate;
    let users: Vec<&str> = orders.iter().map(|order| order.user.as_ref()).collect();
    let ended_markers: Vec<String> = orders
        .iter()
        .map(|order| format!("\t{}", order.id.purchase))
        .collect();

    let mut read = pipe();
    read.cmd("WATCH").arg(&gate.left).arg(&gate.buyers).ignore();
    read.cmd("SCRIPT")
        .arg("EXISTS")
        .arg(gate.script().get_hash());
    read.cmd("TIME").hlen(target.holds()).hgetall(&gate.left);
    read.cmd("HMGET").arg(&gate.buyers).arg(users);
    read.cmd("HMGET").arg(&gate.buyers).arg(ended_markers);
    // Only a queue has a closing time. It is read after WATCH, so that no order can follow its sealing.
    read.hget(
        target.queue.map_or(&gate.holds, |queue| &queue.state),
        "closes_at",
    );
    let reply: ((bool,), _, i64, _, Fields, Fields, Option<i64>) =
        read.query_async(connection).await?;
    let ((has_script,), time, holds, counts, latest, ended, closes_at_ms) = reply;
    let now_ms = time_ms(time);
    let has_closed = closes_at_ms.is_some_and(|closes_at_ms| now_ms >= closes_at_ms);

    let latest_purchases = orders
        .iter()
        .zip(latest)
        .filter_map(|(order, purchase)| Some((order.user.clone(), purchase?)))
        .collect();
    Ok(has_script.then(|| State {
        now_ms,
        capacity: target.capacity - holds,
        counts: if has_closed { HashMap::new() } else { counts },
        latest_purchases,
        has_ended: ended.iter().map(Option::is_some).collect(),
        reserved: HashMap::new(),
    }))
}

/// EXISTS supplies the key by which a cluster client finds the node that is watching.
async fn unwatch(connection: &mut Redis, gate: &Gate) -> RedisResult<()> {
    pipe()
        .cmd("UNWATCH")
        .exists(&gate.left)
        .exec_async(connection)
        .await
}

impl State {
    /// Applies the same rules as `lua/admit.lua`.
    fn decide(&self, order: &NewOrder) -> Admission {
        if let Some(latest) = self.latest_purchases.get(&order.user) {
            let ended = latest.strip_prefix('-');
            if ended.unwrap_or(latest) == order.id.purchase.to_string() {
                return Admission::Replay;
            }
            if ended.is_none() {
                return Admission::Buyer(latest.parse().unwrap_or_default());
            }
        }

        for line in &order.lines {
            match self.counts.get(&*field::count(&line.sku)) {
                None => return Admission::Unknown,
                Some(count) if *count < line.quantity => {
                    return Admission::SoldOut(line.sku.clone());
                }
                Some(_) => {}
            }
        }
        if self.capacity <= 0 {
            return Admission::Full;
        }
        Admission::Admitted
    }

    fn reserve(&mut self, order: &NewOrder, target: &Target, transaction: &mut Pipeline) {
        for line in &order.lines {
            *self
                .counts
                .entry(field::count(&line.sku).into_owned())
                .or_default() -= line.quantity;
            *self.reserved.entry(line.sku.clone()).or_default() += line.quantity;
        }

        let purchase = order.id.purchase.to_string();
        let hold = format!("{} {}", self.now_ms, record(order));
        if let Some(queue) = target.queue {
            transaction.xadd(
                &queue.stream,
                "*",
                &[("purchase", &purchase), ("hold", &hold)],
            );
        }
        transaction.hset(target.holds(), &purchase, hold);
        transaction.hset(&target.gate.buyers, order.user.as_ref(), &purchase);
        self.latest_purchases.insert(order.user.clone(), purchase);
        self.capacity -= 1;
    }
}
