//! `flashlock doctor` and `/readyz` name servers that are reachable but cannot do their job.

use flashlock_lab::server::etcd::ETCD;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::{CLUSTER, REDIS};
use flashlock_lab::server::zookeeper::ZOOKEEPER;
use flashlock_lab::{Lab, Node};
use serde_json::json;

use super::fixture::*;
use crate::service::link::Link;
use crate::service::operations::reconcile;
use crate::service::shop::{DATABASES, Shop, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn invalid_options_are_named_without_their_secrets() {
    let host = format!("shop:{SECRET}@{}", Lab::of_process().address().unwrap());
    for (options, text) in [
        (
            "--database-url postgres://HOST/db?channel_binding=require",
            "channel_binding",
        ),
        (
            "--database-url postgres://HOST/db?target_session_attrs=standby",
            "target_session_attrs",
        ),
        (
            "--database-url postgres://HOST/db?connect_timeout=soon",
            "connect_timeout",
        ),
        (
            "--database-url postgres://HOST/db?sslrootcert=system&sslmode=require",
            "verify-full",
        ),
        (
            "--database-url postgres://HOST/db?schema=public",
            "\"schema\"",
        ),
        ("--database-url postgres://HOST,/db", "empty host"),
        ("--database-url mysql://HOST,b/db", "only PostgreSQL"),
        ("--amqp-url amqp://shop:12?HOST", "percent-encode"),
        ("--amqp-url amqp://HOST/rest@mq", "percent-encode"),
        (
            "--database-url postgres://HOST/rest@db/db",
            "percent-encode",
        ),
        ("--amqp-url http://HOST", "write amqp://"),
        (
            "--amqp-url amqp://HOST?sslrootcert=ca.pem",
            "requires amqps://",
        ),
        ("--amqp-url amqp://HOST --amqp-exchange=", "1 to 255"),
        (
            "--amqp-url amqp://HOST --event-stream --redis-url redis://HOST",
            "only one of",
        ),
        ("--etcd-urls http://HOST,https://HOST", "https:// in all"),
        (
            "--etcd-urls http://HOST,http://other-HOST",
            "same credentials",
        ),
        ("--zookeeper-url HOST", "belong in --zookeeper-auth"),
        ("--zookeeper-auth HOST", "needs --zookeeper-url"),
    ] {
        assert_run(
            &format!("doctor {}", options.replace("HOST", &host)),
            2,
            &[text],
        )
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_unreachable_server_is_a_failure() {
    let ip = Lab::of_process().address().unwrap();
    let host = format!("shop:{SECRET}@{ip}:1");
    let doctor = format!(
        "doctor --database-url postgres://{host}/db --redis-url redis://{host} \
         --etcd-urls http://{host} --amqp-url amqp://{host} --zookeeper-url {ip}:1"
    );
    assert_run(&doctor, 1, &["Failures: 5."]).await;
    assert_unhealthy("--database-url sqlite:missing/sale.db", "cannot be created").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_foreign_orders_table_is_named_and_nothing_is_changed() {
    for database in DATABASES.into_iter().filter(|name| *name != "sqlite") {
        let shop = Shop::open(database, 0, "").await;
        let options = format!("--database-url {}", shop.database_url());
        assert_run(&format!("doctor {options}"), 0, &["pending migrations"]).await;

        shop.execute("CREATE TABLE orders (id INT)").await;
        let texts = ["`orders` already exists", "schema of its own"];
        assert_run(&format!("doctor {options}"), 1, &texts).await;
        assert_run(&format!("serve {options}"), 2, &texts).await;
        let schema = if database == "postgres" {
            "'public'"
        } else {
            "DATABASE()"
        };
        let tables = "SELECT COUNT(*) FROM information_schema.tables WHERE table_schema";
        assert_eq!(shop.number(&format!("{tables} = {schema}")).await, 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_only_database_is_a_failure() {
    let check = async |kind, demote: &str| {
        let nodes = start_all(kind).await;
        let shop = Shop::open_on("", 1, "", &[flashlock_lab::option(&nodes)]).await;
        sql(&nodes[0], demote).await;
        assert_unhealthy(&format!("--database-url {}", nodes[0].url()), "read-only").await;
        wait_for_warning(&shop, "read-only").await;
    };
    tokio::join!(
        check(
            &POSTGRES,
            "ALTER DATABASE flashlock SET default_transaction_read_only = on",
        ),
        check(&MARIADB, "SET GLOBAL read_only = ON"),
    );

    let shop = Shop::open("sqlite", 1, "").await;
    let options = format!("--database-url {}", shop.database_url());
    assert_healthy(&options).await;
    assert_unhealthy(&format!("{options}?mode=ro"), "read-only").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redis_that_rejects_writes_is_a_failure() {
    let node = start(&REDIS).await;
    for (command, problem) in [
        ("config set maxmemory 1", "OOM"),
        (
            "config set maxmemory 0 min-replicas-to-write 1",
            "NOREPLICAS",
        ),
        ("replicaof $IP 1", "read-only replica"),
    ] {
        node.sh(&format!("redis-cli -e -h $IP {command}"))
            .await
            .unwrap();
        assert_unhealthy(&format!("--redis-url {}", node.url()), problem).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_servers_must_be_independent_or_one_cluster() {
    let lab = Lab::of_process();
    for (kind, option, problem) in [
        (&ETCD, "--etcd-urls", "different clusters"),
        (&ZOOKEEPER, "--zookeeper-url", "is standalone"),
        (&REDIS, "--redis-url", "is standalone"),
    ] {
        let shared = lab.shared(kind).await.unwrap();
        let other = start(kind).await;
        assert_unhealthy(
            &format!("{option} {},{}", shared[0].url(), other.url()),
            problem,
        )
        .await;
    }

    let nodes = [start(&REDIS).await, start(&REDIS).await];
    let link = Link::to(&nodes[0]).await;
    let (_, alias) = link.option(&nodes[0], flashlock_lab::option(&nodes[..1]));
    let (_, urls) = flashlock_lab::option(&nodes);
    assert_unhealthy(
        &format!("--redlock-urls {urls},{alias}"),
        "the same server as",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_url_of_a_redis_cluster_reaches_all_nodes() {
    let nodes = start_all(&CLUSTER).await;
    let doctor = format!("doctor --strict --redis-url {}", nodes[0].url());
    assert_run(&doctor, 0, &["Redis Cluster is up", "accepts the commands"]).await;

    let shop = Shop::open_on("postgres", 1, "", &[flashlock_lab::option(&nodes[..1])]).await;
    sell_out_each(&shop, &["redis-set-nx"; 12]).await;
    for _ in 0..12 {
        let activity = shop
            .create("redis-lua", &[("tea", 9999)], json!({"booking": "async"}))
            .await;
        eventually("the gate admits", async || {
            let user = uuid::Uuid::new_v4().to_string();
            shop.click(0, &activity, &user, "1", "tea").await.status == 202
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_binary_log_of_statements_is_a_failure() {
    let options = [(
        "OPTIONS",
        "--log-bin=binlog --sync-binlog=1 --binlog-format=STATEMENT".to_string(),
    )];
    let node = &Lab::of_process().start(&MARIADB, &options).await.unwrap()[0];
    assert_unhealthy(&format!("--database-url {}", node.url()), "binlog_format").await;
}

const TIDB_WARNING: &str = "the database is TiDB, on which flashlock's guarantees are untested";

/// Starts a MariaDB that reports TiDB's version, whose number is below the minimum for MySQL.
async fn start_as_tidb(options: &str) -> Vec<Node> {
    let options = [("OPTIONS", format!("--version=8.0.11-TiDB-v8.5.3 {options}"))];
    Lab::of_process().start(&MARIADB, &options).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_untested_database_is_refused_and_not_too_old() {
    let nodes = start_as_tidb("").await;
    assert_both_fail(&nodes[0], &[TIDB_WARNING, "--accept-data-loss"]).await;
    let accepting = format!("--accept-data-loss --database-url {}", nodes[0].url());
    assert_run(&format!("doctor {accepting}"), 0, &[TIDB_WARNING]).await;

    let servers = [flashlock_lab::option(&nodes)];
    let mut shop = Shop::open_on("", 1, "--accept-data-loss", &servers).await;
    wait_for_warning(&shop, TIDB_WARNING).await;
    assert!(!warnings(&shop).await.contains("upgrade"));

    // A sale that exists continues, but no new one begins.
    assert_eq!(try_create(&shop, "db-version", "sync").await.status, 201);
    shop.start_service(&[("OPTIONS", String::new())]).await;
    assert!(shop.alarms(1).await.contains(TIDB_WARNING));
    shop.services.remove(0);
    assert_eq!(try_create(&shop, "db-version", "sync").await.status, 400);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_untested_database_is_named_if_the_migration_fails() {
    let nodes = start_as_tidb("").await;
    sql(&nodes[0], "CREATE TABLE orders (id INT)").await;
    assert_both_fail(&nodes[0], &[TIDB_WARNING, "`orders` already exists"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_untested_database_is_named_if_it_rejects_the_session_settings() {
    let nodes = start_as_tidb("--maximum-lock-wait-timeout=1").await;
    assert_both_fail(&nodes[0], &[TIDB_WARNING, "lock_wait_timeout"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_untested_database_is_named_if_its_settings_cannot_be_read() {
    let node = start(&POSTGRES).await;
    let imitate = "CREATE FUNCTION public.version() RETURNS text \
        LANGUAGE sql AS $$ SELECT 'CockroachDB CCL v24.1.32' $$; \
        CREATE VIEW public.pg_stat_replication AS SELECT 1; \
        ALTER ROLE flashlock SET search_path = public, pg_catalog";
    sql(&node, imitate).await;

    let doctor = format!("doctor --database-url {}", node.url());
    let texts = ["is CockroachDB", "does not exist", "Failures: 2."];
    assert_run(&doctor, 1, &texts).await;
}

/// Asserts that `doctor` and `serve` fail on a database, and print `texts`.
async fn assert_both_fail(database: &Node, texts: &[&str]) {
    let options = format!("--database-url {}", database.url());
    assert_run(&format!("doctor {options}"), 1, texts).await;
    assert_run(&format!("serve {options}"), 2, texts).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_views_outlive_their_creator() {
    let nodes = start_all(&MARIADB).await;
    let node = &nodes[0];
    sql(
        node,
        "CREATE USER installer; GRANT ALL ON flashlock.* TO installer",
    )
    .await;
    assert_run(
        &format!(
            "migrate --database-url mysql://installer@{}/flashlock",
            node.ip
        ),
        0,
        &[],
    )
    .await;
    sql(node, "DROP USER installer").await;
    let options = format!("--database-url {}", node.url());
    assert_healthy(&options).await;
    let shop = Shop::open_on("", 1, "", &[flashlock_lab::option(&nodes)]).await;
    sell_out(&shop, "db-conditional-update", 3, json!({})).await;
    drop(shop);

    sql(
        node,
        "CREATE OR REPLACE DEFINER = installer VIEW live_line AS SELECT id FROM orders",
    )
    .await;
    assert_unhealthy(&options, "a view is unusable").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_that_would_hide_the_tables_is_refused() {
    let node = start(&POSTGRES).await;
    let options = format!("--database-url {}", node.url());
    assert_run(&format!("migrate {options}"), 0, &[]).await;
    sql(&node, "CREATE SCHEMA flashlock").await;
    assert_unhealthy(&options, "search_path").await;
    assert_run(
        &format!("serve {options}"),
        2,
        &["are in the schema \"public\""],
    )
    .await;

    sql(&node, "ALTER ROLE flashlock SET search_path = public").await;
    assert_healthy(&options).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn database_numbers_of_one_redis_are_not_independent() {
    let node = start(&REDIS).await;
    let urls = [0, 1, 2].map(|number| format!("{}/{number}", node.url()));
    assert_unhealthy(
        &format!("--redlock-urls {}", urls.join(",")),
        "the same server as",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_masters_that_a_cluster_url_does_not_list_are_checked() {
    let nodes = start_all(&CLUSTER).await;
    nodes[2]
        .sh("redis-cli -h $IP config set maxmemory-policy allkeys-lru")
        .await
        .unwrap();
    let problem = format!("the master {}:6379: its maxmemory-policy", nodes[2].ip);
    assert_run(
        &format!("doctor --redis-url {}", nodes[0].url()),
        0,
        &[&problem],
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_stream_must_fit_into_memory_and_keeps_its_limit() {
    let nodes = start_all(&REDIS).await;
    let node = &nodes[0];
    node.sh("redis-cli -h $IP config set maxmemory 100mb")
        .await
        .unwrap();
    let options = format!("--redis-url {} --event-stream", node.url());
    assert_run(
        &format!("doctor {options}"),
        0,
        &["can grow to 520 MB", "--event-stream-max"],
    )
    .await;
    assert_healthy(&format!("{options} --event-stream-max 100000")).await;

    let shop = Shop::open_on(
        "sqlite",
        1,
        "--event-stream --event-stream-max 10",
        &[flashlock_lab::option(&nodes)],
    )
    .await;
    let activity = shop
        .create("db-conditional-update", &[("tea", 200)], json!({}))
        .await;
    buy_all(&shop, &activity, "u", 200).await;
    wait_for_outbox(&shop, "TRUE", 0).await;
    let length = node
        .sh("redis-cli -h $IP xlen flashlock:events")
        .await
        .unwrap();
    assert!(
        (10..50).contains(&length.trim().parse::<u32>().unwrap()),
        "{length}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_unique_key_of_orders_may_have_any_name_but_must_exist() {
    let shop = &Shop::open("mariadb", 1, "--without-jobs").await;
    let options = &format!("--database-url {}", shop.database_url());
    let activity = &shop.create("db-version", &[("tea", 5)], json!({})).await;
    shop.buy(0, activity, "ann", "1", "tea").await;

    for (old, new) in [("activity_id", "_activity_id"), ("_activity_id", "{now}")] {
        shop.execute(&format!(
            "ALTER TABLE orders RENAME INDEX `{old}` TO `{new}`"
        ))
        .await;
        shop.execute("UPDATE activity_sku SET available = 0").await;
        assert_eq!(reconcile(shop, activity).await["stock"][0]["available"], 4);
        assert_run(&format!("doctor {options}"), 0, &[]).await;
    }

    shop.execute("ALTER TABLE orders DROP INDEX `{now}`").await;
    assert_unhealthy(options, "(activity_id, live_key)").await;
}
