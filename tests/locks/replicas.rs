//! A Redis lock is granted only once the master's online replicas have it.

use std::time::Duration;

use flashlock::lock::redis::{Master, Redis, RedisCluster};
use flashlock::lock::{AcquireError, LockClient, LockName, LockOptions};
use flashlock_lab::server::redis::{REDIS, REPLICATED, SENTINEL};
use flashlock_lab::{Lab, Node};
use futures::future::join_all;
use tokio::time::sleep;

use super::bed::LONG;
use crate::service::shop::eventually;

const TIMEOUT: Duration = Duration::from_secs(1);
/// A paused replica stays online, and acknowledges nothing new.
const STALL: &str = "redis-cli -e -h $IP client pause 60000 write";
const RESUME: &str = "redis-cli -e -h $IP client unpause";

fn name(text: impl ToString) -> LockName {
    text.to_string().parse().unwrap()
}

async fn run_on(nodes: &[Node], script: &str) {
    for node in nodes {
        node.sh(script).await.unwrap();
    }
}

async fn is_granted(client: &LockClient, lock: &str) -> bool {
    match client.acquire(&name(lock)).await {
        Ok(guard) => guard.release().await.is_ok(),
        Err(_) => false,
    }
}

/// Returns once a grant has failed because of the replicas. They are counted once a second.
async fn wait_for_refusal(client: &LockClient) {
    eventually("a grant waits for the replicas", async || {
        let acquired = client.acquire(&name("stalled")).await;
        matches!(acquired, Err(AcquireError::Unknown(cause)) if cause.to_string().contains("replicas"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn on_sentinel_a_grant_waits_for_every_replica_and_a_renewal_for_none() {
    let patient = [("DOWN_AFTER_MS", "60000".to_string())];
    let nodes = Lab::of_process().start(&SENTINEL, &patient).await.unwrap();
    let backend = || {
        let sentinel = [format!("redis://{}:26379", nodes[0].ip)];
        let master = Master::new("redis://flashlock").unwrap();
        Redis::of(master.known_to(&sentinel).unwrap(), "t:", TIMEOUT)
    };
    let client = &LockClient::new(backend()).with(LONG);
    let ttl = Duration::from_secs(3);
    let short = client.with(LockOptions { ttl, ..LONG });
    let held = short.acquire(&name("held")).await.unwrap();

    // One of two replicas is enough to stop the grants.
    run_on(&nodes[2..], STALL).await;
    tokio::join!(wait_for_refusal(client), async {
        let names = Vec::from_iter((0..50).map(name));
        let acquired = join_all(names.iter().map(|name| client.acquire(name))).await;
        assert!(acquired.iter().all(Result::is_err));
        sleep(ttl).await;
    });
    assert!(held.is_held());
    let without_wait = LockClient::new(backend().without_replica_wait());
    assert!(is_granted(&without_wait, "other").await);

    // The refused grants have left nothing behind, and a replica that is gone is not awaited.
    nodes[2].process.kill();
    eventually("it is granted", async || {
        is_granted(client, "stalled").await
    })
    .await;
    run_on(&nodes[1..2], STALL).await;
    wait_for_refusal(client).await;
    nodes[1].process.kill();
    eventually("it is granted", async || {
        is_granted(client, "stalled").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn on_a_cluster_a_grant_waits_for_the_replica_of_its_master() {
    let patient = [("OPTIONS", "--cluster-node-timeout 60000".to_string())];
    let nodes = Lab::of_process()
        .start(&REPLICATED, &patient)
        .await
        .unwrap();
    let backend = || RedisCluster::new(&[nodes[0].url()], "t:", TIMEOUT).unwrap();
    let client = LockClient::new(backend()).with(LONG);

    run_on(&nodes[3..], STALL).await;
    wait_for_refusal(&client).await;
    let without_wait = LockClient::new(backend().without_replica_wait());
    assert!(is_granted(&without_wait, "other").await);
    run_on(&nodes[3..], RESUME).await;
    eventually("it is granted", async || {
        is_granted(&client, "stalled").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_without_wait_grants_despite_its_replica() {
    let lab = Lab::of_process();
    let options = [("OPTIONS", "--rename-command WAIT hidden".to_string())];
    let master = &lab.start(&REDIS, &options).await.unwrap()[0];
    let options = [("OPTIONS", format!("--replicaof {} 6379", master.ip))];
    let replica = lab.start(&REDIS, &options).await.unwrap();
    let online = "redis-cli -h $IP info replication | grep -q state=online";
    eventually("it is online", async || master.sh(online).await.is_ok()).await;

    run_on(&replica, STALL).await;
    let client = LockClient::new(Redis::new(master.url(), "t:", TIMEOUT).unwrap());
    assert!(is_granted(&client, "name").await);
}
