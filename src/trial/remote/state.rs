//! Reads the stock, the orders and the gate of an activity, with GET requests only.

use std::collections::{BTreeMap, HashMap};

use flashlock_lab::LabError;
use futures::future::BoxFuture;
use serde::Deserialize;
use serde::de::IgnoredAny;
use uuid::Uuid;

use super::{Remote, USER_PREFIX, url};
use crate::journal::{EventKind, Journal, REST};

/// What the API shows of one activity. Its parts are consistent only if nothing changed meanwhile.
#[derive(PartialEq)]
pub struct State {
    stock: Vec<Stock>,
    /// The gate is `None` if the activity has none, or has ended and no longer maintains it.
    gate: Option<Gate>,
    orders: Vec<Order>,
    ledger: Vec<Movement>,
}

#[derive(PartialEq)]
struct Gate {
    available: BTreeMap<String, i64>,
    reservations: usize,
}

#[derive(Deserialize)]
struct Activity {
    phase: String,
    available: Vec<Available>,
}

#[derive(Deserialize)]
struct Available {
    units: i64,
}

#[derive(Deserialize)]
struct Reconciliation {
    stock: Vec<Stock>,
    gate: Option<BTreeMap<String, i64>>,
    holds: Vec<IgnoredAny>,
}

#[derive(PartialEq, Deserialize)]
struct Stock {
    sku: String,
    total: i64,
    available: i64,
}

#[derive(PartialEq, Deserialize)]
struct Order {
    id: String,
    user_id: String,
    status: String,
}

#[derive(PartialEq, Deserialize)]
struct Movement {
    sku: String,
    units: i64,
    order_id: Option<String>,
}

impl Remote {
    pub fn read(&self, activity: Uuid) -> BoxFuture<'_, Result<State, LabError>> {
        Box::pin(async move {
            let path = format!("/v1/activities/{activity}");
            let Activity { phase, .. } = self.get(url(&self.urls[0], &path)?).await?;
            let reconciliation = url(&self.urls[0], &format!("{path}/reconciliation"))?;
            let Reconciliation { stock, gate, holds } = self.get(reconciliation).await?;

            let gate = gate.filter(|_| phase == "OPEN").map(|available| Gate {
                available,
                reservations: holds.len(),
            });
            Ok(State {
                stock,
                gate,
                orders: self.list(&format!("{path}/orders")).await?,
                ledger: self.list(&format!("{path}/ledger")).await?,
            })
        })
    }

    /// Returns the available units of `activity`, summed over its SKUs.
    pub fn available(&self, activity: Uuid) -> BoxFuture<'_, Result<i64, LabError>> {
        Box::pin(async move {
            let url = url(&self.urls[0], &format!("/v1/activities/{activity}"))?;
            let Activity { available, .. } = self.get(url).await?;
            Ok(available.iter().map(|sku| sku.units).sum())
        })
    }
}

impl State {
    pub fn skus(&self) -> impl Iterator<Item = &str> {
        self.stock.iter().map(|stock| stock.sku.as_str())
    }

    pub fn order_count(&self) -> usize {
        self.orders.len()
    }

    /// Returns whether the gate has no reservations, and agrees with the database.
    pub fn is_gate_settled(&self) -> bool {
        self.gate.as_ref().is_none_or(|gate| {
            let agrees = |stock: &Stock| gate.available.get(&stock.sku) == Some(&stock.available);
            gate.reservations == 0 && self.stock.iter().all(agrees)
        })
    }

    /// Adds the state to `journal` as its final state, for one SKU or for all of them.
    pub fn add_to(&self, journal: &Journal, only_sku: Option<&str>) {
        let is_included = |sku: &str| only_sku.is_none_or(|only| only == sku);
        for stock in self.stock.iter().filter(|stock| is_included(&stock.sku)) {
            let &Stock {
                total, available, ..
            } = stock;
            journal.add(REST, EventKind::Stock { total, available });
        }
        if let Some(gate) = &self.gate {
            let counts = gate.available.iter().filter(|(sku, _)| is_included(sku));
            let left = counts.map(|(_, units)| units).sum();
            let holds = gate.reservations as i64;
            journal.add(REST, EventKind::Gate { left, holds });
        }

        let mut deducted: HashMap<&str, i64> = HashMap::new();
        for movement in self.ledger.iter().filter(|it| is_included(&it.sku)) {
            if let Some(order) = &movement.order_id {
                *deducted.entry(order).or_default() -= movement.units;
            }
        }
        for Order {
            id,
            user_id,
            status,
        } in &self.orders
        {
            // Journals have the part of the id that follows the activity's.
            let purchase = id
                .split_once('.')
                .map_or(id.as_str(), |(_, purchase)| purchase);
            let order = EventKind::Order {
                id: purchase.to_string(),
                user: user_id
                    .strip_prefix(USER_PREFIX)
                    .unwrap_or(user_id)
                    .to_string(),
                state: status.clone(),
                is_live: ["PENDING_PAYMENT", "PAID"].contains(&status.as_str()),
                units: deducted.get(id.as_str()).copied().unwrap_or_default(),
                events: 0,
            };
            journal.add(REST, order);
        }
    }
}
