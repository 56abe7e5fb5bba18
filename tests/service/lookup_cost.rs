//! The pre-check reads a few rows per buyer, and a page little more than its rows, whatever
//! PostgreSQL's statistics say about the sale.

use std::sync::Arc;

use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::{Lab, Node};
use flashlock_service::domain::order::{Line, NewOrder, OrderId};
use flashlock_service::store::{Connector, Lane, Store};
use serde_json::json;
use uuid::Uuid;

use super::job_cost::rows_read;
use super::shop::Shop;
use super::topology::postgres::start_pooler;

const SALE: Uuid = Uuid::from_u128(1);
/// PostgreSQL may keep one plan after five executions of a statement.
const LOOKUPS: i64 = 8;
const ROWS_PER_LOOKUP_MAX: i64 = 10;
/// A page also reads the rest of each millisecond that it touches, which has 64 orders here.
const ROWS_PER_PAGE_MAX: i64 = 300;

/// Inserts live orders, numbered `n`. `activity` and `user` are SQL expressions.
fn insert(orders: u32, activity: &str, user: &str, created_at: i64) -> String {
    format!(
        "INSERT INTO orders (id, activity_id, user_id, live_key, state, cart, created_at) \
         SELECT gen_random_uuid(), {activity}, {user}, {user}, 'PAID', '[]', {created_at} + n / 64 \
         FROM generate_series(1, {orders}) n"
    )
}

fn purchase(user: &str) -> Arc<NewOrder> {
    let user = user.to_string().try_into().unwrap();
    let line = Line {
        sku: "tea".to_string().try_into().unwrap(),
        quantity: 1,
    };
    Arc::new(NewOrder::new(OrderId::new(SALE, &user, "1"), user, vec![line]).unwrap())
}

/// What the statistics have seen: nothing, an empty table, a rehearsal, one order in each of 60
/// sales, a large sale, and a regular buyer.
fn histories() -> [Option<String>; 6] {
    [
        None,
        Some(insert(0, "md5('old')::uuid", "'u' || n", 0)),
        Some(insert(100, "md5('old')::uuid", "'u' || n", 0)),
        Some(insert(60, "gen_random_uuid()", "'u' || n", 0)),
        Some(insert(20_000, "md5('old')::uuid", "'u' || n", 0)),
        Some(insert(300, "gen_random_uuid()", "'u1'", 0)),
    ]
}

/// A migrated database whose statistics are those of a history.
struct Database {
    shop: Shop,
    url: String,
    pooler: Option<Node>,
}

#[derive(Debug, Clone, Copy)]
enum Route {
    Direct,
    Pooler,
}

impl Database {
    async fn after(history: Option<&str>, route: Route) -> Self {
        let shop = Shop::open("postgres", 0, "--without-jobs").await;
        let mut url = shop.database_url();
        Store::open(Connector::new(&url).unwrap(), 1).await.unwrap();
        for table in ["orders", "deduction"] {
            shop.execute(&format!(
                "ALTER TABLE {table} SET (autovacuum_enabled = false)"
            ))
            .await;
        }
        if let Some(history) = history {
            shop.execute(history).await;
            shop.execute("ANALYZE orders, deduction").await;
        }

        let mut pooler = None;
        if let Route::Pooler = route {
            let server = &Lab::of_process().shared(&POSTGRES).await.unwrap()[0];
            let pooler = pooler.insert(start_pooler(server, 2).await);
            url = url.replace(&server.ip.to_string(), &pooler.ip.to_string()) + "&pgbouncer=true";
        }
        Self { shop, url, pooler }
    }

    /// Ends the sessions, which makes the server count their reads.
    async fn rows_read(&self, table: &str) -> i64 {
        self.shop.services.iter().for_each(|it| it.process.kill());
        self.pooler.iter().for_each(|it| it.process.kill());
        rows_read(&self.shop, "postgres", table).await
    }
}

fn cases() -> impl Iterator<Item = (Option<String>, Route)> {
    histories()
        .into_iter()
        .flat_map(|it| [(it.clone(), Route::Direct), (it, Route::Pooler)])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_of_orders_or_of_the_ledger_does_not_read_the_whole_sale() {
    for (history, route) in cases() {
        let mut database = Database::after(history.as_deref(), route).await;
        database
            .shop
            .start_service(&[(POSTGRES.option, database.url.clone())])
            .await;
        let shop = &database.shop;

        let mut sales = Vec::new();
        let mut pages = Vec::new();
        for strategy in ["db-conditional-update", "db-conditional-update+on-payment"] {
            let sale = shop.create(strategy, &[("tea", 9000)], json!({})).await;
            pages.extend(
                ["orders", "ledger"].map(|list| format!("/v1/activities/{sale}/{list}?limit=10")),
            );
            sales.push(sale);
        }
        for page in pages.iter().cycle().take(pages.len() * LOOKUPS as usize) {
            assert_eq!(shop.get(0, page).await.status, 200);
        }
        for sale in &sales {
            shop.execute(&format!(
                r#"WITH closed AS (
                     INSERT INTO orders (id, activity_id, user_id, state, cart, created_at, closed_at)
                     SELECT gen_random_uuid(), '{sale}', n, 'CLOSED', '[{{"sku":"tea","quantity":1}}]',
                         1000 + n / 64, 2000 + n / 64 FROM generate_series(1, 2000) n RETURNING *)
                   INSERT INTO deduction (order_id, activity_id, deducted_at, released_at)
                   SELECT id, activity_id, created_at, closed_at FROM closed"#
            )).await;
        }
        for page in &pages {
            assert_eq!(
                shop.get(0, page).await.body["items"]
                    .as_array()
                    .unwrap()
                    .len(),
                10
            );
        }

        let read = database.rows_read("orders").await + database.rows_read("deduction").await;
        let pages = pages.len() as i64;
        assert!(
            (10 * pages..=ROWS_PER_PAGE_MAX * pages).contains(&read),
            "{route:?}: {read} rows were read after {history:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lookup_reads_neither_the_whole_sale_nor_a_buyers_earlier_sales() {
    let purchases = ["u1", "u2", "u3000", "new", "elsewhere"].map(purchase);

    for (history, route) in cases() {
        let database = Database::after(history.as_deref(), route).await;
        let shop = &database.shop;
        let store = Store::open(Connector::new(&database.url).unwrap(), 1)
            .await
            .unwrap();
        for _ in 0..LOOKUPS {
            assert!(
                store
                    .orders_of(Lane::Shared, SALE, &purchases)
                    .await
                    .unwrap()
                    .is_empty()
            );
        }
        shop.execute(&insert(3000, &format!("'{SALE}'"), "'u' || n", 1000))
            .await;
        shop.execute(&insert(1, "gen_random_uuid()", "'elsewhere'", 2000))
            .await;
        shop.execute(&format!(
            "INSERT INTO orders (id, activity_id, user_id, state, cart, created_at) \
             SELECT gen_random_uuid(), '{SALE}', buyer, 'CLOSED', '[]', 1000 FROM unnest(ARRAY['new', 'u3000']) buyer"
        )).await;
        for _ in 0..LOOKUPS {
            let orders = store
                .orders_of(Lane::Shared, SALE, &purchases)
                .await
                .unwrap();
            let mut users = Vec::from_iter(orders.iter().map(|order| order.user_id.to_string()));
            users.sort();
            assert_eq!(users, ["u1", "u2", "u3000"]);
            assert!(orders.iter().all(|order| order.is_live()));
        }
        drop(store);

        let read = database.rows_read("orders").await;
        assert!(
            (LOOKUPS..=LOOKUPS * ROWS_PER_LOOKUP_MAX).contains(&read),
            "{route:?}: {read} rows were read after {history:?}"
        );
    }
}
