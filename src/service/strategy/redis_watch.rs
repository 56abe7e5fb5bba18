//! `redis-watch`: optimistic locking in Redis. It reads under WATCH, decides in this process, and
//! writes with MULTI and EXEC, which fails if a watched key has changed. Under contention, most
//! attempts have to be retried.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use redis::{Pipeline, RedisResult, pipe};

use crate::domain::activity::{Sku, UserId};
use crate::domain::order::NewOrder;
use crate::service::gate::{Admission, Admit, Gate, HOLDS_MAX, Redis, record, time_ms};

/// After this many conflicts, the database decides alone.
const ATTEMPTS_MAX: u64 = 20;

/// Reserves stock with a Redis transaction.
#[derive(Debug)]
pub struct Watch;

enum Attempt {
    Decided(Vec<Admission>),
    Conflict,
    NeedsReconciliation,
}

/// A local copy of the gate, which is updated as the orders of a batch are admitted.
struct State {
    now_ms: i64,
    holds: i64,
    counts: HashMap<String, i64>,
    latest_purchases: HashMap<UserId, String>,
    /// For each order of the batch, whether it is a replay of a purchase that has ended.
    has_ended: Vec<bool>,
    changed_skus: HashSet<Sku>,
}

#[async_trait]
impl Admit for Watch {
    async fn admit(
        &self,
        gate: &Gate,
        orders: &[Arc<NewOrder>],
    ) -> RedisResult<Option<Vec<Admission>>> {
        // WATCH is connection state. After an error the connection is dropped, because it may still
        // be watching.
        let mut connection = gate.redis.take_own();
        let admissions = admit_with_retries(&mut connection, gate, orders).await?;
        gate.redis.give_back(connection);
        Ok(admissions)
    }
}

async fn admit_with_retries(
    connection: &mut Redis,
    gate: &Gate,
    orders: &[Arc<NewOrder>],
) -> RedisResult<Option<Vec<Admission>>> {
    for conflicts in 0..ATTEMPTS_MAX {
        match attempt(connection, gate, orders).await? {
            Attempt::Decided(admissions) => return Ok(Some(admissions)),
            Attempt::NeedsReconciliation => return Ok(None),
            Attempt::Conflict => {
                tokio::time::sleep(Duration::from_millis(rand::random_range(0..=conflicts))).await
            }
        }
    }
    Ok(Some(vec![Admission::Unknown; orders.len()]))
}

async fn attempt(
    connection: &mut Redis,
    gate: &Gate,
    orders: &[Arc<NewOrder>],
) -> RedisResult<Attempt> {
    let Some(mut state) = watch_and_read(connection, gate, orders).await? else {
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
            state.reserve(order, gate, &mut transaction);
        }
        admissions.push(admission);
    }
    if state.changed_skus.is_empty() {
        unwatch(connection, gate).await?;
        return Ok(Attempt::Decided(admissions));
    }

    for sku in &state.changed_skus {
        transaction.hset(&gate.left, sku.as_ref(), state.counts[sku.as_ref()]);
    }
    let executed: Option<()> = transaction.atomic().query_async(connection).await?;
    Ok(executed.map_or(Attempt::Conflict, |()| Attempt::Decided(admissions)))
}

/// Returns `None` if the shard's script is missing. This strategy never runs the script, but its
/// absence reveals a restart or failover.
async fn watch_and_read(
    connection: &mut Redis,
    gate: &Gate,
    orders: &[Arc<NewOrder>],
) -> RedisResult<Option<State>> {
    type Fields = Vec<Option<String>>;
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
    read.cmd("TIME").hlen(&gate.holds).hgetall(&gate.left);
    read.cmd("HMGET").arg(&gate.buyers).arg(users);
    read.cmd("HMGET").arg(&gate.buyers).arg(ended_markers);
    let ((has_script,), time, holds, counts, latest, ended): ((bool,), _, _, _, Fields, Fields) =
        read.query_async(connection).await?;

    let latest_purchases = orders
        .iter()
        .zip(latest)
        .filter_map(|(order, purchase)| Some((order.user.clone(), purchase?)))
        .collect();
    Ok(has_script.then(|| State {
        now_ms: time_ms(time),
        holds,
        counts,
        latest_purchases,
        has_ended: ended.iter().map(Option::is_some).collect(),
        changed_skus: HashSet::new(),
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
        if self.holds >= HOLDS_MAX {
            return Admission::Full;
        }

        for line in &order.lines {
            match self.counts.get(line.sku.as_ref()) {
                None => return Admission::Unknown,
                Some(count) if *count < line.quantity => {
                    return Admission::SoldOut(line.sku.clone());
                }
                Some(_) => {}
            }
        }
        Admission::Admitted
    }

    fn reserve(&mut self, order: &NewOrder, gate: &Gate, transaction: &mut Pipeline) {
        for line in &order.lines {
            *self.counts.entry(line.sku.to_string()).or_default() -= line.quantity;
            self.changed_skus.insert(line.sku.clone());
        }

        let purchase = order.id.purchase.to_string();
        let hold = format!("{} {}", self.now_ms, record(order));
        transaction.hset(&gate.holds, &purchase, hold);
        transaction.hset(&gate.buyers, order.user.as_ref(), &purchase);
        self.latest_purchases.insert(order.user.clone(), purchase);
        self.holds += 1;
    }
}
