//! A ZooKeeper that refuses some requests, or has used all sequence numbers of a directory.

use std::fs;
use std::ops::Range;
use std::time::Duration;

use flashlock::lock::backend::{Answer, Backend as _, CallError};
use flashlock::lock::zookeeper::ZooKeeper;
use flashlock::lock::{AcquireError, LockClient, LockName, ReleaseError};
use flashlock_lab::server::zookeeper::ZOOKEEPER;
use flashlock_lab::{Lab, Node};
use futures::future::join_all;
use tokio::time::{sleep, timeout};
use zookeeper_client::{Acl, Acls, AuthId, Client, CreateMode, Permission};

use super::bed::{LONG, SOON, new_claim};

const DIRECTORY: &str = "/locks/name";

/// A server on which [`DIRECTORY`] exists, and is not removed when it is empty.
struct Server {
    node: Node,
    _lab: Lab,
}

impl Server {
    async fn start() -> Self {
        let lab = Lab::new().unwrap();
        let options = [("OPTIONS", "enforceQuota=true preAllocSize=64".to_string())];
        let node = lab.start(&ZOOKEEPER, &options).await.unwrap().remove(0);
        let server = Self { node, _lab: lab };
        server.create("/locks", "").await;
        server.create(DIRECTORY, "").await;
        server
    }

    fn backend(&self) -> ZooKeeper {
        ZooKeeper::new(&self.node.url(), "/locks")
    }

    fn client(&self) -> LockClient {
        LockClient::new(self.backend()).with(LONG)
    }

    async fn session(&self) -> Client {
        Client::connect(&self.node.url()).await.unwrap()
    }

    async fn create(&self, path: &str, data: &str) {
        let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
        let zk = self.session().await;
        zk.create(path, data.as_bytes(), &options).await.unwrap();
    }

    /// Sets what clients may do in the directory, besides changing its ACL.
    async fn permit(&self, permission: Permission) {
        let acl = [Acl::new(permission | Permission::ADMIN, AuthId::anyone())];
        let zk = self.session().await;
        zk.set_acl(DIRECTORY, &acl, None).await.unwrap();
    }

    async fn wait_for_nodes(&self, count: usize) {
        let zk = self.session().await;
        let reached = async {
            while zk.list_children(DIRECTORY).await.unwrap().len() != count {
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(SOON, reached).await.expect("a node was leaked");
    }

    /// Sets the directory's next sequence number, by editing the transaction log.
    async fn skip_to_sequence(&self, next: i32) {
        let marker = format!("{DIRECTORY}/marker");
        self.create(&marker, "").await;
        self.session().await.delete(&marker, None).await.unwrap();
        self.node.process.kill();

        let file = self.node.dir.join("data/version-2/log.1");
        let mut log = fs::read(&file).unwrap();
        let path_at = find(&log, marker.as_bytes());
        let record = record_around(&log, path_at);
        // The node's ACL is followed by its ephemeral flag, and then by its parent's counter.
        let counter_at = path_at + find(&log[path_at..], b"anyone") + "anyone".len() + 1;
        log[counter_at..][..4].copy_from_slice(&next.to_be_bytes());
        let checksum = adler32(&log[record.clone()]).to_be_bytes();
        log[record.start - RECORD_HEADER_BYTES..][..8].copy_from_slice(&checksum);
        fs::write(&file, log).unwrap();
        self.node.restart().await.unwrap();
    }
}

const LOG_HEADER_BYTES: usize = 16;
/// A checksum of eight bytes, and a length of four.
const RECORD_HEADER_BYTES: usize = 12;

fn find(bytes: &[u8], part: &[u8]) -> usize {
    let mut windows = bytes.windows(part.len());
    windows.position(|window| window == part).unwrap()
}

/// Returns the body of the log record that contains `offset`. One byte separates two records.
fn record_around(log: &[u8], offset: usize) -> Range<usize> {
    let mut start = LOG_HEADER_BYTES + RECORD_HEADER_BYTES;
    loop {
        let length = u32::from_be_bytes(log[start - 4..start].try_into().unwrap());
        let body = start..start + length as usize;
        if body.contains(&offset) {
            return body;
        }
        start = body.end + 1 + RECORD_HEADER_BYTES;
    }
}

fn adler32(bytes: &[u8]) -> u64 {
    const MODULUS: u64 = 65_521;
    let mut low = 1;
    let mut high = 0;
    for byte in bytes {
        low = (low + u64::from(*byte)) % MODULUS;
        high = (high + low) % MODULUS;
    }
    (high << 16) | low
}

fn name() -> LockName {
    "name".parse().unwrap()
}

#[tokio::test]
async fn a_hand_over_succeeds_at_the_limit_of_a_quota() {
    let server = Server::start().await;
    let backend = server.backend();
    let mut held = new_claim(&name());
    backend.acquire(&mut held).await.unwrap();

    // The root, the directory and one claim.
    let quota = "/zookeeper/quota/locks";
    server.create(quota, "").await;
    let limits = format!("{quota}/zookeeper_limits");
    server.create(&limits, "countHardLimit=3").await;
    let usage = format!("{quota}/zookeeper_stats");
    server.create(&usage, "count=0,bytes=0").await;
    let refused = backend.acquire(&mut new_claim(&name())).await.unwrap_err();
    assert!(refused.to_string().contains("quota"), "{refused}");

    let handed_over = backend.hand_over(&held, &mut new_claim(&name())).await;
    assert!(
        matches!(handed_over, (Ok(true), Ok(Answer::Granted))),
        "{handed_over:?}"
    );
    server.wait_for_nodes(1).await;
}

#[tokio::test]
async fn a_request_that_an_acl_denies_leaks_no_node() {
    let server = Server::start().await;
    let client = server.client();

    // A hand-over cannot create the next node, or cannot list the queue afterwards.
    for permitted in [Permission::READ, Permission::CREATE] {
        let guard = client.acquire(&name()).await.unwrap();
        server.permit(permitted | Permission::DELETE).await;
        let name = name();
        let (next, released) = tokio::join!(biased; client.acquire(&name), guard.release());
        released.unwrap();
        assert!(
            matches!(next, Err(AcquireError::Unavailable(_))),
            "{next:?}"
        );
        let next = client.acquire(&name).await;
        assert!(
            matches!(next, Err(AcquireError::Unavailable(_))),
            "{next:?}"
        );

        server.permit(Permission::ALL).await;
        server.wait_for_nodes(0).await;
    }

    let guard = client.acquire(&name()).await.unwrap();
    server.permit(Permission::READ | Permission::CREATE).await;
    let released = guard.release().await;
    assert!(
        matches!(released, Err(ReleaseError::Pending(_))),
        "{released:?}"
    );
    server.permit(Permission::ALL).await;
    server.wait_for_nodes(0).await;
}

#[tokio::test]
async fn no_lock_is_granted_after_the_last_sequence_number() {
    let server = Server::start().await;
    server.skip_to_sequence(i32::MAX - 2).await;
    let backend = server.backend();
    let mut holder = new_claim(&name());
    let mut waiter = new_claim(&name());
    let answer = backend.acquire(&mut holder).await;
    assert!(matches!(answer, Ok(Answer::Granted)), "{answer:?}");
    let answer = backend.acquire(&mut waiter).await;
    assert!(matches!(answer, Ok(Answer::Busy(_))), "{answer:?}");

    // Concurrent claims can receive negative numbers, and the others share the maximum.
    let mut late: Vec<_> = (0..8).map(|_| new_claim(&name())).collect();
    for answer in join_all(late.iter_mut().map(|claim| backend.acquire(claim))).await {
        assert!(
            matches!(answer, Err(CallError::Unavailable(_))),
            "{answer:?}"
        );
    }
    assert!(backend.release(&holder).await.unwrap());
    let answer = backend.acquire(&mut waiter).await;
    assert!(matches!(answer, Ok(Answer::Granted)), "{answer:?}");
    for claim in late.iter().chain([&waiter]) {
        assert!(backend.release(claim).await.unwrap());
    }

    let client = server.client();
    let error = client.acquire(&name()).await.unwrap_err().to_string();
    assert!(error.contains("/locks/name has used all"), "{error}");
    server.wait_for_nodes(0).await;
    let zk = server.session().await;
    zk.delete(DIRECTORY, None).await.unwrap();
    let guard = client.acquire(&name()).await.unwrap();
    assert!(guard.fencing_token() > waiter.token);
}
