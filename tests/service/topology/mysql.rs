//! MySQL 8.4, replication and Galera. scripts/topologies.sh also runs the service suite on MySQL.

use flashlock_lab::Lab;
use flashlock_lab::server::mariadb::{GALERA, MARIADB};
use flashlock_lab::server::mysql::MYSQL;
use futures::future::join_all;
use serde_json::json;

use super::fixture::*;
use crate::service::fault::assert_sells_despite_frozen_process;
use crate::service::retention::{close_and_purge, wait_for_deletion};
use crate::service::shop::{Shop, eventually, strategies};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn caching_sha2_password_works_without_tls_after_a_restart() {
    let node = start(&MYSQL).await;
    assert_run(&format!("migrate --database-url {}", node.url()), 0, &[]).await;
    sql(&node, &documented("MariaDB and MySQL user")).await;
    let plugin = sql(&node, "SELECT plugin FROM mysql.user WHERE user = 'shop'").await;
    assert_eq!(plugin, "caching_sha2_password");

    let url = format!(
        "mysql://shop:{SECRET}@{}/flashlock?ssl-mode=DISABLED",
        node.ip
    );
    assert_run(
        &format!("doctor --strict --database-url {url}"),
        0,
        &["MySQL 8.4"],
    )
    .await;
    let shop = Shop::open_on("mysql", 2, "", &[(DATABASE_URL, url)]).await;
    sell_out_each(&shop, &DATABASE_STRATEGIES).await;
    node.restart().await.unwrap();
    sell_out_each(&shop, &DATABASE_STRATEGIES).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn a_frozen_process_does_not_block_the_others_on_a_default_mysql() {
    let node = start(&MYSQL).await;
    let shop = Shop::open_on("mysql", 2, "", &[(DATABASE_URL, node.url())]).await;

    assert_sells_despite_frozen_process(&shop).await;
    // The stall has outlasted the timeout, so the server has also closed the idle connections.
    sell_out_each(&shop, &DATABASE_STRATEGIES).await;
    assert_eq!(sql(&node, "SELECT @@GLOBAL.wait_timeout").await, "28800");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn a_duplicate_never_fails_its_batch_on_mysql() {
    let nodes = start_all(&MYSQL).await;
    let url = format!("{}?ssl-mode=DISABLED", nodes[0].url());
    let shop = &Shop::open_on("mysql", 2, "", &[(DATABASE_URL, url)]).await;
    for strategy in ["db-conditional-update", "db-for-update", "redis-lua"] {
        let activity = &shop.create(strategy, &[("tea", 1000)], json!({})).await;
        let click = async |n| {
            shop.click(n, activity, &format!("u{}", n / 2), "1", "tea")
                .await
        };
        let mut responses = Vec::new();
        for first in (0..900).step_by(100) {
            responses.extend(join_all((first..first + 100).map(&click)).await);
        }
        responses.retain(|response| response.status >= 300);
        assert_eq!(responses.len(), 0, "{strategy}: {:?}", responses.first());
        assert_eq!(shop.live_orders(activity).await, 450);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn an_asynchronous_replica_causes_a_warning() {
    for (kind, follow) in [
        (
            &MARIADB,
            "CHANGE MASTER TO MASTER_USER = 'root', MASTER_HOST",
        ),
        (
            &MYSQL,
            "CHANGE REPLICATION SOURCE TO SOURCE_USER = 'root', SOURCE_HOST",
        ),
    ] {
        let options = [("OPTIONS", "--log-bin=binlog --server-id=7".to_string())];
        let primary = Lab::of_process()
            .start(kind, &options)
            .await
            .unwrap()
            .remove(0);
        let doctor = format!("doctor --database-url {}", primary.url());
        assert_run(&doctor, 0, &["no replica is connected"]).await;

        let replica = start(kind).await;
        sql(
            &replica,
            &format!("{follow} = '{}'; START REPLICA IO_THREAD", primary.ip),
        )
        .await;
        eventually("the replica connects", async || {
            sql(&primary, "SHOW PROCESSLIST")
                .await
                .contains("Binlog Dump")
        })
        .await;
        assert_run(&doctor, 0, &["replication is asynchronous"]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_galera_writers_refuse_advisory_locks_and_otherwise_sell_exactly() {
    let nodes = start_all(&GALERA).await;
    // The test's own queries must not be stale, but the second service gets the default of 0.
    sql(&nodes[0], "SET GLOBAL wsrep_sync_wait = 1").await;
    let mut shop = Shop::open_on("mariadb", 1, "", &[flashlock_lab::option(&nodes[..1])]).await;
    shop.start_service(&[flashlock_lab::option(&nodes[1..])])
        .await;

    let advisory = json!({"strategy": "db-advisory", "skus": [{"sku": "tea", "stock": 1}]});
    let refused = shop.post(1, "/v1/activities", "", &advisory).await;
    assert_eq!(refused, "400 invalid-request");
    assert!(refused.body["detail"].to_string().contains("GET_LOCK"));

    for strategy in strategies("postgres").filter(|name| *name != "db-advisory") {
        sell_out(&shop, strategy, 40, json!({"batch_max": 4})).await;
    }
    // Its absolute write is right only if an abort by the other node undoes the whole booking.
    sell_out(&shop, "db-for-update", 200, json!({"batch_max": 1})).await;
    for strategy in ["redis-set-nx", "db-unique-insert"] {
        sell_out(
            &shop,
            strategy,
            100,
            json!({"batch_max": 1, "guard": "lease"}),
        )
        .await;
    }

    nodes[1].process.kill();
    wait_for_warning(&shop, "no quorum").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn semi_synchronous_replication_passes_only_if_it_cannot_fall_back() {
    let options = [(
        "OPTIONS",
        "--log-bin=binlog --sync-binlog=1 --server-id=7".to_string(),
    )];
    let primary = &Lab::of_process().start(&MARIADB, &options).await.unwrap()[0];
    let replica = start(&MARIADB).await;
    let options = format!("--database-url {}", primary.url());
    assert_run(&format!("migrate {options}"), 0, &[]).await;
    sql(primary, "SET GLOBAL rpl_semi_sync_master_enabled = ON").await;
    let doctor = format!("doctor {options}");
    assert_run(&doctor, 0, &["has no replica that keeps up"]).await;

    let follow =
        "SET GLOBAL rpl_semi_sync_slave_enabled = ON; CHANGE MASTER TO MASTER_USER = 'root'";
    sql(
        &replica,
        &format!(
            "{follow}, MASTER_HOST = '{}'; START REPLICA IO_THREAD",
            primary.ip
        ),
    )
    .await;
    let wait_for_clients = async |count: &str| {
        let clients = "SHOW STATUS LIKE 'Rpl_semi_sync_master_clients'";
        eventually(clients, async || {
            sql(primary, clients).await.ends_with(count)
        })
        .await;
    };
    wait_for_clients("1").await;
    assert_run(
        &doctor,
        0,
        &["becomes asynchronous", "visible before a replica"],
    )
    .await;

    sql(primary, &documented("Semi-synchronous replication")).await;
    assert_healthy(&options).await;
    sql(&replica, "STOP REPLICA").await;
    wait_for_clients("0").await;
    assert_unhealthy(&options, "none is connected").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn half_a_million_payments_are_deleted_without_blocking_a_smaller_sale() {
    let mut shop = Shop::open("mariadb", 1, "").await;
    let large = &shop
        .create("db-conditional-update", &[("tea", 1)], json!({}))
        .await;
    let small = &shop
        .create("db-conditional-update", &[("tea", 1)], json!({}))
        .await;
    shop.execute(&format!(
        "INSERT INTO payment (id, order_id, activity_id, provider, provider_txn, outcome, created_at) \
         SELECT UUID(), UUID(), '{large}', 'bank', seq, 'APPLIED', 0 FROM seq_1_to_500000"
    ))
    .await;

    close_and_purge(&mut shop, &[large, small]).await;
    wait_for_deletion(&shop, small).await;
    let payments = "SELECT COUNT(*) FROM payment";
    assert!(shop.number(payments).await > 0);
    for left in (0..5).rev() {
        eventually("progress", async || {
            shop.number(payments).await <= left * 100_000
        })
        .await;
    }
    wait_for_deletion(&shop, large).await;
}
