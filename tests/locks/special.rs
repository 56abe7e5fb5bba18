//! Failure modes that are specific to one backend.

use std::time::Duration;

use flashlock::lock::backend::{Answer, Backend as _};
use flashlock::lock::zookeeper::ZooKeeper;
use flashlock::lock::{AcquireError, LockClient, LockOptions, database::Database};
use sqlx::pool::PoolOptions;
use tokio::time::{sleep, timeout};

use super::backend::pool;
use super::bed::{LONG, Link, SHORT, SOON, Testbed, new_claim};

/// ZooKeeper may still have the nodes of a session that the client has abandoned.
pub(crate) async fn session_that_ended_holds_nothing(bed: Testbed) {
    let new_session = || ZooKeeper::new(&bed.servers.urls[0], "/locks");
    let old = new_session();
    let new = new_session();
    let mut claim = new_claim(&bed.name);
    assert!(matches!(old.acquire(&mut claim).await, Ok(Answer::Granted)));
    assert!(old.renew(&claim).await.unwrap());
    assert!(
        !new.renew(&claim).await.unwrap(),
        "a node of an abandoned session was renewed"
    );
    let granted = new.acquire(&mut claim).await;
    assert!(granted.is_err(), "{granted:?}");
    assert!(new.release(&claim).await.unwrap());
}

/// If an ACL denies Pub/Sub, `INFO` and `CLIENT`, the client falls back to polling.
pub(crate) async fn works_with_a_restricted_acl(bed: Testbed) {
    let node = &bed.servers.nodes[0];
    let rights = "~t:* resetchannels +@read +@write +@scripting +time +hello +ping";
    node.sh(&format!(
        "redis-cli -h $IP acl setuser few on '>rights' {rights}"
    ))
    .await
    .unwrap();
    let url = node.url().replace("redis://", "redis://few:rights@");
    let clients = [0; 2].map(|_| (bed.backend.client)(std::slice::from_ref(&url)).with(LONG));
    let guard = bed.acquired(&clients[0]).await;
    bed.assert_refused(&clients[1]).await;
    let waiting = tokio::spawn({
        let bed = bed.clone();
        let rival = clients[1].clone();
        async move { bed.acquired(&rival).await }
    });
    sleep(Duration::from_millis(100)).await;
    guard.release().await.unwrap();
    timeout(SOON, waiting)
        .await
        .expect("woken")
        .unwrap()
        .release()
        .await
        .unwrap();
}

/// Counts the processes that are subscribed to lock offers.
async fn listeners(bed: &Testbed) -> usize {
    let channels = bed.servers.nodes[0]
        .sh("redis-cli -h $IP --raw pubsub channels 't:offers:*'")
        .await;
    channels.unwrap().split_whitespace().count()
}

/// A release skips queued waiters whose processes have disconnected.
pub(crate) async fn dead_waiters_are_skipped(bed: Testbed) {
    let guard = bed.acquired(&bed.client(LONG)).await;
    let alive = listeners(&bed).await;
    let dead = (0..20).map(|_| {
        let bed = bed.clone();
        let client = bed.remote_client(LONG);
        tokio::spawn(async move { client.acquire(&bed.name).await.map(drop) })
    });
    let dead: Vec<_> = dead.collect();
    let queue = async || {
        let count = "redis-cli -h $IP --raw keys 't:*:waiting' |
            xargs -rd '\\n' -n 1 redis-cli -h $IP llen";
        bed.servers.nodes[0]
            .sh(count)
            .await
            .unwrap()
            .trim()
            .to_string()
    };
    let all_wait = async {
        while queue().await != "20" {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(SOON, all_wait).await.expect("they wait");
    bed.set_link(Link::Cut);
    dead.iter().for_each(|waiting| waiting.abort());
    // Wait until the server has noticed the disconnections.
    let all_gone = async {
        while listeners(&bed).await > alive {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(SOON, all_gone)
        .await
        .expect("the connections should close");
    guard.release().await.unwrap();
    assert_eq!(queue().await, "0", "crashed waiters are still queued");
    bed.assert_free(&bed.client(LONG), "dead waiters").await;
}

/// The client disconnects from a demoted master, because its address may now lead to the new one.
pub(crate) async fn disconnects_from_a_replica(bed: Testbed) {
    let node = &bed.servers.nodes[0];
    let others = listeners(&bed).await;
    let client = bed.client(LockOptions {
        wait: Duration::from_millis(300),
        ..SHORT
    });
    bed.warm(&client).await;
    node.sh("redis-cli -h $IP replicaof 127.0.0.1 1")
        .await
        .unwrap();
    let error = client.acquire(&bed.name).await.unwrap_err();
    assert!(matches!(error, AcquireError::Unavailable(_)), "{error}");
    let left = async {
        while listeners(&bed).await > others {
            drop(client.acquire(&bed.name).await);
        }
    };
    timeout(SOON, left)
        .await
        .expect("the client should disconnect from the replica");
    node.sh("redis-cli -h $IP replicaof no one").await.unwrap();
    sleep(Duration::from_millis(600)).await;
    bed.assert_free(&client, "a master again").await;
}

/// A lock wait timeout is contention. MySQL identifies it only by error number, not by SQLSTATE.
pub(crate) async fn lock_wait_is_no_outage(bed: Testbed) {
    let client = bed.client(LONG);
    bed.warm(&client).await;
    let guard = bed.acquired(&client).await;
    // The counter table is non-transactional, so it keeps the failed statement's update.
    bed.servers.nodes[0]
        .sh(
            "mariadb --no-defaults --skip-ssl-verify-server-cert -h $IP -u root --delimiter=/ flashlock -e \"
            CREATE TABLE waits (n INT) ENGINE = MyISAM / INSERT INTO waits VALUES (1) /
            CREATE TRIGGER waits BEFORE UPDATE ON lock_lease FOR EACH ROW
                IF (SELECT n FROM waits) > 0 THEN
                    UPDATE waits SET n = n - 1;
                    SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1205;
                END IF\"",
        )
        .await
        .unwrap();
    guard.release().await.expect("repeated");
    let again = "UPDATE waits SET n = 1";
    sqlx::query(again)
        .execute(&pool(&bed.servers.urls[0]))
        .await
        .unwrap();
    client
        .try_acquire(&bed.name)
        .await
        .expect("the lock should be free")
        .release()
        .await
        .unwrap();
    sqlx::raw_sql("DROP TRIGGER waits")
        .execute(&pool(&bed.servers.urls[0]))
        .await
        .unwrap();
}

/// The client replaces a read-only connection, because a new one may reach the new primary.
pub(crate) async fn reconnects_after_primary_is_demoted(bed: Testbed) {
    let one = PoolOptions::new()
        .max_connections(1)
        .connect(&bed.servers.urls[0])
        .await
        .unwrap();
    let client = LockClient::new(Database::new(one.clone()));
    sqlx::raw_sql("SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY")
        .execute(&one)
        .await
        .unwrap();
    let error = client.acquire(&bed.name).await.unwrap_err();
    assert!(matches!(error, AcquireError::Unavailable(_)), "{error}");
    bed.assert_free(&client, "on a new connection").await;
}

/// Rows of single-use lock names are deleted, and their tokens still increase afterwards.
pub(crate) async fn old_rows_are_deleted(bed: Testbed) {
    let client = bed.client(LONG);
    let table = pool(&bed.servers.urls[0]);
    let name = |n: u32| format!("order-{n}").parse().unwrap();
    let first = client.acquire(&name(0)).await.unwrap();
    let token = first.fencing_token();
    first.release().await.unwrap();
    let age = "UPDATE lock_lease SET expires_at = 1 WHERE name = 'order-0'";
    sqlx::query(age).execute(&table).await.unwrap();
    // A row that another transaction has locked does not block the cleanup of other rows.
    let mut other = table.begin().await.unwrap();
    if bed.backend.server.is_some() {
        client
            .acquire(&name(1))
            .await
            .unwrap()
            .release()
            .await
            .unwrap();
        let change = "UPDATE lock_lease SET is_wanted = 0 WHERE name = 'order-1'";
        sqlx::query(change).execute(&mut *other).await.unwrap();
    }
    let count = async || {
        let count = "SELECT token FROM lock_lease WHERE name = 'order-0'";
        sqlx::query(count).fetch_all(&table).await.unwrap().len()
    };
    for n in 2.. {
        client
            .acquire(&name(n))
            .await
            .unwrap()
            .release()
            .await
            .unwrap();
        if n % 50 == 0 && count().await == 0 {
            break;
        }
        assert!(n < 1000, "it stays");
    }
    let again = client.acquire(&name(0)).await.unwrap();
    assert!(again.fencing_token() > token);
    again.release().await.unwrap();
}
