//! Compares each step of a sale, from acceptance to event delivery, with a released binary.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;

use super::baseline::{self, COMMIT};
use super::load::{self, Load, Requests};
use super::sale::{CURRENT, Sale, Setup};
use super::testbed::{create_activity, wrk, wrk_get};
use super::{Outcome, Row, median};

const WARM_UP: Duration = Duration::from_millis(300);
const ROUND: Duration = Duration::from_secs(2);
const SUSTAINED: Duration = Duration::from_secs(5);
const SPIKE_BUYERS: u64 = 100_000;
/// The number of orders that are paid or polled.
const ORDERS: u64 = 20_000;
/// The target of work that must only keep its speed. It allows for noise.
const NO_SLOWER: f64 = 0.9;

/// A selectable part of the benchmark.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub enum Work {
    /// Responses to buyers after the sell-out
    SoldOut,
    /// Async redis-lua during a spike, also with 5 ms to the database
    Spike,
    /// Bookings with default batching
    Batched,
    /// Bookings with one order per transaction
    Unbatched,
    /// The cost of fencing
    Fence,
    Payments,
    GetActivity,
    GetOrder,
    /// Event delivery to a Redis stream during sustained booking
    Events,
}

struct Comparison {
    baseline: String,
    rounds: usize,
}

/// The results of each binary, by round.
struct Rounds<T> {
    baseline: Vec<T>,
    current: Vec<T>,
}

struct Spike {
    accepted_per_s: f64,
    refused: u64,
    /// Purchases that were confirmed to the buyer but did not become orders.
    unbooked: u64,
}

struct Spikes {
    near: Spike,
    far: Spike,
    batched_per_s: f64,
}

struct RefusalRates {
    sold_out: f64,
    health: f64,
}

struct GuardRates {
    fence: f64,
    none: f64,
}

struct Delivery {
    booked_per_s: f64,
    /// The share of the events that was in the stream when the load ended.
    delivered: f64,
}

pub async fn flow(selected: &[Work], rounds: usize) -> Outcome<Vec<Row>> {
    let comparison = Comparison {
        baseline: baseline::binary()?,
        rounds,
    };
    let mut rows = Vec::new();
    for work in selected {
        rows.extend(comparison.run(*work).await?);
    }
    Ok(rows)
}

impl Comparison {
    async fn run(&self, work: Work) -> Outcome<Vec<Row>> {
        let row = match work {
            Work::SoldOut => {
                let rates = self.alternate(refusal_rates).await?;
                rates
                    .map(|rates| rates.sold_out)
                    .print("sold out: responses/s");
                rates
                    .map(|rates| rates.health)
                    .print("/healthz: responses/s");
                rates
                    .map(|rates| rates.sold_out / rates.health)
                    .at_least("sold-out responses / responses of /healthz", 0.7)
            }
            Work::Spike => return Ok(spike_rows(&self.alternate(spikes).await?)),
            Work::Batched => self
                .alternate(batched)
                .await?
                .speedup("default batching: booked/s", 1.15),
            Work::Unbatched => self
                .alternate(unbatched)
                .await?
                .speedup("batch_max 1, 64 connections: booked/s", NO_SLOWER),
            Work::Payments => self
                .alternate(payments)
                .await?
                .speedup("payments/s", NO_SLOWER),
            Work::GetActivity => self
                .alternate(get_activity)
                .await?
                .speedup("GET activity/s", NO_SLOWER),
            Work::GetOrder => self
                .alternate(get_order)
                .await?
                .speedup("GET order/s", NO_SLOWER),
            Work::Fence => {
                let rates = self.alternate(guard_rates).await?;
                rates.map(|rates| rates.none).print("guard none: booked/s");
                rates
                    .map(|rates| rates.fence)
                    .print("guard fence: booked/s");
                rates
                    .map(|rates| rates.fence / rates.none)
                    .at_least("redis-set-nx, batch_max 1: guard fence / guard none", 0.85)
            }
            Work::Events => {
                let runs = self.alternate(delivery).await?;
                runs.map(|run| run.booked_per_s)
                    .print("with an event stream: booked/s");
                runs.map(|run| run.delivered)
                    .at_least("events delivered / orders booked", 0.95)
            }
        };
        Ok(vec![row])
    }

    /// Measures both binaries in each round. They take turns to go first.
    async fn alternate<T>(&self, measure: impl AsyncFn(&str) -> Outcome<T>) -> Outcome<Rounds<T>> {
        let mut baseline = Vec::new();
        let mut current = Vec::new();
        for round in 0..self.rounds {
            let mut sides = [(&*self.baseline, &mut baseline), (CURRENT, &mut current)];
            sides.rotate_left(round % 2);
            for (binary, results) in sides {
                results.push(measure(binary).await?);
            }
        }
        Ok(Rounds { baseline, current })
    }
}

impl<T> Rounds<T> {
    fn map(&self, metric: impl Fn(&T) -> f64) -> Rounds<f64> {
        Rounds {
            baseline: self.baseline.iter().map(&metric).collect(),
            current: self.current.iter().map(&metric).collect(),
        }
    }
}

impl Rounds<f64> {
    fn print(&self, name: &str) {
        let [baseline, current] = [&self.baseline, &self.current].map(|values| median(values));
        let digits = if baseline < 10.0 { 2 } else { 0 };
        println!("  {name}: {baseline:.digits$} at {COMMIT}, {current:.digits$} now");
    }

    fn speedup(self, name: &str, target: f64) -> Row {
        self.print(name);
        let ratios = self
            .current
            .iter()
            .zip(&self.baseline)
            .map(|(new, old)| new / old);
        Row::at_least(format!("{name} / {COMMIT}"), ratios.collect(), target)
    }

    fn at_least(self, name: &str, target: f64) -> Row {
        self.print(name);
        Row::at_least(name, self.current, target)
    }

    /// Reports the sum of all rounds, because a median would hide a rare failure.
    fn never(self, name: &str) -> Row {
        self.print(name);
        Row::at_most(
            format!("{name}, all rounds"),
            vec![self.current.iter().sum()],
            0.0,
        )
    }
}

fn spike_rows(runs: &Rounds<Spikes>) -> Vec<Row> {
    vec![
        runs.map(|run| run.near.accepted_per_s)
            .speedup("async spike: accepted/s", NO_SLOWER),
        runs.map(|run| run.near.accepted_per_s / run.batched_per_s)
            .at_least(
                "async spike: accepted/s / booked/s with default batching",
                1.4,
            ),
        runs.map(|run| run.near.refused as f64)
            .never("async spike: 503 responses"),
        runs.map(|run| run.near.unbooked as f64)
            .never("async spike: accepted but not booked"),
        runs.map(|run| run.far.accepted_per_s / run.near.accepted_per_s)
            .at_least("5 ms to the database: accepted/s / without the delay", 0.9),
        runs.map(|run| run.far.refused as f64)
            .never("5 ms to the database: 503 responses"),
        runs.map(|run| run.far.unbooked as f64)
            .never("5 ms to the database: accepted but not booked"),
    ]
}

/// Uses wrk, because the cost of a slower generator would bring the two rates closer together.
async fn refusal_rates(binary: &str) -> Outcome<RefusalRates> {
    const CONNECTIONS: u32 = 256;
    const USERS: u32 = 1_000;
    const PAIRS: u32 = 3;

    let sale = Sale::open(binary, Setup::default()).await?;
    let http = flashlock_platform::http::http_client().no_proxy().build()?;
    let activity = create_activity(&http, &sale.service, json!({})).await?;
    let path = format!("/v1/activities/{activity}/orders");
    // The warm-up buys the only unit.
    wrk(&sale.service, &path, CONNECTIONS, USERS).await?;

    let mut rates = RefusalRates {
        sold_out: 0.0,
        health: 0.0,
    };
    for _ in 0..PAIRS {
        rates.sold_out += wrk(&sale.service, &path, CONNECTIONS, USERS).await? / f64::from(PAIRS);
        rates.health += wrk_get(&sale.service, "/healthz", CONNECTIONS).await? / f64::from(PAIRS);
    }

    let late = r#"{"user_id":"late","lines":[{"sku":"tea","quantity":1}]}"#;
    let requests = Arc::new(move |_| load::post(&path, late));
    sale.send(Load::of(1_000), requests)
        .await?
        .expect_only(&[409])?;
    Ok(rates)
}

async fn spikes(binary: &str) -> Outcome<Spikes> {
    Ok(Spikes {
        near: spike(binary, None).await?,
        batched_per_s: batched(binary).await?,
        far: spike(binary, Some(5.0)).await?,
    })
}

async fn spike(binary: &str, database_round_trip_ms: Option<f64>) -> Outcome<Spike> {
    let setup = Setup {
        terms: json!({"strategy": "redis-lua", "booking": "async"}),
        database_round_trip_ms,
        ..Setup::default()
    };
    let mut sale = Sale::open(binary, setup).await?;
    let tally = sale
        .buy(Load::of(SPIKE_BUYERS))
        .await?
        .expect_only(&[201, 202, 503])?;

    // A purchase receives 201 if it bypassed a slow Redis.
    let confirmed = tally.count(202) + tally.count(201);
    Ok(Spike {
        accepted_per_s: tally.per_s(202) + tally.per_s(201),
        refused: tally.count(503),
        unbooked: confirmed.saturating_sub(sale.wait_until_booked(confirmed).await?),
    })
}

async fn batched(binary: &str) -> Outcome<f64> {
    booked_per_s(binary, Setup::default(), Load::lasting(ROUND)).await
}

async fn unbatched(binary: &str) -> Outcome<f64> {
    let setup = Setup {
        terms: json!({"batch_max": 1}),
        ..Setup::default()
    };
    let load = Load {
        connections: 64,
        ..Load::lasting(ROUND)
    };
    booked_per_s(binary, setup, load).await
}

async fn guard_rates(binary: &str) -> Outcome<GuardRates> {
    let setup = |guard| Setup {
        terms: json!({"strategy": "redis-set-nx", "batch_max": 1, "guard": guard}),
        options: "--allow-control",
        ..Setup::default()
    };
    Ok(GuardRates {
        fence: booked_per_s(binary, setup("fence"), Load::lasting(ROUND)).await?,
        none: booked_per_s(binary, setup("none"), Load::lasting(ROUND)).await?,
    })
}

async fn booked_per_s(binary: &str, setup: Setup, load: Load) -> Outcome<f64> {
    let sale = Sale::open(binary, setup).await?;
    sale.buy(Load {
        duration: WARM_UP,
        ..load
    })
    .await?;
    Ok(sale.buy(load).await?.expect_only(&[201])?.per_s(201))
}

async fn payments(binary: &str) -> Outcome<f64> {
    let mut sale = Sale::open(binary, Setup::default()).await?;
    let orders = sale.order_paths(ORDERS).await?;
    let payment = move |n| {
        let body = format!(r#"{{"provider":"bank","provider_txn":"{n}"}}"#);
        load::post(&format!("{}/payments", orders[n as usize]), &body)
    };

    let load = Load {
        requests: ORDERS,
        ..Load::lasting(ROUND)
    };
    let tally = sale
        .send(load, Arc::new(payment))
        .await?
        .expect_only(&[200])?;
    if sale.orders_in_state("PAID").await? != tally.count(200) {
        return Err("the paid orders do not match the confirmed payments".into());
    }
    Ok(tally.per_s(200))
}

async fn get_activity(binary: &str) -> Outcome<f64> {
    let sale = Sale::open(binary, Setup::default()).await?;
    let path = format!("/v1/activities/{}", sale.activity);
    reads_per_s(&sale, Arc::new(move |_| load::get(&path))).await
}

async fn get_order(binary: &str) -> Outcome<f64> {
    let mut sale = Sale::open(binary, Setup::default()).await?;
    let orders = sale.order_paths(ORDERS).await?;
    reads_per_s(
        &sale,
        Arc::new(move |n| load::get(&orders[n as usize % orders.len()])),
    )
    .await
}

async fn reads_per_s(sale: &Sale, requests: Requests) -> Outcome<f64> {
    sale.send(Load::lasting(WARM_UP), Arc::clone(&requests))
        .await?;
    let tally = sale.send(Load::lasting(ROUND), requests).await?;
    Ok(tally.expect_only(&[200])?.per_s(200))
}

async fn delivery(binary: &str) -> Outcome<Delivery> {
    let setup = Setup {
        options: "--event-stream",
        ..Setup::default()
    };
    let sale = Sale::open(binary, setup).await?;
    let tally = sale
        .buy(Load::lasting(SUSTAINED))
        .await?
        .expect_only(&[201])?;
    let delivered: u64 = sale
        .query_redis(&redis::Cmd::xlen("flashlock:events"))
        .await?;
    Ok(Delivery {
        booked_per_s: tally.per_s(201),
        delivered: delivered as f64 / tally.count(201) as f64,
    })
}
