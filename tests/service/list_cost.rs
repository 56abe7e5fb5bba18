//! A page reads few rows anywhere in any list, whether the database's statistics are stale or fresh.

use std::collections::HashSet;

use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::{Lab, Node};
use flashlock_service::store;
use serde_json::json;
use sqlx::AssertSqlSafe;
use sqlx::any::AnyRow;
use uuid::Uuid;

use super::job_cost::rows_read;
use super::shop::{Shop, text};

const ROWS: u32 = 10_000;
const TABLES: [&str; 6] = [
    "orders",
    "order_tombstone",
    "deduction",
    "correction",
    "payment",
    "outbox",
];
const CART: &str = r#"'[{"sku":"tea","quantity":1}]'"#;
const SQLITE_PAGE_BYTES: i64 = 4096;
/// A background job reads all of these, so there cannot be many.
const TOMBSTONES: u32 = 100;
/// Averaging over this many pages hides the reads of background jobs.
const PAGES_PER_LIST: usize = 40;
/// For a page of 10 items. Reading a list from one end would average half of [`ROWS`].
const READS_MAX: i64 = 200;

struct Database {
    name: &'static str,
    shop: Shop,
    /// MariaDB's counters cover the whole server, so other tests must not share it.
    _server: Vec<Node>,
}

struct List {
    /// Ends with `?` or `&`.
    path: String,
    length: u32,
}

/// Returns an SQL literal. The order of the ids is unrelated to `n`.
fn id(scope: &str, n: u32) -> String {
    let name = format!("{scope} {n}");
    format!("'{}'", Uuid::new_v5(&Uuid::nil(), name.as_bytes()))
}

impl Database {
    /// Starts a service on empty tables, whose statistics then stay as they are.
    async fn open(name: &'static str) -> Self {
        let mut server = Vec::new();
        let mut options = Vec::new();
        if name == "mariadb" {
            server = Lab::of_process().start(&MARIADB, &[]).await.unwrap();
            options.push(flashlock_lab::option(&server));
        }
        let shop = Shop::open_on(name, 1, "--without-jobs", &options).await;
        let database = Self {
            name,
            shop,
            _server: server,
        };
        for table in TABLES {
            let setting = match name {
                "mariadb" => "STATS_AUTO_RECALC = 0",
                "postgres" => "SET (autovacuum_enabled = false)",
                _ => continue,
            };
            database.run(format!("ALTER TABLE {table} {setting}")).await;
        }
        database.analyze().await;
        database
    }

    async fn run(&self, sql: String) {
        let statement = sqlx::raw_sql(AssertSqlSafe(sql));
        statement.execute(&self.shop.pool).await.unwrap();
    }

    async fn analyze(&self) {
        let keyword = if self.name == "mariadb" { "TABLE" } else { "" };
        for table in TABLES {
            self.run(format!("ANALYZE {keyword} {table}")).await;
        }
    }

    async fn insert(&self, into: &str, rows: u32, values: impl Fn(u32) -> String) {
        let rows = Vec::from_iter((0..rows).map(|n| format!("({})", values(n))));
        for chunk in rows.chunks(1000) {
            self.run(format!("INSERT INTO {into} VALUES {}", chunk.join(", ")))
                .await;
        }
    }

    /// Returns the time of row `n`. Only InnoDB can find a row within its millisecond.
    fn time(&self, start: u32, n: u32) -> u32 {
        let rows_per_ms = if self.name == "mariadb" { 3000 } else { 32 };
        start + n / rows_per_ms
    }

    async fn create_sale(&self, strategy: &str) -> String {
        self.shop.create(strategy, &[("tea", 9)], json!({})).await
    }

    /// Creates a sale with closed orders, half of them of one user.
    async fn sale_with_closed_orders(&self, strategy: &str) -> String {
        let sale = self.create_sale(strategy).await;
        let orders = "orders (id, activity_id, user_id, state, cart, created_at, closed_at)";
        self.insert(orders, ROWS, |n| {
            let user = if n % 2 == 0 { 0 } else { n };
            format!(
                "{}, '{sale}', 'u{user}', 'CLOSED', {CART}, {}, {}",
                id(&sale, n),
                self.time(1000, n),
                self.time(2000, n)
            )
        })
        .await;
        sale
    }

    /// Creates a sale whose backlog was rejected when it ended.
    async fn sale_with_rejected_backlog(&self) -> String {
        let sale = self.create_sale("db-conditional-update").await;
        let orders = "orders (id, activity_id, user_id, state, cart, created_at, closed_at)";
        self.insert(orders, ROWS, |n| {
            let (state, closed_at) = match n {
                0..100 => ("PAID", "NULL".to_string()),
                _ => ("REJECTED", self.time(2000, n).to_string()),
            };
            let id = id(&sale, n);
            format!("{id}, '{sale}', 'r{n}', '{state}', {CART}, {n}, {closed_at}")
        })
        .await;
        sale
    }

    /// Creates a sale in which every twentieth order is paid.
    async fn sale_with_few_paid_orders(&self) -> String {
        let sale = self.create_sale("db-conditional-update").await;
        let orders = "orders (id, activity_id, user_id, state, cart, created_at)";
        self.insert(orders, ROWS, |n| {
            let state = if n.is_multiple_of(20) {
                "PAID"
            } else {
                "PENDING_PAYMENT"
            };
            format!("{}, '{sale}', 'p{n}', '{state}', {CART}, {n}", id(&sale, n))
        })
        .await;
        sale
    }

    async fn fill_lists(&self) -> Vec<List> {
        let on_order = self.sale_with_closed_orders("db-conditional-update").await;
        let on_payment = self
            .sale_with_closed_orders("db-conditional-update+on-payment")
            .await;
        self.run(format!(
            "INSERT INTO deduction (order_id, activity_id, deducted_at, released_at) \
             SELECT id, activity_id, created_at, closed_at FROM orders WHERE activity_id = '{on_payment}'"
        ))
        .await;
        let tombstones = "order_tombstone (id, activity_id, user_id, state, cart, created_at)";
        self.insert(tombstones, TOMBSTONES, |n| {
            let (id, at) = (id("tombstone", n), self.time(1000, n));
            format!("{id}, '{on_order}', 'u0', 'REJECTED', {CART}, {at}")
        })
        .await;
        let corrections = "correction (id, activity_id, sku, kind, was, became, created_at)";
        self.insert(corrections, ROWS, |n| {
            let (id, at) = (id("correction", n), self.time(1000, n));
            format!("{id}, '{on_order}', 'tea', 'added', 0, 1, {at}")
        })
        .await;

        // A third of each table is listed, and its ids lie at both ends of the other rows.
        let listed_id = |n| match n % 3 {
            0 if n % 2 == 0 => format!("'{}'", Uuid::from_u128(u128::from(n) + 1)),
            0 => format!("'{}'", Uuid::from_u128(u128::MAX - u128::from(n))),
            _ => id("other", n),
        };
        let payments =
            "payment (id, order_id, activity_id, provider, provider_txn, outcome, created_at)";
        self.insert(payments, 3 * ROWS, |n| {
            let outcome = ["REFUND_DUE", "APPLIED", "REFUNDED"][n as usize % 3];
            let id = listed_id(n);
            format!("{id}, {id}, '{on_order}', 'bank', '{n}', '{outcome}', 1")
        })
        .await;
        self.insert("outbox (id, order_id, payload, next_at)", 3 * ROWS, |n| {
            let next_at = if n % 3 == 0 { "NULL" } else { "1" };
            format!("{}, 'order', '{{}}', {next_at}", listed_id(n))
        })
        .await;

        let few_paid = self.sale_with_few_paid_orders().await;
        [
            (
                format!("/v1/activities/{few_paid}/orders?status=PAID&"),
                ROWS / 20,
            ),
            (
                format!("/v1/activities/{on_order}/orders?status=CLOSED&"),
                ROWS,
            ),
            (
                format!("/v1/activities/{on_order}/orders?"),
                ROWS + TOMBSTONES,
            ),
            ("/v1/orders?user_id=u0&".to_string(), ROWS + TOMBSTONES),
            (format!("/v1/activities/{on_order}/ledger?"), 3 * ROWS + 1),
            (format!("/v1/activities/{on_payment}/ledger?"), 2 * ROWS + 1),
            ("/v1/refunds?".to_string(), ROWS),
            ("/v1/outbox/dead?".to_string(), ROWS),
        ]
        .map(|(path, length)| List { path, length })
        .into()
    }

    /// Checks that a list has each item once, and returns the paths of small pages all over it.
    async fn sample_pages(&self, list: &List) -> Vec<String> {
        let mut items = Vec::new();
        let mut pages = Vec::new();
        let mut start = list.path.clone();
        loop {
            let page = self.shop.get(0, &format!("{start}limit=999")).await;
            assert_eq!(page.status, 200, "{start}: {page:?}");
            let found = page.body["items"].as_array().unwrap();
            // Corrections of one millisecond look alike.
            items.extend(found.iter().map(|item| match item["kind"].as_str() {
                Some("adjustment") => Uuid::now_v7().to_string(),
                _ => item.to_string(),
            }));
            pages.push(format!("{start}limit=10"));
            let Some(next) = page.body.get("next") else {
                break;
            };
            start = format!("{}cursor={}&", list.path, text(next));
        }
        let distinct = HashSet::<&String>::from_iter(&items).len();
        let expected = list.length as usize;
        assert_eq!([items.len(), distinct], [expected; 2], "{}", list.path);
        pages
    }

    /// Returns the rows that have been read so far. SQLite does not count them, so its result is the
    /// number of its pages that the service has read from the file.
    async fn reads(&mut self) -> i64 {
        match self.name {
            "mariadb" => {
                let status = "SHOW GLOBAL STATUS WHERE Variable_name IN ('Handler_read_key', \
                              'Handler_read_next', 'Handler_read_prev', 'Handler_read_rnd_next', \
                              'Handler_icp_attempts')";
                let rows = sqlx::raw_sql(status).fetch_all(&self.shop.pool).await;
                let count = |row: &AnyRow| {
                    let value = store::text(row, "Value").unwrap();
                    value.parse::<i64>().unwrap()
                };
                rows.unwrap().iter().map(count).sum()
            }
            "postgres" => {
                self.shop.services[0].process.kill();
                self.shop.services.clear();
                let mut total = 0;
                for table in TABLES {
                    total += rows_read(&self.shop, "postgres", table).await;
                }
                self.shop.start_service(&[]).await;
                total
            }
            _ => {
                let process = self.shop.services[0].process.id();
                let counters = std::fs::read_to_string(format!("/proc/{process}/io")).unwrap();
                let bytes = counters.lines().find_map(|it| it.strip_prefix("rchar: "));
                bytes.unwrap().parse::<i64>().unwrap() / SQLITE_PAGE_BYTES
            }
        }
    }

    /// Returns the average reads of `pages`.
    async fn cost(&mut self, pages: &[String]) -> i64 {
        let before = self.reads().await;
        for path in pages.iter().cycle().take(PAGES_PER_LIST) {
            if self.name == "sqlite" {
                // Another connection's write empties the service's page cache.
                self.run("UPDATE activity_sku SET version = version + 1".to_string())
                    .await;
            }
            assert_eq!(self.shop.get(0, path).await.status, 200, "{path}");
        }
        (self.reads().await - before) / PAGES_PER_LIST as i64
    }
}

async fn assert_pages_read_few_rows(name: &'static str) {
    let mut database = Database::open(name).await;
    let mut samples = Vec::new();
    for list in database.fill_lists().await {
        samples.push(database.sample_pages(&list).await);
    }
    let rejected = database.sale_with_rejected_backlog().await;
    samples.push(vec![format!("/v1/activities/{rejected}/ledger?limit=10")]);
    let short_id = &id(&rejected, 7)[1..9];
    samples.push(vec![format!("/v1/orders/search?short_id={short_id}")]);

    let mut costs = Vec::new();
    for statistics in ["stale", "fresh"] {
        for pages in &samples {
            costs.push((database.cost(pages).await, statistics, &pages[0]));
        }
        database.analyze().await;
    }
    println!("{name}: {costs:?}");
    costs.retain(|(reads, ..)| !(1..=READS_MAX).contains(reads));
    assert_eq!(costs, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_reads_few_rows_on_sqlite() {
    assert_pages_read_few_rows("sqlite").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_reads_few_rows_on_postgres() {
    assert_pages_read_few_rows("postgres").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_reads_few_rows_on_mariadb() {
    assert_pages_read_few_rows("mariadb").await;
}
