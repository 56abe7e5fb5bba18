//! A database that becomes a multi-writer cluster while the service runs.

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::mariadb::{GALERA, MARIADB};
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::{Lab, Node};
use serde_json::json;

use super::fixture::*;
use crate::service::link::{Break, Link};
use crate::service::shop::{Shop, eventually};

/// A single-primary group of two. Its members talk only through an address of an interface, so each
/// needs a port of its own on 127.0.0.1.
const GROUP: ServerKind = ServerKind {
    nodes: 2,
    run: concat!(
        r#"ports=($GROUP_PORTS)
        OPTIONS="--server-id=$N --report-host=$IP --gtid-mode=ON --enforce-gtid-consistency
            --plugin-load-add=group_replication.so --group-replication-start-on-boot=OFF
            --group-replication-group-name=00000000-0000-0000-0000-000000000001
            --group-replication-local-address=127.0.0.1:${ports[N - 1]}
            --group-replication-group-seeds=127.0.0.1:${ports[0]}
            --group-replication-ip-allowlist=127.0.0.0/8"
        "#,
        include_str!("../../../src/lab/server/conf/mysql.sh")
    ),
    join: r#"bootstrap=ON
        for ip in $ALL; do
            mariadb --no-defaults --skip-ssl-verify-server-cert -h $ip -u root -e "RESET BINARY LOGS AND GTIDS;
                SET GLOBAL group_replication_bootstrap_group = $bootstrap;
                START GROUP_REPLICATION USER = 'root'" || exit
            bootstrap=OFF
        done"#,
    create: "",
    ..MYSQL
};

async fn start_group() -> Vec<Node> {
    let listeners = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let ports = listeners.map(|listener| listener.local_addr().unwrap().port().to_string());
    let ports = [("GROUP_PORTS", ports.join(" "))];
    let nodes = Lab::of_process().start(&GROUP, &ports).await.unwrap();

    let online = "mariadb --no-defaults --skip-ssl-verify-server-cert -h $IP -u root -Ne \"SELECT COUNT(*) \
        FROM performance_schema.replication_group_members WHERE member_state = 'ONLINE'\"";
    eventually("both members are online", async || {
        nodes[0].sh(online).await.unwrap().trim() == "2"
    })
    .await;
    let database = [("DATABASE", "flashlock".to_string())];
    nodes[0].sh_with(MYSQL.create, &database).await.unwrap();
    nodes
}

/// Asserts that both processes come to refuse a purchase from `activity`, and say why.
async fn assert_advisory_is_refused(shop: &Shop, activity: &str, cluster: &str) {
    for service in 0..2 {
        eventually("the purchase is refused", async || {
            let response = shop.click(service, activity, "late", "1", "tea").await;
            assert_eq!(response.status, 503, "{response:?}");
            response == "503 unavailable" && shop.alarms(service).await.contains(cluster)
        })
        .await;
    }
}

/// Asserts that the confirmed orders are exactly the stock, and that all of them exist.
async fn sell_exactly(shop: &Shop, strategy: &str, guard: Option<&str>, stock: usize) {
    let settings = json!({"batch_max": 1, "guard": guard});
    let activity = &shop
        .create(strategy, &[("tea", stock as i64)], settings)
        .await;
    let mut confirmed = Vec::new();
    for wave in 0..stock / 40 + 1 {
        confirmed.extend(buy_all(shop, activity, &format!("w{wave}-"), 50).await);
    }
    assert_eq!(confirmed.len(), stock, "{strategy}");
    for order in &confirmed {
        assert_eq!(shop.state(order).await, "200 PENDING_PAYMENT", "{strategy}");
    }
    assert_eq!(shop.rest(activity).await, [0], "{strategy}");
    let books = shop.books(activity).await;
    assert_eq!(books["stock"][0]["corrections"], 0, "{strategy}: {books}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_that_started_on_a_standalone_server_sells_exactly_on_galera() {
    let (standalone, nodes) = tokio::join!(start(&MARIADB), start_all(&GALERA));
    let link = Link::to(&standalone).await;
    let url = link.option(&standalone, (DATABASE_URL, standalone.url()));
    let mut shop = Shop::open_on("mariadb", 1, "", &[url]).await;
    let advisory = &shop.create("db-advisory", &[("tea", 9)], json!({})).await;
    assert_eq!(shop.buy(0, advisory, "ann", "1", "tea").await.status, 201);

    let copy = format!(
        "mariadb-dump --no-defaults -h $IP -u root --skip-add-locks flashlock |
         mariadb --no-defaults --skip-ssl-verify-server-cert -h {} -u root flashlock",
        nodes[0].ip
    );
    standalone.sh(&copy).await.unwrap();
    link.redirect(&nodes[0]);
    link.fail(Break::Cut);
    shop.start_service(&[flashlock_lab::option(&nodes[1..])])
        .await;

    sell_exactly(&shop, "db-for-update", None, 400).await;
    sell_exactly(&shop, "db-conditional-update", None, 200).await;
    assert_advisory_is_refused(&shop, advisory, "Galera").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn a_replication_group_sells_exactly_with_one_primary_and_with_two() {
    let nodes = start_group().await;
    let mut shop = Shop::open_on("mysql", 1, "", &[flashlock_lab::option(&nodes[..1])]).await;
    sell_out_each(&shop, &DATABASE_STRATEGIES).await;
    let advisory = &shop.create("db-advisory", &[("tea", 9)], json!({})).await;
    assert_eq!(shop.buy(0, advisory, "ann", "1", "tea").await.status, 201);

    // The connections of the first process stay open during this.
    let switch = |mode| format!("SELECT group_replication_switch_to_{mode}_primary_mode()");
    sql(&nodes[0], &switch("multi")).await;
    shop.start_service(&[flashlock_lab::option(&nodes[1..])])
        .await;
    let cluster = "multi-primary Group Replication";
    let doctor = format!("doctor --database-url {}", nodes[0].url());
    assert_run(&doctor, 0, &[cluster, "db-advisory is refused"]).await;

    sell_exactly(&shop, "db-conditional-update", None, 200).await;
    assert_advisory_is_refused(&shop, advisory, cluster).await;
    for strategy in ["db-for-update", "db-version", "db-buckets"] {
        sell_exactly(&shop, strategy, None, 80).await;
    }
    for strategy in ["redis-set-nx", "db-unique-insert"] {
        for guard in ["fence", "lease"] {
            sell_exactly(&shop, strategy, Some(guard), 40).await;
        }
    }

    let uuid = sql(&nodes[0], "SELECT @@server_uuid").await;
    let back = switch("single").replace("()", &format!("('{uuid}')"));
    sql(&nodes[0], &back).await;
    eventually("db-advisory sells again", async || {
        shop.click(0, advisory, "late", "1", "tea").await.status == 201
    })
    .await;
}
