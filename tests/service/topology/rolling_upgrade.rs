//! Replaces the processes of the last release one at a time, while clients keep buying.
//!
//! Two processes accept orders and two workers book them. Stopping the workers creates a backlog,
//! and starting one of them decides which version books it.

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use flashlock_lab::server::redis::REDIS;
use futures::future::join_all;
use futures::join;
use serde_json::json;
use sqlx::{AssertSqlSafe, Row};
use tempfile::TempDir;

use super::fixture::start_all;
use crate::service::results::results;
use crate::service::shop::{Answer, Shop, eventually, final_answer};

const CURRENT: &str = env!("CARGO_BIN_EXE_flashlock");

/// Indexes into [`Shop::services`].
const APIS: [usize; 2] = [0, 1];
const WORKERS: [usize; 2] = [2, 3];

const CLIENTS_PER_SALE: usize = 4;
const PURCHASES_PER_CLIENT_MAX: usize = 5000;
const CLIENT_PAUSE: Duration = Duration::from_millis(20);
/// The continuous load cannot sell this out.
const AMPLE_STOCK: i64 = 100_000;
const SCARCE_STOCK: usize = 20;
/// The number of orders that each sale books between two steps of the rollout, at least.
const ORDERS_PER_STEP: i64 = 40;

/// The processes of a service. Each starts from a symbolic link, which an upgrade replaces.
struct Deployment {
    shop: Shop,
    links: TempDir,
}

impl Deployment {
    async fn start(mut shop: Shop, binary: &Path) -> Self {
        let links = tempfile::tempdir().unwrap();
        for (processes, subcommand, options) in
            [(APIS, "serve", "--without-jobs"), (WORKERS, "worker", "")]
        {
            for process in processes {
                let link = links.path().join(process.to_string());
                symlink(binary, &link).unwrap();
                let env = [
                    ("FLASHLOCK_BIN", link.display().to_string()),
                    ("SUBCOMMAND", subcommand.to_string()),
                    ("OPTIONS", format!("--allow-control {options}")),
                ];
                shop.start_service(&env).await;
            }
        }
        Self { shop, links }
    }

    async fn stop(&self, process: usize) {
        let node = &self.shop.services[process];
        node.process.stop().await;
        assert_eq!(node.process.ended(), Some(0), "{}", node.log());
    }

    /// Starts a stopped process from `binary`, and waits until it is ready.
    async fn start_from(&self, process: usize, binary: &Path) {
        let link = self.links.path().join(process.to_string());
        std::fs::remove_file(&link).unwrap();
        symlink(binary, &link).unwrap();

        self.shop.services[process].restart().await.unwrap();
        eventually("the process is ready", async || {
            self.shop.get(process, "/readyz").await.status == 200
        })
        .await;
    }

    async fn upgrade(&self, process: usize) {
        self.stop(process).await;
        self.start_from(process, CURRENT.as_ref()).await;
    }

    /// Creates the asynchronous sale, followed by the synchronous ones.
    async fn create_sales(&self, stock: i64) -> Vec<String> {
        let mut sales = Vec::new();
        for (strategy, mut settings) in [
            ("redis-lua", json!({"booking": "async"})),
            // Without a guard, only the lock keeps the versions from overwriting each other's stock.
            ("redis-set-nx", json!({"guard": "none"})),
            ("db-conditional-update", json!({})),
            ("db-buckets", json!({"buckets": 4})),
        ] {
            settings["pay_window_s"] = json!(3600);
            sales.push(
                self.shop
                    .create(strategy, &[("tea", stock)], settings)
                    .await,
            );
        }
        sales
    }

    /// Buys as a client behind a load balancer does, which retries at the other process.
    async fn buy(&self, first_api: usize, sale: &str, user: &str) -> Answer {
        final_answer(async |attempt| {
            let api = APIS[(first_api + attempt) % APIS.len()];
            self.shop.click(api, sale, user, "1", "tea").await
        })
        .await
    }

    /// Buys for one new user after another until `is_done`, and returns the ids of the orders.
    async fn keep_buying(&self, sale: &str, client: usize, is_done: &AtomicBool) -> Vec<String> {
        let mut orders = Vec::new();
        while !is_done.load(SeqCst) {
            let number = orders.len();
            assert!(
                number < PURCHASES_PER_CLIENT_MAX,
                "the rollout does not end"
            );

            let response = self.buy(number, sale, &format!("u{client}-{number}")).await;
            assert!(response.status < 300, "{response:?}");
            orders.push(response.id());
            tokio::time::sleep(CLIENT_PAUSE).await;
        }
        orders
    }

    /// Waits until every sale has booked more orders, so that each step runs under load.
    async fn wait_for_bookings(&self, sales: &[String]) {
        join_all(sales.iter().map(async |sale| {
            let target = self.shop.live_orders(sale).await + ORDERS_PER_STEP;
            eventually("more orders are booked", async || {
                self.shop.live_orders(sale).await >= target
            })
            .await;
        }))
        .await;
    }

    /// Queues orders at `api` while the workers are stopped, and returns their ids. The other
    /// process must recognize their idempotency keys.
    async fn queue_orders(&self, api: usize, other_api: usize, sale: &str) -> Vec<String> {
        let orders = (0..ORDERS_PER_STEP).map(async |number| {
            let user = format!("queued{api}-{number}");
            let accepted = self.shop.buy_at(api, sale, &user, "1", "tea").await;
            assert_eq!(accepted, "202 ACCEPTED");

            let replayed = self.shop.buy_at(other_api, sale, &user, "1", "tea").await;
            assert_eq!(replayed, "202 ACCEPTED");
            assert_eq!(replayed.id(), accepted.id());
            accepted.id()
        });
        join_all(orders).await
    }

    async fn wait_until_booked(&self, sale: &str, orders: &[String]) {
        eventually("the backlog is booked", async || {
            let booked = self.booked_orders(sale).await;
            orders.iter().all(|order| booked.contains(order))
        })
        .await;
    }

    /// Reads the ids of the live orders from the database, in the form that responses have.
    async fn booked_orders(&self, sale: &str) -> BTreeSet<String> {
        let select =
            format!("SELECT id FROM orders WHERE activity_id = '{sale}' AND live_key IS NOT NULL");
        let rows = sqlx::query(AssertSqlSafe(select))
            .fetch_all(&self.shop.pool)
            .await
            .unwrap();
        rows.iter()
            .map(|row| format!("{sale}.{}", row.get::<String, _>(0)))
            .collect()
    }

    /// Asserts that exactly the `confirmed` orders are booked, and that they explain the stock.
    async fn assert_exact_books(&self, sale: &str, stock: i64, confirmed: &[String]) {
        let available = self.shop.rest(sale).await;
        let booked = self.booked_orders(sale).await;
        let distinct = BTreeSet::from_iter(confirmed.iter().cloned());

        let lost: Vec<_> = distinct.difference(&booked).collect();
        assert!(lost.is_empty(), "confirmed but not booked: {lost:?}");
        assert_eq!(booked.len(), confirmed.len(), "{sale}");
        assert_eq!(available, [stock - confirmed.len() as i64], "{sale}");
    }

    /// Sends three buyers per unit to both processes concurrently.
    async fn assert_sells_exactly_its_stock(&self, sale: &str) {
        let buyers = (0..3 * SCARCE_STOCK)
            .map(async |number| self.buy(number, sale, &format!("u{number}")).await);

        let mut confirmed = Vec::new();
        for response in join_all(buyers).await {
            if response != "409 sold-out" {
                assert!(response.status < 300, "{response:?}");
                confirmed.push(response.id());
            }
        }
        assert_eq!(confirmed.len(), SCARCE_STOCK, "{sale}");
        self.assert_exact_books(sale, SCARCE_STOCK as i64, &confirmed)
            .await;
    }
}

/// Upgrades every process, and returns the orders that it queued in the first of the `sales`.
async fn roll_out(deployment: &Deployment, released: &Path, sales: &[String]) -> Vec<String> {
    let [new_api, old_api] = APIS;
    let [new_worker, old_worker] = WORKERS;
    let queued_sale = &sales[0];
    let scarce_sales = deployment.create_sales(SCARCE_STOCK as i64).await;
    deployment.wait_for_bookings(sales).await;

    // The first new process applies any new migrations. The release must restart on that schema,
    // and book the new version's orders.
    deployment.upgrade(new_api).await;
    join_all(WORKERS.map(|worker| deployment.stop(worker))).await;
    let accepted_by_new = deployment.queue_orders(new_api, old_api, queued_sale).await;
    deployment.start_from(old_worker, released).await;
    deployment
        .wait_until_booked(queued_sale, &accepted_by_new)
        .await;

    // The new version books the release's orders.
    deployment.stop(old_worker).await;
    let accepted_by_old = deployment.queue_orders(old_api, new_api, queued_sale).await;
    deployment.start_from(new_worker, CURRENT.as_ref()).await;
    deployment
        .wait_until_booked(queued_sale, &accepted_by_old)
        .await;

    // Both versions accept and book concurrently, down to the last unit.
    deployment.start_from(old_worker, released).await;
    deployment.wait_for_bookings(sales).await;
    join_all(
        scarce_sales
            .iter()
            .map(|sale| deployment.assert_sells_exactly_its_stock(sale)),
    )
    .await;

    for process in [old_api, old_worker] {
        deployment.upgrade(process).await;
        deployment.wait_for_bookings(sales).await;
    }
    [accepted_by_new, accepted_by_old].concat()
}

fn released_binary() -> PathBuf {
    let path = std::env::var_os("FLASHLOCK_RELEASED_BIN").expect(
        "FLASHLOCK_RELEASED_BIN is set; `scripts/topologies.sh --released` prints its value",
    );
    let path = std::fs::canonicalize(path).expect("the released binary exists");

    let version = |binary: &Path| {
        let output = std::process::Command::new(binary).arg("--version").output();
        String::from_utf8(output.expect("the binary runs").stdout).unwrap()
    };
    assert_ne!(
        version(&path),
        version(CURRENT.as_ref()),
        "FLASHLOCK_RELEASED_BIN is this version"
    );
    path
}

async fn upgrade_under_load(database: &str) {
    let released = released_binary();
    let redis = start_all(&REDIS).await;
    let shop = Shop::open_on(database, 0, "", &[flashlock_lab::option(&redis)]).await;
    let deployment = &Deployment::start(shop, &released).await;
    let sales = deployment.create_sales(AMPLE_STOCK).await;

    let is_done = &AtomicBool::new(false);
    let load = join_all(sales.iter().map(async |sale| {
        let clients =
            (0..CLIENTS_PER_SALE).map(|client| deployment.keep_buying(sale, client, is_done));
        join_all(clients).await.concat()
    }));
    let rollout = async {
        let queued = roll_out(deployment, &released, &sales).await;
        is_done.store(true, SeqCst);
        queued
    };
    let (mut confirmed, queued) = join!(load, rollout);
    confirmed[0].extend(queued);

    for (sale, confirmed) in sales.iter().zip(&confirmed) {
        println!("{database}: {} orders in {sale}", confirmed.len());
        deployment
            .assert_exact_books(sale, AMPLE_STOCK, confirmed)
            .await;

        // Both versions have written to the same record.
        let results = results(&deployment.shop, APIS[0], sale).await;
        assert_eq!(results["record"], "full", "{results}");
        assert_eq!(results["speed"]["orders"], confirmed.len(), "{results}");
    }
    // The stock audit would repair a lost update, and so hide it from the checks above.
    let corrections = "SELECT COUNT(*) FROM correction WHERE kind = 'stock'";
    assert_eq!(deployment.shop.number(corrections).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binary"]
async fn a_rolling_upgrade_on_postgres_neither_oversells_nor_loses_an_order() {
    upgrade_under_load("postgres").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binary"]
async fn a_rolling_upgrade_on_mariadb_neither_oversells_nor_loses_an_order() {
    upgrade_under_load("mariadb").await;
}
