//! The pre-check reads a few rows per buyer, whatever PostgreSQL's statistics say about the sale.

use std::sync::Arc;

use flashlock::order::{Line, NewOrder, OrderId};
use flashlock::store::Store;
use uuid::Uuid;

use super::job_cost::rows_read;
use super::shop::Shop;

const SALE: Uuid = Uuid::from_u128(1);
/// PostgreSQL may keep one plan after five executions of a statement.
const LOOKUPS: i64 = 8;
const ROWS_PER_LOOKUP_MAX: i64 = 10;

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

#[tokio::test(flavor = "multi_thread")]
async fn a_lookup_reads_neither_the_whole_sale_nor_a_buyers_earlier_sales() {
    let large_sale = insert(20_000, "md5('old')::uuid", "'u' || n", 0);
    let regular_buyer = insert(300, "gen_random_uuid()", "'u1'", 0);
    let purchases = ["u1", "u2", "u3000", "new", "elsewhere"].map(purchase);

    for history in [None, Some(large_sale), Some(regular_buyer)] {
        let shop = Shop::open("postgres", 1, "").await;
        shop.services[0].process.stop().await;
        shop.execute("ALTER TABLE orders SET (autovacuum_enabled = false)")
            .await;
        if let Some(history) = &history {
            shop.execute(history).await;
            shop.execute("ANALYZE orders").await;
        }
        let before = rows_read(&shop, "postgres", "orders").await;

        let store = Store::open(&shop.database_url(), 1).await.unwrap();
        for _ in 0..LOOKUPS {
            assert!(store.orders_of(SALE, &purchases).await.unwrap().is_empty());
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
            let orders = store.orders_of(SALE, &purchases).await.unwrap();
            let mut users = Vec::from_iter(orders.iter().map(|order| order.user_id.to_string()));
            users.sort();
            assert_eq!(users, ["u1", "u2", "u3000"]);
            assert!(orders.iter().all(|order| order.is_live()));
        }
        drop(store);

        let read = rows_read(&shop, "postgres", "orders").await - before;
        assert!(
            (LOOKUPS..=LOOKUPS * ROWS_PER_LOOKUP_MAX).contains(&read),
            "{read} rows were read after {history:?}"
        );
    }
}
