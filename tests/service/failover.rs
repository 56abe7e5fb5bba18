//! A Redis failover behind one address, as with a load balancer or a DNS name. Existing connections
//! stay open, but lead to a replica.

use flashlock_lab::Lab;
use flashlock_lab::server::redis::REDIS;
use serde_json::json;

use super::link::Link;
use super::shop::{Shop, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn gate_lock_and_event_stream_reconnect_to_the_new_master() {
    let options = [("OPTIONS", "--protected-mode no".to_string())];
    let old = Lab::of_process().start(&REDIS, &options).await.unwrap();
    let new = Lab::of_process()
        .start(&REDIS, &options)
        .await
        .unwrap()
        .remove(0);
    let follow = format!(
        "redis-cli -h $IP CONFIG SET replica-announce-ip $IP; redis-cli -h $IP REPLICAOF {} 6379",
        old[0].ip
    );
    new.sh(&follow).await.unwrap();
    let link = Link::to(&old[0]).await;
    let shop = &Shop::open_on(
        "postgres",
        1,
        "--event-stream",
        &[link.option(&old[0], flashlock_lab::option(&old))],
    )
    .await;

    let mut sales = Vec::new();
    for (strategy, booking, status) in [
        ("redis-lua", "async", 202),
        ("redis-watch", "async", 202),
        ("redis-set-nx", "sync", 201),
    ] {
        sales.push((
            shop.create(strategy, &[("tea", 10_000)], json!({"booking": booking}))
                .await,
            status,
        ));
    }
    let sell_through_redis = async |phase: &str| {
        for (activity, status) in &sales {
            let buy = async || {
                shop.click(
                    0,
                    activity,
                    &format!("{phase}{}", uuid::Uuid::new_v4()),
                    "1",
                    "tea",
                )
                .await
            };
            eventually(phase, async || buy().await.status == *status).await;
        }
    };
    sell_through_redis("before").await;

    // A command that timed out during the failover would cause a reconnect, and so hide a stale
    // connection.
    shop.services[0].process.pause().await;
    eventually("the failover starts", async || {
        old[0].sh("redis-cli -e -h $IP FAILOVER").await.is_ok()
    })
    .await;
    eventually("the replica is promoted", async || {
        new.facts().await["role"] == "master"
    })
    .await;
    link.redirect(&new);
    shop.services[0].process.resume();

    sell_through_redis("after").await;
    let stream = async || {
        new.sh("redis-cli -h $IP XRANGE flashlock:events - +")
            .await
            .unwrap()
    };
    eventually("events reach the new master", async || {
        stream().await.contains("after")
    })
    .await;
    for (activity, _) in &sales {
        shop.rest(activity).await;
    }
}
