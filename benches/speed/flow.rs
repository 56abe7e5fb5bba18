//! Measures each step of a sale, from acceptance to event delivery.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;

use super::load::{self, Load, Requests};
use super::sale::{Sale, Setup};
use super::testbed::{create_activity, wrk, wrk_get};
use super::{Outcome, Row, median};

const WARM_UP: Duration = Duration::from_millis(300);
const ROUND: Duration = Duration::from_secs(2);
const SUSTAINED: Duration = Duration::from_secs(5);
const SPIKE_BUYERS: u64 = 100_000;
/// The number of orders that are paid or polled.
const ORDERS: u64 = 20_000;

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

/// The result of each round.
struct Rounds<T>(Vec<T>);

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
    let mut rows = Vec::new();
    for work in selected {
        match work {
            Work::SoldOut => rows.push(sold_out_row(&repeat(rounds, refusal_rates).await?)),
            Work::Spike => rows.extend(spike_rows(&repeat(rounds, spikes).await?)),
            Work::Batched => repeat(rounds, batched)
                .await?
                .print("default batching: booked/s"),
            Work::Unbatched => repeat(rounds, unbatched)
                .await?
                .print("batch_max 1, 64 connections: booked/s"),
            Work::Fence => rows.push(fence_row(&repeat(rounds, guard_rates).await?)),
            Work::Payments => repeat(rounds, payments).await?.print("payments/s"),
            Work::GetActivity => repeat(rounds, get_activity).await?.print("GET activity/s"),
            Work::GetOrder => repeat(rounds, get_order).await?.print("GET order/s"),
            Work::Events => rows.push(delivery_row(&repeat(rounds, delivery).await?)),
        }
    }
    Ok(rows)
}

async fn repeat<T>(rounds: usize, measure: impl AsyncFn() -> Outcome<T>) -> Outcome<Rounds<T>> {
    let mut results = Vec::new();
    for _ in 0..rounds {
        results.push(measure().await?);
    }
    Ok(Rounds(results))
}

impl<T> Rounds<T> {
    fn map(&self, metric: impl Fn(&T) -> f64) -> Rounds<f64> {
        Rounds(self.0.iter().map(metric).collect())
    }
}

impl Rounds<f64> {
    /// Prints the median of a rate. It depends on the machine, so it has no target.
    fn print(&self, name: &str) {
        println!("  {name}: {:.0}", median(&self.0));
    }

    fn at_least(self, name: &str, target: f64) -> Row {
        Row::at_least(name, self.0, target)
    }

    /// Reports the sum of all rounds, because a median would hide a rare failure.
    fn never(self, name: &str) -> Row {
        let sum = self.0.iter().sum();
        Row::at_most(format!("{name}, all rounds"), vec![sum], 0.0)
    }
}

fn sold_out_row(rates: &Rounds<RefusalRates>) -> Row {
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

fn fence_row(rates: &Rounds<GuardRates>) -> Row {
    rates.map(|rates| rates.none).print("guard none: booked/s");
    rates
        .map(|rates| rates.fence)
        .print("guard fence: booked/s");
    rates
        .map(|rates| rates.fence / rates.none)
        .at_least("redis-set-nx, batch_max 1: guard fence / guard none", 0.85)
}

fn delivery_row(runs: &Rounds<Delivery>) -> Row {
    runs.map(|run| run.booked_per_s)
        .print("with an event stream: booked/s");
    runs.map(|run| run.delivered)
        .at_least("events delivered / orders booked", 0.95)
}

fn spike_rows(runs: &Rounds<Spikes>) -> Vec<Row> {
    runs.map(|run| run.near.accepted_per_s)
        .print("async spike: accepted/s");
    vec![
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
async fn refusal_rates() -> Outcome<RefusalRates> {
    const CONNECTIONS: u32 = 256;
    const USERS: u32 = 1_000;
    const PAIRS: u32 = 3;

    let sale = Sale::open(Setup::default()).await?;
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

async fn spikes() -> Outcome<Spikes> {
    Ok(Spikes {
        near: spike(None).await?,
        batched_per_s: batched().await?,
        far: spike(Some(5.0)).await?,
    })
}

async fn spike(database_round_trip_ms: Option<f64>) -> Outcome<Spike> {
    let setup = Setup {
        terms: json!({"strategy": "redis-lua", "booking": "async"}),
        database_round_trip_ms,
        ..Setup::default()
    };
    let mut sale = Sale::open(setup).await?;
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

async fn batched() -> Outcome<f64> {
    booked_per_s(Setup::default(), Load::lasting(ROUND)).await
}

async fn unbatched() -> Outcome<f64> {
    let setup = Setup {
        terms: json!({"batch_max": 1}),
        ..Setup::default()
    };
    let load = Load {
        connections: 64,
        ..Load::lasting(ROUND)
    };
    booked_per_s(setup, load).await
}

async fn guard_rates() -> Outcome<GuardRates> {
    let setup = |guard| Setup {
        terms: json!({"strategy": "redis-set-nx", "batch_max": 1, "guard": guard}),
        options: "--allow-control",
        ..Setup::default()
    };
    Ok(GuardRates {
        fence: booked_per_s(setup("fence"), Load::lasting(ROUND)).await?,
        none: booked_per_s(setup("none"), Load::lasting(ROUND)).await?,
    })
}

async fn booked_per_s(setup: Setup, load: Load) -> Outcome<f64> {
    let sale = Sale::open(setup).await?;
    sale.buy(Load {
        duration: WARM_UP,
        ..load
    })
    .await?;
    Ok(sale.buy(load).await?.expect_only(&[201])?.per_s(201))
}

async fn payments() -> Outcome<f64> {
    let mut sale = Sale::open(Setup::default()).await?;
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

async fn get_activity() -> Outcome<f64> {
    let sale = Sale::open(Setup::default()).await?;
    let path = format!("/v1/activities/{}", sale.activity);
    reads_per_s(&sale, Arc::new(move |_| load::get(&path))).await
}

async fn get_order() -> Outcome<f64> {
    let mut sale = Sale::open(Setup::default()).await?;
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

async fn delivery() -> Outcome<Delivery> {
    let setup = Setup {
        options: "--event-stream",
        ..Setup::default()
    };
    let sale = Sale::open(setup).await?;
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
