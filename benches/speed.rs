//! Compares flashlock with baselines: its servers alone, its other designs, and the example shops.
//!
//! Both sides run in alternating rounds, and each result is the median of the per-round ratios, so
//! background load affects both alike. Run `make bench` or `make bench ARGS="refuse"`.

#![expect(
    unreachable_pub,
    reason = "a program exports nothing, so `pub` hides no dead code"
)]

#[path = "speed/adapter.rs"]
mod adapter;
#[path = "speed/backlog.rs"]
mod backlog;
#[path = "speed/baseline.rs"]
mod baseline;
#[path = "speed/book.rs"]
mod book;
#[path = "../tests/service/tls/certificates.rs"]
mod certificates;
#[path = "speed/console.rs"]
mod console;
#[path = "speed/designs.rs"]
mod designs;
#[path = "speed/flow.rs"]
mod flow;
#[path = "speed/generator.rs"]
mod generator;
#[path = "speed/grow.rs"]
mod grow;
#[path = "speed/http.rs"]
mod http;
#[path = "speed/java_map.rs"]
mod java_map;
#[path = "speed/java_shop.rs"]
mod java_shop;
#[path = "speed/java_spike.rs"]
mod java_spike;
#[path = "speed/load.rs"]
mod load;
#[path = "speed/mysql.rs"]
mod mysql;
#[path = "speed/open_loop.rs"]
mod open_loop;
#[path = "speed/opening.rs"]
mod opening;
#[path = "speed/ordinary.rs"]
mod ordinary;
#[path = "speed/overload.rs"]
mod overload;
#[path = "speed/recipes.rs"]
mod recipes;
#[path = "speed/refuse.rs"]
mod refuse;
#[path = "speed/round_trips.rs"]
mod round_trips;
#[path = "speed/sale.rs"]
mod sale;
#[path = "speed/service.rs"]
mod service;
#[path = "speed/shop.rs"]
mod shop;
#[path = "speed/testbed.rs"]
mod testbed;
#[path = "speed/tls.rs"]
mod tls;

use std::error::Error;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{Parser, ValueEnum};
use serde::Serialize;

use self::testbed::Testbed;

/// The allocator that the `flashlock` binary uses.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

pub type Outcome<T> = Result<T, Box<dyn Error>>;

#[derive(Clone, Copy, ValueEnum)]
enum Benchmark {
    Flow,
    Overload,
    Opening,
    RoundTrips,
    Generator,
    Designs,
    Refuse,
    Book,
    Mysql,
    Tls,
    Grow,
    Backlog,
    Console,
    Shop,
    Ordinary,
    JavaSpike,
    JavaMap,
    Recipes,
    ColdStart,
    Adapter,
    Baseline,
}

#[derive(Parser)]
struct Options {
    /// Benchmarks to run
    #[arg(default_values = ["flow", "round-trips", "ordinary", "generator", "designs", "refuse", "book", "grow"])]
    only: Vec<Benchmark>,
    /// Rows of `flow` to measure, separated by commas
    #[arg(long, value_enum, value_delimiter = ',')]
    #[arg(default_values_t = flow::Work::value_variants().to_vec())]
    rows: Vec<flow::Work>,
    #[command(flatten)]
    overload: overload::OverloadOptions,
    #[command(flatten)]
    opening: opening::OpeningOptions,
    /// Databases of `round-trips`, separated by commas
    #[arg(long, value_delimiter = ',', default_values = ["postgres", "mariadb"])]
    #[arg(value_parser = ["postgres", "mariadb", "mysql"])]
    databases: Vec<String>,
    /// Number of rounds per measurement [default: 3 for flow, overload, ordinary, recipes and cold-start, 33 for console, 9 for baseline, otherwise 5]
    #[arg(long)]
    rounds: Option<NonZeroUsize>,
    /// Number of orders in the large database of `grow`
    #[arg(long, default_value_t = 1_000_000)]
    orders: u32,
    /// The report.json whose map `java-map` runs
    #[arg(long)]
    report: Option<PathBuf>,
    #[command(flatten)]
    baseline: baseline::BaselineOptions,
    /// Passed by `cargo bench` and ignored
    #[arg(long, hide = true)]
    bench: bool,
}

/// A measured ratio and its target.
#[derive(Debug, Serialize)]
pub struct Row {
    pub name: String,
    pub ratio: f64,
    /// The lowest and highest ratio of any round.
    pub spread: [f64; 2],
    pub target: f64,
    pub met: bool,
}

#[tokio::main]
async fn main() -> Outcome<()> {
    // This executable also runs as its own child process: a service with an extra no-op route.
    if std::env::args().nth(1).as_deref() == Some("serve") {
        return refuse::serve().await;
    }

    let options = Options::parse();
    let rounds = |default| options.rounds.map_or(default, NonZeroUsize::get);
    let testbed = || Testbed::start(rounds(5), options.orders);
    let mut rows = Vec::new();
    for benchmark in &options.only {
        rows.extend(match benchmark {
            Benchmark::Flow => flow::flow(&options.rows, rounds(3)).await?,
            Benchmark::Overload => overload::overload(&options.overload, rounds(3)).await?,
            Benchmark::Opening => {
                opening::opening(&options.opening, &options.overload.binary, rounds(5)).await?
            }
            Benchmark::RoundTrips => {
                round_trips::round_trips(&options.databases, rounds(5)).await?
            }
            Benchmark::Generator => generator::generator(rounds(5)).await?,
            Benchmark::Designs => designs::designs(rounds(5)).await?,
            Benchmark::Refuse => refuse::refuse(&testbed().await?).await?,
            Benchmark::Book => book::book(&testbed().await?).await?,
            Benchmark::Mysql => mysql::mysql(rounds(5)).await?,
            Benchmark::Tls => tls::tls(rounds(5)).await?,
            Benchmark::Grow => grow::grow(&testbed().await?).await?,
            Benchmark::Console => console::console(rounds(33)).await?,
            Benchmark::Shop => shop::shop(rounds(5)).await?,
            Benchmark::Ordinary => ordinary::ordinary(rounds(3)).await?,
            Benchmark::JavaSpike => ordinary::spike_only(rounds(3)).await?,
            Benchmark::JavaMap => java_map::check(options.report.as_deref()).await?,
            Benchmark::Recipes => recipes::recipes(rounds(3)).await?,
            Benchmark::ColdStart => recipes::cold_start(rounds(3)).await?,
            Benchmark::Adapter => adapter::adapter(rounds(5)).await?,
            Benchmark::Baseline => {
                baseline::baseline(&options.baseline, &options.overload.binary, rounds(9)).await?
            }
            Benchmark::Backlog => backlog::backlog().await?,
        });
    }

    std::fs::write("target/bench.json", serde_json::to_vec_pretty(&rows)?)?;
    Ok(())
}

impl Row {
    /// Summarizes and prints a result whose median should be at least `target`.
    pub fn at_least(name: impl Into<String>, ratios: Vec<f64>, target: f64) -> Self {
        Self::new(name.into(), ratios, target, |ratio, target| ratio >= target)
    }

    /// Summarizes and prints a result whose median should be at most `target`.
    pub fn at_most(name: impl Into<String>, ratios: Vec<f64>, target: f64) -> Self {
        Self::new(name.into(), ratios, target, |ratio, target| ratio <= target)
    }

    fn new(name: String, mut ratios: Vec<f64>, target: f64, is_met: fn(f64, f64) -> bool) -> Self {
        ratios.sort_by(f64::total_cmp);
        let ratio = median(&ratios);
        let spread = [ratios[0], ratios[ratios.len() - 1]];
        let met = is_met(ratio, target);

        let marker = if met { "" } else { "  MISSED" };
        println!(
            "{name:<72} {ratio:>6.2} ({:.2} to {:.2}), target {target:.2}{marker}",
            spread[0], spread[1]
        );
        Self {
            name,
            ratio,
            spread,
            target,
            met,
        }
    }
}

fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted[(sorted.len() - 1) / 2].midpoint(sorted[sorted.len() / 2])
}
