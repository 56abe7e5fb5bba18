//! Runs a sale on the Spring Boot shop, and compares what its buyers were told with the database.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use flashlock_trial::stats::quantile;
use tokio::process::Command;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::commits::Commits;
use super::shop::{CONNECTIONS_PER_PROCESS, DIRECTORY, Design, Shop};
use crate::http::Pool;
use crate::java_shop::Servers;
use crate::open_loop::{Observations, Spike};
use crate::{Outcome, load};

const BUYERS_PER_S: u32 = 2000;
const WARM_UP: Duration = Duration::from_secs(90);
const SALE_MAX: Duration = Duration::from_secs(180);

pub const SALE: Sale = Sale {
    stock: 1000,
    arrivals_s: 5,
    spent_percent: 0,
    connections_max: CONNECTIONS_PER_PROCESS,
};
const REHEARSAL: Sale = Sale {
    stock: 300,
    arrivals_s: 1,
    spent_percent: 2,
    ..SALE
};

/// Every buyer wants one unit, and has a coupon.
#[derive(Clone, Copy)]
pub struct Sale {
    pub stock: usize,
    pub arrivals_s: u32,
    pub spent_percent: u32,
    pub connections_max: usize,
}

/// A product that is ready to be sold.
pub struct Product {
    pub id: u64,
    sale: Sale,
}

/// The result of a sale. Its times start at a buyer's arrival, unless stated.
pub struct Sample {
    pub winner_p99_s: f64,
    pub loser_p99_s: f64,
    pub commit_p99_s: f64,
    /// This starts at the first arrival.
    pub last_commit_s: f64,
    pub longest_gap_s: f64,
    pub told_they_won: usize,
    pub orders: usize,
    pub told_without_order: usize,
    pub order_but_not_told: usize,
    /// The responses with 500 or 503.
    pub failed_responses: usize,
    pub statements_per_buyer: f64,
}

pub struct Testbed {
    pub servers: Servers,
    last_product: Cell<u64>,
}

impl Sale {
    fn buyers(self) -> u32 {
        BUYERS_PER_S * self.arrivals_s
    }
}

impl Product {
    fn first_user(&self) -> u64 {
        self.id * 1_000_000
    }
}

impl Testbed {
    pub async fn start() -> Outcome<Self> {
        let build = ["--quiet", "--batch-mode", "--file", DIRECTORY, "package"];
        if !Command::new("mvn").args(build).status().await?.success() {
            return Err(format!("Maven could not build {DIRECTORY}").into());
        }
        let servers = Servers::start().await?;
        let schema = std::fs::read_to_string(format!("{DIRECTORY}/mysql.sql"))?;
        servers.sql(format!("USE flashlock;\n{schema}")).await?;
        Ok(Self {
            servers,
            last_product: Cell::new(0),
        })
    }

    pub async fn warm_shop(&self, design: Design) -> Outcome<Shop> {
        let shop = Shop::start(design, self.servers.delayed, &[]).await?;
        self.rehearse(&shop, WARM_UP).await?;
        Ok(shop)
    }

    pub async fn rehearse(&self, shop: &Shop, duration: Duration) -> Outcome<()> {
        // Hundreds of busy threads would leave the JIT compiler no processor time.
        let gentle = Sale {
            connections_max: 8,
            ..REHEARSAL
        };
        let end = Instant::now() + duration;
        while Instant::now() < end {
            self.sell_unchecked(shop, gentle).await?;
        }
        Ok(())
    }

    /// Reopens the connections that MySQL closed during the other designs' sales.
    pub async fn reconnect(&self, shop: &Shop) -> Outcome<()> {
        let small = Sale {
            stock: 50,
            ..REHEARSAL
        };
        self.sell_unchecked(shop, small).await.map(drop)
    }

    /// Fails unless exactly the stock was promised and booked.
    pub async fn sell(&self, shop: &Shop, sale: Sale) -> Outcome<Sample> {
        let sample = self.sell_unchecked(shop, sale).await?;
        if !sample.is_exact(sale) {
            return Err(format!(
                "{} told {} buyers that they had won {} units, and booked {} orders",
                shop.design.name(),
                sample.told_they_won,
                sale.stock,
                sample.orders
            )
            .into());
        }
        Ok(sample)
    }

    /// A queue does not know the spent coupons, so it promises their buyers a unit too.
    async fn sell_unchecked(&self, shop: &Shop, sale: Sale) -> Outcome<Sample> {
        let product = self.create_product(shop, sale).await?;
        self.sell_during(shop, &product, async |_| Ok(())).await
    }

    pub async fn create_product(&self, shop: &Shop, sale: Sale) -> Outcome<Product> {
        let id = self.last_product.get() + 1;
        self.last_product.set(id);
        let product = Product { id, sale };

        let Sale {
            stock,
            spent_percent,
            ..
        } = sale;
        let first_user = product.first_user();
        let buyers = sale.buyers();
        // The factor 49 spreads the spent coupons over the batches and over both processes.
        let setup = format!(
            "USE flashlock; SET cte_max_recursion_depth = {buyers};
             INSERT INTO products (id, stock, user_limit) VALUES ({id}, {stock}, 2);
             INSERT INTO coupons WITH RECURSIVE buyer (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM buyer WHERE n + 1 < {buyers})
             SELECT {first_user} + n, {first_user} + n, n * 49 % 100 < {spent_percent} FROM buyer"
        );
        self.servers.sql(setup).await?;

        // This request exceeds the limit. It makes a queue copy the sale to Redis in advance.
        let preload = load::post(&format!("/orders?product={id}&user=0&quantity=3"), "");
        Pool::new(shop.addresses[0]).exchange(&preload).await?;
        Ok(product)
    }

    /// Sells while `fault` runs, and waits until the queue is empty. By sending `true`, the fault
    /// takes the first process out of the load balancer.
    pub async fn sell_during(
        &self,
        shop: &Shop,
        product: &Product,
        fault: impl AsyncFnOnce(&watch::Sender<bool>) -> Outcome<()>,
    ) -> Outcome<Sample> {
        let Product { id, sale } = *product;
        let first_user = product.first_user();
        let first_is_removed = watch::Sender::new(false);
        let spike = Spike {
            servers: shop.addresses.clone(),
            connections_max: sale.connections_max,
            purchases: Arc::new(move |n| {
                let user = first_user + n;
                load::post(
                    &format!("/orders?product={id}&user={user}&coupon={user}"),
                    "",
                )
            }),
            buyers: sale.buyers(),
            duration: Duration::from_secs(sale.arrivals_s.into()),
            limit: SALE_MAX,
            latest_order: watch::Sender::default(),
            first_is_removed: Some(first_is_removed.subscribe()),
        };
        let url = self.servers.mysql().url();
        let mut commits = Commits::connect(&url, first_user, sale.buyers()).await?;
        let statements_before = self.servers.statements().await?;

        let has_ended = Cell::new(false);
        let run = async {
            let send = async { Ok(spike.send().await?) };
            let (observed, ()) = tokio::try_join!(send, fault(&first_is_removed))?;
            timeout(SALE_MAX, self.drain(shop.design)).await??;
            has_ended.set(true);
            Ok(observed)
        };
        let (observed, ()) = tokio::try_join!(run, commits.watch(sale.stock, || has_ended.get()))?;

        if observed.buyers_who_gave_up > 0 {
            let count = observed.buyers_who_gave_up;
            return Err(format!("{count} buyers of {} gave up", shop.design.name()).into());
        }
        let statements = self.servers.statements().await? - statements_before;
        Ok(Sample::of(observed, &commits, statements))
    }

    async fn drain(&self, design: Design) -> Outcome<()> {
        let length = format!("redis-cli -h $IP XLEN {}", design.name());
        while self.servers.redis().sh(&length).await?.trim() != "0" {
            sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    }
}

impl Sample {
    fn of(observed: Observations, commits: &Commits, statements: f64) -> Self {
        let told = observed.told_they_won();
        let arrivals = &observed.arrivals;
        let until_commit = commits
            .seen_at
            .iter()
            .map(|(&buyer, &at)| (at - arrivals[buyer as usize]).as_secs_f64());
        let told_and_booked = told
            .iter()
            .filter(|buyer| commits.seen_at.contains_key(buyer))
            .count();
        let failures = observed.purchases.iter().filter(|it| it.status >= 500);

        Self {
            commit_p99_s: quantile(until_commit.collect(), 0.99),
            last_commit_s: (commits.last_at().unwrap_or(arrivals[0]) - arrivals[0]).as_secs_f64(),
            longest_gap_s: commits.longest_gap(arrivals[0]).as_secs_f64(),
            told_they_won: told.len(),
            orders: commits.seen_at.len(),
            told_without_order: told.len() - told_and_booked,
            order_but_not_told: commits.seen_at.len() - told_and_booked,
            failed_responses: failures.count(),
            statements_per_buyer: (statements - f64::from(commits.statements))
                / arrivals.len() as f64,
            winner_p99_s: quantile(observed.winners_s, 0.99),
            loser_p99_s: quantile(observed.losers_s, 0.99),
        }
    }

    pub fn answer_p99_s(&self) -> f64 {
        self.winner_p99_s.max(self.loser_p99_s)
    }

    /// Returns whether the whole stock went to exactly the buyers who were told so.
    pub fn is_exact(&self, sale: Sale) -> bool {
        self.orders == sale.stock && self.told_without_order == 0 && self.order_but_not_told == 0
    }
}
