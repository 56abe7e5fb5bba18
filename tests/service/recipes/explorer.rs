//! Runs two purchases and a cancellation in every interleaving, on a server that nobody else uses.

use std::time::{Duration, Instant};

use futures::stream::{FuturesUnordered, StreamExt};
use sqlx::any::AnyRow;
use sqlx::{AnyConnection, AssertSqlSafe, Connection, Row};
use tokio::time::timeout;

use super::script::{Execution, Script};
use crate::service::shop::{WAIT_MAX, lock_waits};

/// What the recipes on the page about fencing add to the schema of the guide.
pub const EXTRA_COLUMNS: &str =
    "ALTER TABLE products ADD version BIGINT DEFAULT 0, ADD fence BIGINT";
/// The token that an earlier holder has left in the product's row.
pub const STORED_TOKEN: i64 = 100;
/// One unit is in stock, and the order that will be cancelled has the other.
const UNITS: i64 = 2;
/// Each product has this many order ids to itself.
const ORDER_IDS: i64 = 10;
const POLL_INTERVAL: Duration = Duration::from_micros(500);

/// The result of a sale, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
pub enum Outcome {
    Safe,
    #[strum(to_string = "Loses a unit")]
    LosesUnit,
    #[strum(to_string = "Stops selling")]
    StopsSelling,
    Oversells,
}

pub struct Explorer {
    observer: AnyConnection,
    idle: Vec<AnyConnection>,
    product: i64,
}

struct Client {
    order: i64,
    execution: Execution,
    connection: AnyConnection,
}

/// For each step, the index of the client that takes it, among those that are not blocked.
type Schedule = Vec<usize>;

impl Explorer {
    pub async fn connect(url: &str) -> Self {
        sqlx::any::install_default_drivers();
        let connect = async || AnyConnection::connect(url).await.unwrap();
        let mut explorer = Self {
            observer: connect().await,
            idle: vec![connect().await, connect().await, connect().await],
            product: 0,
        };
        explorer.query(EXTRA_COLUMNS).await;
        explorer
    }

    /// Searches the schedules depth-first, until one oversells.
    pub async fn worst_outcome(
        &mut self,
        purchase: &Script,
        cancellation: &Script,
        tokens: [i64; 2],
    ) -> Outcome {
        let mut worst = Outcome::Safe;
        let mut prefixes = vec![Schedule::new()];
        while let Some(prefix) = prefixes.pop()
            && worst < Outcome::Oversells
        {
            let clients = self.open_sale(purchase, cancellation, tokens).await;
            prefixes.extend(self.interleave(clients, &prefix).await);
            worst = worst.max(self.sell_out(purchase, tokens[1]).await);
        }
        worst
    }

    async fn open_sale(
        &mut self,
        purchase: &Script,
        cancellation: &Script,
        tokens: [i64; 2],
    ) -> Vec<Client> {
        self.product += 1;
        let product = self.product;
        let first = product * ORDER_IDS;
        self.query(&format!(
            "INSERT INTO products VALUES ({product}, {UNITS} - 1, 0, {STORED_TOKEN});
             INSERT INTO orders (id, product_id, user_id, state) VALUES ({first}, {product}, {first}, 'pending')"
        ))
        .await;

        let scripts = [
            (cancellation, 0),
            (purchase, tokens[0]),
            (purchase, tokens[1]),
        ];
        std::iter::zip(first.., scripts)
            .map(|(order, (script, token))| Client {
                order,
                execution: script.start(product, order, token),
                connection: self.idle.pop().unwrap(),
            })
            .collect()
    }

    /// Runs a schedule that starts with `prefix`, and returns the prefixes of the alternatives after it.
    async fn interleave(&mut self, mut ready: Vec<Client>, prefix: &[usize]) -> Vec<Schedule> {
        let deadline = Instant::now() + WAIT_MAX;
        let mut schedule = Schedule::new();
        let mut alternatives = Vec::new();
        let mut running = FuturesUnordered::new();
        while !ready.is_empty() {
            ready.sort_by_key(|client| client.order);
            let choice = prefix.get(schedule.len()).copied().unwrap_or_else(|| {
                alternatives
                    .extend((1..ready.len()).map(|other| [&schedule[..], &[other]].concat()));
                0
            });
            schedule.push(choice);

            // The server chooses among two waiters, so a prefix can lead to fewer ready clients.
            let mut client = ready.remove(choice % ready.len());
            running.push(async move {
                client.execution.step(&mut client.connection).await.unwrap();
                client
            });
            loop {
                match timeout(POLL_INTERVAL, running.next()).await {
                    Ok(Some(done)) if done.execution.is_finished() => {
                        self.idle.push(done.connection)
                    }
                    Ok(Some(client)) => ready.push(client),
                    Ok(None) => break,
                    Err(_)
                        if !ready.is_empty()
                            && lock_waits(&mut self.observer).await == running.len() =>
                    {
                        break;
                    }
                    Err(_) => assert!(Instant::now() < deadline, "{schedule:?} hangs"),
                }
            }
        }
        alternatives
    }

    /// Lets later holders buy one after another, and judges the sale.
    async fn sell_out(&mut self, purchase: &Script, last_token: i64) -> Outcome {
        let product = self.product;
        let last = (product + 1) * ORDER_IDS - 1;
        for holder in 1..=UNITS {
            let execution = purchase.start(product, last - holder, last_token + holder);
            execution.finish(&mut self.observer).await.unwrap();
        }

        let books = format!(
            "SELECT (SELECT stock FROM products WHERE id = {product}), COUNT(*) FROM orders
             WHERE id > {last} - {ORDER_IDS} AND state = 'pending'"
        );
        let books = self.query(&books).await.remove(0);
        let left: i64 = books.get(0);
        match books.get::<i64, _>(1) {
            sold if sold > UNITS => Outcome::Oversells,
            _ if left > 0 => Outcome::StopsSelling,
            UNITS => Outcome::Safe,
            _ => Outcome::LosesUnit,
        }
    }

    async fn query(&mut self, sql: &str) -> Vec<AnyRow> {
        let query = sqlx::raw_sql(AssertSqlSafe(sql.to_string()));
        query.fetch_all(&mut self.observer).await.unwrap()
    }
}
