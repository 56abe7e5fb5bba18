//! Repeats the spike of a comparison on the Java reference shop, with a client of its own, and checks
//! that both agree on whether the sale needs Redis in front.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use flashlock::bench::plan::Trial;
use flashlock::bench::stats::quantile;
use serde::Deserialize;
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::http::Pool;
use super::java_shop::{Servers, Shop};
use super::load::{self, Load};
use super::{Outcome, Row, median};

/// The time limit, the double clicks and the rule for the answer are those of `docs/comparison.md`.
const LIMIT: Duration = Duration::from_secs(10);
const DOUBLE_CLICK_EVERY: usize = 20;
const PROMPT_MS: f64 = 1000.0;
const GAIN_MIN: f64 = 2.0;
/// The `Retry-After` of every 503 from the shop.
const RETRY_AFTER: Duration = Duration::from_secs(1);
const STATEMENTS_APART_MAX: f64 = 0.25;
/// The JVM compiles the losers' path during this load.
const WARM_UP: Load = Load {
    connections: 16,
    requests: u64::MAX,
    duration: Duration::from_secs(20),
};

struct Sale {
    sell_out_s: f64,
    loser_p99_ms: f64,
    statements_per_buyer: f64,
}

pub async fn check(servers: &Servers, report: &Value, rounds: usize) -> Outcome<Vec<Row>> {
    let mut rows = Vec::new();
    let mut with_ms = f64::INFINITY;
    let mut without_ms = f64::INFINITY;
    let answer = &report["redis_in_front"][0];

    for row in report["spike"]
        .as_array()
        .ok_or("the report has no spike")?
    {
        let trial = Trial::deserialize(&row["trial"])?;
        let design = trial
            .variant
            .ok_or("not an ordinary transaction")?
            .to_string();
        let java = measure(servers, &design, &trial, rounds).await?;
        let ours = |name: &str| {
            row["figures"][name]["value"]
                .as_f64()
                .unwrap_or(f64::INFINITY)
        };
        println!(
            "{design}: sold out in {:.2} s, Java {:.2}; losers' p99 {:.0} ms, Java {:.0}",
            ours("time_to_sell_out_s"),
            java.sell_out_s,
            ours("loser_p99_ms"),
            java.loser_p99_ms
        );
        let statements = ours("statements_per_buyer");
        rows.push(Row::at_most(
            format!(
                "{design}: {statements:.2} statements per buyer, Java {:.2}; difference",
                java.statements_per_buyer
            ),
            vec![(statements - java.statements_per_buyer).abs()],
            STATEMENTS_APART_MAX,
        ));
        if row["name"] == answer["with"] {
            with_ms = java.loser_p99_ms;
        } else {
            without_ms = without_ms.min(java.loser_p99_ms);
        }
    }

    let ours = answer["need"].as_str().ok_or("the report has no answer")?;
    let java = if without_ms <= PROMPT_MS {
        "no"
    } else if without_ms >= GAIN_MIN * with_ms {
        "yes"
    } else {
        "no_gain"
    };
    rows.push(Row::at_least(
        format!("Redis in front: {ours}, Java {java}; agreement"),
        vec![f64::from(ours == java)],
        1.0,
    ));
    Ok(rows)
}

/// Returns the medians of `rounds` sales, after one that warms the shop.
async fn measure(servers: &Servers, design: &str, trial: &Trial, rounds: usize) -> Outcome<Sale> {
    let mut shop = servers.shop(design, "").await?;
    let empty = shop.create_product(0).await?;
    let refused = WARM_UP.send(shop.address, Arc::new(move |user| purchase(empty, user)));
    refused.await?.expect_only(&[409])?;

    servers.set_delay(trial.rtt_ms);
    sell(servers, &mut shop, trial).await?;
    let mut sales = Vec::new();
    for _ in 0..rounds {
        sales.push(sell(servers, &mut shop, trial).await?);
    }
    let median_of =
        |metric: fn(&Sale) -> f64| median(&sales.iter().map(metric).collect::<Vec<_>>());
    Ok(Sale {
        sell_out_s: median_of(|sale| sale.sell_out_s),
        loser_p99_ms: median_of(|sale| sale.loser_p99_ms),
        statements_per_buyer: median_of(|sale| sale.statements_per_buyer),
    })
}

async fn sell(servers: &Servers, shop: &mut Shop<'_>, trial: &Trial) -> Outcome<Sale> {
    let (rate, lasts_ms) = trial.rate.zip(trial.lasts_ms).ok_or("not an open loop")?;
    let buyers = (rate * lasts_ms as f64 / 1e3) as usize;
    let product = shop.create_product(trial.stock.into()).await?;
    let pool = Arc::new(Pool::new(shop.address));

    let statements = servers.statements().await?;
    let started = Instant::now();
    let mut due = started;
    let mut purchases = JoinSet::new();
    for user in 0..buyers {
        sleep_until(due).await;
        for _ in 0..=usize::from(user.is_multiple_of(DOUBLE_CLICK_EVERY)) {
            let buy = buy(Arc::clone(&pool), purchase(product, user as u64));
            purchases.spawn(async move {
                (due, timeout_at(started + LIMIT, buy).await, Instant::now())
            });
        }
        due += Duration::from_secs_f64(-(1.0 - rand::random::<f64>()).ln() / rate);
    }

    let mut sold_at_s = Vec::new();
    let mut losers_ms = Vec::new();
    for (due, status, at) in purchases.join_all().await {
        match status.ok().transpose()? {
            Some(201) => sold_at_s.push((at - started).as_secs_f64()),
            Some(200) => {}
            Some(409) => losers_ms.push((at - due).as_secs_f64() * 1e3),
            None => losers_ms.push(LIMIT.as_secs_f64() * 1e3),
            Some(status) => return Err(format!("the shop responded with {status}").into()),
        }
    }
    if sold_at_s.len() != trial.stock as usize {
        return Err(format!("the shop sold {} of {} units", sold_at_s.len(), trial.stock).into());
    }
    Ok(Sale {
        sell_out_s: sold_at_s.into_iter().fold(0.0, f64::max),
        loser_p99_ms: quantile(losers_ms, 0.99),
        statements_per_buyer: (servers.statements().await? - statements) / buyers as f64,
    })
}

fn purchase(product: u64, user: u64) -> String {
    load::post(&format!("/orders?product={product}&user={user}"), "")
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
