//! Runs one sale on each design of the Spring Boot shop in `examples/shops/recipes`.

use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use flashlock::bench::stats::quantile;
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::time::Instant;

use super::java_shop::{Servers, free_addresses, wait_until_listening};
use super::java_spike::DELAY_MS;
use super::open_loop::Spike;
use super::{Outcome, Row, load, median};

const DIRECTORY: &str = "examples/shops/recipes";
/// The settings of `docs/guides/deduct-stock.md`.
const TIMEOUTS: &str =
    "sessionVariables=innodb_lock_wait_timeout=3,wait_timeout=12&socketTimeout=20000";
const PROCESSES: usize = 2;
/// This is more than Tomcat's 200 threads. A buyer's time includes the wait for a connection.
const CONNECTIONS_PER_PROCESS: usize = 256;
const BUYERS_PER_S: u32 = 2000;
const WARM_UP: Duration = Duration::from_secs(90);
const SALE_MAX: Duration = Duration::from_secs(180);
/// Spent coupons may double the p99, or raise it to this.
const HARMLESS_P99_S: f64 = 0.5;

const SALE: Sale = Sale {
    stock: 1000,
    arrivals_s: 5,
    spent_percent: 0,
    connections_max: CONNECTIONS_PER_PROCESS,
};
const WITH_SPENT_COUPONS: Sale = Sale {
    spent_percent: 2,
    ..SALE
};
const REHEARSAL: Sale = Sale {
    stock: 300,
    arrivals_s: 1,
    ..WITH_SPENT_COUPONS
};

/// Every buyer wants one unit, and has a coupon.
#[derive(Clone, Copy)]
struct Sale {
    stock: usize,
    arrivals_s: u32,
    spent_percent: u32,
    connections_max: usize,
}

/// The processes of one design.
struct Shop {
    design: &'static str,
    addresses: Vec<SocketAddr>,
    _processes: Vec<Child>,
}

struct Sample {
    winner_p99_s: f64,
    loser_p99_s: f64,
    retries: usize,
    statements_per_buyer: f64,
}

struct Testbed {
    servers: Servers,
    last_product: u64,
}

pub async fn recipes(rounds: usize) -> Outcome<Vec<Row>> {
    let mut testbed = Testbed::start().await?;
    let batch = testbed.warm_shop("batch").await?;
    let update = testbed.warm_shop("update").await?;
    let lock = testbed.warm_shop("lock").await?;
    testbed.servers.set_delay(DELAY_MS);

    let series = [
        (&batch, SALE),
        (&batch, WITH_SPENT_COUPONS),
        (&update, SALE),
        (&lock, SALE),
    ];
    let mut p99s_s = series.map(|_| Vec::new());
    println!("Design  Spent coupons  Winners' p99  Losers' p99  Retries  SQL/buyer");
    for _ in 0..rounds {
        for (&(shop, sale), p99s_s) in series.iter().zip(&mut p99s_s) {
            // This reopens the connections that MySQL closed during the other designs' sales.
            testbed
                .sell(
                    shop,
                    Sale {
                        stock: 50,
                        ..REHEARSAL
                    },
                )
                .await?;
            let sample = testbed.sell(shop, sale).await?;
            println!(
                "{:<7} {:>12}% {:>11.2} s {:>10.2} s {:>8} {:>10.2}",
                shop.design,
                sale.spent_percent,
                sample.winner_p99_s,
                sample.loser_p99_s,
                sample.retries,
                sample.statements_per_buyer
            );
            p99s_s.push(sample.winner_p99_s.max(sample.loser_p99_s));
        }
    }

    let [batched, spent, updated, locked] = &p99s_s;
    let ratios = |a: &[f64], b: &[f64]| a.iter().zip(b).map(|(a, b)| a / b).collect();
    let spent_ratio_max = f64::max(2.0, HARMLESS_P99_S / median(batched));
    Ok(vec![
        Row::at_most(
            "p99 of batching / of the conditional update",
            ratios(batched, updated),
            0.1,
        ),
        Row::at_most(
            "p99 of batching with spent coupons / without",
            ratios(spent, batched),
            spent_ratio_max,
        ),
        Row::at_most(
            "p99 of the conditional update / of the lock",
            ratios(updated, locked),
            1.0,
        ),
    ])
}

impl Testbed {
    async fn start() -> Outcome<Self> {
        let build = ["--quiet", "--batch-mode", "--file", DIRECTORY, "package"];
        if !Command::new("mvn").args(build).status().await?.success() {
            return Err(format!("Maven could not build {DIRECTORY}").into());
        }
        let servers = Servers::start().await?;
        let schema = std::fs::read_to_string(format!("{DIRECTORY}/mysql.sql"))?;
        servers.sql(format!("USE flashlock;\n{schema}")).await?;
        Ok(Self {
            servers,
            last_product: 0,
        })
    }

    async fn warm_shop(&mut self, design: &'static str) -> Outcome<Shop> {
        let host = self.servers.delayed;
        let addresses = free_addresses(PROCESSES)?;
        let mut processes = Vec::new();
        for &address in &addresses {
            let process = Command::new("java")
                .args(["-jar", &format!("{DIRECTORY}/target/shop.jar")])
                .arg(format!("--server.port={}", address.port()))
                .arg(format!("--shop.design={design}"))
                .arg(format!("--shop.redis-url=redis://{host}:6379"))
                .arg(format!(
                    "--spring.datasource.url=jdbc:mysql://{host}/flashlock?user=root&{TIMEOUTS}"
                ))
                // The load generator opens all of its connections together.
                .arg(format!(
                    "--server.tomcat.accept-count={CONNECTIONS_PER_PROCESS}"
                ))
                .stdout(Stdio::null())
                .kill_on_drop(true)
                .spawn()?;
            processes.push(process);
            wait_until_listening(address).await?;
        }

        let shop = Shop {
            design,
            addresses,
            _processes: processes,
        };
        let warm_at = Instant::now() + WARM_UP;
        while Instant::now() < warm_at {
            // Hundreds of busy threads would leave the JIT compiler no processor time.
            self.sell(
                &shop,
                Sale {
                    connections_max: 8,
                    ..REHEARSAL
                },
            )
            .await?;
        }
        Ok(shop)
    }

    async fn sell(&mut self, shop: &Shop, sale: Sale) -> Outcome<Sample> {
        let Sale {
            stock,
            arrivals_s,
            spent_percent,
            connections_max,
        } = sale;
        self.last_product += 1;
        let product = self.last_product;
        let first_user = product * 1_000_000;
        let buyers = BUYERS_PER_S * arrivals_s;
        // The factor 49 spreads the spent coupons over the batches and over both processes.
        let setup = format!(
            "USE flashlock; SET cte_max_recursion_depth = {buyers};
             INSERT INTO products (id, stock, user_limit) VALUES ({product}, {stock}, 2);
             INSERT INTO coupons WITH RECURSIVE buyer (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM buyer WHERE n + 1 < {buyers})
             SELECT {first_user} + n, {first_user} + n, n * 49 % 100 < {spent_percent} FROM buyer"
        );
        self.servers.sql(setup).await?;

        let statements = self.servers.statements().await?;
        let spike = Spike {
            servers: shop.addresses.clone(),
            connections_max,
            purchases: Arc::new(move |n| {
                let user = first_user + n;
                load::post(
                    &format!("/orders?product={product}&user={user}&coupon={user}"),
                    "",
                )
            }),
            buyers,
            duration: Duration::from_secs(arrivals_s.into()),
            limit: SALE_MAX,
            latest_order: watch::Sender::default(),
        };
        let observed = spike.send().await?;

        let winners = observed.winners_s.len();
        let gave_up = observed.buyers_who_gave_up;
        if winners != stock || gave_up > 0 {
            return Err(format!(
                "{} sold {winners} of {stock} units, and {gave_up} buyers gave up",
                shop.design
            )
            .into());
        }
        Ok(Sample {
            winner_p99_s: quantile(observed.winners_s, 0.99),
            loser_p99_s: quantile(observed.losers_s, 0.99),
            retries: observed
                .purchases
                .iter()
                .filter(|it| it.status == 503)
                .count(),
            statements_per_buyer: (self.servers.statements().await? - statements)
                / f64::from(buyers),
        })
    }
}
