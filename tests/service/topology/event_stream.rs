//! A full event stream drops only the entries that every consumer group has acknowledged.

use std::collections::BTreeSet;

use flashlock_lab::Node;
use flashlock_lab::server::redis::REDIS;
use redis::AsyncCommands;
use redis::aio::MultiplexedConnection;
use redis::streams::{StreamReadOptions, StreamReadReply};
use serde_json::json;

use super::fixture::*;
use crate::service::shop::{Shop, eventually};

const STREAM: &str = "flashlock:events";

struct Group {
    name: &'static str,
    redis: MultiplexedConnection,
    /// The ids of the events that the group has read.
    events: BTreeSet<String>,
    unacknowledged: Vec<String>,
}

impl Group {
    async fn create(node: &Node, name: &'static str) -> Self {
        let client = redis::Client::open(node.url()).unwrap();
        let mut redis = client.get_multiplexed_async_connection().await.unwrap();
        let () = redis
            .xgroup_create_mkstream(STREAM, name, "0")
            .await
            .unwrap();
        Self {
            name,
            redis,
            events: BTreeSet::new(),
            unacknowledged: Vec::new(),
        }
    }

    async fn read(&mut self) {
        let options = StreamReadOptions::default().group(self.name, "consumer");
        let read = self.redis.xread_options(&[STREAM], &[">"], &options);
        let reply: StreamReadReply = read.await.unwrap();
        for entry in reply.keys.into_iter().flat_map(|key| key.ids) {
            self.events.insert(entry.get("id").unwrap());
            self.unacknowledged.push(entry.id);
        }
    }

    async fn acknowledge(&mut self) {
        for entry in std::mem::take(&mut self.unacknowledged) {
            let () = self.redis.xack(STREAM, self.name, &[entry]).await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn events_wait_in_the_outbox_until_the_slowest_group_has_acknowledged() {
    let nodes = start_all(&REDIS).await;
    let node = &nodes[0];
    let grant = documented("Redis ACL").replace("redis-cli", "redis-cli -e -h $IP");
    node.sh(&grant).await.unwrap();
    let restricted = [(REDIS.option, format!("redis://shop:{SECRET}@{}", node.ip))];
    let mut fast = Group::create(node, "fast").await;
    let mut slow = Group::create(node, "slow").await;
    let options = "--event-stream --event-stream-max 20";
    let shop = &Shop::open_on("sqlite", 1, options, &restricted).await;
    let activity = &shop.create("db-version", &[("tea", 40)], json!({})).await;
    buy_all(shop, activity, "u", 40).await;
    wait_for_outbox(shop, "TRUE", 20).await;

    // An entry that was read may be needed again until it is acknowledged, as after a crash.
    fast.read().await;
    fast.acknowledge().await;
    slow.read().await;
    let oldest = slow.unacknowledged.remove(0);
    slow.acknowledge().await;
    wait_for_alarm(
        shop,
        0,
        r#"the consumer group \"slow\" has not acknowledged"#,
    )
    .await;
    assert_eq!(shop.number("SELECT COUNT(*) FROM outbox").await, 20);
    assert!(
        redis(node, &format!("xrange {STREAM} - + count 1"))
            .await
            .starts_with(&oldest)
    );

    slow.unacknowledged.push(oldest);
    slow.acknowledge().await;
    shop.execute("UPDATE outbox SET next_at = 0").await;
    wait_for_outbox(shop, "TRUE", 0).await;
    for mut group in [fast, slow] {
        group.read().await;
        assert_eq!(group.events.len(), 40, "{}", group.name);
    }
    assert_eq!(redis(node, &format!("xlen {STREAM}")).await, "20");
    wait_for_no_alarm(shop, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_beyond_a_lowered_limit_keeps_its_unread_entries_and_then_shrinks() {
    let nodes = start_all(&REDIS).await;
    let node = &nodes[0];
    let mut group = Group::create(node, "billing").await;
    redis(
        node,
        &format!("-r 300 xadd {STREAM} '*' id old payload old"),
    )
    .await;
    let options = "--event-stream --event-stream-max 5";
    let shop = &Shop::open_on("sqlite", 1, options, &[flashlock_lab::option(&nodes)]).await;
    let activity = &shop.create("db-version", &[("tea", 9)], json!({})).await;
    shop.buy(0, activity, "ann", "1", "tea").await;
    wait_for_outbox(shop, "last_error LIKE '%billing%'", 1).await;

    group.read().await;
    assert_eq!(group.unacknowledged.len(), 300);
    group.acknowledge().await;
    let length = async || redis(node, &format!("xlen {STREAM}")).await;
    eventually("the stream has its limit", async || length().await == "5").await;
    wait_for_outbox(shop, "TRUE", 0).await;
}
