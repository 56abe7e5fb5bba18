//! Among the hosts of a PostgreSQL URL, a process writes only to the one that commits with its standby,
//! or else to the newest timeline.

use flashlock_lab::Node;
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::postgres::{POSTGRES, STANDBY};
use futures::future::join_all;
use serde_json::json;

use super::fixture::*;
use super::load::Load;
use super::lost_orders::ALARM;
use super::postgres::{promote, require_standby};
use crate::service::link::{Break, Link};
use crate::service::shop::{Shop, eventually};

const STRATEGIES: [&str; 2] = ["db-conditional-update", "db-unique-insert"];

/// A primary, its synchronous standby, one service process, and two sales of 20 units each.
struct Cluster {
    old: Node,
    new: Node,
    spare: Option<Node>,
    shop: Shop,
    url: String,
    sales: Vec<String>,
}

impl Cluster {
    async fn start() -> Self {
        Self::start_as(&STANDBY).await
    }

    /// The URL names the service's restricted role, which cannot read more than any other.
    async fn start_as(kind: &'static ServerKind) -> Self {
        let mut nodes = start_all(kind).await;
        require_standby(&nodes[0]).await;
        assert_run(
            &format!("migrate --database-url {}", nodes[0].own_url()),
            0,
            &[],
        )
        .await;
        sql(&nodes[0], &documented("PostgreSQL role")).await;
        let hosts = Vec::from_iter(nodes.iter().map(|node| node.ip.to_string())).join(",");
        let url = format!("postgres://shop:{SECRET}@{hosts}/flashlock?sslmode=disable");

        let mut shop = Shop::open_on("", 0, "", &[(DATABASE_URL, nodes[1].own_url())]).await;
        shop.start_service(&[(DATABASE_URL, url.clone())]).await;
        let create = async |strategy| shop.create(strategy, &[("tea", 20)], json!({})).await;
        let sales = join_all(STRATEGIES.map(create)).await;
        Self {
            spare: nodes.get(2).cloned(),
            new: nodes.remove(1),
            old: nodes.remove(0),
            shop,
            url,
            sales,
        }
    }

    /// Promotes the standby, and starts the old primary again as a server of its own.
    async fn fail_over_and_revive(&self) {
        self.old.process.kill();
        sql(&self.new, "SELECT pg_promote()").await;
        self.old.restart().await.unwrap();
        let alone = "ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()";
        sql(&self.old, alone).await;
    }

    async fn assert_old_primary_is_unused(&self) {
        let rows = "SELECT (SELECT COUNT(*) FROM orders) + (SELECT COUNT(*) FROM lock_lease)";
        assert_eq!(sql(&self.old, rows).await, "0");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_that_starts_after_a_failover_ignores_the_old_primary() {
    let mut cluster = Cluster::start().await;
    cluster.fail_over_and_revive().await;
    for accepts in ["false", "true"] {
        let env = [
            (DATABASE_URL, cluster.url.clone()),
            ("FLASHLOCK_ACCEPT_DATA_LOSS", accepts.to_string()),
        ];
        cluster.shop.start_service(&env).await;
    }

    for sale in &cluster.sales {
        assert_eq!(buy_all(&cluster.shop, sale, "u", 60).await.len(), 20);
    }
    cluster.assert_old_primary_is_unused().await;
    // There is no standby to wait for until the old primary has been rebuilt.
    assert_eq!(
        try_create(&cluster.shop, STRATEGIES[0], "sync")
            .await
            .status,
        201
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_does_not_return_to_the_old_primary_while_the_new_one_is_down() {
    let cluster = Cluster::start().await;
    let shop = &cluster.shop;
    cluster.fail_over_and_revive().await;
    let first = shop.buy(0, &cluster.sales[0], "ann", "1", "tea").await;
    assert!(first.status < 300, "{first:?}");

    cluster.new.process.kill();
    let click = async |sale| shop.click(0, sale, "bob", "1", "tea").await.status;
    assert_eq!(
        join_all(cluster.sales.iter().map(|sale| click(sale))).await,
        [503; 2]
    );
    eventually("it is not ready", async || {
        shop.get(0, "/readyz").await.status == 503
    })
    .await;

    cluster.new.restart().await.unwrap();
    assert_eq!(buy_all(shop, &cluster.sales[0], "u", 30).await.len(), 19);
    cluster.assert_old_primary_is_unused().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_process_leaves_a_primary_that_stays_up_after_the_promotion() {
    let cluster = Cluster::start().await;
    let shop = &cluster.shop;
    let alone = "ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()";
    sql(&cluster.old, alone).await;
    sql(&cluster.new, "SELECT pg_promote()").await;

    let has_moved = async || shop.services[0].log().contains("has a new primary");
    eventually("the process has moved", has_moved).await;
    for sale in &cluster.sales {
        assert_eq!(buy_all(shop, sale, "u", 30).await.len(), 20);
    }
    cluster.assert_old_primary_is_unused().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_writable_servers_on_one_timeline_receive_no_write() {
    let cluster = Cluster::start().await;
    let shop = &cluster.shop;
    // Without a promotion, the standby becomes writable on its primary's timeline.
    cluster.new.process.stop().await;
    cluster
        .new
        .sh_at_rest("rm data/standby.signal", &[])
        .await
        .unwrap();
    cluster.new.restart().await.unwrap();

    let tie = "nor a newer timeline";
    eventually(tie, async || shop.services[0].log().contains(tie)).await;
    assert_eq!(
        shop.click(0, &cluster.sales[0], "ann", "1", "tea")
            .await
            .status,
        503
    );
    let worker = format!("worker --accept-data-loss --database-url {}", cluster.url);
    assert_run(&worker, 2, &[tie]).await;
    cluster.assert_old_primary_is_unused().await;

    cluster.old.process.kill();
    assert_eq!(buy_all(shop, &cluster.sales[0], "u", 30).await.len(), 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_addresses_of_one_server_are_neither_a_tie_nor_a_failover() {
    let nodes = start_all(&POSTGRES).await;
    let link = Link::to(&nodes[0]).await;
    let (_, alias) = link.option(&nodes[0], (DATABASE_URL, nodes[0].ip.to_string()));
    let ip = nodes[0].ip.to_string();
    let url = nodes[0].url().replace(&ip, &format!("{alias},{ip}"));

    let mut shop = Shop::open_on("", 0, "", &[flashlock_lab::option(&nodes)]).await;
    shop.start_service(&[(DATABASE_URL, url.clone())]).await;
    sell_out_each(&shop, &STRATEGIES).await;
    assert_healthy(&format!("--database-url {url}")).await;
}

/// Replaces the data of `node` with a copy of `primary`, and waits until it follows that server.
async fn rebuild(node: &Node, primary: &Node) {
    node.process.stop().await;
    let copy = format!(
        "rm -rf data && pg_basebackup -h {} -U flashlock -D data -R -c fast --no-sync && \
         chown -R --reference=. data",
        primary.ip
    );
    node.sh_at_rest(&copy, &[]).await.unwrap();
    node.restart().await.unwrap();
    let streaming = "SELECT COUNT(*) FROM pg_stat_replication WHERE state = 'streaming'";
    eventually("it follows", async || sql(primary, streaming).await == "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_that_is_restored_on_a_spare_host_takes_no_sale_from_a_healthy_primary() {
    static WITH_SPARE: ServerKind = ServerKind {
        nodes: 3,
        ..STANDBY
    };
    let mut cluster = Cluster::start_as(&WITH_SPARE).await;
    let spare = cluster.spare.clone().unwrap();
    let count = "SELECT COUNT(*) FROM activity";
    eventually("the backup has the sales", async || {
        spare.administer(count).await.is_ok_and(|it| it == "2")
    })
    .await;
    let detach = "ALTER SYSTEM SET primary_conninfo = ''; SELECT pg_reload_conf()";
    sql(&spare, detach).await;
    for sale in &cluster.sales {
        assert_eq!(buy_all(&cluster.shop, sale, "early", 10).await.len(), 10);
    }

    promote(&spare).await;
    let remedy = format!("stop {}, or", spare.ip);
    wait_for_warning(&cluster.shop, &remedy).await;
    let url = [(DATABASE_URL, cluster.url.clone())];
    cluster.shop.start_service(&url).await;
    for sale in &cluster.sales {
        assert_eq!(buy_all(&cluster.shop, sale, "late", 30).await.len(), 10);
    }
    assert_eq!(sql(&cluster.old, "SELECT COUNT(*) FROM orders").await, "40");
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_drill_a_process_returns_to_the_primary_that_has_its_standby_again() {
    let cluster = Cluster::start().await;
    let shop = &cluster.shop;
    promote(&cluster.new).await;
    let has_moved = async || shop.services[0].log().contains("has a new primary");
    eventually("the process has moved", has_moved).await;
    assert!(
        shop.buy(0, &cluster.sales[0], "ann", "1", "tea")
            .await
            .status
            < 300
    );

    rebuild(&cluster.new, &cluster.old).await;
    assert_eq!(buy_all(shop, &cluster.sales[1], "u", 30).await.len(), 20);
    // The other sale has confirmed an order on the server that is gone.
    wait_for_alarm(shop, 0, &cluster.sales[0]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_leaves_a_primary_whose_standby_is_cut_off_and_promoted() {
    let cluster = Cluster::start().await;
    let link = Link::to(&cluster.old).await;
    let (_, address) = link.option(&cluster.old, (DATABASE_URL, cluster.old.ip.to_string()));
    let follow = format!(
        "ALTER SYSTEM SET primary_conninfo = 'host={address} user=flashlock application_name=far'; \
         SELECT pg_reload_conf()"
    );
    sql(&cluster.new, &follow).await;
    let names = "SELECT application_name FROM pg_stat_replication WHERE flush_lsn > '0/0'";
    eventually("it follows", async || {
        sql(&cluster.old, names).await == "far"
    })
    .await;

    link.fail(Break::Silence);
    promote(&cluster.new).await;
    assert_eq!(sql(&cluster.old, names).await, "far");
    assert_eq!(
        buy_all(&cluster.shop, &cluster.sales[0], "u", 30)
            .await
            .len(),
        20
    );
    assert_eq!(cluster.shop.live_orders(&cluster.sales[0]).await, 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failback_to_a_standby_that_nothing_waited_for_pauses_the_sale() {
    let cluster = Cluster::start().await;
    let shop = &cluster.shop;
    let doctor = format!("doctor --database-url {}", cluster.url);
    let warning = format!("{} has no synchronous_standby_names", cluster.new.ip);
    assert_run(&doctor, 0, &[&warning]).await;

    cluster.old.process.kill();
    promote(&cluster.new).await;
    rebuild(&cluster.old, &cluster.new).await;
    cluster.old.process.stop().await;
    assert_eq!(
        buy_all(shop, &cluster.sales[0], "early", 20).await.len(),
        20
    );

    cluster.new.process.kill();
    cluster.old.restart().await.unwrap();
    promote(&cluster.old).await;
    wait_for_alarm(shop, 0, ALARM).await;
    let late = shop.click(0, &cluster.sales[0], "late", "1", "tea").await;
    assert_eq!(late, "503 activity-paused");
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_failovers_and_restarts_of_a_healthy_pair_pause_no_sale() {
    let cluster = Cluster::start().await;
    let shop = &cluster.shop;
    let sale = &shop
        .create(STRATEGIES[0], &[("tea", 1_000_000)], json!({}))
        .await;
    let load = Load::default();
    let operator = async {
        let mut servers = [&cluster.old, &cluster.new];
        for _ in 0..3 {
            let [primary, standby] = servers;
            load.wait_for_progress().await;
            primary.restart().await.unwrap();
            load.wait_for_progress().await;
            primary.process.kill();
            promote(standby).await;
            rebuild(primary, standby).await;
            require_standby(standby).await;
            let is_synchronous = "SELECT sync_state FROM pg_stat_replication";
            eventually("commits wait", async || {
                sql(standby, is_synchronous).await == "sync"
            })
            .await;
            servers.reverse();
        }
        load.wait_for_progress().await;
    };
    let confirmed = load.run_during(shop, sale, 4, operator).await;
    assert_eq!(
        sql(&cluster.new, "SELECT COUNT(*) FROM orders").await,
        confirmed.to_string()
    );
    assert!(!shop.services[0].log().contains("has lost"));
}
