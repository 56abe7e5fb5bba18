//! The connections to a lock's servers go silent, as when a NAT forgets them, while new ones work.

use std::cell::Cell;
use std::time::{Duration, Instant};

use flashlock::lock::LockClient;
use flashlock::lock::database::Database;
use flashlock_lab::server::etcd::ETCD;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::REDLOCK;
use flashlock_lab::{Lab, Node, Variable};
use futures::future::join_all;
use serde_json::json;
use sqlx::any::AnyPoolOptions;
use tokio::time::sleep;
use uuid::Uuid;

use super::link::{Break, Link};
use super::shop::{Shop, eventually};

/// A purchase that waits for a silent connection takes at least as long as the Redis driver's timeout.
const PROMPT: Duration = Duration::from_millis(500);

/// Returns a link to each node, and the option with which a service uses them.
async fn link_all(nodes: &[Node]) -> (Vec<Link>, Variable) {
    let option = nodes[0].kind.option;
    let links = join_all(nodes.iter().map(Link::to)).await;
    let urls = links.iter().zip(nodes);
    let urls = Vec::from_iter(urls.map(|(link, node)| link.option(node, (option, node.url())).1));
    (links, (option, urls.join(",")))
}

fn silence(links: &[Link]) {
    for link in links {
        link.fail(Break::Silence);
    }
}

async fn sells(shop: &Shop, activity: &str) -> bool {
    let user = Uuid::new_v4().to_string();
    shop.click(0, activity, &user, "1", "tea").await.status == 201
}

async fn wait_for_prompt_sale(shop: &Shop, activity: &str, when: &str) {
    eventually(&format!("a prompt sale {when}"), async || {
        let started = Instant::now();
        sells(shop, activity).await && started.elapsed() < PROMPT
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redlock_recovers_however_many_of_its_connections_go_silent() {
    let nodes = Lab::of_process().shared(&REDLOCK).await.unwrap();
    let cases = ["redlock", "rslock"].map(|strategy| [1, 2, 3, 5].map(|count| (strategy, count)));
    join_all(cases.as_flattened().iter().map(async |&(strategy, count)| {
        let (links, option) = link_all(&nodes).await;
        let shop = &Shop::open_on("sqlite", 1, "", &[option]).await;
        let activity = &shop.create(strategy, &[("tea", 9999)], json!({})).await;
        wait_for_prompt_sale(shop, activity, "at the start").await;

        silence(&links[..count]);
        let when = format!("under {strategy} with {count} silent connections");
        wait_for_prompt_sale(shop, activity, &when).await;
    }))
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_busy_lock_recovers_each_time_that_its_connections_go_silent() {
    let cases = [("redlock", &REDLOCK), ("rslock", &REDLOCK), ("etcd", &ETCD)];
    join_all(cases.map(async |(strategy, kind)| {
        let (links, option) = link_all(&Lab::of_process().shared(kind).await.unwrap()).await;
        let shop = &Shop::open_on("postgres", 1, "", &[option]).await;
        // A lock that was granted without a reply stays until its lease ends.
        let settings = json!({"batch_max": 1, "lock": {"ttl_ms": 2000}});
        let activity = &shop.create(strategy, &[("tea", 99_999)], settings).await;

        let sold = Cell::new(0);
        let client = async |_| {
            loop {
                let has_sold = sells(shop, activity).await;
                sold.set(sold.get() + i64::from(has_sold));
                sleep(Duration::from_millis(5)).await;
            }
        };
        let sells_more = async || {
            let goal = sold.get() + 10;
            eventually(&format!("{strategy} sells"), async || sold.get() >= goal).await;
        };
        let faults = async {
            sells_more().await;
            for _ in 0..2 {
                silence(&links);
                sells_more().await;
            }
        };
        tokio::select! {
            _ = join_all((0..4).map(client)) => {}
            () = faults => {}
        }
        shop.check_books(activity).await;
    }))
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rslock_releases_a_lock_whose_connections_went_silent_while_it_was_held() {
    let nodes = Lab::of_process().shared(&REDLOCK).await.unwrap();
    let (links, option) = link_all(&nodes).await;
    let shop = &Shop::open_on("postgres", 1, "", &[option]).await;
    let settings = json!({"lock": {"ttl_ms": 600_000}});
    let activity = &shop.create("rslock", &[("tea", 9999)], settings).await;

    let stock = shop.lock_stock(activity).await;
    let fault = async {
        let blocked = "SELECT COUNT(*) FROM pg_stat_activity \
                       WHERE datname = current_database() AND wait_event_type = 'Lock'";
        eventually("the holder waits", async || shop.number(blocked).await > 0).await;
        silence(&links);
        drop(stock);
    };
    tokio::join!(sells(shop, activity), fault);
    wait_for_prompt_sale(shop, activity, "before the lease ends").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rslock_recovers_although_one_of_its_servers_is_frozen() {
    let nodes = Lab::of_process().start(&REDLOCK, &[]).await.unwrap();
    let (links, option) = link_all(&nodes[..3]).await;
    let shop = &Shop::open_on("sqlite", 1, "", &[option]).await;
    let activity = &shop.create("rslock", &[("tea", 9999)], json!({})).await;
    wait_for_prompt_sale(shop, activity, "at the start").await;

    nodes[0].process.pause().await;
    silence(&links);
    eventually("a sale", async || sells(shop, activity).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_connection_gives_up_its_place_in_the_pool_of_a_database_lock() {
    join_all([&POSTGRES, &MARIADB].map(async |kind| {
        let node = &Lab::of_process().shared(kind).await.unwrap()[0];
        let shop = Shop::open(kind.name, 0, "").await;
        let link = Link::to(node).await;
        let (_, url) = link.option(node, (kind.option, shop.database_url()));
        let pool = AnyPoolOptions::new()
            .max_connections(1)
            .test_before_acquire(false)
            .connect_lazy(&url)
            .unwrap();
        let database = Database::new(pool.clone());
        database.create_table().await.unwrap();
        eventually("the connection is idle", async || pool.num_idle() == 1).await;

        link.fail(Break::Silence);
        let client = LockClient::new(database);
        eventually(&format!("{} grants a lock", kind.name), async || {
            let name = Uuid::new_v4().to_string().parse().unwrap();
            client.acquire(&name).await.is_ok()
        })
        .await;
    }))
    .await;
}
