//! The guide's read costs a few rows per buyer, whatever the statistics say about the sale.

use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use sqlx::{AnyConnection, AssertSqlSafe, Row};

use super::guide::{Guide, bind, buyers, send};

const SALE: i64 = 99_999;
const SALE_ORDERS: i64 = 5000;
const BATCH_SIZES: [i64; 3] = [1, 30, 200];
/// The number of orders that the statistics have seen, and the product of the order `n`.
const HISTORIES: [Option<(i64, &str)>; 6] = [
    None,
    Some((0, "1")),
    Some((100, "1")),
    Some((60, "n")),
    Some((10_000, "1")),
    Some((10_000, "n % 2000")),
];
const OTHER_INDEXES: &str =
    "CREATE INDEX by_product ON orders (product_id); CREATE INDEX by_user ON orders (user_id);";

fn insert_orders(count: i64, product: &str, first_id: i64) -> String {
    format!(
        "INSERT INTO orders (id, product_id, user_id, state)
         WITH RECURSIVE d (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM d WHERE i < 99)
         SELECT {first_id} + n, {product}, 2 * n, 'pending' FROM (SELECT 100 * a.i + b.i AS n FROM d a, d b) numbers
         WHERE n < {count};"
    )
}

/// Every second one of these users has an order in the sale.
fn users(count: i64) -> impl Iterator<Item = i64> {
    (0..count).map(|n| 2 * SALE_ORDERS - 2 - 47 * n)
}

async fn rows_read(guide: &Guide, connection: &mut AnyConnection) -> i64 {
    let counters = if guide.is_for_postgres() {
        "SELECT 0, (seq_tup_read + idx_tup_fetch)::text FROM pg_stat_xact_user_tables WHERE relname = 'orders'"
    } else {
        "SHOW SESSION STATUS WHERE Variable_name IN ('Handler_read_key', 'Handler_read_next')"
    };
    let rows = sqlx::raw_sql(counters).fetch_all(connection).await.unwrap();
    rows.iter()
        .map(|row| row.get::<String, _>(1).parse::<i64>().unwrap())
        .sum()
}

/// Returns the read with literals and, on PostgreSQL, a prepared one that may have settled on a plan.
async fn prepare_reads(guide: &Guide, connection: &mut AnyConnection, size: i64) -> Vec<String> {
    let read = guide.read.text();
    let buyers = buyers(users(size));
    let mut reads = vec![bind(&read, SALE, &buyers)];
    if guide.is_for_postgres() {
        let parameters = Vec::from_iter((2..size + 2).map(|n| format!("${n}"))).join(", ");
        let read = read
            .replace(":product", "$1")
            .replace(":user, …", &parameters);
        let execute = bind("EXECUTE read_:n(:product, :user, …);", SALE, &buyers);
        send(
            connection,
            &format!("PREPARE read_{size} AS {read} {}", execute.repeat(8)),
        )
        .await
        .unwrap();
        reads.push(execute);
    }
    reads
}

async fn assert_the_read_is_cheap(guide: Guide, no_new_statistics: &str, analyze: &str) {
    let database = guide.create_database().await;
    for (history, indexes) in HISTORIES
        .iter()
        .flat_map(|it| [(it, ""), (it, OTHER_INDEXES)])
    {
        let earlier_sales =
            history.map(|(count, product)| insert_orders(count, product, SALE_ORDERS) + analyze);
        database
            .session(&format!(
                "DROP TABLE orders, products; {} {indexes} ALTER TABLE orders {no_new_statistics};
             INSERT INTO products VALUES ({SALE}, 1); {}",
                guide.schema.text(),
                earlier_sales.unwrap_or_default()
            ))
            .await;

        let connection = &mut database.session(&guide.settings).await;
        let mut reads = Vec::new();
        for size in BATCH_SIZES {
            reads.extend(
                prepare_reads(&guide, connection, size)
                    .await
                    .into_iter()
                    .map(|read| (size, read)),
            );
        }
        send(
            connection,
            &(insert_orders(SALE_ORDERS, &SALE.to_string(), 0) + "BEGIN"),
        )
        .await
        .unwrap();

        for (size, read) in reads {
            let before = rows_read(&guide, connection).await;
            let rows = sqlx::raw_sql(AssertSqlSafe(read.clone()))
                .fetch_all(&mut *connection)
                .await
                .unwrap();
            let cost = rows_read(&guide, connection).await - before;

            let orders = rows
                .iter()
                .filter_map(|row| row.get::<Option<i64>, _>("id"));
            assert_eq!(orders.count() as i64, (size + 1) / 2);
            assert!(
                (size..=4 * size).contains(&cost),
                "{cost} rows after {history:?} {indexes}: {read}"
            );
        }
    }
}

#[tokio::test]
async fn the_read_never_scans_the_sale_on_postgres() {
    assert_the_read_is_cheap(
        Guide::read(&POSTGRES),
        "SET (autovacuum_enabled = false)",
        "ANALYZE orders, products",
    )
    .await;
}

#[tokio::test]
async fn the_read_never_scans_the_sale_on_mariadb() {
    assert_the_read_is_cheap(
        Guide::read(&MARIADB),
        "STATS_AUTO_RECALC = 0",
        "ANALYZE TABLE orders",
    )
    .await;
}
