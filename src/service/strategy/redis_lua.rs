//! `redis-lua`: a Lua script checks and reserves stock atomically, without a lock or retries.
//! Admitted purchases are then written to the database with `db-conditional-update`.

use std::sync::Arc;

use async_trait::async_trait;
use redis::{ErrorKind, RedisResult, ServerErrorKind, cmd};

use crate::domain::order::NewOrder;
use crate::gate::{Admission, Admit, Gate, HOLDS_MAX, OrderStream, field, record};

/// Reserves stock with `lua/admit.lua`.
#[derive(Debug)]
pub(crate) struct Lua;

#[async_trait]
impl Admit for Lua {
    async fn admit(
        &self,
        gate: &Gate,
        orders: &[Arc<NewOrder>],
    ) -> RedisResult<Option<Vec<Admission>>> {
        let keys = [&gate.left, &gate.holds, &gate.buyers];
        run_script(gate, &keys, HOLDS_MAX, orders).await
    }

    async fn enqueue(
        &self,
        queue: &OrderStream,
        backlog_max: i64,
        orders: &[Arc<NewOrder>],
    ) -> RedisResult<Option<Vec<Admission>>> {
        let gate = &queue.gate;
        let keys = [
            &gate.left,
            &queue.index,
            &gate.buyers,
            &queue.stream,
            &queue.state,
        ];
        run_script(gate, &keys, backlog_max, orders).await
    }
}

async fn run_script(
    gate: &Gate,
    keys: &[&String],
    capacity: i64,
    orders: &[Arc<NewOrder>],
) -> RedisResult<Option<Vec<Admission>>> {
    let mut admit = cmd("EVALSHA");
    admit.arg((gate.script().get_hash(), keys.len(), keys, capacity));
    for order in orders {
        admit
            .arg(order.id.purchase.to_string())
            .arg(order.user.as_ref())
            .arg(record(order))
            .arg(order.lines.len());
        for line in &order.lines {
            admit.arg(&*field::count(&line.sku)).arg(line.quantity);
        }
    }

    match gate.query::<Vec<Vec<String>>>(&admit).await {
        Err(error) if error.kind() == ErrorKind::Server(ServerErrorKind::NoScript) => Ok(None),
        replies => Ok(Some(
            replies?.iter().map(|reply| admission(reply)).collect(),
        )),
    }
}

fn admission(reply: &[String]) -> Admission {
    let words: Vec<&str> = reply.iter().map(String::as_str).collect();
    match words[..] {
        ["ADMITTED"] => Admission::Admitted,
        ["REPLAY"] => Admission::Replay,
        ["BUYER", purchase] => Admission::Buyer(purchase.parse().unwrap_or_default()),
        ["SOLD_OUT", sku] => field::sku(sku).map_or(Admission::Unknown, Admission::SoldOut),
        ["FULL"] => Admission::Full,
        _ => Admission::Unknown,
    }
}
