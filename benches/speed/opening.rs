//! The first second of a sale on MySQL, with default settings and a caller that opens connections
//! as it needs them. The service is compared with other binaries of it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use flashlock_lab::server::mysql::MYSQL;
use flashlock_trial::stats::quantile;
use rand::seq::SliceRandom;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::sleep;

use super::load::Requests;
use super::open_loop::Spike;
use super::overload::AMPLE_STOCK;
use super::overload::deployment::{Deployment, purchase};
use super::{Outcome, Row, median};

const UNITS: u32 = 1_000;
const BUYERS: u32 = 20_000;
const ARRIVALS: Duration = Duration::from_secs(2);
const LIMIT: Duration = Duration::from_secs(30);
/// The idle time between the creation of a sale and its first buyer.
const PAUSE: Duration = Duration::from_millis(1500);
const CLOSED_LOOP_CLIENTS: usize = 512;

#[derive(clap::Args)]
pub struct OpeningOptions {
    /// Absolute paths of other binaries that `opening` compares with, separated by commas
    #[arg(long, value_delimiter = ',')]
    against: Vec<String>,
    /// The sizes of the caller's pool in `opening`, separated by commas. The first meets new processes
    #[arg(long, value_delimiter = ',', default_values_t = [8000, 8000, 1024, 256])]
    connections: Vec<usize>,
}

struct Sale {
    sold_out_s: f64,
    /// The longer p99 of winners and of losers, with any wait for a connection and any retries.
    p99_s: f64,
    /// The responses with status 429 or 503.
    refusals: usize,
}

/// One sale for each pool size.
struct Round {
    sales: Vec<Sale>,
    closed_loop_per_s: f64,
}

struct Series<'a> {
    name: &'a str,
    rounds: Vec<Round>,
}

pub async fn opening(options: &OpeningOptions, binary: &str, rounds: usize) -> Outcome<Vec<Row>> {
    // This raises the limit on open files, which the spike's connections would exceed.
    flashlock_service::http::ConnectionLimit::of_process();

    let pools = &options.connections;
    let names = [binary]
        .into_iter()
        .chain(options.against.iter().map(String::as_str));
    let mut all = Vec::from_iter(names.map(|name| Series {
        name,
        rounds: Vec::new(),
    }));
    for _ in 0..rounds {
        let mut shuffled = Vec::from_iter(&mut all);
        shuffled.shuffle(&mut rand::rng());
        for series in shuffled {
            series.rounds.push(service_round(series.name, pools).await?);
        }
    }

    for series in &all {
        series.print(pools);
    }
    Ok(all[1..]
        .iter()
        .flat_map(|other| all[0].compare(other, pools))
        .collect())
}

async fn service_round(binary: &str, pools: &[usize]) -> Outcome<Round> {
    let deployment = Deployment::start(binary, &MYSQL).await?;
    let terms = |stock: u32| json!({"skus": [{"sku": "tea", "stock": stock}], "limits": true});

    let mut sales = Vec::new();
    for &connections in pools {
        let activity = deployment.open(terms(UNITS)).await?;
        let purchases = Arc::new(move |_| purchase(&activity));
        sales.push(sell(deployment.addresses(), connections, purchases).await?);
    }

    let ample = deployment.open(terms(AMPLE_STOCK)).await?;
    let rate = deployment
        .closed_loop_per_s(&ample, CLOSED_LOOP_CLIENTS)
        .await?;
    Ok(Round {
        sales,
        closed_loop_per_s: rate,
    })
}

async fn sell(servers: Vec<SocketAddr>, connections: usize, purchases: Requests) -> Outcome<Sale> {
    sleep(PAUSE).await;
    let spike = Spike {
        connections_max: connections.div_ceil(servers.len()),
        servers,
        purchases,
        buyers: BUYERS,
        duration: ARRIVALS,
        limit: LIMIT,
        latest_order: watch::Sender::default(),
        first_is_removed: None,
    };
    let observed = spike.send().await?;
    let winners = observed.winners_s.len();
    if winners != UNITS as usize {
        return Err(format!("{winners} buyers received one of {UNITS} units").into());
    }

    let responses = || observed.purchases.iter();
    let last_order = responses().rfind(|it| it.status == 201);
    Ok(Sale {
        sold_out_s: last_order.map_or(f64::NAN, |it| it.answered_s),
        refusals: responses()
            .filter(|it| matches!(it.status, 429 | 503))
            .count(),
        p99_s: quantile(observed.winners_s, 0.99).max(quantile(observed.losers_s, 0.99)),
    })
}

impl Series<'_> {
    fn print(&self, pools: &[usize]) {
        println!("\n{}", self.name);
        for (index, connections) in pools.iter().enumerate() {
            let sales = || self.rounds.iter().map(|round| &round.sales[index]);
            let p99s_s = Vec::from_iter(sales().map(|it| it.p99_s));
            println!(
                "  {connections:>5} connections: sold out after {:.2} s, p99 {:.2} s of {p99s_s:.2?}, {} refusals in all",
                median(&Vec::from_iter(sales().map(|it| it.sold_out_s))),
                median(&p99s_s),
                sales().map(|it| it.refusals).sum::<usize>(),
            );
        }
        let rates = Vec::from_iter(self.rounds.iter().map(|it| it.closed_loop_per_s));
        println!("  closed loop: {:.0} orders/s", median(&rates));
    }

    fn compare(&self, other: &Self, pools: &[usize]) -> Vec<Row> {
        let pairs = || self.rounds.iter().zip(&other.rounds);
        let mut rows = Vec::new();
        for (index, connections) in pools.iter().enumerate() {
            let ratios = pairs().map(|(a, b)| a.sales[index].p99_s / b.sales[index].p99_s);
            let name = format!("{connections} connections: p99 / that of {}", other.name);
            rows.push(Row::at_most(name, ratios.collect(), 1.0));
        }
        let ratios = pairs().map(|(a, b)| a.closed_loop_per_s / b.closed_loop_per_s);
        let name = format!("closed-loop rate / that of {}", other.name);
        rows.push(Row::at_least(name, ratios.collect(), 0.95));
        rows
    }
}
