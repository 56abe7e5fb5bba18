//! `doctor` and `/readyz` report commits that wait for a replica that is absent or frozen.

use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::postgres::STANDBY;
use flashlock_lab::{Lab, Node};
use serde_json::json;

use super::fixture::*;
use crate::service::shop::{Shop, eventually};

const NOT_CONNECTED: &str = "a synchronous standby that is not connected";

/// A primary with one standby, named `East 1`, and a service whose role lacks `pg_monitor`.
struct Cluster {
    nodes: Vec<Node>,
    shop: Shop,
}

impl Cluster {
    async fn start() -> Self {
        let nodes = start_all(&STANDBY).await;
        let [primary, standby] = &nodes[..] else {
            unreachable!()
        };
        let source = format!(
            "host={} user=flashlock application_name=''East 1''",
            primary.ip
        );
        let rename =
            format!("ALTER SYSTEM SET primary_conninfo = '{source}'; SELECT pg_reload_conf()");
        sql(standby, &rename).await;
        let streaming = "SELECT application_name FROM pg_stat_replication WHERE flush_lsn > '0/0'";
        eventually("the standby has its name", async || {
            sql(primary, streaming).await == "East 1"
        })
        .await;

        let migrate = format!("migrate --database-url {}", url(primary, "flashlock"));
        assert_run(&migrate, 0, &[]).await;
        sql(primary, &documented("PostgreSQL role")).await;
        let shop = Shop::open_on("postgres", 1, "", &[(DATABASE_URL, url(primary, "shop"))]).await;
        Self { nodes, shop }
    }

    async fn require(&self, names: &str) {
        let set = format!(
            "ALTER SYSTEM SET synchronous_standby_names = '{names}'; SELECT pg_reload_conf()"
        );
        sql(&self.nodes[0], &set).await;
        eventually("the setting is loaded", async || {
            sql(&self.nodes[0], "SHOW synchronous_standby_names").await == names
        })
        .await;
    }

    async fn assert_doctor(&self, role: &str, status: i32, text: &str) {
        let url = url(&self.nodes[0], role);
        let doctor = format!("doctor --strict --database-url {url}");
        assert_run(&doctor, status, &[text]).await;
    }

    async fn wait_for_no_warning(&self) {
        eventually("no warning about replication", async || {
            let warnings = warnings(&self.shop).await;
            !warnings.contains("commits") && !warnings.contains("asynchronous")
        })
        .await;
    }
}

fn url(node: &Node, role: &str) -> String {
    format!("postgres://{role}@{}/flashlock?sslmode=disable", node.ip)
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_agrees_with_postgres_on_whether_the_named_standbys_are_connected() {
    let cluster = Cluster::start().await;
    for (names, needed, is_satisfied) in [
        ("west", 1, false),
        (r#""East 1""#, 1, true),
        ("east, 1", 1, false),
        (r#"west, "EAST 1""#, 1, true),
        (r#""west, East 1""#, 1, false),
        ("*", 1, true),
        (r#""""East 1""""#, 1, false),
        (r#""*""#, 1, true),
        (r#"FIRST 2 ("East 1", west)"#, 2, false),
        (r#"first 1 (west, "East 1")"#, 1, true),
        (r#"ANY 2 ("East 1", "East 1", *)"#, 2, false),
        ("Any 1(west,*)", 1, true),
        ("2 (*)", 2, false),
        (r#"1 ("east 1")"#, 1, true),
        ("ANY 1 (west, north)", 1, false),
    ] {
        cluster.require(names).await;
        let verdict = format!(
            "SELECT count(*) >= {needed} FROM pg_stat_replication \
             WHERE sync_state IN ('sync', 'quorum')"
        );
        eventually(&format!("the server's verdict on {names}"), async || {
            (sql(&cluster.nodes[0], &verdict).await == "t") == is_satisfied
        })
        .await;

        for role in ["flashlock", "shop"] {
            if is_satisfied {
                cluster
                    .assert_doctor(role, 0, "commits wait for a replica")
                    .await;
            } else {
                cluster.assert_doctor(role, 1, NOT_CONNECTED).await;
            }
        }
    }

    wait_for_warning(&cluster.shop, NOT_CONNECTED).await;
    cluster.require("*").await;
    cluster.wait_for_no_warning().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_synchronous_standby_that_is_connected_but_frozen_is_reported() {
    const WAITING: &str = "commits have been waiting";
    let cluster = Cluster::start().await;
    let shop = &cluster.shop;
    sql(&cluster.nodes[0], "ALTER SYSTEM SET wal_sender_timeout = 0").await;
    cluster.require("*").await;
    let activity = &shop
        .create("db-conditional-update", &[("tea", 9)], json!({}))
        .await;

    cluster.nodes[1].process.pause().await;
    assert_eq!(shop.click(0, activity, "ann", "1", "tea").await.status, 503);
    wait_for_warning(shop, WAITING).await;
    cluster.assert_doctor("shop", 1, WAITING).await;

    cluster.nodes[1].process.resume();
    cluster.wait_for_no_warning().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn mysql_that_waits_for_more_replicas_than_it_has_is_reported() {
    let options = [("OPTIONS", "--log-bin=binlog --server-id=7".to_string())];
    let nodes = Lab::of_process().start(&MYSQL, &options).await.unwrap();
    let primary = &nodes[0];
    let replica = start(&MYSQL).await;
    let options = format!("--database-url {}", flashlock_lab::option(&nodes).1);
    assert_run(&format!("migrate {options}"), 0, &[]).await;

    let source = "INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so';
        SET GLOBAL rpl_semi_sync_source_enabled = ON, rpl_semi_sync_source_timeout = 4294967295";
    sql(primary, source).await;
    let follow = format!(
        "INSTALL PLUGIN rpl_semi_sync_replica SONAME 'semisync_replica.so';
         SET GLOBAL rpl_semi_sync_replica_enabled = ON;
         CHANGE REPLICATION SOURCE TO SOURCE_USER = 'root', SOURCE_HOST = '{}';
         START REPLICA IO_THREAD",
        primary.ip
    );
    sql(&replica, &follow).await;
    let clients = "SHOW STATUS LIKE 'Rpl_semi_sync_source_clients'";
    eventually(clients, async || sql(primary, clients).await.ends_with('1')).await;
    let doctor = format!("doctor {options}");
    assert_run(&doctor, 0, &["commits wait for a replica"]).await;

    let two = "SET GLOBAL rpl_semi_sync_source_wait_for_replica_count = 2";
    sql(primary, two).await;
    assert_unhealthy(&options, "wait for 2 replicas").await;
}
