//! Runs whole sales on the Java reference shop, and ranks the designs by how long their winners and
//! losers wait.

use std::sync::Arc;
use std::time::Duration;

use flashlock_trial::stats::quantile;
use rand::seq::SliceRandom;
use tokio::sync::watch;
use tokio::time::Instant;

use super::http::{CONNECTIONS_MAX, Pool};
use super::java_shop::{Servers, Shop, WARM_UP_TURN, purchase};
use super::load::{self, Load};
use super::open_loop::Spike;
use super::{Outcome, Row, median};

const DESIGNS: [&str; 7] = [
    "batch",
    "buckets",
    "read-first",
    "lua-gate",
    "read-buckets",
    "flag-buckets",
    "lua-buckets",
];
const SALES: [Sale; 4] = [
    // The losers are the limit, so the front decides.
    Sale {
        stock: 100,
        buyers_per_s: 3000,
        quick: &["lua-gate", "flag-buckets", "lua-buckets"],
        slow: &["buckets"],
        designs: &DESIGNS,
        lead_min: CLEAR_LEAD,
    },
    // The winners are a limit too, so a design needs both a front and buckets.
    Sale {
        stock: 1000,
        buyers_per_s: 2000,
        quick: &["flag-buckets", "lua-buckets"],
        slow: &["buckets", "read-first", "lua-gate"],
        designs: &DESIGNS,
        lead_min: CLEAR_LEAD,
    },
    BATCH_AGAINST_BUCKETS,
    Sale {
        stock: 5000,
        ..BATCH_AGAINST_BUCKETS
    },
];
const BATCH_AGAINST_BUCKETS: Sale = Sale {
    stock: 1000,
    buyers_per_s: 3000,
    quick: &["batch"],
    slow: &["flag-buckets"],
    designs: &["batch", "flag-buckets"],
    lead_min: 10.0,
};
/// This is above 1, so that two designs at the time limit confirm no order.
const CLEAR_LEAD: f64 = 1.1;
pub const DELAY_MS: f64 = 1.0;
const ARRIVALS_S: u64 = 5;
/// Buyers give up this long after the sale's start, and count as losers with this latency.
const LIMIT: Duration = Duration::from_secs(10);
const WARM_UP: Duration = Duration::from_secs(45);
/// A round is skipped if the sales would then take longer than this.
const TIME_MAX: Duration = Duration::from_secs(260);

#[derive(PartialEq)]
struct Sale {
    stock: u64,
    buyers_per_s: u64,
    /// The designs whose buyers should wait less than those of every design in `slow`.
    quick: &'static [&'static str],
    slow: &'static [&'static str],
    /// The designs that run the sale.
    designs: &'static [&'static str],
    /// The target for the ratio of the waits of `slow` to those of `quick`.
    lead_min: f64,
}

/// The result of one sale.
pub struct Sample {
    winners: usize,
    winner_p99_ms: f64,
    loser_p99_ms: f64,
    pub gave_up: u32,
    statements_per_buyer: f64,
    compilation_s: f64,
    elapsed: Duration,
}

impl Sample {
    pub fn longer_p99_ms(&self) -> f64 {
        self.winner_p99_ms.max(self.loser_p99_ms)
    }
}

/// The repetitions of one sale with one design.
struct Series<'a> {
    sale: &'a Sale,
    design: &'a str,
    shop: &'a Shop<'a>,
    samples: Vec<Sample>,
}

impl Series<'_> {
    fn median_of(&self, metric: fn(&Sample) -> f64) -> f64 {
        median(&self.samples.iter().map(metric).collect::<Vec<_>>())
    }

    fn longer_p99_ms(&self) -> f64 {
        self.median_of(Sample::longer_p99_ms)
    }

    /// A sale in which buyers gave up is not repeated, because it takes twice as long.
    fn is_open(&self) -> bool {
        self.samples.iter().all(|it| it.gave_up == 0)
    }
}

pub async fn check(servers: &Servers, rounds: usize) -> Outcome<Vec<Row>> {
    let mut shops = servers.cold_shops(&DESIGNS).await?;
    warm(&mut shops).await?;
    servers.set_delay(DELAY_MS);

    let mut all = Vec::new();
    for sale in &SALES {
        let started = DESIGNS.into_iter().zip(&shops);
        for (design, shop) in started.filter(|(it, _)| sale.designs.contains(it)) {
            all.push(Series {
                sale,
                design,
                shop,
                samples: Vec::new(),
            });
        }
    }

    let started = Instant::now();
    for _ in 0..rounds {
        all.shuffle(&mut rand::rng());
        for series in all.iter_mut().filter(|it| it.is_open()) {
            let sample = sell(
                servers,
                series.shop,
                series.sale.stock,
                series.sale.buyers_per_s,
            )
            .await?;
            series.samples.push(sample);
        }

        let open = all.iter().filter(|it| it.is_open());
        let next_round: Duration = open.map(|it| it.samples[0].elapsed).sum();
        if started.elapsed() + next_round > TIME_MAX {
            break;
        }
    }

    all.sort_by(|a, b| a.longer_p99_ms().total_cmp(&b.longer_p99_ms()));
    Ok(SALES.iter().map(|sale| report(sale, &all)).collect())
}

/// Makes the JVM compile each design's paths for winners, for the sell-out and for losers.
pub async fn warm(shops: &mut [Shop<'_>]) -> Outcome<()> {
    let sell_out = Load {
        connections: 64,
        ..WARM_UP_TURN
    };
    let warm_at = Instant::now() + WARM_UP;
    while Instant::now() < warm_at {
        for shop in &mut *shops {
            shop.orders_per_s(WARM_UP_TURN, 0.0).await?;

            let product = shop.create_product(16).await?;
            let double_clicks = Arc::new(move |n: u64| purchase(product, n / 2));
            let tally = sell_out.send(shop.address, double_clicks).await?;
            tally.expect_only(&[200, 201, 409, 503])?;
        }
    }
    Ok(())
}

/// Prints the medians of each design in `sale`, and checks the order of the designs.
fn report(sale: &Sale, ranked: &[Series<'_>]) -> Row {
    println!(
        "\n{} units at {} buyers/s, quickest first",
        sale.stock, sale.buyers_per_s
    );
    println!(
        "Design        Sales  Winners  Winners' p99  Losers' p99  Gave up  SQL/buyer  JIT cores"
    );

    let mut quick_ms = 0.0_f64;
    let mut slow_ms = f64::INFINITY;
    for series in ranked.iter().filter(|it| it.sale == sale) {
        println!(
            "{:<13} {:>5} {:>8.0} {:>10.0} ms {:>9.0} ms {:>8} {:>10.2} {:>10.2}",
            series.design,
            series.samples.len(),
            series.median_of(|it| it.winners as f64),
            series.median_of(|it| it.winner_p99_ms),
            series.median_of(|it| it.loser_p99_ms),
            // At most one sale has any, which a median would hide.
            series.samples.iter().map(|it| it.gave_up).sum::<u32>(),
            series.median_of(|it| it.statements_per_buyer),
            series.median_of(|it| it.compilation_s / it.elapsed.as_secs_f64()),
        );
        if sale.quick.contains(&series.design) {
            quick_ms = quick_ms.max(series.longer_p99_ms());
        } else if sale.slow.contains(&series.design) {
            slow_ms = slow_ms.min(series.longer_p99_ms());
        }
    }

    let name = format!(
        "{} units: best p99 of {} / worst of {}",
        sale.stock,
        sale.slow.join(", "),
        sale.quick.join(", ")
    );
    Row::at_least(name, vec![slow_ms / quick_ms], sale.lead_min)
}

pub async fn sell(
    servers: &Servers,
    shop: &Shop<'_>,
    stock: u64,
    buyers_per_s: u64,
) -> Outcome<Sample> {
    let buyers = buyers_per_s * ARRIVALS_S;
    let product = shop.create_product(stock).await?;

    let statements = servers.statements().await?;
    let compiled_s = shop.compilation_s()?;
    let started = Instant::now();
    let spike = Spike {
        servers: vec![shop.address],
        connections_max: CONNECTIONS_MAX,
        purchases: Arc::new(move |user| purchase(product, user)),
        buyers: buyers.try_into()?,
        duration: Duration::from_secs(ARRIVALS_S),
        limit: LIMIT,
        latest_order: watch::Sender::default(),
        first_is_removed: None,
    };
    let observed = spike.send().await?;

    // Abandoned requests must not delay the next sale. This one queues behind them, for a thread
    // and then for a connection.
    let books = load::get(&format!("/products/{product}"));
    Pool::new(shop.address).exchange(&books).await?;

    let winners = observed.winners_s.len();
    let gave_up = observed.buyers_who_gave_up;
    let stock = stock.min(buyers) as usize;
    if winners > stock || (winners < stock && gave_up == 0) {
        return Err(format!("the shop sold {winners} of {stock} units").into());
    }
    Ok(Sample {
        winners,
        winner_p99_ms: quantile(observed.winners_s, 0.99) * 1e3,
        loser_p99_ms: quantile(observed.losers_s, 0.99) * 1e3,
        gave_up,
        statements_per_buyer: (servers.statements().await? - statements) / buyers as f64,
        compilation_s: shop.compilation_s()? - compiled_s,
        elapsed: started.elapsed(),
    })
}
