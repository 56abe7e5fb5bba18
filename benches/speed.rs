//! Compares flashlock with baselines: its servers alone, and other lock libraries.
//!
//! Both sides run in alternating rounds, and each result is the median of the per-round ratios, so
//! background load affects both alike. Run `make bench` or `make bench ARGS="refuse"`.

#[path = "speed/book.rs"]
mod book;
#[path = "speed/grow.rs"]
mod grow;
#[path = "speed/lock_worker.rs"]
mod lock_worker;
#[path = "speed/locks.rs"]
mod locks;
#[path = "speed/refuse.rs"]
mod refuse;
#[path = "speed/testbed.rs"]
mod testbed;

use std::error::Error;

use clap::Parser;
use flashlock::lab::{self, Lab, Variable};
use flashlock::server::{flashlock::FLASHLOCK, postgres::POSTGRES, redis::REDIS};
use serde::Serialize;

use self::testbed::Testbed;

/// The allocator that the `flashlock` binary uses.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

pub type Outcome<T> = Result<T, Box<dyn Error>>;

#[derive(Parser)]
struct Options {
    /// Benchmarks to run: refuse, book, grow, locks (default: all)
    only: Vec<String>,
    /// Number of rounds per measurement
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Number of orders in the large database of `grow`
    #[arg(long, default_value_t = 1_000_000)]
    orders: u32,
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
    // This executable also runs as its own child processes: a service with an extra no-op route,
    // and the lock clients.
    if std::env::args().nth(1).as_deref() == Some("serve") {
        return refuse::serve().await;
    }
    if std::env::args().nth(1).as_deref() == Some("lock") {
        return lock_worker::run(&std::env::args().skip(2).collect::<Vec<_>>()).await;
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
    let testbed = Testbed {
        postgres,
        redis,
        service,
        http,
        rounds: options.rounds,
        orders: options.orders,
    };

    let is_selected =
        |name: &str| options.only.is_empty() || options.only.iter().any(|only| only == name);
    let mut rows = Vec::new();
    if is_selected("refuse") {
        rows.extend(refuse::refuse(&testbed).await?);
    }
    if is_selected("book") {
        rows.extend(book::book(&testbed).await?);
    }
    if is_selected("grow") {
        rows.extend(grow::grow(&testbed).await?);
    }
    if is_selected("locks") {
        rows.extend(locks::locks(&testbed).await?);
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
        let ratio = ratios[ratios.len() / 2];
        let spread = [ratios[0], ratios[ratios.len() - 1]];
        let met = is_met(ratio, target);

        let marker = if met { "" } else { "  MISSED" };
        println!(
            "{name:<72} {ratio:>6.2} ({:.2} to {:.2}), target {target}{marker}",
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
