//! Compares the service's unbatched strategies with the Java reference shop, on one MySQL at 1 ms.
//!
//! The shop's tables get the columns and indexes of ours, so that both write as much.

use std::sync::Arc;
use std::time::Duration;

use flashlock::lab::Node;
use flashlock::server::flashlock::FLASHLOCK;
use serde_json::json;

use super::java_shop::Servers;
use super::load::{self, Load};
use super::testbed::create_activity;
use super::{Outcome, Row, median};

/// Each strategy, and the shop's design that it should not lose to.
const PAIRS: [(&str, &str); 2] = [
    ("db-conditional-update", "one-request"),
    ("db-buckets", "buckets"),
];
const TARGET: f64 = 0.95;
const DELAY_MS: f64 = 1.0;
const LOAD: Load = Load {
    connections: 64,
    requests: u64::MAX,
    duration: Duration::from_secs(2),
};
const SAME_TABLES: &str = "
    DROP TABLE orders, outbox;
    CREATE TABLE orders (
        id VARCHAR(36) PRIMARY KEY, product_id BIGINT NOT NULL, user_id BIGINT NOT NULL,
        activity_id VARCHAR(36) NOT NULL DEFAULT (REPEAT('a', 36)),
        live_key VARBINARY(128) DEFAULT (LEFT(MD5(user_id), 16)),
        state VARCHAR(16) NOT NULL DEFAULT 'PENDING_PAYMENT',
        cart TEXT NOT NULL DEFAULT (REPEAT('c', 29)),
        created_at BIGINT NOT NULL DEFAULT (user_id), pay_deadline BIGINT DEFAULT (user_id),
        due_at BIGINT DEFAULT (user_id), closed_at BIGINT,
        UNIQUE (activity_id, live_key), INDEX (activity_id, created_at), INDEX (live_key, created_at),
        INDEX (due_at), INDEX (activity_id, closed_at)
    ) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
    CREATE TABLE outbox (
        order_id VARCHAR(73) NOT NULL, event VARCHAR(16) NOT NULL,
        id VARCHAR(36) NOT NULL DEFAULT (MD5(order_id)) PRIMARY KEY,
        payload TEXT NOT NULL DEFAULT (REPEAT('p', 420)), next_at BIGINT DEFAULT 0, INDEX (next_at)
    ) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;";

pub async fn one_request(rounds: usize) -> Outcome<Vec<Row>> {
    let servers = Servers::start().await?;
    let mut rows = Vec::new();
    for (strategy, design) in PAIRS {
        let mut shop = servers.shop(design, SAME_TABLES).await?;
        let service = servers.service(design.replace('-', "_")).await?;
        let terms = json!({
            "strategy": strategy,
            "batch_max": 1,
            "skus": [{"sku": "tea", "stock": 10_000_000}],
        });
        let http = flashlock::tls::http_client().no_proxy().build()?;
        let activity = create_activity(&http, &service, terms).await?;
        orders_per_s(&service, &activity).await?;

        let mut ours = Vec::new();
        let mut theirs = Vec::new();
        for _ in 0..rounds {
            theirs.push(shop.orders_per_s(LOAD, DELAY_MS).await?);
            ours.push(orders_per_s(&service, &activity).await?);
        }
        rows.push(Row::at_least(
            format!(
                "{strategy} ({:.0}/s) / Java {design} ({:.0}/s)",
                median(&ours),
                median(&theirs)
            ),
            std::iter::zip(ours, theirs).map(|(a, b)| a / b).collect(),
            TARGET,
        ));
        println!("{}", servers.statement_times().await?);
    }
    Ok(rows)
}

async fn orders_per_s(service: &Node, activity: &str) -> Outcome<f64> {
    let path = format!("/v1/activities/{activity}/orders");
    let purchase = move |_| {
        let user = format!("{:016x}", rand::random::<u64>());
        let body = json!({"user_id": user, "lines": [{"sku": "tea", "quantity": 1}]});
        load::post(&path, &body.to_string())
    };
    let address = (service.ip, FLASHLOCK.port).into();
    let tally = LOAD.send(address, Arc::new(purchase)).await?;
    Ok(tally.expect_only(&[201])?.per_s(201))
}
