//! The gate in Redis of `redis-lua` and `redis-watch`: it admits about as many orders as there are units, and keeps
//! those that are not booked yet. It may be wrong for a moment after a fault; the database decides.
//!
//! Three hashes for each activity. `left`: sku -> units, and `sku#` -> how often that was raised or set. `holds`: purchase ->
//! what was admitted. `buyers`: user -> purchase, with a minus once that order has ended; and an empty field, named by a
//! tab and the purchase id, for every purchase that has ended.

mod connection;

use std::collections::{HashMap, HashSet};
use std::fmt::Debug;
use std::sync::{Arc, LazyLock};

use async_trait::async_trait;
use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use redis::{Cmd, FromRedisValue, RedisError, RedisResult, Script, cmd, pipe};
use serde::Serialize;
use uuid::Uuid;

use crate::domain::activity::{Sku, UserId};
use crate::domain::error::Refusal;
use crate::domain::order::{Correction, CorrectionKind, Line, NewOrder, Order, OrderId};
use crate::service::store::{GateView, Store};
pub use connection::{Redis, Server};

/// Orders that may wait for their booking. Reading so many keeps Redis busy for about a millisecond.
pub const HOLDS_MAX: i64 = 4_000;
/// A hold that is older was left by a process that died, or whose answer was lost.
const ORPHAN_AGE: SignedDuration = SignedDuration::from_secs(3);
/// Ended orders that one call puts back: they keep Redis busy for less than a millisecond.
const RESTOCK_MAX: usize = 100;
/// Activities share the texts of their scripts, and are healed together.
const SHARES: u8 = 64;

static RESTOCK: LazyLock<Script> =
    LazyLock::new(|| Script::new(include_str!("../../lua/restock.lua")));
/// The scripts of all shares. Each is loaded only when the figures of its share are right: `NOSCRIPT` says that Redis
/// has restarted, or was promoted.
static ADMIT: LazyLock<Vec<Script>> = LazyLock::new(|| {
    let text =
        |share: u8| include_str!("../../lua/admit.lua").replace("@SHARE@", &share.to_string());
    (0..SHARES).map(|share| Script::new(&text(share))).collect()
});

/// How a gate decides on orders: a strategy of its own.
#[async_trait]
pub trait Admit: Debug + Send + Sync {
    /// Decides on each order, in turn, and keeps those that it admits. `None`: Redis has lost its scripts, and perhaps
    /// more; the gate has to be healed first.
    async fn admit(
        &self,
        gate: &Gate,
        orders: &[Arc<NewOrder>],
    ) -> RedisResult<Option<Vec<Admission>>>;
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Admission {
    Admitted,
    /// This purchase was admitted before.
    Replay,
    /// The user has this other purchase, held or booked.
    Buyer(Uuid),
    SoldOut(Sku),
    /// There is no figure for a SKU.
    Unknown,
    Full,
}

/// The gate of one activity.
#[derive(Clone)]
pub struct Gate {
    pub activity: Uuid,
    pub redis: Redis,
    pub left: String,
    pub holds: String,
    pub buyers: String,
}

/// An order that was admitted and is not known to be booked.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
pub struct Hold {
    #[serde(flatten)]
    pub order: NewOrder,
    /// By the clock of Redis.
    pub admitted_at: Timestamp,
    pub age_ms: i64,
}

/// The gate as it stood at one moment.
#[derive(Debug, Default)]
pub struct Picture {
    pub left: HashMap<String, i64>,
    pub holds: Vec<Hold>,
}

/// What healing has found.
#[derive(Debug, Default)]
pub struct Healed {
    pub corrections: Vec<Correction>,
    /// Admitted by a process that did not carry them to their end.
    pub orphans: Vec<NewOrder>,
    pub holds: usize,
    /// Whether the database lets buyers in.
    pub sells: bool,
    /// `false`: the gate has changed meanwhile, and has to be looked at again.
    pub is_right: bool,
}

impl Gate {
    pub fn new(activity: Uuid, redis: Redis) -> Self {
        // One tag for all keys of a share: in a cluster they are on one node, as is its script.
        let key = |name| format!("flashlock:{{{}}}:{activity}:{name}", share(activity));
        Self {
            activity,
            redis,
            left: key("left"),
            holds: key("holds"),
            buyers: key("buyers"),
        }
    }

    /// The gate of another activity in the same Redis.
    pub fn of(&self, activity: Uuid) -> Self {
        Self::new(activity, self.redis.clone())
    }

    pub fn script(&self) -> &'static Script {
        &ADMIT[usize::from(share(self.activity))]
    }

    /// These are booked: their units are the database's to count now.
    pub fn booked<'a>(&self, orders: impl Iterator<Item = &'a Order>) {
        let ids: Vec<String> = orders.map(|order| order.id.purchase.to_string()).collect();
        if !ids.is_empty() {
            let mut forget = cmd("HDEL");
            forget.arg(&self.holds).arg(ids);
            self.send(forget);
        }
    }

    /// These have ended without an order, or with one that is closed: their users may buy again, and their units are
    /// back.
    pub async fn ended(&self, orders: &[NewOrder]) {
        for orders in orders.chunks(RESTOCK_MAX) {
            if let Err(error) = self.restock(&[], orders).await {
                return log_failure(&error);
            }
        }
    }

    /// The user has an order that the gate did not admit.
    pub fn remember(&self, user: &UserId, id: OrderId) {
        let mut remember = cmd("HSET");
        remember
            .arg(&self.buyers)
            .arg(user.to_string())
            .arg(id.purchase.to_string());
        self.send(remember);
    }

    /// An order that was admitted and is not booked yet.
    pub async fn hold(&self, id: OrderId) -> Result<Option<Hold>, Refusal> {
        let mut read = pipe();
        read.cmd("TIME")
            .cmd("HGET")
            .arg(&self.holds)
            .arg(id.purchase.to_string());
        let (time, record): ((i64, i64), Option<String>) =
            read.query_async(&mut self.redis.clone()).await?;
        Ok(record.and_then(|record| self.parse_hold(&id.purchase.to_string(), &record, time)))
    }

    /// Whether each of these purchases was admitted and is not booked yet.
    pub async fn are_held(&self, orders: &[Arc<NewOrder>]) -> Result<Vec<bool>, Refusal> {
        let ids: Vec<String> = orders
            .iter()
            .map(|order| order.id.purchase.to_string())
            .collect();
        let records: Vec<Option<String>> =
            self.query(cmd("HMGET").arg(&self.holds).arg(ids)).await?;
        Ok(records.iter().map(Option::is_some).collect())
    }

    pub async fn picture(&self) -> Result<Picture, Refusal> {
        pictures(std::slice::from_ref(self))
            .await?
            .pop()
            .ok_or(Refusal::Internal)?
    }

    /// Whether this process is the one that heals the share of this gate for the next second.
    pub async fn claim_healing(&self) -> Result<bool, Refusal> {
        let mut claim = cmd("SET");
        claim
            .arg(format!("flashlock:{{{}}}:healer", share(self.activity)))
            .arg("")
            .arg("NX")
            .arg("PX")
            .arg(900);
        Ok(self.query::<Option<String>>(&claim).await?.is_some())
    }

    /// Admits no order until it is healed: for a pause, and for the end.
    pub async fn shut(&self) -> Result<(), Refusal> {
        Ok(self.query(cmd("UNLINK").arg(&self.left)).await?)
    }

    /// Removes all that Redis has of the activity.
    pub async fn remove(&self) -> Result<(), Refusal> {
        Ok(self
            .query(
                cmd("UNLINK")
                    .arg(&self.left)
                    .arg(&self.holds)
                    .arg(&self.buyers),
            )
            .await?)
    }

    /// Sets `left` to what the database has and no undecided hold wants, unless units came back since `was` was read.
    /// If buyers took some since, it is only lowered.
    async fn heal(&self, was: Picture, view: &GateView) -> Result<Healed, Refusal> {
        let mut healed = Healed {
            holds: was.holds.len(),
            sells: view.sells,
            is_right: true,
            ..Healed::default()
        };
        let known: HashSet<Uuid> = view.orders.iter().map(|order| order.id.purchase).collect();
        let mut want = view.available.clone();
        for hold in was
            .holds
            .iter()
            .filter(|hold| !known.contains(&hold.order.id.purchase))
        {
            for line in &hold.order.lines {
                want.entry(line.sku.clone())
                    .and_modify(|left| *left -= line.quantity);
            }
            // Below zero, the clock of Redis was set back.
            if !(0..=ORPHAN_AGE.as_millis() as i64).contains(&hold.age_ms) {
                healed.orphans.push(hold.order.clone());
            }
        }
        self.booked(view.orders.iter().filter(|order| order.is_live()));
        let mut ended: Vec<NewOrder> = view
            .orders
            .iter()
            .filter(|order| !order.is_live())
            .map(NewOrder::from)
            .collect();
        want.values_mut().for_each(|units| *units = (*units).max(0));
        let is_right = want
            .iter()
            .all(|(sku, units)| was.left.get(&sku.to_string()) == Some(units));
        if !view.sells || is_right {
            // Their units are in the figure already.
            let held = |order: &NewOrder| was.holds.iter().any(|hold| hold.order.id == order.id);
            let settled = ended.into_iter().filter(held).map(|order| NewOrder {
                lines: Vec::new(),
                ..order
            });
            self.ended(&settled.collect::<Vec<_>>()).await;
            if !view.sells {
                self.shut().await?;
            }
            return Ok(healed);
        }
        // One call must not keep Redis busy for long. The others go first; their units come with the figure.
        let others = ended.split_off(ended.len().min(RESTOCK_MAX)).into_iter();
        self.ended(
            &others
                .map(|order| NewOrder {
                    lines: Vec::new(),
                    ..order
                })
                .collect::<Vec<_>>(),
        )
        .await;
        // All SKUs or none: what has ended has lines of those that seem right, too.
        let read = |field: String| was.left.get(&field).map(i64::to_string).unwrap_or_default();
        let set = |(sku, units): (&Sku, &i64)| {
            [
                sku.to_string(),
                read(sku.to_string()),
                read(format!("{sku}#")),
                units.to_string(),
            ]
        };
        let sets: Vec<_> = want.iter().map(set).collect();
        let replaced = self.restock(&sets, &ended).await?;
        healed.is_right = replaced.iter().all(Option::is_some);
        let set = want.iter().zip(replaced);
        let set =
            set.filter_map(|((sku, units), was)| Some((sku, *units, was?.parse::<i64>().ok())));
        healed.corrections = set
            .filter(|(_, became, was)| *was != Some(*became))
            .map(|(sku, became, was)| Correction {
                id: Uuid::now_v7(),
                kind: CorrectionKind::Gate,
                sku: sku.clone(),
                was,
                became,
                live_orders: None,
                at: view.now,
            })
            .collect();
        Ok(healed)
    }

    /// Answers for each SKU the figure that was replaced; `None`: it was not set.
    async fn restock(
        &self,
        sets: &[[String; 4]],
        ended: &[NewOrder],
    ) -> RedisResult<Vec<Option<String>>> {
        let mut restock = RESTOCK.prepare_invoke();
        restock
            .key(&self.left)
            .key(&self.holds)
            .key(&self.buyers)
            .arg(sets.len());
        for set in sets {
            restock.arg(set);
        }
        for order in ended {
            restock
                .arg(order.id.purchase.to_string())
                .arg(order.user.to_string())
                .arg(order.lines.len());
            for line in &order.lines {
                restock.arg(line.sku.to_string()).arg(line.quantity);
            }
        }
        restock.invoke_async(&mut self.redis.clone()).await
    }

    /// No buyer waits for a Redis that hangs.
    fn send(&self, command: Cmd) {
        let gate = self.clone();
        tokio::spawn(async move {
            let _logged = gate.query::<()>(&command).await.inspect_err(log_failure);
        });
    }

    pub async fn query<T: FromRedisValue>(&self, command: &Cmd) -> RedisResult<T> {
        command.query_async(&mut self.redis.clone()).await
    }

    fn parse_hold(
        &self,
        purchase: &str,
        record: &str,
        (now_s, now_us): (i64, i64),
    ) -> Option<Hold> {
        let (admitted_ms, record) = record.split_once(' ')?;
        let (user, lines): (UserId, Vec<Line>) = serde_json::from_str(record).ok()?;
        let admitted_ms: i64 = admitted_ms.parse().ok()?;
        let id = OrderId {
            activity: self.activity,
            purchase: purchase.parse().ok()?,
        };
        Some(Hold {
            order: NewOrder { id, user, lines },
            admitted_at: Timestamp::from_millisecond(admitted_ms).ok()?,
            age_ms: now_s * 1000 + now_us / 1000 - admitted_ms,
        })
    }
}

impl Debug for Gate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Gate({})", self.activity)
    }
}

/// What booking an order needs, as `holds` keeps it.
pub fn record(order: &NewOrder) -> String {
    serde_json::to_string(&(&order.user, &order.lines)).unwrap_or_default()
}

pub fn share(activity: Uuid) -> u8 {
    activity.as_bytes()[15] % SHARES
}

/// Puts a gate right.
pub async fn heal(store: &Store, gate: &Gate) -> Result<Healed, Refusal> {
    heal_all(store, std::slice::from_ref(gate))
        .await?
        .pop()
        .ok_or(Refusal::Internal)?
}

/// Puts all gates of a share right, and then lets Redis admit for them. Answers what was found of each.
pub async fn heal_share(
    store: &Store,
    gates: &[Gate],
) -> Result<Vec<Result<Healed, Refusal>>, Refusal> {
    let healed = heal_all(store, gates).await?;
    for (gate, found) in gates.iter().zip(&healed) {
        let is_safe = match found {
            Ok(healed) => healed.is_right,
            // The database sells alone there, and the others have their script.
            Err(_) => gate.shut().await.is_ok(),
        };
        if !is_safe {
            return Ok(healed);
        }
    }
    if let Some(gate) = gates.first() {
        // With a key, by which a cluster finds the master. A replica must not know the script: once it is the master, its
        // figures may be old, and have to be healed first.
        let mut load = pipe();
        load.cmd("PERSIST")
            .arg(&gate.left)
            .ignore()
            .load_script(gate.script())
            .ignore();
        load.query_async::<()>(&mut gate.redis.clone()).await?;
    }
    Ok(healed)
}

/// One that cannot be put right does not stop the others.
async fn heal_all(store: &Store, gates: &[Gate]) -> Result<Vec<Result<Healed, Refusal>>, Refusal> {
    let pictures = pictures(gates).await?;
    let holds = pictures.iter().flatten().flat_map(|picture| &picture.holds);
    let holds: Vec<Uuid> = holds.map(|hold| hold.order.id.purchase).collect();
    let activities: Vec<Uuid> = gates.iter().map(|gate| gate.activity).collect();
    let views = &store.gate_views(&activities, &holds).await?;
    let healed = gates
        .iter()
        .zip(pictures)
        .map(|(gate, picture)| async move {
            let view = views
                .get(&gate.activity)
                .ok_or(Refusal::NotFound { what: "activity" })?;
            gate.heal(picture?, view).await
        });
    Ok(join_all(healed).await)
}

/// `left` first: what is admitted between the two reads is missing from it when it is to be set.
async fn pictures(gates: &[Gate]) -> Result<Vec<Result<Picture, Refusal>>, Refusal> {
    let Some(first) = gates.first() else {
        return Ok(Vec::new());
    };
    let mut read = pipe();
    // They come in place of the answers.
    read.ignore_errors();
    for gate in gates {
        read.cmd("HGETALL")
            .arg(&gate.left)
            .cmd("HGETALL")
            .arg(&gate.holds)
            .cmd("TIME");
    }
    type Answer = (HashMap<String, i64>, HashMap<String, String>, (i64, i64));
    let values: Vec<redis::Value> = read.query_async(&mut first.redis.clone()).await?;
    let picture = |(gate, answer): (&Gate, &[redis::Value])| {
        let (left, holds, time): Answer =
            redis::from_redis_value(redis::Value::Array(answer.to_vec()))
                .map_err(RedisError::from)?;
        let holds = holds
            .iter()
            .filter_map(|(purchase, record)| gate.parse_hold(purchase, record, time));
        Ok(Picture {
            left,
            holds: holds.collect(),
        })
    };
    Ok(gates.iter().zip(values.chunks(3)).map(picture).collect())
}

/// What Redis did not hear of is healed within a second or two.
fn log_failure(error: &RedisError) {
    tracing::warn!(%error, "the gate was not updated; it will be healed");
}
