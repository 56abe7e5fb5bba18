//! By default, an accepted order or a delivered event is on every replica that Redis could promote.

use flashlock_lab::server::redis::{REDIS, REPLICATED};
use flashlock_lab::{Lab, Node};
use futures::future::join_all;
use serde_json::json;

use super::fixture::*;
use crate::service::shop::{Shop, eventually};

const MISSING: &str = "a replica of Redis is missing";

async fn start_replica_of(master: &Node) -> Node {
    let options = [("OPTIONS", format!("--replicaof {} 6379", master.ip))];
    let mut nodes = Lab::of_process().start(&REDIS, &options).await.unwrap();
    let is_in_sync = async || {
        let info = redis(master, "info replication").await;
        nodes[0].facts().await["master_link_status"] == "up"
            && !info.contains("state=wait_bgsave")
            && !info.contains("state=send_bulk")
    };
    eventually("the replica is in sync", is_in_sync).await;
    nodes.remove(0)
}

async fn wait_for_count(master: &Node, replicas: &str) {
    let record = async || redis(master, "get flashlock:replicas").await;
    eventually("they are counted", async || {
        record().await.starts_with(replicas)
    })
    .await;
}

async fn create(shop: &Shop) -> String {
    let settings = json!({"booking": "async"});
    shop.create("redis-lua", &[("tea", 100)], settings).await
}

/// Lets 20 users click once, and returns the ids of the accepted orders.
async fn click_all(shop: &Shop, service: usize, activity: &str, prefix: &str) -> Vec<String> {
    let click = async |n| {
        shop.click(service, activity, &format!("{prefix}{n}"), "1", "tea")
            .await
    };
    let mut responses = join_all((0..20).map(click)).await;
    responses.retain(|response| response.status != 503);
    responses.iter().map(|response| response.id()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failover_to_a_replica_that_hung_loses_no_accepted_order() {
    let master = start(&REDIS).await;
    let replicas = [
        start_replica_of(&master).await,
        start_replica_of(&master).await,
    ];
    let mut shop = Shop::open_on(
        "sqlite",
        1,
        "--without-jobs",
        &[(REDIS.option, master.url())],
    )
    .await;
    let activity = &create(&shop).await;
    let accepted = buy_all(&shop, activity, "early", 20).await;

    let hung = &replicas[1];
    hung.process.pause().await;
    assert_eq!(click_all(&shop, 0, activity, "late").await, [""; 0]);
    wait_for_alarm(&shop, 0, "1 of 2 respond").await;
    assert_eq!(
        shop.click(0, activity, "ann", "1", "tea").await,
        "503 unavailable"
    );

    // The promoted replica is no longer one of the two, and the other one follows it.
    master.process.kill();
    hung.process.resume();
    redis(hung, "replicaof no one").await;
    redis(&replicas[0], &format!("replicaof {} 6379", hung.ip)).await;
    shop.start_service(&[(REDIS.option, hung.url()), ("OPTIONS", String::new())])
        .await;
    wait_for_count(hung, "1 ").await;
    for order in &accepted {
        eventually("it is booked", async || {
            shop.state(order).await == "200 PENDING_PAYMENT"
        })
        .await;
    }
    assert_eq!(
        shop.buy_at(1, activity, "ann", "1", "tea").await,
        "202 ACCEPTED"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_has_dropped_out_is_required_by_new_activities_and_new_processes() {
    let master = start(&REDIS).await;
    let replica = start_replica_of(&master).await;
    let mut shop = Shop::open_on(
        "sqlite",
        1,
        "--without-jobs",
        &[(REDIS.option, master.url())],
    )
    .await;
    wait_for_count(&master, "1 ").await;
    replica.process.kill();
    master.process.stop().await;
    master.restart().await.unwrap();

    shop.start_service(&[]).await;
    let activity = &create(&shop).await;
    for service in [0, 1] {
        assert_eq!(click_all(&shop, service, activity, "u").await, [""; 0]);
        wait_for_alarm(&shop, service, MISSING).await;
    }
    let sync = &shop.create("redis-lua", &[("tea", 1)], json!({})).await;
    assert_eq!(
        shop.buy(0, sync, "ann", "1", "tea").await,
        "201 PENDING_PAYMENT"
    );
    for (service, option) in [(2, "--accept-data-loss"), (3, "--queue-replicas 0")] {
        shop.start_service(&[("OPTIONS", format!("--without-jobs {option}"))])
            .await;
        let user = format!("user{service}");
        assert_eq!(
            shop.buy_at(service, activity, &user, "1", "tea").await,
            "202 ACCEPTED"
        );
    }

    // The alarm says how to retire the replica.
    assert!(
        shop.alarms(0)
            .await
            .contains("delete the key flashlock:replicas")
    );
    redis(&master, "del flashlock:replicas").await;
    assert_eq!(
        shop.buy_at(0, activity, "bob", "1", "tea").await,
        "202 ACCEPTED"
    );
    wait_for_no_alarm(&shop, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn in_a_cluster_only_the_sales_of_the_master_without_its_replica_stop() {
    let nodes = start_all(&REPLICATED).await;
    let shop = &Shop::open_on(
        "sqlite",
        1,
        "--without-jobs",
        &[flashlock_lab::option(&nodes[..3])],
    )
    .await;
    let records = async |node| redis(node, "keys 'flashlock:*:replicas'").await;
    eventually("every shard is counted", async || {
        join_all(nodes[..3].iter().map(records))
            .await
            .join("\n")
            .lines()
            .count()
            == 64
    })
    .await;

    let master = nodes[3].facts().await["master_host"].clone();
    let master = nodes
        .iter()
        .find(|node| node.ip.to_string() == master)
        .unwrap();
    let shards_of_master = records(master).await;
    nodes[3].process.kill();
    let sell = async |shard: u8| {
        let id = format!("00000000-0000-4000-8000-0000000000{shard:02x}");
        let settings = json!({"id": id, "booking": "async"});
        let activity = shop.create("redis-lua", &[("tea", 9)], settings).await;
        let is_affected = shards_of_master.contains(&format!("{{{shard}}}"));
        if is_affected {
            assert_eq!(
                shop.click(0, &activity, "ann", "1", "tea").await.status,
                503
            );
            wait_for_alarm(shop, 0, &activity).await;
        } else {
            assert_eq!(
                shop.buy(0, &activity, "ann", "1", "tea").await,
                "202 ACCEPTED"
            );
        }
        is_affected
    };
    let affected = join_all((0..6).map(sell)).await;
    assert!(affected.contains(&true) && affected.contains(&false));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_stays_in_the_outbox_until_the_replica_has_it() {
    let master = start(&REDIS).await;
    let replica = start_replica_of(&master).await;
    let shop = &Shop::open_on(
        "sqlite",
        1,
        "--event-stream",
        &[(REDIS.option, master.url())],
    )
    .await;
    let activity = &shop.create("db-version", &[("tea", 9)], json!({})).await;

    replica.process.pause().await;
    shop.buy(0, activity, "ann", "1", "tea").await;
    wait_for_outbox(shop, "last_error LIKE '%replica%'", 1).await;
    replica.process.resume();
    wait_for_outbox(shop, "TRUE", 0).await;
    assert!(
        redis(&replica, "xrange flashlock:events - +")
            .await
            .contains("ann")
    );
}
