//! The database becomes read-only, as the old primary does in a failover.

use std::time::Instant;

use flashlock_lab::Node;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use futures::future::join_all;
use serde_json::json;

use super::fixture::*;
use crate::service::link::{Break, Link};
use crate::service::shop::{Shop, eventually};

const BUYERS: usize = 128;
const POOL_SIZE: usize = 8;

/// On PostgreSQL, this affects only new sessions, so the service has to reconnect to recover.
async fn set_read_only(node: &Node, value: &str) {
    let set = match node.kind.name {
        "postgres" => "ALTER ROLE shop SET default_transaction_read_only",
        _ => "SET GLOBAL read_only",
    };
    sql(node, &format!("{set} = {value}")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_only_database_is_unavailable_and_is_not_flooded_with_connections() {
    for (kind, user, scheme) in [
        (&POSTGRES, "PostgreSQL role", "postgres"),
        (&MARIADB, "MariaDB and MySQL user", "mysql"),
    ] {
        let node = start(kind).await;
        assert_run(&format!("migrate --database-url {}", node.url()), 0, &[]).await;
        sql(&node, &documented(user)).await;
        let link = Link::to(&node).await;
        let url = format!("{scheme}://shop:{SECRET}@{}/flashlock", node.ip);
        let options = format!("--database-connections-max {POOL_SIZE}");
        let shop =
            &Shop::open_on("", 1, &options, &[link.option(&node, (DATABASE_URL, url))]).await;

        let mut sales = Vec::new();
        for (strategy, batch_max, response) in [
            ("db-conditional-update", 64, "503 unavailable"),
            ("db-conditional-update", 1, "503 unavailable"),
            ("db-advisory", 1, "503 unavailable"),
            ("redis-set-nx", 1, "503 unavailable"),
            // A job books the reservations later.
            ("redis-lua", 64, "503 outcome-unknown"),
        ] {
            let settings = json!({"batch_max": batch_max});
            let activity = shop.create(strategy, &[("tea", 200)], settings).await;
            sales.push((
                activity,
                response,
                format!("{scheme} {strategy} {batch_max}"),
            ));
        }
        set_read_only(&node, "ON").await;
        link.fail(Break::Cut);
        eventually("the service has reconnected", async || {
            let refused = shop.click(0, &sales[0].0, "ann", "1", "tea").await;
            refused.body["server"] == "write access to the database"
        })
        .await;

        for (activity, expected, context) in &sales {
            let before = link.connections();
            let started = Instant::now();
            let click = async |n| {
                shop.click(0, activity, &format!("u{n}"), "1", "tea")
                    .await
                    .brief()
            };
            let mut responses = join_all((0..BUYERS).map(click)).await;
            // A slow machine sheds some of them.
            responses.retain(|response| response != "503 busy");
            responses.dedup();
            assert_eq!(responses, [*expected], "{context}");

            // The pool and the health check's connection are replaced at most once a second.
            let replacements = started.elapsed().as_secs() as usize + 3;
            let opened = link.connections() - before;
            assert!(
                opened <= replacements * (POOL_SIZE + 1),
                "{context}: {opened}"
            );
        }
        assert_eq!(sql(&node, "SELECT COUNT(*) FROM orders").await, "0");

        set_read_only(&node, "OFF").await;
        for (activity, _, context) in [&sales[0], &sales[4]] {
            assert_eq!(buy_all(shop, activity, "u", BUYERS).await.len(), BUYERS);
            assert_eq!(shop.rest(activity).await, [72], "{context}");
        }
    }
}
