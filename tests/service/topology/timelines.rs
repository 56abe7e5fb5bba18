//! Among the hosts of a PostgreSQL URL, a process writes only to the newest timeline.

use flashlock_lab::Node;
use flashlock_lab::server::postgres::{POSTGRES, STANDBY};
use futures::future::join_all;
use serde_json::json;

use super::fixture::*;
use super::postgres::require_standby;
use crate::service::link::Link;
use crate::service::shop::{Shop, eventually};

const STRATEGIES: [&str; 2] = ["db-conditional-update", "db-unique-insert"];

/// A primary, its synchronous standby, one service process, and two sales of 20 units each.
struct Cluster {
    old: Node,
    new: Node,
    shop: Shop,
    url: String,
    sales: Vec<String>,
}

impl Cluster {
    /// The URL names the service's restricted role, which cannot read more than any other.
    async fn start() -> Self {
        let mut nodes = start_all(&STANDBY).await;
        require_standby(&nodes[0]).await;
        assert_run(
            &format!("migrate --database-url {}", nodes[0].own_url()),
            0,
            &[],
        )
        .await;
        sql(&nodes[0], &documented("PostgreSQL role")).await;
        let hosts = format!("{},{}", nodes[0].ip, nodes[1].ip);
        let url = format!("postgres://shop:{SECRET}@{hosts}/flashlock?sslmode=disable");

        let mut shop = Shop::open_on("", 0, "", &[(DATABASE_URL, nodes[1].own_url())]).await;
        shop.start_service(&[(DATABASE_URL, url.clone())]).await;
        let create = async |strategy| shop.create(strategy, &[("tea", 20)], json!({})).await;
        let sales = join_all(STRATEGIES.map(create)).await;
        Self {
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

    let tie = "none has a newer timeline";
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
