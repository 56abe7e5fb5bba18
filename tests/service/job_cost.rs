//! The rows that the periodic jobs read grow with a sale's history, but not with its SKUs as well.

use std::time::Instant;

use futures::future::join_all;
use serde_json::json;

use super::shop::{Shop, eventually};

const TABLES: [&str; 3] = ["correction", "orders", "outbox"];
/// How often all jobs together may read a table in a second. Reading it once per SKU is far above that.
const SCANS_PER_S_MAX: f64 = 6.0;

/// Creates a sale with 30 additions, an order and its event for each of `skus`.
async fn sale_with_history(shop: &Shop, skus: usize) -> String {
    let names: Vec<_> = (0..skus).map(|n| format!("s{n}")).collect();
    let stock: Vec<_> = names.iter().map(|sku| (sku.as_str(), 9)).collect();
    let activity = shop
        .create("redis-lua", &stock, json!({"booking": "async"}))
        .await;
    join_all(
        names
            .iter()
            .map(|sku| shop.buy(0, &activity, sku, "1", sku)),
    )
    .await;
    eventually("the orders are booked", async || {
        shop.live_orders(&activity).await == skus as i64
    })
    .await;

    shop.services[0].process.stop().await;
    for units in 9..39 {
        shop.execute(&format!(
            "INSERT INTO correction (id, activity_id, sku, kind, was, became, created_at) \
             SELECT MD5(CONCAT(sku, ' {units}')), activity_id, sku, 'added', {units}, {units} + 1, 0 \
             FROM activity_sku"
        )).await;
    }
    shop.execute("UPDATE activity_sku SET total = total + 30, available = available + 30")
        .await;
    activity
}

/// The service must have stopped, because PostgreSQL may count a session's reads only at its end.
pub(super) async fn rows_read(shop: &Shop, database: &str, table: &str) -> i64 {
    if database == "mariadb" {
        shop.execute("SET GLOBAL userstat = 1").await;
        return shop.number(&format!(
            "SELECT CAST(COALESCE(SUM(rows_read), 0) AS SIGNED) FROM information_schema.table_statistics \
             WHERE table_schema = DATABASE() AND table_name = '{table}'"
        )).await;
    }
    let sessions = "SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database()";
    eventually("its sessions have ended", async || {
        shop.number(sessions).await <= shop.pool.size().into()
    })
    .await;
    shop.number(&format!(
        "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = '{table}'"
    ))
    .await
}

async fn assert_no_job_reads_the_history_per_sku(database: &str) {
    for skus in [10, 100] {
        let mut shop = Shop::open(database, 1, "").await;
        let activity = sale_with_history(&shop, skus).await;
        let before = join_all(TABLES.map(|table| rows_read(&shop, database, table))).await;

        // Each job runs when the service starts. Only reconciliation can put the added units on sale.
        let started = Instant::now();
        shop.services.clear();
        shop.start_service(&[]).await;
        for user in 0..10 {
            let buy = async || {
                shop.buy(0, &activity, &user.to_string(), "1", "s0")
                    .await
                    .status
                    < 300
            };
            eventually("a unit is sold", buy).await;
        }
        shop.services[0].process.stop().await;
        let scans_max = SCANS_PER_S_MAX * (started.elapsed().as_secs_f64() + 2.0);

        for (table, before) in TABLES.into_iter().zip(before) {
            let read = rows_read(&shop, database, table).await - before;
            let rows = shop.number(&format!("SELECT COUNT(*) FROM {table}")).await;
            assert!(
                read >= rows || table != "correction",
                "the reads were not counted"
            );
            // The purchases and the test itself read some rows too.
            assert!(
                read as f64 <= scans_max * rows.max(100) as f64,
                "{skus} SKUs: {read} reads of {rows} rows of {table}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_job_reads_the_history_per_sku_on_postgres() {
    assert_no_job_reads_the_history_per_sku("postgres").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_job_reads_the_history_per_sku_on_mariadb() {
    assert_no_job_reads_the_history_per_sku("mariadb").await;
}
