//! Runs two sales on the Java reference shop, with a client of its own, and ranks the designs by
//! how long their winners and losers wait.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use flashlock::bench::stats::quantile;
use rand::seq::SliceRandom;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::http::Pool;
use super::java_shop::{Servers, Shop, WARM_UP_TURN, purchase};
use super::load::{self, Load};
use super::{Outcome, Row, median};

const DESIGNS: [&str; 6] = [
    "buckets",
    "read-first",
    "lua-gate",
    "read-buckets",
    "flag-buckets",
    "lua-buckets",
];
const SALES: [Sale; 2] = [
    // The losers are the limit, so the front decides.
    Sale {
        stock: 100,
        buyers_per_s: 3000,
        quick: &["lua-gate", "flag-buckets", "lua-buckets"],
        slow: &["buckets"],
    },
    // The winners are a limit too, so a design needs both a front and buckets.
    Sale {
        stock: 1000,
        buyers_per_s: 2000,
        quick: &["flag-buckets", "lua-buckets"],
        slow: &["buckets", "read-first", "lua-gate"],
    },
];
const DELAY_MS: f64 = 1.0;
const ARRIVALS_S: u64 = 5;
/// Buyers give up this long after the sale's start, and count as losers with this latency.
const LIMIT: Duration = Duration::from_secs(10);
const DOUBLE_CLICK_EVERY: u64 = 20;
/// The `Retry-After` of every 503 from the shop.
const RETRY_AFTER: Duration = Duration::from_secs(1);
const WARM_UP: Duration = Duration::from_secs(45);
/// A round is skipped if the sales would then take longer than this.
const TIME_MAX: Duration = Duration::from_secs(175);

#[derive(PartialEq)]
struct Sale {
    stock: u64,
    buyers_per_s: u64,
    /// The designs whose buyers should wait less than those of every design in `slow`.
    quick: &'static [&'static str],
    slow: &'static [&'static str],
}

/// The result of one sale.
struct Sample {
    winners: usize,
    winner_p99_ms: f64,
    loser_p99_ms: f64,
    gave_up: u32,
    statements_per_buyer: f64,
    compilation_s: f64,
    elapsed: Duration,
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
        self.median_of(|it| it.winner_p99_ms.max(it.loser_p99_ms))
    }

    /// A sale in which buyers gave up is not repeated, because it takes twice as long.
    fn is_open(&self) -> bool {
        self.samples.iter().all(|it| it.gave_up == 0)
    }
}

pub async fn check(servers: &Servers, rounds: usize) -> Outcome<Vec<Row>> {
    let mut shops = servers.cold_shops(&DESIGNS, "").await?;
    warm(&mut shops).await?;
    servers.set_delay(DELAY_MS);

    let mut all = Vec::new();
    for sale in &SALES {
        for (design, shop) in DESIGNS.into_iter().zip(&shops) {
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
            let sample = sell(servers, series.shop, series.sale).await?;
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
async fn warm(shops: &mut [Shop<'_>]) -> Outcome<()> {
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
    // The target is above 1, so that two designs at the time limit confirm no order.
    Row::at_least(name, vec![slow_ms / quick_ms], 1.1)
}

async fn sell(servers: &Servers, shop: &Shop<'_>, sale: &Sale) -> Outcome<Sample> {
    let buyers = sale.buyers_per_s * ARRIVALS_S;
    let product = shop.create_product(sale.stock).await?;
    let pool = Arc::new(Pool::new(shop.address));

    let statements = servers.statements().await?;
    let compiled_s = shop.compilation_s()?;
    let started = Instant::now();
    let mut due = started;
    let mut purchases = JoinSet::new();
    let mut second_clicks = JoinSet::new();
    for user in 0..buyers {
        sleep_until(due).await;
        let click = || {
            timeout_at(
                started + LIMIT,
                buy(Arc::clone(&pool), purchase(product, user)),
            )
        };
        let first_click = click();
        purchases.spawn(async move { (first_click.await, due.elapsed()) });
        if user.is_multiple_of(DOUBLE_CLICK_EVERY) {
            second_clicks.spawn(click());
        }
        let gap_s = -(1.0 - rand::random::<f64>()).ln() / sale.buyers_per_s as f64;
        due += Duration::from_secs_f64(gap_s);
    }

    let mut winners_ms = Vec::new();
    let mut losers_ms = Vec::new();
    let mut gave_up = 0;
    for (status, waited) in purchases.join_all().await {
        match status.ok().transpose()? {
            Some(200 | 201) => winners_ms.push(waited.as_secs_f64() * 1e3),
            Some(409) => losers_ms.push(waited.as_secs_f64() * 1e3),
            Some(status) => return Err(format!("the shop responded with {status}").into()),
            None => {
                gave_up += 1;
                losers_ms.push(LIMIT.as_secs_f64() * 1e3);
            }
        }
    }
    second_clicks.shutdown().await;
    drop(pool);

    // Abandoned requests must not delay the next sale. This one queues behind them, for a thread
    // and then for a connection.
    let books = load::get(&format!("/products/{product}"));
    Pool::new(shop.address).exchange(&books).await?;

    let winners = winners_ms.len();
    let stock = sale.stock as usize;
    if winners > stock || (winners < stock && gave_up == 0) {
        return Err(format!("the shop sold {winners} of {stock} units").into());
    }
    Ok(Sample {
        winners,
        winner_p99_ms: quantile(winners_ms, 0.99),
        loser_p99_ms: quantile(losers_ms, 0.99),
        gave_up,
        statements_per_buyer: (servers.statements().await? - statements) / buyers as f64,
        compilation_s: shop.compilation_s()? - compiled_s,
        elapsed: started.elapsed(),
    })
}

/// Repeats `request` until its status is not 503.
async fn buy(pool: Arc<Pool>, request: String) -> io::Result<u16> {
    loop {
        match pool.exchange(&request).await?.status {
            503 => sleep(RETRY_AFTER.mul_f64(rand::random_range(1.0..1.5))).await,
            status => return Ok(status),
        }
    }
}
