//! An etcd that invalidates its auth tokens, or runs out of space.

use std::time::Duration;

use etcd_client::{Client, ConnectOptions, EventType, WatchOptions, WatchStream};
use flashlock::lock::backend::{Answer, Backend as _};
use flashlock::lock::etcd::Etcd;
use flashlock::lock::{LockClient, LockName};
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::etcd::ETCD;
use flashlock_lab::{Lab, Node};
use futures::future::join_all;
use tokio::time::{sleep, timeout};

use super::bed::{LONG, SOON, new_claim};

const PREFIX: &str = "locks/";
/// The file `conf` holds the key that signs the tokens.
const WITH_SIGNING_KEY: ServerKind = ServerKind {
    conf: "a signing key",
    ..ETCD
};
const JWT: &str = "jwt,priv-key=conf,sign-method=HS256";

async fn start(lab: &Lab, options: &str) -> Node {
    let options = [("OPTIONS", options.to_string())];
    let mut nodes = lab.start(&WITH_SIGNING_KEY, &options).await.unwrap();
    nodes.remove(0)
}

async fn administer(node: &Node, commands: &str) {
    let script = format!("set -e; export ETCDCTL_ENDPOINTS=$IP:2379; {commands}");
    node.sh(&script).await.unwrap();
}

/// Checks that each request succeeds at its first attempt after the tokens have become stale.
/// `invalidate` is the command that makes them so.
async fn check_every_request_logs_in_again(token_type: &str, invalidate: &str) {
    let lab = Lab::new().unwrap();
    let node = start(&lab, &format!("--bcrypt-cost 4 --auth-token {token_type}")).await;
    let setup = format!(
        "etcdctl role add shop; etcdctl role grant-permission shop --prefix readwrite {PREFIX}
         etcdctl user add shop:secret; etcdctl user grant-role shop shop
         etcdctl user add root:root; etcdctl auth enable"
    );
    administer(&node, &setup).await;

    let urls = [node.url()];
    let login = || ConnectOptions::new().with_user("shop", "secret");
    let make_tokens_stale = async || {
        let mut witness = Client::connect(&urls, Some(login())).await.unwrap();
        administer(&node, invalidate).await;
        let rejected = async {
            while witness.get(PREFIX, None).await.is_ok() {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(SOON * 2, rejected).await.expect("a stale token");
    };
    let holder = Etcd::new(&urls, PREFIX, login());
    let rival = Etcd::new(&urls, PREFIX, login());
    let name = "name".parse().unwrap();
    let mut first = new_claim(&name);
    let mut second = new_claim(&name);
    // The first digit of the owner selects one of the lease's keys, and a hand-over needs two.
    first.owner.replace_range(..1, "1");
    second.owner.replace_range(..1, "2");
    let mut waiter = new_claim(&name);
    assert!(!holder.release(&new_claim(&name)).await.unwrap());

    make_tokens_stale().await;
    let answer = holder.acquire(&mut first).await;
    assert!(matches!(answer, Ok(Answer::Granted)), "{answer:?}");

    make_tokens_stale().await;
    assert!(holder.renew(&first).await.unwrap());

    make_tokens_stale().await;
    let handed_over = holder.hand_over(&first, &mut second).await;
    assert!(
        matches!(handed_over, (Ok(true), Ok(Answer::Granted))),
        "{handed_over:?}"
    );
    let Answer::Busy(refused_watch) = rival.acquire(&mut waiter).await.unwrap() else {
        panic!("the lock should be held");
    };

    // A watch starts when its future is first polled.
    make_tokens_stale().await;
    refused_watch.await;
    let Answer::Busy(mut watch) = rival.acquire(&mut waiter).await.unwrap() else {
        panic!("the waiter should have kept its position");
    };
    let ended = timeout(Duration::from_millis(200), &mut watch).await;
    assert!(ended.is_err(), "the new watch was refused too");

    assert!(holder.release(&second).await.unwrap());
    watch.await;
    let answer = rival.acquire(&mut waiter).await;
    assert!(matches!(answer, Ok(Answer::Granted)), "{answer:?}");
}

#[tokio::test]
async fn a_client_logs_in_again_after_an_unrelated_role_is_added() {
    let add_role = "etcdctl --user root:root role add role-$(date +%s%N)";
    check_every_request_logs_in_again(JWT, add_role).await;
}

#[tokio::test]
async fn a_client_logs_in_again_after_its_token_has_expired() {
    check_every_request_logs_in_again(&format!("{JWT},ttl=3s"), "true").await;
}

#[tokio::test]
async fn a_client_logs_in_again_after_its_password_is_set_again() {
    let set_password =
        "echo secret | etcdctl --user root:root user passwd shop --interactive=false";
    check_every_request_logs_in_again("simple", set_password).await;
}

/// etcd checks its quota before it proposes a write, and again when it applies it. If only the
/// second check fails, it reports an error for a write that has succeeded.
#[tokio::test(flavor = "multi_thread")]
async fn a_full_database_leaks_no_lock() {
    const ROUNDS_MAX: usize = 20;

    let lab = Lab::new().unwrap();
    // With batches of one, the size that etcd checks grows with every write.
    let options = "--quota-backend-bytes 1000000 --backend-batch-limit 1";
    let node = start(&lab, options).await;
    let new_client = || LockClient::new(Etcd::new(&[node.url()], PREFIX, ConnectOptions::new()));
    let client = new_client().with(LONG);
    let rival = new_client().with(LONG);
    let names: Vec<LockName> = (0..16).map(|n| n.to_string().parse().unwrap()).collect();

    for _ in 0..ROUNDS_MAX {
        let ungranted_keys = lock_until_full(&node, &client, &names).await;
        let free_space = r#"etcdctl del filler
            revision=$(etcdctl get filler -w fields | awk '/"Revision"/ { print $3 }')
            etcdctl compact --physical $revision; etcdctl defrag; etcdctl alarm disarm"#;
        administer(&node, free_space).await;

        for name in &names {
            let acquired = timeout(SOON * 3, rival.acquire(name)).await;
            let guard = acquired.expect("the lock was leaked").unwrap();
            guard.release().await.unwrap();
        }
        if ungranted_keys > 0 {
            return;
        }
    }
    panic!("etcd applied none of the writes that it refused");
}

/// Uses each lock repeatedly while the database fills up. Returns the number of keys that etcd
/// created for acquisitions that failed.
async fn lock_until_full(node: &Node, client: &LockClient, names: &[LockName]) -> usize {
    let end_marker = format!("{PREFIX}end");
    let mut etcd = Client::connect([node.url()], None).await.unwrap();
    let marked = etcd.put(end_marker.as_str(), "", None).await.unwrap();
    let from_now = WatchOptions::new()
        .with_prefix()
        .with_start_revision(marked.header().unwrap().revision() + 1);
    let watch = etcd.watch(PREFIX, Some(from_now)).await.unwrap();

    let count_grants = async |name: &LockName| {
        let mut grants = 0;
        while let Ok(guard) = client.acquire(name).await {
            grants += 1;
            drop(guard.release().await);
        }
        grants
    };
    let fill = async |mut etcd: Client| {
        while etcd.put("filler", vec![0; 50_000], None).await.is_ok() {}
    };
    let (grants, _) = tokio::join!(
        join_all(names.iter().map(count_grants)),
        join_all((0..4).map(|_| fill(etcd.clone())))
    );

    etcd.delete(end_marker.as_str(), None).await.unwrap();
    count_created_keys(watch, &end_marker).await - grants.iter().sum::<usize>()
}

async fn count_created_keys(mut watch: WatchStream, end_marker: &str) -> usize {
    let mut count = 0;
    loop {
        for event in watch.message().await.unwrap().unwrap().events() {
            if event.kv().unwrap().key() == end_marker.as_bytes() {
                return count;
            }
            count += usize::from(event.event_type() == EventType::Put);
        }
    }
}
