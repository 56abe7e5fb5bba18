//! `redis-watch`: WATCH, read, decide here, then MULTI … EXEC, which does nothing if a watched key has changed
//! meanwhile. Optimistic locking in Redis: under contention most tries are in vain.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use redis::{RedisResult, pipe};
use uuid::Uuid;

use crate::domain::order::NewOrder;
use crate::service::gate::{Admission, Admit, Gate, HOLDS_MAX, Redis, record};

/// Past this the database decides alone.
const TRIES_MAX: u64 = 20;

#[derive(Debug)]
pub struct Watch;

#[async_trait]
impl Admit for Watch {
    async fn admit(
        &self,
        gate: &Gate,
        orders: &[Arc<NewOrder>],
    ) -> RedisResult<Option<Vec<Admission>>> {
        // WATCH belongs to a connection, so none is shared while it is used.
        let mut connection = gate.redis.take_own();
        let mut answers = Some(vec![Admission::Unknown; orders.len()]);
        for attempt in 0..TRIES_MAX {
            if let Some(decided) = try_to_admit(&mut connection, gate, orders).await? {
                answers = decided;
                break;
            }
            tokio::time::sleep(Duration::from_millis(rand::random_range(0..=attempt))).await;
        }
        // Only after a whole try: a connection with an open WATCH or MULTI is closed.
        gate.redis.give_back(connection);
        Ok(answers)
    }
}

/// `None`: another was faster. `Some(None)`: Redis has lost the gate's script, and perhaps more.
async fn try_to_admit(
    connection: &mut Redis,
    gate: &Gate,
    orders: &[Arc<NewOrder>],
) -> RedisResult<Option<Option<Vec<Admission>>>> {
    let mut read = pipe();
    read.cmd("WATCH").arg(&gate.left).arg(&gate.buyers).ignore();
    read.cmd("SCRIPT")
        .arg("EXISTS")
        .arg(gate.script().get_hash());
    read.cmd("TIME")
        .cmd("HLEN")
        .arg(&gate.holds)
        .cmd("HGETALL")
        .arg(&gate.left);
    let users = orders.iter().map(|order| order.user.to_string());
    read.cmd("HMGET")
        .arg(&gate.buyers)
        .arg(users.collect::<Vec<_>>());
    let ended_fields: Vec<_> = orders
        .iter()
        .map(|order| format!("\t{}", order.id.purchase))
        .collect();
    read.cmd("HMGET").arg(&gate.buyers).arg(ended_fields);
    type Read = (
        (bool,),
        (i64, i64),
        i64,
        HashMap<String, i64>,
        Vec<Option<String>>,
        Vec<Option<String>>,
    );
    let ((has_script,), (now_s, now_us), holds, mut left, buyers, ended): Read =
        read.query_async(connection).await?;
    if !has_script {
        unwatch(connection, gate).await?;
        return Ok(Some(None));
    }

    let mut write = pipe();
    write.atomic();
    let (mut room, mut admitted, mut answers) = (HOLDS_MAX - holds, HashMap::new(), Vec::new());
    let mut changed = HashSet::new();
    for ((order, other), ended) in orders.iter().zip(buyers).zip(ended) {
        let purchase = order.id.purchase;
        let earlier = admitted.get(&order.user).map(Uuid::to_string).or(other);
        let answer = match earlier.as_deref() {
            _ if ended.is_some() => Admission::Replay,
            Some(id) if id.trim_start_matches('-') == purchase.to_string() => Admission::Replay,
            Some(id) if !id.starts_with('-') => Admission::Buyer(id.parse().unwrap_or_default()),
            Some(_) | None if room <= 0 => Admission::Full,
            Some(_) | None => {
                let left_of =
                    |sku: &crate::domain::activity::Sku| left.get(&sku.to_string()).copied();
                let short = order
                    .lines
                    .iter()
                    .find(|line| left_of(&line.sku).is_none_or(|left| left < line.quantity));
                match short {
                    Some(line) if left_of(&line.sku).is_none() => Admission::Unknown,
                    Some(line) => Admission::SoldOut(line.sku.clone()),
                    None => Admission::Admitted,
                }
            }
        };
        if answer == Admission::Admitted {
            for line in &order.lines {
                left.entry(line.sku.to_string())
                    .and_modify(|left| *left -= line.quantity);
                changed.insert(line.sku.to_string());
            }
            let hold = format!("{} {}", now_s * 1000 + now_us / 1000, record(order));
            write
                .cmd("HSET")
                .arg(&gate.holds)
                .arg(purchase.to_string())
                .arg(hold)
                .ignore();
            write
                .cmd("HSET")
                .arg(&gate.buyers)
                .arg(order.user.to_string())
                .arg(purchase.to_string())
                .ignore();
            admitted.insert(order.user.clone(), purchase);
            room -= 1;
        }
        answers.push(answer);
    }
    if changed.is_empty() {
        unwatch(connection, gate).await?;
        return Ok(Some(Some(answers)));
    }
    for sku in changed {
        write
            .cmd("HSET")
            .arg(&gate.left)
            .arg(&sku)
            .arg(left[&sku])
            .ignore();
    }
    let written: Option<()> = write.query_async(connection).await?;
    Ok(written.map(|()| Some(answers)))
}

/// With a key, by which a cluster finds the node that watches.
async fn unwatch(connection: &mut Redis, gate: &Gate) -> RedisResult<()> {
    pipe()
        .cmd("UNWATCH")
        .ignore()
        .cmd("EXISTS")
        .arg(&gate.left)
        .ignore()
        .query_async(connection)
        .await
}
