//! Servers that lose data or auth tokens in a restart, and clusters that lose a member.

use std::sync::{Arc, Mutex};
use std::time::Duration;

#[cfg(feature = "lock-etcd")]
use flashlock::lock::etcd::Etcd;
use flashlock::lock::redis::{Master, Redis};
use flashlock::lock::{AcquireError, LockClient, LockGuard, LockName, LockOptions};
use flashlock_lab::{Lab, Variable, server};
use tokio::time::{sleep, timeout};

use super::backend::{self, Backend};
use super::bed::{LONG, SOON, Servers, Testbed};
use super::contention;

fn name() -> LockName {
    "name".parse().unwrap()
}

/// Mutual exclusion holds when Redis restarts without an append-only file during a hold.
async fn check_restart_without_data(backend: &Backend) {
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
    // Take a snapshot early, so that the restart restores an outdated token counter.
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
        "a restarted server cannot know that the lock is held"
    );
    let other = client().acquire(&name()).await.unwrap();
    assert!(!guard.is_held(), "{}: two holders", backend.name);
    assert!(other.fencing_token() > guard.fencing_token() || !backend.has_tokens);
    other.release().await.unwrap();
}

#[tokio::test]
async fn redis_restart_preserves_mutual_exclusion() {
    check_restart_without_data(&backend::REDIS).await;
}

#[tokio::test]
async fn redlock_restart_preserves_mutual_exclusion() {
    check_restart_without_data(&backend::REDLOCK).await;
}

#[tokio::test]
async fn timeout_after_a_redis_restart_names_the_restart() {
    check_restart_error(&backend::REDIS).await;
}

#[tokio::test]
async fn timeout_after_a_redlock_restart_names_the_restart() {
    check_restart_error(&backend::REDLOCK).await;
}

/// Both the caller that contacts the server and those queued behind it learn about the restart.
async fn check_restart_error(backend: &Backend) {
    let lab = Lab::new().unwrap();
    let options = [("OPTIONS", "--appendonly no".to_string())];
    let nodes = lab.start(backend.server.unwrap(), &options).await.unwrap();
    for node in &nodes {
        node.restart().await.unwrap();
    }

    let urls: Vec<String> = nodes.iter().map(|node| node.url()).collect();
    let wait = Duration::from_secs(2);
    let client = (backend.client)(&urls).with(LockOptions { wait, ..LONG });
    let name = name();
    let (first, queued, impatient) = tokio::join!(
        client.acquire(&name),
        client.acquire(&name),
        client.try_acquire(&name)
    );
    for result in [first, queued, impatient] {
        let error = result.unwrap_err();
        assert!(matches!(error, AcquireError::Unknown(_)), "{error}");
        let message = error.to_string();
        assert!(message.contains("restarted without"), "{message}");
        assert!(message.contains("leases to expire"), "{message}");
    }

    // An outage during the restart delay is still reported as an outage.
    for node in &nodes {
        node.process.kill();
    }
    let message = client.acquire(&name).await.unwrap_err().to_string();
    assert!(!message.contains("restarted"), "{message}");
}

#[tokio::test]
async fn released_redis_lock_leaves_one_key_for_a_day() {
    let lab = Lab::new().unwrap();
    let nodes = lab.start(&server::redis::REDIS, &[]).await.unwrap();
    let redis = &nodes[0];
    let client = (backend::REDIS.client)(&[redis.url()]);
    let guard = client.acquire(&name()).await.unwrap();
    guard.release().await.unwrap();

    let keys = redis.sh("redis-cli -h $IP keys '*'").await.unwrap();
    assert_eq!(keys.trim(), "t:{name}:fence");
    let ttl = redis.sh("redis-cli -h $IP ttl 't:{name}:fence'").await;
    let ttl_s: u32 = ttl.unwrap().trim().parse().unwrap();
    assert!((86_300..=86_400).contains(&ttl_s), "{ttl_s}");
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

/// The lock stays available while any one of three members is paused, and exclusive under faults.
async fn loses_a_member(backend: &'static Backend) {
    let servers = Arc::new(Servers::start(backend).await);
    let bed = Testbed::new(&servers, "loses a member").await;
    let client = bed.client(LONG);
    bed.warm(&client).await;
    for node in &servers.nodes {
        node.process.pause().await;
        let work = async {
            for _ in 0..50 {
                // Electing a new leader takes a while.
                while let Err(error) = client.acquire(&bed.name).await.map(drop) {
                    assert!(!matches!(error, AcquireError::Busy), "{error}");
                }
            }
        };
        timeout(SOON * 3, work)
            .await
            .expect("the client should avoid the paused member");
        node.process.resume();
        sleep(Duration::from_secs(1)).await;
    }
    contention::mutual_exclusion_holds_under_faults(bed).await;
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

/// Retries until a master grants the lock, and asserts that the outage is never reported as `Busy`.
async fn acquired(client: &LockClient, name: &LockName) -> LockGuard {
    loop {
        match client.acquire(name).await {
            Ok(guard) => break guard,
            Err(error) => assert!(!matches!(error, AcquireError::Busy), "{error}"),
        }
    }
}

/// A paused master resumes after Sentinel has promoted a replica.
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
    // The old master still accepts writes until Sentinel demotes it.
    for _ in 0..30 {
        let rival = client().try_acquire(&name()).await;
        assert!(rival.is_err(), "two holders");
    }
    assert!(guard.is_held());
    let token = guard.fencing_token();
    guard.release().await.unwrap();
    // Fail back to the old master, which must not resume its old counter. Use another node's
    // sentinel, because the paused one stays in TILT mode for 30 seconds.
    let follow = "redis-cli -h $IP config set replica-priority 1
        until redis-cli -h $IP info replication | grep -q master_link_status:up
        do sleep 0.1; done";
    let lead = "until redis-cli -h $IP info replication | grep -q role:master; do
            redis-cli -h ${ALL##* } -p 26379 sentinel failover flashlock; sleep 0.3
        done";
    nodes[0].sh(follow).await.expect("it follows");
    nodes[0].sh(lead).await.expect("it leads");
    let guard = timeout(SOON * 6, acquired(&follower, &name()))
        .await
        .expect("the original master should grant the lock");
    assert!(guard.fencing_token() > token);
}

/// Locks keep working while slots are resharded and a master is killed.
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
        "redis-cli --cluster reshard $IP:6379 --cluster-from {} --cluster-to {} \
         --cluster-slots 500 --cluster-yes >&2",
        from.trim(),
        to.trim()
    );
    // On a busy machine, one command for all 2,000 slots could exceed the lab's time limit. Each step
    // needs the nodes to agree on their slots.
    let move_slots = async {
        for _ in 0..4 {
            let agreement = "until redis-cli --cluster check $IP:6379; do sleep 0.2; done";
            nodes[0].sh(agreement).await.unwrap();
            nodes[0].sh(&reshard).await.unwrap();
        }
    };
    let work_on = async {
        for _ in 0..50 {
            work().await;
        }
    };
    tokio::join!(move_slots, work_on);

    // Move the lock's key in a slot migration that outlasts the lease.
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
    assert!(guard.is_held(), "renewals did not follow the migrated key");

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
            "the client retried without backoff: {refusals} error replies"
        );
    }
}

/// On a busy machine, etcd can take longer to hash a password than the client waits for any call.
#[cfg(feature = "lock-etcd")]
mod alone {
    use super::*;

    /// A restarted etcd keeps its users but invalidates their auth tokens.
    #[tokio::test]
    async fn etcd_client_authenticates_again_after_restart() {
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
            .expect("the client should authenticate again");
    }
}
