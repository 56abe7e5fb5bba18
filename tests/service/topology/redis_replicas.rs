//! By default, an accepted order or a delivered event is on every replica that Redis could promote.

use flashlock_lab::server::redis::{REDIS, REPLICATED, SENTINEL};
use flashlock_lab::{Lab, Node};
use futures::future::{join, join_all};
use serde_json::json;

use super::fixture::*;
use super::load::Load;
use crate::service::link::{Break, Link};
use crate::service::shop::{Shop, eventually};

const MISSING: &str = "a replica of Redis is missing";

async fn start_replica_of(master: &Node) -> Node {
    start_replica_at(master, &master.ip.to_string()).await
}

/// Starts a replica that reaches its master at `address`.
async fn start_replica_at(master: &Node, address: &str) -> Node {
    let options = [("OPTIONS", format!("--replicaof {address} 6379"))];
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

/// Waits until a process has noted that `master` has a replica.
async fn wait_for_key(master: &Node) {
    eventually("the key has the replication id", async || {
        redis(master, "get flashlock:replicas").await == master.facts().await["master_replid"]
    })
    .await;
}

async fn open(master: &Node, options: &str) -> Shop {
    Shop::open_on("sqlite", 1, options, &[(REDIS.option, master.url())]).await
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
    wait_for_key(hung).await;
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
async fn an_entry_that_a_master_without_replicas_lacks_is_not_accepted() {
    let master = start(&REDIS).await;
    let replica = start_replica_of(&master).await;
    let servers = [(REDIS.option, master.url())];
    let shop = Shop::open_on("sqlite", 1, "--without-jobs", &servers).await;
    let activity = &create(&shop).await;
    buy_all(&shop, activity, "early", 1).await;

    // The master now requires no replica, like one that was just promoted.
    replica.process.kill();
    redis(&master, "del flashlock:replicas").await;
    eventually("no replica is required", async || {
        shop.click(0, activity, "ann", "1", "tea").await == "202 ACCEPTED"
    })
    .await;

    // Paused writes run in their order of arrival, so the entry is lost right after it is queued.
    let index = redis(&master, "keys '*queue-index'").await;
    let wait_for_blocked = async |count: usize| {
        let line = format!("blocked_clients:{count}");
        eventually("the write is paused", async || {
            redis(&master, "info clients").await.contains(&line)
        })
        .await;
    };
    redis(&master, "client pause 60000 write").await;
    let delete = async {
        wait_for_blocked(1).await;
        redis(&master, &format!("del '{index}'")).await;
    };
    let unpause = async {
        wait_for_blocked(2).await;
        redis(&master, "client unpause").await;
        std::future::pending::<()>().await;
    };
    // On a busy machine, the purchase can time out before the pause ends.
    let response = tokio::select! {
        response = shop.click(0, activity, "bob", "1", "tea") => response,
        _ = join(delete, unpause) => unreachable!("the second future never ends"),
    };
    assert_eq!(response.status, 503);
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
    wait_for_key(&master).await;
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

    let doctor = format!("doctor --strict --redis-url {}", master.url());
    assert_run(&doctor, 1, &[MISSING]).await;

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
    let doctor = format!("doctor --strict --redis-url {}", nodes[0].url());
    assert_run(&doctor, 1, &[MISSING]).await;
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

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_the_master_lists_twice_counts_once() {
    let master = start(&REDIS).await;
    let link = Link::to(&master).await;
    let (_, address) = link.option(&master, (REDIS.option, master.ip.to_string()));
    let replica = start_replica_at(&master, &address).await;
    let mut shop = open(&master, "").await;
    let activity = &create(&shop).await;

    link.fail(Break::Silence);
    redis(&replica, "client kill type master").await;
    let listed = async || {
        redis(&master, "info replication")
            .await
            .matches("state=online")
            .count()
    };
    eventually("it is listed twice", async || listed().await == 2).await;
    shop.start_service(&[]).await;
    assert_eq!(buy_all(&shop, activity, "u", 20).await.len(), 20);
    assert_eq!(
        shop.buy_at(1, activity, "ann", "1", "tea").await,
        "202 ACCEPTED"
    );
    assert_eq!(listed().await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_and_its_events_continue_after_a_replica_is_replaced() {
    let master = start(&REDIS).await;
    let old = start_replica_of(&master).await;
    // This is how release 0.5.0 remembers two replicas.
    let id = &master.facts().await["master_replid"];
    redis(&master, &format!("set flashlock:replicas '2 {id}'")).await;
    let shop = &open(&master, "--event-stream").await;
    let activity = &create(shop).await;
    buy_all(shop, activity, "before", 5).await;

    let new = start_replica_of(&master).await;
    // Creating a sale reads the replicas.
    create(shop).await;
    old.process.kill();
    buy_all(shop, activity, "after", 5).await;
    eventually("the replica has every event", async || {
        redis(&new, "xlen flashlock:events")
            .await
            .parse::<u32>()
            .unwrap()
            >= 10
    })
    .await;
    wait_for_outbox(shop, "TRUE", 0).await;
    assert_healthy(&format!(
        "--database-url {} --redis-url {}",
        shop.database_url(),
        master.url()
    ))
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_tool_does_not_excuse_the_lack_of_an_append_only_file() {
    let options = [("OPTIONS", "--appendonly no".to_string())];
    let master = &Lab::of_process().start(&REDIS, &options).await.unwrap()[0];
    let _tool = tokio::process::Command::new("redis-cli")
        .args(["-h", &master.ip.to_string(), "--replica"])
        .stdout(std::process::Stdio::null())
        .stderr(std::process::Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    eventually("it is listed", async || {
        master.facts().await["connected_slaves"] == "1"
    })
    .await;

    let shop = &open(master, "").await;
    let refused = try_create(shop, "redis-lua", "async").await;
    assert!(
        refused.body["detail"].to_string().contains("nor a replica"),
        "{refused:?}"
    );
    let _replica = start_replica_of(master).await;
    assert_eq!(try_create(shop, "redis-lua", "async").await.status, 201);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_cannot_be_awaited_is_named_and_duplicates_no_event() {
    let options = [("OPTIONS", "--rename-command WAIT hidden".to_string())];
    let master = &Lab::of_process().start(&REDIS, &options).await.unwrap()[0];
    let mut shop = open(master, "--event-stream").await;
    let queued = &create(&shop).await;
    let direct = &shop.create("db-version", &[("tea", 9)], json!({})).await;

    let _replica = start_replica_of(master).await;
    let refused = try_create(&shop, "redis-lua", "async").await;
    assert!(
        refused.body["detail"].to_string().contains("WAIT"),
        "{refused:?}"
    );
    let doctor = format!("doctor --event-stream --redis-url {}", master.url());
    assert_run(&doctor, 1, &["does not support or allow WAIT"]).await;
    assert_eq!(
        shop.click(0, queued, "ann", "1", "tea").await,
        "503 unavailable"
    );
    shop.buy(0, direct, "ann", "1", "tea").await;
    wait_for_outbox(&shop, "last_error LIKE '%WAIT%'", 1).await;
    assert_eq!(redis(master, "xlen flashlock:events").await, "0");

    shop.start_service(&[("OPTIONS", "--queue-replicas 0".to_string())])
        .await;
    assert_eq!(
        shop.buy_at(1, queued, "ann", "1", "tea").await,
        "202 ACCEPTED"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_async_sale_continues_through_repeated_failovers_of_sentinel() {
    let nodes = start_all(&SENTINEL).await;
    let shop = &Shop::open_on("sqlite", 1, "", &[flashlock_lab::option(&nodes)]).await;
    let settings = json!({"booking": "async"});
    let activity = &shop
        .create("redis-lua", &[("tea", 1_000_000)], settings)
        .await;
    let find_master = async || {
        let reply =
            nodes[0].sh("redis-cli -h $IP -p 26379 sentinel get-master-addr-by-name flashlock");
        let reply = reply.await.unwrap();
        let address = reply.lines().next().unwrap().to_string();
        nodes
            .iter()
            .find(|node| node.ip.to_string() == address)
            .unwrap()
    };

    let load = Load::default();
    let operator = async {
        for _ in 0..3 {
            load.wait_for_progress().await;
            // This stops only the server, so its sentinel keeps voting.
            let master = find_master().await;
            let pid = master.facts().await["process_id"].clone();
            master.sh(&format!("kill -STOP {pid}")).await.unwrap();
            eventually("a replica is promoted", async || {
                find_master().await.ip != master.ip
            })
            .await;
            load.wait_for_progress().await;
            master.sh(&format!("kill -CONT {pid}")).await.unwrap();
            eventually("it follows", async || {
                redis(master, "info replication")
                    .await
                    .contains("master_link_status:up")
            })
            .await;
        }
    };
    let accepted = load.run_during(shop, activity, 4, operator).await;
    eventually("all are booked", async || {
        shop.live_orders(activity).await == accepted
    })
    .await;
    wait_for_no_alarm(shop, 0).await;
}
