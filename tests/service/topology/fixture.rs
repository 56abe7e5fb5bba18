//! Steps that the topology tests share.

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::postgres::STANDBY;
use flashlock_lab::{Lab, Node};
use futures::future::join_all;
use serde_json::{Value, json};

use crate::service::shop::{Answer, Shop, eventually};

/// Every password contains this text, and no output may.
pub const SECRET: &str = "s3cret";
pub const DATABASE_URL: &str = "FLASHLOCK_DATABASE_URL";
pub const DATABASE_STRATEGIES: [&str; 6] = [
    "db-buckets",
    "db-conditional-update",
    "db-for-update",
    "db-version",
    "db-advisory",
    "db-unique-insert",
];

pub async fn start_all(kind: &'static ServerKind) -> Vec<Node> {
    let nodes = Lab::of_process().start(kind, &[]).await.unwrap();
    if kind.name == STANDBY.name {
        let connect = "psql -h $IP -U flashlock -Xc 'SELECT 1'";
        let has_database = async || nodes[1].sh(connect).await.is_ok();
        eventually("the standby has replayed CREATE DATABASE", has_database).await;
    }
    nodes
}

pub async fn start(kind: &'static ServerKind) -> Node {
    start_all(kind).await.remove(0)
}

/// Runs SQL as the administrator of the database `flashlock`, and returns the output.
pub async fn sql(node: &Node, sql: &str) -> String {
    let client = if node.url().starts_with("postgres") {
        r#"psql -h $IP -U flashlock -XAtq -v ON_ERROR_STOP=1 <<<"$SQL""#
    } else {
        r#"mariadb --no-defaults --skip-ssl-verify-server-cert -h $IP -u root -N flashlock <<<"$SQL""#
    };
    let output = node.sh_with(client, &[("SQL", sql.to_string())]).await;
    output.unwrap().trim().to_string()
}

/// Runs a Redis command, and returns the reply.
pub async fn redis(node: &Node, command: &str) -> String {
    let output = node.sh(&format!("redis-cli -e -h $IP {command}")).await;
    output.unwrap().trim().to_string()
}

/// Returns the first code block under a heading of docs/deployment.md, with the password filled in.
pub fn documented(heading: &str) -> String {
    let page = crate::docs::read("docs/deployment.md");
    let (_, section) = page.split_once(&format!("# {heading}\n")).expect(heading);
    let block = section.split("```").nth(1).unwrap();
    let (_language, code) = block.split_once('\n').unwrap();
    code.replace("'PASSWORD'", &format!("'{SECRET}'"))
}

/// Runs the program in an empty directory, and asserts its exit status and parts of its output.
pub async fn assert_run(arguments: &str, status: i32, texts: &[&str]) {
    let dir = tempfile::tempdir().unwrap();
    let output = tokio::process::Command::new(env!("CARGO_BIN_EXE_flashlock"))
        .args(arguments.split_whitespace())
        .env_clear()
        .current_dir(&dir)
        .output()
        .await
        .unwrap();

    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(status), "{arguments}\n{printed}");
    for text in texts {
        assert!(
            printed.contains(text),
            "{arguments} lacks {text:?}\n{printed}"
        );
    }
    assert!(!printed.contains(SECRET), "{printed}");
    assert_eq!(dir.path().read_dir().unwrap().count(), 0, "it left a file");
}

pub async fn assert_healthy(options: &str) {
    assert_run(&format!("doctor --strict {options}"), 0, &[]).await;
}

pub async fn assert_unhealthy(options: &str, problem: &str) {
    assert_run(&format!("doctor {options}"), 1, &[problem, "Remedy: "]).await;
}

pub async fn warnings(shop: &Shop) -> String {
    let warnings = shop.get(0, "/readyz").await.body["servers"].to_string();
    assert!(!warnings.contains(SECRET), "{warnings}");
    warnings
}

pub async fn wait_for_warning(shop: &Shop, text: &str) {
    eventually(text, async || warnings(shop).await.contains(text)).await;
}

pub async fn wait_for_alarm(shop: &Shop, service: usize, text: &str) {
    eventually(text, async || shop.alarms(service).await.contains(text)).await;
}

pub async fn wait_for_no_alarm(shop: &Shop, service: usize) {
    eventually("no alarm", async || shop.alarms(service).await == "{}").await;
}

/// Asks the first service, once, to create an activity.
pub async fn try_create(shop: &Shop, strategy: &str, booking: &str) -> Answer {
    let skus = json!([{"sku": "tea", "stock": 9}]);
    let activity = json!({"strategy": strategy, "booking": booking, "skus": skus});
    shop.post(0, "/v1/activities", "", &activity).await
}

/// Lets `count` users buy concurrently at all services, and returns the ids of their orders.
pub async fn buy_all(shop: &Shop, activity: &str, prefix: &str, count: usize) -> Vec<String> {
    let buy = async |n| {
        shop.buy(n, activity, &format!("{prefix}{n}"), "1", "tea")
            .await
    };
    let mut responses = join_all((0..count).map(buy)).await;
    responses.retain(|response| *response != "409 sold-out");
    for response in &responses {
        assert!(response.status < 300, "{response:?}");
    }
    responses.iter().map(|response| response.id()).collect()
}

/// Asserts that a sale with a payment, a cancellation and excess demand sells exactly its stock.
pub async fn sell_out(shop: &Shop, strategy: &str, stock: usize, settings: Value) {
    let activity = &shop
        .create(strategy, &[("tea", stock as i64)], settings)
        .await;
    let paid = shop.buy(0, activity, "ann", "1", "tea").await.id();
    assert!(
        shop.pay(1, &paid, "ann", &paid).await.status < 300,
        "{strategy}"
    );
    let cancelled = shop.buy(1, activity, "bob", "1", "tea").await.id();
    assert_eq!(shop.cancel(0, &cancelled, "bob").await, "200 CLOSED");
    shop.rest(activity).await;

    buy_all(shop, activity, "u", 2 * stock).await;
    assert_eq!(shop.rest(activity).await, [0], "{strategy}");
    assert_eq!(shop.live_orders(activity).await, stock as i64, "{strategy}");
    assert!(!shop.services[0].log().contains(SECRET));
}

pub async fn sell_out_each(shop: &Shop, strategies: &[&str]) {
    join_all(
        strategies
            .iter()
            .map(|strategy| sell_out(shop, strategy, 5, json!({}))),
    )
    .await;
}

pub async fn wait_for_outbox(shop: &Shop, condition: &str, count: i64) {
    let select = format!("SELECT COUNT(*) FROM outbox WHERE {condition}");
    let has_count = async || shop.number(&select).await == count;
    eventually(&format!("{select} is {count}"), has_count).await;
}
