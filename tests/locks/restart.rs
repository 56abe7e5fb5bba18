//! Servers that restart without their data or their logins, and clusters that lose a member.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use flashlock::lab::{Lab, Variable};
#[cfg(feature = "lock-etcd")]
use flashlock::lock::etcd::Etcd;
use flashlock::lock::redis::{Master, Redis};
use flashlock::lock::{AcquireError, LockClient, LockGuard, LockName, LockOptions};
use flashlock::server;
use tokio::time::{sleep, timeout};

use super::backend::{self, Backend};
use super::bed::{Bed, LONG, SOON, Servers};
use super::contention;

fn name() -> LockName {
    "name".parse().unwrap()
}

/// A holder that hears of nothing, and servers that restart in turn with the default settings.
async fn forgets(backend: &Backend) {
    let lab = Lab::new().unwrap();
    let default: [Variable; 1] = [("OPTIONS", "--appendonly no".to_string())];
    let nodes = lab.start(backend.server.unwrap(), &default).await.unwrap();
    let urls: Vec<String> = nodes.iter().map(|node| node.url()).collect();
    let ttl = Duration::from_secs(4);
    let options = LockOptions {
        ttl,
        hold_max: ttl,
        wait: Duration::from_secs(30),
    };
    let client = || (backend.client)(&urls).with(options);
    // What comes back is a counter that was saved some tokens ago.
    client()
        .acquire(&name())
        .await
        .unwrap()
        .release()
        .await
        .unwrap();
    for node in &nodes {
        node.sh("redis-cli -h $IP save").await.unwrap();
    }
    client()
        .acquire(&name())
        .await
        .unwrap()
        .release()
        .await
        .unwrap();
    let guard = client().acquire(&name()).await.unwrap();
    for node in nodes.iter().take(nodes.len() / 2 + 1) {
        node.process.kill();
        node.restart().await.unwrap();
    }
    let undecided = client().try_acquire(&name()).await;
    assert!(
        !matches!(undecided, Err(AcquireError::Busy)),
        "it does not know"
    );
    let other = client().acquire(&name()).await.unwrap();
    assert!(!guard.is_held(), "{}: two hold the lock", backend.name);
    assert!(other.fencing_token() > guard.fencing_token() || !backend.has_tokens);
    other.release().await.unwrap();
}

#[tokio::test]
async fn redis_that_forgot_its_locks() {
    forgets(&backend::REDIS).await;
}

#[tokio::test]
async fn redlock_nodes_that_forgot_their_locks() {
    forgets(&backend::REDLOCK).await;
}

#[tokio::test]
async fn redlock_on_one_server() {
    let lab = Lab::new().unwrap();
    let nodes = lab
        .start(backend::REDIS.server.unwrap(), &[])
        .await
        .unwrap();
    let urls: Vec<String> = (0..3).map(|n| format!("{}/{n}", nodes[0].url())).collect();
    let client = (backend::REDLOCK.client)(&urls).with(LockOptions::default());
    let refused = client.acquire(&name()).await;
    let is_named = |error: &AcquireError| error.to_string().contains("the same server");
    assert!(refused.as_ref().is_err_and(is_named), "{refused:?}");
}

/// Whichever of three members hangs, the others go on; and whatever fails, one client at a time holds the lock.
async fn loses_a_member(backend: &'static Backend) {
    let servers = Arc::new(Servers::start(backend).await);
    let bed = Bed::new(&servers, "loses a member").await;
    let client = bed.client(LONG);
    bed.warm(&client).await;
    for node in &servers.nodes {
        node.process.pause().await;
        let work = async {
            for _ in 0..50 {
                // A leader that hangs is replaced after a while.
                while let Err(error) = client.acquire(&bed.name).await.map(drop) {
                    assert!(!matches!(error, AcquireError::Busy), "{error}");
                }
            }
        };
        timeout(SOON * 3, work)
            .await
            .expect("it waits for the one that hangs");
        node.process.resume();
        sleep(Duration::from_secs(1)).await;
    }
    contention::excludes_whatever_fails(bed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn zookeeper_ensemble() {
    loses_a_member(&backend::ENSEMBLE).await;
}

#[cfg(feature = "lock-etcd")]
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn etcd_cluster() {
    loses_a_member(&backend::ETCD_CLUSTER).await;
}

/// A restarted etcd knows its users, but not who has logged in.
#[cfg(feature = "lock-etcd")]
#[tokio::test]
async fn etcd_that_forgot_a_login() {
    use etcd_client::{Client, ConnectOptions};

    let lab = Lab::new().unwrap();
    let nodes = lab.start(backend::ETCD.server.unwrap(), &[]).await.unwrap();
    let mut etcd = Client::connect([nodes[0].url()], None).await.unwrap();
    etcd.user_add("root", "secret", None).await.unwrap();
    etcd.user_grant_role("root", "root").await.unwrap();
    etcd.auth_enable().await.unwrap();
    let user = ConnectOptions::new().with_user("root", "secret");
    let client = LockClient::new(Etcd::new(&[nodes[0].url()], "locks/", user));
    client
        .acquire(&name())
        .await
        .unwrap()
        .release()
        .await
        .unwrap();
    nodes[0].restart().await.unwrap();
    let again = async {
        while client.acquire(&name()).await.is_err() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(SOON, again)
        .await
        .expect("it goes on with the old login");
}

/// As soon as there is a master: until then it hears of an outage, and of no holder.
async fn acquired(client: &LockClient, name: &LockName) -> LockGuard {
    loop {
        match client.acquire(name).await {
            Ok(guard) => break guard,
            Err(error) => assert!(!matches!(error, AcquireError::Busy), "{error}"),
        }
    }
}

/// A master that stood still for a while and goes on as one, though the sentinels have promoted a replica.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn redis_behind_sentinels() {
    let lab = Lab::new().unwrap();
    let nodes = lab.start(&server::redis::SENTINEL, &[]).await.unwrap();
    let sentinels: Vec<String> = nodes
        .iter()
        .map(|node| format!("redis://{}:26379", node.ip))
        .collect();
    let client = || {
        let master = Master::new("redis://flashlock")
            .unwrap()
            .known_to(&sentinels)
            .unwrap();
        LockClient::new(Redis::of(master, "t:", Duration::from_secs(1))).with(LONG)
    };
    let follower = client();
    let earlier = follower.acquire(&name()).await.unwrap();
    let token = earlier.fencing_token();
    earlier.release().await.unwrap();
    nodes[0].process.pause().await;
    let guard = timeout(SOON * 6, acquired(&follower, &name()))
        .await
        .expect("a replica takes over");
    assert!(guard.fencing_token() > token);
    nodes[0].process.resume();
    // It takes itself for the master until the others tell it.
    for _ in 0..30 {
        let rival = client().try_acquire(&name()).await;
        assert!(rival.is_err(), "two hold the lock");
    }
    assert!(guard.is_held());
    let token = guard.fencing_token();
    guard.release().await.unwrap();
    // It is the master again, and has the counter that it had. Its own sentinel stood still too, and does nothing for
    // half a minute.
    let follow = "redis-cli -h $IP config set replica-priority 1
        until redis-cli -h $IP info replication | grep -q master_link_status:up; do sleep 0.1; done";
    let lead = "until redis-cli -h $IP info replication | grep -q role:master; do
            redis-cli -h ${ALL##* } -p 26379 sentinel failover flashlock; sleep 0.3
        done";
    nodes[0].sh(follow).await.expect("it follows");
    nodes[0].sh(lead).await.expect("it leads");
    let guard = timeout(SOON * 6, acquired(&follower, &name()))
        .await
        .expect("its lock serves");
    assert!(guard.fencing_token() > token);
}

/// Three masters and three replicas: slots are moved, then a master is killed, while locks are in use.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn redis_cluster_that_changes() {
    let lab = Lab::new().unwrap();
    let nodes = lab.start(&server::redis::REPLICATED, &[]).await.unwrap();
    let client = (backend::CLUSTER.client)(&[nodes[0].url()]).with(LONG);
    let tokens = Arc::new(Mutex::new([0; 24]));
    let work = async || {
        for n in 0..24 {
            let name: LockName = format!("lock {n}").parse().unwrap();
            let guard = acquired(&client, &name).await;
            let token = guard.fencing_token().unwrap();
            let earlier = std::mem::replace(&mut tokens.lock().unwrap()[n], token);
            assert!(token > earlier, "{token} after {earlier}");
            drop(guard.release().await);
        }
    };
    work().await;
    let to = nodes[1].sh("redis-cli -h $IP cluster myid").await.unwrap();
    let from = nodes[0].sh("redis-cli -h $IP cluster myid").await.unwrap();
    let reshard = format!(
        "redis-cli --cluster reshard $IP:6379 --cluster-from {} --cluster-to {} --cluster-slots 2000 --cluster-yes",
        from.trim(),
        to.trim()
    );
    let move_slots = async { nodes[0].sh(&reshard).await.unwrap() };
    let work_on = async {
        for _ in 0..50 {
            work().await;
        }
    };
    tokio::join!(move_slots, work_on);

    // A slot that moves for longer than a lease, and its lock ahead of it.
    let ttl = Duration::from_secs(1);
    let guard = client
        .with(LockOptions { ttl, ..LONG })
        .acquire(&"b".parse().unwrap())
        .await
        .unwrap();
    let third = nodes[2].sh("redis-cli -h $IP cluster myid").await.unwrap();
    let begin = format!(
        "redis-cli -e -h $IP cluster setslot 3300 importing {}",
        from.trim()
    );
    nodes[2].sh(&begin).await.unwrap();
    let go_ahead = format!(
        "redis-cli -e -h $IP cluster setslot 3300 migrating {} &&
         redis-cli -e -h $IP migrate {} 6379 '' 0 1000 keys 't:{{b}}:lock'",
        third.trim(),
        nodes[2].ip
    );
    nodes[0].sh(&go_ahead).await.unwrap();
    sleep(ttl * 2).await;
    assert!(guard.is_held(), "its renewals stay behind");

    nodes[1].process.kill();
    timeout(SOON * 6, work())
        .await
        .expect("a replica takes over");
    for node in [&nodes[0], &nodes[2]] {
        let refusals =
            "redis-cli -h $IP info stats | grep -o 'total_error_replies:.*' | tr -dc 0-9";
        let refusals: u32 = node.sh(refusals).await.unwrap().parse().unwrap();
        println!("{refusals} refusals");
        assert!(
            refusals < 1000,
            "it is asked for the lost master without a pause: {refusals} refusals"
        );
    }
}
