//! A server that may lose what the service confirms is corrected in the session, or else refused.

use flashlock_lab::server::mariadb::{GALERA, MARIADB};
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::postgres::{POSTGRES, STANDBY};
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node, Variable};
use serde_json::json;
use tokio::time::timeout;

use super::fixture::*;
use super::postgres::{require_standby, start_pooler};
use crate::service::shop::{Answer, Shop, WAIT_MAX, eventually, until_injected};

const OPTION: &str = "--accept-data-loss";
const STRATEGY: &str = "db-conditional-update";

#[track_caller]
fn assert_refused(response: &Answer, texts: &[&str]) {
    assert_eq!(*response, "400 invalid-request");
    let detail = response.body["detail"].to_string();
    for text in texts.iter().chain([&OPTION]) {
        assert!(detail.contains(text), "{text}: {detail}");
    }
}

/// Asserts that `serve` and `worker` do not start with `options`, and that `doctor` says so.
async fn assert_no_start(options: &str, texts: &[&str]) {
    let texts = [texts, &[OPTION]].concat();
    for command in ["serve --operator-token a --caller-token b", "worker"] {
        let command = format!("{command} --listen 127.0.0.1:0 {options}");
        let exited = timeout(WAIT_MAX, assert_run(&command, 2, &texts)).await;
        exited.expect("the process exits");
    }
    assert_run(&format!("doctor {options}"), 1, &texts).await;
    assert_run(&format!("doctor {options} {OPTION}"), 0, &texts[..1]).await;
}

/// Follows a deployment whose server becomes lossy during a sale, and is then repaired.
async fn assert_rule(
    servers: &[Variable],
    options: &str,
    weaken: impl AsyncFn(),
    repair: impl AsyncFn(),
    texts: &[&str],
) {
    let mut shop = Shop::open_on("sqlite", 1, options, servers).await;
    let running = &shop.create(STRATEGY, &[("tea", 9)], json!({})).await;
    weaken().await;
    assert_refused(&try_create(&shop, STRATEGY, "sync").await, texts);

    // A restart never stops a running sale.
    shop.start_service(&[]).await;
    assert!(shop.alarms(1).await.contains(texts[0]));
    assert_eq!(shop.metric(1, "flashlock_durability_alarms").await, 1.0);
    let order = shop.buy_at(1, running, "ann", "1", "tea").await;
    assert_eq!(order, "201 PENDING_PAYMENT");
    wait_for_alarm(&shop, 0, texts[0]).await;

    shop.set(0, running, "close").await;
    let unsettled = "SELECT COUNT(*) FROM activity WHERE settled_at IS NULL";
    eventually("it is settled", async || shop.number(unsettled).await == 0).await;
    let mut all_options = format!("--database-url {} {options}", shop.database_url());
    for (_, url) in servers.iter().filter(|(name, _)| *name == REDIS.option) {
        all_options += &format!(" --redis-url {url}");
    }
    assert_no_start(&all_options, texts).await;

    let accepting = [("FLASHLOCK_ACCEPT_DATA_LOSS", "true".to_string())];
    shop.start_service(&accepting).await;
    let activity = json!({"strategy": STRATEGY, "skus": [{"sku": "tea", "stock": 1}]});
    assert_eq!(
        shop.post(2, "/v1/activities", "", &activity).await.status,
        201
    );
    assert_eq!(shop.alarms(2).await, "{}");

    repair().await;
    assert_eq!(try_create(&shop, STRATEGY, "sync").await.status, 201);
    wait_for_no_alarm(&shop, 0).await;
}

/// Changes a setting of PostgreSQL, and waits until sessions have it.
async fn configure(node: &Node, name: &str, value: &str) {
    let set = format!("ALTER SYSTEM SET {name} = '{value}'; SELECT pg_reload_conf()");
    sql(node, &set).await;
    let show = format!("SHOW {name}");
    eventually(name, async || sql(node, &show).await == value).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_without_fsync_is_refused() {
    let nodes = start_all(&POSTGRES).await;
    let set = async |value| configure(&nodes[0], "fsync", value).await;
    let texts = ["fsync = off", "set fsync to on"];
    let servers = [flashlock_lab::option(&nodes)];
    assert_rule(
        &servers,
        "",
        async || set("off").await,
        async || set("on").await,
        &texts,
    )
    .await;
}

async fn assert_global_is_refused(node: &Node, name: &str, relaxed: u32) {
    let set = async |value| drop(sql(node, &format!("SET GLOBAL {name} = {value}")).await);
    let texts = [
        &*format!("{name} = {relaxed}"),
        &*format!("set {name} to 1"),
    ];
    let servers = [(DATABASE_URL, node.url())];
    assert_rule(
        &servers,
        "",
        async || set(relaxed).await,
        async || set(1).await,
        &texts,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redo_log_that_is_not_synced_is_refused() {
    assert_global_is_refused(&start(&MARIADB).await, "innodb_flush_log_at_trx_commit", 2).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn a_binary_log_that_is_not_synced_is_refused_on_mysql() {
    let options = [("OPTIONS", "--log-bin=binlog".to_string())];
    let nodes = Lab::of_process().start(&MYSQL, &options).await.unwrap();
    assert_global_is_refused(&nodes[0], "sync_binlog", 1000).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn galera_may_relax_its_redo_log() {
    let options = [("OPTIONS", "--innodb-flush-log-at-trx-commit=0".to_string())];
    let nodes = Lab::of_process().start(&GALERA, &options).await.unwrap();
    let shop = Shop::open_on("", 1, "", &[flashlock_lab::option(&nodes[..1])]).await;
    assert_eq!(try_create(&shop, STRATEGY, "sync").await.status, 201);
    assert_eq!(shop.alarms(0).await, "{}");
}

#[tokio::test(flavor = "multi_thread")]
async fn several_hosts_are_refused_unless_commits_wait_for_a_standby() {
    let nodes = start_all(&STANDBY).await;
    require_standby(&nodes[0]).await;
    let set = async |names| configure(&nodes[0], "synchronous_standby_names", names).await;
    let (_, url) = flashlock_lab::option(&nodes);
    let shop = &mut Shop::open_on("", 0, "", &[(DATABASE_URL, nodes[0].own_url())]).await;
    shop.start_service(&[(DATABASE_URL, url.clone())]).await;

    set("").await;
    let texts = [
        "commits do not wait for a standby",
        "set synchronous_standby_names",
    ];
    assert_refused(&try_create(shop, STRATEGY, "sync").await, &texts);
    assert_no_start(&format!("--database-url {url}"), &texts).await;

    // A standby that is down can be promoted later.
    nodes[1].process.stop().await;
    assert_no_start(&format!("--database-url {url}"), &texts).await;
    nodes[1].restart().await.unwrap();
    set("*").await;
    assert_eq!(try_create(shop, STRATEGY, "sync").await.status, 201);
}

/// The stand-in has Neon's settings, and a standby in the place of its `walproposer`.
#[tokio::test(flavor = "multi_thread")]
async fn neon_is_accepted_without_fsync() {
    let nodes = start_all(&STANDBY).await;
    let source = format!(
        "host={} user=flashlock application_name=walproposer",
        nodes[0].ip
    );
    configure(&nodes[1], "primary_conninfo", &source).await;
    let names = "SELECT application_name FROM pg_stat_replication WHERE flush_lsn > '0/0'";
    eventually("it has its name", async || {
        sql(&nodes[0], names).await == "walproposer"
    })
    .await;
    configure(&nodes[0], "synchronous_standby_names", "walproposer").await;
    configure(&nodes[0], "fsync", "off").await;
    let options = format!("--database-url {}", nodes[0].own_url());
    assert_no_start(&options, &["fsync = off"]).await;

    sql(
        &nodes[0],
        "ALTER DATABASE flashlock SET neon.timeline_id = 'b93d7329'",
    )
    .await;
    let shop = Shop::open_on("", 1, "", &[(DATABASE_URL, nodes[0].own_url())]).await;
    sell_out(&shop, STRATEGY, 3, json!({})).await;
    assert_run(
        &format!("doctor --strict {options}"),
        0,
        &["storage of Neon"],
    )
    .await;
}

/// The stand-in has Aurora's function, and a reader for which no commit waits.
#[tokio::test(flavor = "multi_thread")]
async fn aurora_is_accepted_with_its_reader_in_the_url() {
    let nodes = start_all(&STANDBY).await;
    let function =
        "CREATE FUNCTION pg_catalog.aurora_version() RETURNS text LANGUAGE sql RETURN '17.4.1'";
    sql(&nodes[0], function).await;
    let (_, url) = flashlock_lab::option(&nodes);
    let shop = &mut Shop::open_on("", 0, "", &[(DATABASE_URL, nodes[0].own_url())]).await;
    shop.start_service(&[(DATABASE_URL, url.clone())]).await;
    sell_out(shop, STRATEGY, 3, json!({})).await;
    assert_run(
        &format!("doctor --strict --database-url {url}"),
        0,
        &["storage of Aurora"],
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_behind_one_address_may_be_only_for_reads() {
    let nodes = start_all(&STANDBY).await;
    let shop = Shop::open_on("", 1, "", &[(DATABASE_URL, nodes[0].own_url())]).await;
    sell_out(&shop, STRATEGY, 3, json!({})).await;
    assert_eq!(shop.alarms(0).await, "{}");
}

/// Returns how many of 20 confirmed orders a crash of the server loses, or `None` if another process
/// has written the log, so that the crash has lost nothing.
async fn orders_lost_in_a_crash(server: &Node, url: String, accepts_loss: bool) -> Option<i64> {
    let mut shop = Shop::open_on("", 0, "", &[(DATABASE_URL, server.url())]).await;
    let option = ("FLASHLOCK_ACCEPT_DATA_LOSS", accepts_loss.to_string());
    shop.start_service(&[(DATABASE_URL, url), option]).await;
    let activity = &shop.create(STRATEGY, &[("tea", 20)], json!({})).await;
    // The sessions that are open must not follow a reload.
    configure(server, "synchronous_commit", "off").await;
    sql(server, "CHECKPOINT").await;

    // Without the WAL writer, only a commit that waits writes the log.
    let writer = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'";
    let writer = sql(server, writer).await;
    server.sh(&format!("kill -STOP {writer}")).await.unwrap();
    assert_eq!(buy_all(&shop, activity, "u", 20).await.len(), 20);
    sql(server, "UPDATE activity SET name = 'not synced'").await;
    server.process.kill();
    let _may_be_gone = server
        .sh_at_rest(&format!("kill -KILL {writer}"), &[])
        .await;
    server.restart().await.unwrap();
    let orders: i64 = sql(server, "SELECT COUNT(*) FROM orders")
        .await
        .parse()
        .unwrap();
    let has_lost_a_write = sql(server, "SELECT name FROM activity").await.is_empty();
    has_lost_a_write.then_some(20 - orders)
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_are_durable_although_the_server_has_synchronous_commit_off() {
    let direct = async |accepts_loss| {
        let server = start(&POSTGRES).await;
        orders_lost_in_a_crash(&server, server.url(), accepts_loss).await
    };
    let pooled = async || {
        let server = start(&POSTGRES).await;
        configure(&server, "synchronous_commit", "off").await;
        let pooler = start_pooler(&server, 4).await;
        assert_run(&format!("migrate --database-url {}", pooler.url()), 0, &[]).await;
        assert_healthy(&format!("--database-url {}", pooler.url())).await;
        orders_lost_in_a_crash(&server, pooler.url(), false).await
    };
    let accepted = async || direct(true).await.filter(|lost| *lost > 0);
    let (by_default, behind_pooler, _lost) = tokio::join!(
        until_injected("the crash loses a write", async || direct(false).await),
        until_injected("the crash loses a write", pooled),
        until_injected("the option lets the crash lose orders", accepted),
    );
    assert_eq!([by_default, behind_pooler], [0, 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_event_stream_is_refused_on_a_redis_that_keeps_nothing() {
    let nodes = start_all(&REDIS).await;
    let set = async |value| drop(redis(&nodes[0], &format!("config set appendonly {value}")).await);
    let texts = [
        "neither an append-only file nor a replica",
        "set appendonly to yes",
    ];
    let servers = [flashlock_lab::option(&nodes)];
    let weaken = async || set("no").await;
    assert_rule(
        &servers,
        "--event-stream",
        weaken,
        async || set("yes").await,
        &texts,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_async_booking_is_refused_on_a_redis_that_can_lose_its_queue() {
    let nodes = start_all(&REDIS).await;
    let node = &nodes[0];
    let shop = &Shop::open_on("sqlite", 1, "", &[flashlock_lab::option(&nodes)]).await;
    let running = try_create(shop, "redis-lua", "async").await.id();

    for (settings, problem) in [
        (
            "maxmemory 1gb maxmemory-policy allkeys-lru",
            Some("allkeys-lru"),
        ),
        ("maxmemory-policy allkeys-random", Some("allkeys-random")),
        ("maxmemory-policy volatile-lru", None),
        ("maxmemory 0 maxmemory-policy allkeys-lfu", None),
        ("appendonly no", Some("set appendonly to yes")),
    ] {
        redis(node, &format!("config set {settings}")).await;
        let response = try_create(shop, "redis-watch", "async").await;
        match problem {
            Some(text) => assert_refused(&response, &[text]),
            None => assert_eq!(response.status, 201, "{settings}"),
        }
    }
    wait_for_alarm(shop, 0, &running).await;
    assert_eq!(
        shop.buy(0, &running, "ann", "1", "tea").await,
        "202 ACCEPTED"
    );

    let stock_redis = Shop::open_on("sqlite", 1, "", &[flashlock_lab::option(&nodes)]).await;
    sell_out_each(&stock_redis, &["redis-lua", "redis-set-nx"]).await;
    assert_eq!(stock_redis.alarms(0).await, "{}");
    let doctor = format!("doctor --redis-url {}", node.url());
    assert_run(&doctor, 0, &["async booking is refused"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redis_that_hides_its_settings_or_is_down_is_not_refused() {
    let options = [("OPTIONS", "--appendonly no".to_string())];
    let nodes = Lab::of_process().start(&REDIS, &options).await.unwrap();
    redis(
        &nodes[0],
        "acl setuser blind on nopass '~*' '&*' +@all -info",
    )
    .await;
    let blind = [(REDIS.option, format!("redis://blind:x@{}", nodes[0].ip))];
    let mut shop = Shop::open_on("sqlite", 1, "--event-stream", &blind).await;
    sell_out(&shop, "redis-lua", 3, json!({})).await;
    let activity = try_create(&shop, "redis-lua", "async").await.id();
    assert_eq!(
        shop.buy(0, &activity, "ann", "1", "tea").await,
        "202 ACCEPTED"
    );
    wait_for_outbox(&shop, "TRUE", 0).await;

    nodes[0].process.kill();
    shop.start_service(&[]).await;
    assert_eq!(try_create(&shop, "redis-lua", "async").await.status, 201);
}
