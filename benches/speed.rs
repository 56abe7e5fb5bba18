//! How far flashlock is from what its servers can do at most. Ours and the yardstick run in turns, in one run, and a
//! figure is the median of the rounds' ratios: a busy machine slows both. `make bench`, `make bench ARGS="refuse"`.

#[path = "speed/book.rs"]
mod book;
#[path = "speed/crowd.rs"]
mod crowd;
#[path = "speed/grow.rs"]
mod grow;
#[path = "speed/locks.rs"]
mod locks;

use std::error::Error;
use std::sync::Arc;

use clap::Parser;
use flashlock::lab::{self, Lab, Node, Variable};
use flashlock::server::{flashlock::FLASHLOCK, postgres::POSTGRES, redis::REDIS};
use serde::Serialize;

/// That of the service.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

pub type Outcome<T> = Result<T, Box<dyn Error>>;

#[derive(Parser)]
struct Options {
    /// What to measure: refuse, book, grow, locks. All, unless some are named.
    only: Vec<String>,
    /// Turns of each figure.
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Orders of a large database.
    #[arg(long, default_value_t = 1_000_000)]
    orders: u32,
    /// Given by cargo.
    #[arg(long, hide = true)]
    bench: bool,
}

/// A figure beside its target.
#[derive(Debug, Serialize)]
pub struct Row {
    pub name: String,
    pub ratio: f64,
    /// Lowest and highest of the rounds.
    pub spread: [f64; 2],
    pub target: f64,
    pub met: bool,
}

/// Servers of this run, and a service on them.
#[derive(Debug)]
pub struct Bed {
    pub postgres: Arc<[Node]>,
    pub redis: Arc<[Node]>,
    pub service: Node,
    pub http: reqwest::Client,
    pub rounds: usize,
    pub orders: u32,
}

#[tokio::main]
async fn main() -> Outcome<()> {
    // The service of this bench is this program: it has one route more, the yardstick of refusals.
    if std::env::args().nth(1).as_deref() == Some("serve") {
        return crowd::serve().await;
    }
    if std::env::args().nth(1).as_deref() == Some("lock") {
        return locks::work(&std::env::args().skip(2).collect::<Vec<_>>()).await;
    }
    let options = Options::parse();
    let lab = Lab::of_process();
    let (postgres, redis) = tokio::try_join!(lab.shared(&POSTGRES), lab.shared(&REDIS))?;
    let bin: Variable = (
        "FLASHLOCK_BIN",
        std::env::current_exe()?.display().to_string(),
    );
    let env = [lab::option(&postgres), lab::option(&redis), bin];
    let service = lab.start(&FLASHLOCK, &env).await?.remove(0);
    let http = flashlock::tls::http_client().build()?;
    let bed = Bed {
        postgres,
        redis,
        service,
        http,
        rounds: options.rounds,
        orders: options.orders,
    };
    let is_asked =
        |name: &str| options.only.is_empty() || options.only.iter().any(|only| only == name);
    let mut rows = Vec::new();
    if is_asked("refuse") {
        rows.extend(crowd::refuse(&bed).await?);
    }
    if is_asked("book") {
        rows.extend(book::book(&bed).await?);
    }
    if is_asked("grow") {
        rows.extend(grow::grow(&bed).await?);
    }
    if is_asked("locks") {
        rows.extend(locks::locks(&bed).await?);
    }
    std::fs::write("target/bench.json", serde_json::to_vec_pretty(&rows)?)?;
    Ok(())
}

impl Row {
    /// Prints a figure that should be at least `target`.
    pub fn at_least(name: impl Into<String>, ratios: Vec<f64>, target: f64) -> Self {
        Self::new(name.into(), ratios, target, |ratio, target| ratio >= target)
    }

    /// Prints a figure that should be at most `target`.
    pub fn at_most(name: impl Into<String>, ratios: Vec<f64>, target: f64) -> Self {
        Self::new(name.into(), ratios, target, |ratio, target| ratio <= target)
    }

    fn new(name: String, mut ratios: Vec<f64>, target: f64, is_met: fn(f64, f64) -> bool) -> Self {
        ratios.sort_by(f64::total_cmp);
        let (ratio, spread) = (
            ratios[ratios.len() / 2],
            [ratios[0], ratios[ratios.len() - 1]],
        );
        let met = is_met(ratio, target);
        let says = if met { "" } else { "  MISSED" };
        println!(
            "{name:<72} {ratio:>6.2} ({:.2} to {:.2}), target {target}{says}",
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
