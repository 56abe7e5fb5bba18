//! What can go wrong with one kind of server only.

use std::time::Duration;

use flashlock::lock::backend::{Answer, Backend as _, Claim};
use flashlock::lock::zookeeper::ZooKeeper;
use flashlock::lock::{AcquireError, LockClient, LockOptions, database::Database};
use sqlx::pool::PoolOptions;
use tokio::time::{sleep, timeout};

use super::backend::pool;
use super::bed::{Bed, LONG, Line, SHORT, SOON};

/// A server may keep the nodes of a session that its client has given up.
pub(crate) async fn session_that_ended_holds_nothing(bed: Bed) {
    let new_session = || ZooKeeper::new(&bed.servers.urls[0], "/locks");
    let (old, new) = (new_session(), new_session());
    let mut claim = Claim {
        name: bed.name.clone(),
        owner: "0123456789abcdef0123456789abcdef".to_string(),
        ttl: SHORT.ttl,
        token: None,
        key: None,
        refusals: 0,
    };
    assert!(matches!(old.acquire(&mut claim).await, Ok(Answer::Granted)));
    assert!(old.renew(&claim).await.unwrap());
    assert!(
        !new.renew(&claim).await.unwrap(),
        "it renews what will expire"
    );
    let granted = new.acquire(&mut claim).await;
    assert!(granted.is_err(), "{granted:?}");
    assert!(new.release(&claim).await.unwrap());
}

/// No channels, no `INFO`, no `CLIENT`: it has to ask often.
pub(crate) async fn user_with_few_rights(bed: Bed) {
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
        let (bed, rival) = (bed.clone(), clients[1].clone());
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

/// Processes to which this Redis can offer a lock.
async fn listeners(bed: &Bed) -> usize {
    let channels = bed.servers.nodes[0]
        .sh("redis-cli -h $IP --raw pubsub channels 't:offers:*'")
        .await;
    channels.unwrap().split_whitespace().count()
}

/// The lock is offered to one after another until one answers.
pub(crate) async fn dead_waiters_are_skipped(bed: Bed) {
    let guard = bed.acquired(&bed.client(LONG)).await;
    let alive = listeners(&bed).await;
    let dead = (0..20).map(|_| {
        let (bed, client) = (bed.clone(), bed.remote_client(LONG));
        tokio::spawn(async move { client.acquire(&bed.name).await.map(drop) })
    });
    let dead: Vec<_> = dead.collect();
    let queue = async || {
        let count = "redis-cli -h $IP --raw keys 't:*:waiting' | xargs -rd '\\n' -n 1 redis-cli -h $IP llen";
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
    bed.line(Line::Cut);
    dead.iter().for_each(|waiting| waiting.abort());
    // The server notices that they are gone.
    let all_gone = async {
        while listeners(&bed).await > alive {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(SOON, all_gone)
        .await
        .expect("their connections end");
    guard.release().await.unwrap();
    assert_eq!(queue().await, "0", "it waits for the dead one by one");
    bed.assert_free(&bed.client(LONG), "dead waiters").await;
}

/// After a failover, an old master is a replica, and its address may lead to the new master.
pub(crate) async fn replica_is_left(bed: Bed) {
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
        .expect("it stays with a server that refuses");
    node.sh("redis-cli -h $IP replicaof no one").await.unwrap();
    sleep(Duration::from_millis(600)).await;
    bed.assert_free(&client, "a master again").await;
}

/// MySQL says so with a number that has no SQLSTATE of its own.
pub(crate) async fn lock_wait_is_no_outage(bed: Bed) {
    let client = bed.client(LONG);
    bed.warm(&client).await;
    let guard = bed.acquired(&client).await;
    // The counter's table knows no transactions: it keeps what the failed statement did.
    bed.servers.nodes[0]
        .sh(
            "mariadb --no-defaults -h $IP -u root --delimiter=/ flashlock -e \"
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
        .expect("it is free")
        .release()
        .await
        .unwrap();
    sqlx::query("DROP TRIGGER waits")
        .execute(&pool(&bed.servers.urls[0]))
        .await
        .unwrap();
}

/// Its address may lead to the new master: then a new connection is all that it takes.
pub(crate) async fn demoted_master_is_left(bed: Bed) {
    let one = PoolOptions::new()
        .max_connections(1)
        .connect(&bed.servers.urls[0])
        .await
        .unwrap();
    let client = LockClient::new(Database::new(one.clone()));
    sqlx::query("SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY")
        .execute(&one)
        .await
        .unwrap();
    let error = client.acquire(&bed.name).await.unwrap_err();
    assert!(matches!(error, AcquireError::Unavailable(_)), "{error}");
    bed.assert_free(&client, "on a new connection").await;
}

/// Names with an order's number in them must not fill the table; their tokens rise all the same.
pub(crate) async fn old_rows_are_deleted(bed: Bed) {
    let (client, table) = (bed.client(LONG), pool(&bed.servers.urls[0]));
    let name = |n: u32| format!("order-{n}").parse().unwrap();
    let first = client.acquire(&name(0)).await.unwrap();
    let token = first.fencing_token();
    first.release().await.unwrap();
    let age = "UPDATE lock_lease SET expires_at = 1 WHERE name = 'order-0'";
    sqlx::query(age).execute(&table).await.unwrap();
    // A row that another claim is about to change does not keep the others.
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
