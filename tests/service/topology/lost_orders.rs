//! A process never sells from a database that lacks an order which that process has confirmed.

use flashlock_lab::server::postgres::{PAIR, POSTGRES};
use flashlock_lab::server::{ServerKind, mariadb, mysql};
use flashlock_lab::{Lab, Node};
use futures::future::join_all;
use serde_json::json;

use super::fixture::*;
use super::postgres::start_pooler;
use crate::service::link::{Break, Link};
use crate::service::shop::{DATABASES, Shop, eventually};

pub const ALARM: &str = "the database has lost confirmed orders";
const STRATEGIES: [&str; 3] = ["db-conditional-update", "db-buckets", "redis-set-nx"];

/// A primary and its asynchronous standby behind one address, two processes, and sales of 20 units.
struct Pair {
    primary: Node,
    standby: Node,
    address: Link,
    shop: Shop,
    sales: Vec<String>,
}

impl Pair {
    async fn start(kind: &'static ServerKind, options: &str) -> Self {
        let env = [("OPTIONS", options.to_string())];
        let mut nodes = Lab::of_process().start(kind, &env).await.unwrap();
        let address = Link::to(&nodes[0]).await;
        let url = address.option(&nodes[0], flashlock_lab::option(&nodes));
        let shop = Shop::open_on("", 2, "", &[url]).await;
        let create = async |strategy| shop.create(strategy, &[("tea", 20)], json!({})).await;
        let sales = join_all(STRATEGIES.map(create)).await;

        let standby = nodes.remove(1);
        let count = "SELECT COUNT(*) FROM activity_result";
        eventually("the standby has the sales", async || {
            standby.administer(count).await.is_ok_and(|it| it == "3")
        })
        .await;
        Self {
            primary: nodes.remove(0),
            standby,
            address,
            shop,
            sales,
        }
    }

    /// Sells `count` units of each sale through the first process.
    async fn sell(&self, prefix: &str, count: usize) {
        for sale in &self.sales {
            let users = Vec::from_iter((0..count).map(|n| format!("{prefix}{n}")));
            let buy = |user| self.shop.buy_at(0, sale, user, "1", "tea");
            for response in join_all(users.iter().map(|user| buy(user.as_str()))).await {
                assert!(response.status < 300, "{response:?}");
            }
        }
    }

    fn move_address(&self) {
        self.address.redirect(&self.standby);
        self.address.fail(Break::Cut);
    }

    /// Asserts that every sale pauses for both processes before it sells a unit, and can be resumed.
    async fn assert_paused_until_resumed(&self) {
        let shop = &self.shop;
        for sale in &self.sales {
            eventually("the sale is paused", async || {
                let response = shop.click(0, sale, "late", "1", "tea").await;
                assert_eq!(response.status, 503, "{response:?}");
                response == "503 activity-paused"
            })
            .await;
            let elsewhere = async || shop.click(1, sale, "late", "1", "tea").await;
            eventually("it is paused there too", async || {
                elsewhere().await == "503 activity-paused"
            })
            .await;
            wait_for_alarm(shop, 1, sale).await;
        }
        assert!(shop.alarms(1).await.contains(ALARM));
        assert_eq!(shop.metric(1, "flashlock_durability_alarms").await, 3.0);
        assert_eq!(sql(&self.standby, "SELECT COUNT(*) FROM orders").await, "0");

        for sale in &self.sales {
            assert_eq!(shop.set(1, sale, "resume").await.status, 200);
        }
        // The process that has lost the orders has checked them again by now.
        wait_for_no_alarm(shop, 0).await;
        self.sell("late", 20).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_promotion_of_a_postgres_standby_without_the_last_orders_pauses_the_sale() {
    let pair = Pair::start(&PAIR, "").await;
    pair.standby.process.kill();
    pair.sell("early", 20).await;

    pair.primary.process.kill();
    pair.standby.restart().await.unwrap();
    sql(&pair.standby, "SELECT pg_promote()").await;
    pair.move_address();
    pair.assert_paused_until_resumed().await;
}

async fn assert_a_stale_replica_pauses_the_sale(kind: &'static ServerKind, options: &str) {
    let pair = Pair::start(kind, options).await;
    sql(&pair.standby, "STOP REPLICA").await;
    pair.sell("early", 20).await;

    pair.primary.process.kill();
    sql(&pair.standby, "RESET REPLICA ALL").await;
    pair.move_address();
    pair.assert_paused_until_resumed().await;
}

/// The replica has received every order, and is first read-only, and then still applying them.
async fn assert_a_replica_that_catches_up_pauses_nothing(
    kind: &'static ServerKind,
    options: &str,
    delay: &str,
) {
    let pair = Pair::start(kind, options).await;
    let delay = |seconds| format!("STOP REPLICA; {delay} = {seconds}; START REPLICA");
    sql(
        &pair.standby,
        &format!("SET GLOBAL read_only = 1; {}", delay(3600)),
    )
    .await;
    pair.sell("early", 10).await;
    pair.move_address();

    let is_refused = async || {
        let response = pair.shop.click(0, &pair.sales[0], "late", "1", "tea").await;
        assert_eq!(response.status, 503, "{response:?}");
        response.body["detail"]
            .to_string()
            .contains("every confirmed order")
    };
    eventually("the read-only replica is refused", is_refused).await;
    sql(&pair.standby, "SET GLOBAL read_only = 0").await;
    eventually("the delayed replica is refused", is_refused).await;

    let catch_up = format!("SET GLOBAL read_only = 1; {}", delay(0));
    sql(&pair.standby, &catch_up).await;
    let count = async || sql(&pair.standby, "SELECT COUNT(*) FROM orders").await;
    eventually("it has caught up", async || count().await == "30").await;
    sql(&pair.standby, "STOP REPLICA; SET GLOBAL read_only = 0").await;
    pair.sell("late", 10).await;
    assert!(!pair.shop.services[0].log().contains("has lost"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_promotion_of_a_mariadb_replica_pauses_the_sale_only_if_orders_are_lost() {
    let (kind, options) = (&mariadb::REPLICATED, "--log-bin=binlog");
    assert_a_stale_replica_pauses_the_sale(kind, options).await;
    assert_a_replica_that_catches_up_pauses_nothing(kind, options, "CHANGE MASTER TO MASTER_DELAY")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn the_promotion_of_a_mysql_replica_pauses_the_sale_only_if_orders_are_lost() {
    let delay = "CHANGE REPLICATION SOURCE TO SOURCE_DELAY";
    assert_a_stale_replica_pauses_the_sale(&mysql::REPLICATED, "").await;
    assert_a_replica_that_catches_up_pauses_nothing(&mysql::REPLICATED, "", delay).await;
}

/// A statement stands in for a failover that a proxy hides, so that no connection closes.
async fn assert_hidden_losses_are_found(shop: &mut Shop) {
    let stock = &[("tea", 9)];
    let untouched = &shop.create(STRATEGIES[0], stock, json!({})).await;
    shop.buy(0, untouched, "bob", "1", "tea").await;

    for (settings, loss) in [
        (json!({}), "DELETE FROM orders"),
        // A retry has created an order with the same id.
        (json!({}), "UPDATE orders SET created_at = created_at + 1"),
        (
            json!({"strategy": "redis-lua", "booking": "async"}),
            "DELETE FROM orders",
        ),
    ] {
        let sale = &shop.create(STRATEGIES[0], stock, settings).await;
        shop.buy(0, sale, "ann", "1", "tea").await;
        eventually("it is booked", async || shop.live_orders(sale).await == 1).await;
        shop.execute(&format!("{loss} WHERE activity_id = '{sale}'"))
            .await;
        wait_for_alarm(shop, 0, sale).await;
    }

    // The alarms outlive the process that has raised them.
    shop.services[0].restart().await.unwrap();
    wait_for_alarm(shop, 0, ALARM).await;
    assert_eq!(shop.metric(0, "flashlock_durability_alarms").await, 3.0);
    assert_eq!(shop.buy(0, untouched, "cat", "1", "tea").await.status, 201);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loss_that_closes_no_connection_is_found_too() {
    for database in DATABASES {
        assert_hidden_losses_are_found(&mut Shop::open(database, 1, "").await).await;
    }

    let server = start(&POSTGRES).await;
    let pooler = start_pooler(&server, 4).await;
    let mut shop = Shop::open_on("", 0, "", &[(DATABASE_URL, server.url())]).await;
    shop.start_service(&[(DATABASE_URL, pooler.url())]).await;
    assert_hidden_losses_are_found(&mut shop).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_after_the_loss_does_not_hide_it() {
    let shop = &Shop::open("postgres", 1, "--without-jobs").await;
    let sale = &shop.create(STRATEGIES[0], &[("tea", 9)], json!({})).await;
    // The second order deletes the first, so no check can come between the two.
    shop.execute(
        "CREATE FUNCTION lose() RETURNS trigger LANGUAGE plpgsql AS \
         'BEGIN PERFORM pg_sleep(0.2); DELETE FROM orders WHERE user_id = ''ann''; RETURN NULL; END'",
    )
    .await;
    shop.execute(
        "CREATE TRIGGER lose AFTER INSERT ON orders FOR EACH ROW WHEN (NEW.user_id = 'bob') \
         EXECUTE FUNCTION lose()",
    )
    .await;
    for user in ["ann", "bob"] {
        assert_eq!(shop.buy(0, sale, user, "1", "tea").await.status, 201);
    }
    wait_for_alarm(shop, 0, ALARM).await;
}
