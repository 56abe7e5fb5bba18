//! Authentication, with exactly the privileges that docs/deployment.md grants.

use flashlock_lab::Lab;
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::etcd::ETCD;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::{REDIS, REDLOCK};
use flashlock_lab::server::zookeeper::ZOOKEEPER;
use serde_json::json;
use zookeeper_client::{Acls, Client, CreateMode, Error};

use super::fixture::*;
use crate::service::shop::{Shop, eventually};
use crate::service::tls;

#[tokio::test(flavor = "multi_thread")]
async fn databases_need_only_the_documented_privileges() {
    for (kind, heading, revoke) in [
        (
            &POSTGRES,
            "PostgreSQL role",
            "REVOKE DELETE ON outbox FROM shop",
        ),
        (
            &MARIADB,
            "MariaDB and MySQL user",
            "REVOKE DELETE ON flashlock.* FROM shop",
        ),
    ] {
        let node = start(kind).await;
        assert_run(&format!("migrate --database-url {}", node.url()), 0, &[]).await;
        sql(&node, &documented(heading)).await;
        let mut url: reqwest::Url = node.url().parse().unwrap();
        url.set_username("shop").unwrap();
        url.set_password(Some(SECRET)).unwrap();

        let options = format!("--database-url {url}");
        assert_run(
            &format!("doctor --strict {options}"),
            0,
            &["readable and writable"],
        )
        .await;
        let shop = Shop::open_on(kind.name, 1, "", &[(DATABASE_URL, url.into())]).await;
        sell_out_each(&shop, &DATABASE_STRATEGIES).await;
        drop(shop);

        sql(&node, revoke).await;
        assert_unhealthy(&options, "denied").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_needs_only_the_documented_acl() {
    let nodes = start_all(&REDLOCK).await;
    let grant = documented("Redis ACL").replace("redis-cli", "redis-cli -e -h $IP");
    for node in &nodes {
        node.sh(&grant).await.unwrap();
    }
    let log_in = |urls: String| urls.replace("//", &format!("//shop:{SECRET}@"));
    let url = log_in(nodes[0].url());
    let servers = [
        (REDIS.option, url.clone()),
        (REDLOCK.option, log_in(flashlock_lab::option(&nodes).1)),
    ];

    let options = format!("--redis-url {url}");
    assert_run(
        &format!("doctor --strict {options}"),
        0,
        &["accepts the commands"],
    )
    .await;
    let shop = Shop::open_on("postgres", 2, "--event-stream", &servers).await;
    sell_out_each(
        &shop,
        &[
            "redis-set-nx",
            "redlock",
            "rslock",
            "redis-lua",
            "redis-watch",
        ],
    )
    .await;
    sell_out(&shop, "redis-lua", 5, json!({"booking": "async"})).await;
    sell_out(&shop, "redis-watch", 5, json!({"booking": "async"})).await;
    wait_for_outbox(&shop, "TRUE", 0).await;
    // The service bypasses a failing gate, so successful sales alone prove too little.
    assert_eq!(
        nodes[0]
            .sh("redis-cli -h $IP acl log")
            .await
            .unwrap()
            .trim(),
        ""
    );

    nodes[0]
        .sh("redis-cli -e -h $IP acl setuser shop -hset")
        .await
        .unwrap();
    assert_unhealthy(&options, "denies hset").await;
    assert_unhealthy(&options.replace('@', "-wrong@"), "credentials").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sentinel_accepts_the_password_of_redis_or_its_own() {
    let node = start(&REDIS).await;
    let setup = format!(
        "redis-cli -e -h $IP config set requirepass {SECRET}
         printf '%s\n' \"sentinel monitor main $IP 6379 1\" 'sentinel auth-pass main {SECRET}' \
             'requirepass {SECRET}' >sentinel
         redis-server sentinel --sentinel --daemonize yes --pidfile pid --bind $IP
         cli=\"redis-cli -e -h $IP -p 26379 -a {SECRET}\"
         until $cli ping; do sleep 0.05; done
         $cli acl setuser finder on '>own-{SECRET}' '+sentinel|get-master-addr-by-name'"
    );
    node.sh(&setup).await.unwrap();
    let url = |query: &str| format!("redis-sentinel://:{SECRET}@{}{query}#main", node.ip);

    let own = format!("?sentinel_username=finder&sentinel_password=own-{SECRET}");
    for query in ["", &own] {
        assert_healthy(&format!("--redis-url {}", url(query))).await;
        let shop = Shop::open_on("sqlite", 1, "", &[(REDIS.option, url(query))]).await;
        sell_out_each(&shop, &["redis-set-nx", "redis-lua"]).await;
    }
    let wrong = url("?sentinel_password=wrong");
    assert_unhealthy(&format!("--redis-url {wrong}"), "credentials").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn zookeeper_needs_its_chroot_and_keeps_authenticated_locks_private() {
    let nodes = Lab::of_process().shared(&ZOOKEEPER).await.unwrap();
    let url = format!("{}/private", nodes[0].url());
    let auth = format!("--zookeeper-auth shop:{SECRET}");
    let shop = Shop::open_on("sqlite", 2, &auth, &[(ZOOKEEPER.option, url.clone())]).await;
    wait_for_warning(&shop, "the chroot /private does not exist").await;

    let owner = Client::connect(&nodes[0].url()).await.unwrap();
    owner
        .auth("digest", format!("shop:{SECRET}").as_bytes())
        .await
        .unwrap();
    let private = CreateMode::Persistent.with_acls(Acls::creator_all());
    owner.create("/private", b"", &private).await.unwrap();
    assert_healthy(&format!("--zookeeper-url {url} {auth}")).await;
    assert!(owner.list_children("/private").await.unwrap().is_empty());
    assert_unhealthy(&format!("--zookeeper-url {url}"), "--zookeeper-auth").await;

    // ACLs are not inherited, so this tests the nodes that the service created.
    sell_out_each(&shop, &["zookeeper"]).await;
    let anonymous = Client::connect(&url).await.unwrap();
    assert_eq!(
        anonymous.list_children("/flashlock").await,
        Err(Error::NoAuth)
    );
    eventually("the warning clears", async || {
        !warnings(&shop).await.contains("chroot")
    })
    .await;
}

/// Also serves mutual TLS on port 2381, once it has certificates.
const ETCD_WITH_TLS: ServerKind = ServerKind {
    run: "urls=http://$IP:2379
          [ -e ca.pem ] && urls=$urls,https://$IP:2381 && tls='--client-cert-auth
              --trusted-ca-file ca.pem --cert-file server.pem --key-file server.key'
          exec etcd --data-dir data --listen-client-urls $urls --advertise-client-urls $urls \
              --listen-peer-urls http://$IP:2380 --bcrypt-cost 4 $tls",
    ..ETCD
};

#[tokio::test(flavor = "multi_thread")]
async fn etcd_works_with_the_documented_role_over_mutual_tls() {
    let node = tls::start(&ETCD_WITH_TLS).await;
    node.restart().await.unwrap();
    let setup = format!(
        "set -e; export ETCDCTL_ENDPOINTS=$IP:2379
         {}
         etcdctl user add 'visitor:{SECRET}@+&=,%'
         etcdctl user add root:root; etcdctl auth enable",
        documented("etcd role")
    );
    node.sh(&setup).await.unwrap();

    let dir = node.dir.display();
    let url = format!(
        "https://shop:{SECRET}@{}:2381?sslrootcert={dir}/ca.pem\
         &sslcert={dir}/client.pem&sslkey={dir}/client.key",
        node.ip
    );
    let options = format!("--etcd-urls {url}");
    assert_healthy(&options).await;
    assert_unhealthy(&options.replace("ca.pem", "other.pem"), "TLS options").await;
    assert_unhealthy(&options.replace('@', "-wrong@"), "authentication failed").await;
    let visitor = format!(
        "--etcd-urls http://visitor:{SECRET}%40+&=%2C%25@{}:2379",
        node.ip
    );
    assert_unhealthy(&visitor, "grant readwrite").await;

    let shop = Shop::open_on("sqlite", 2, "", &[(ETCD.option, url)]).await;
    sell_out_each(&shop, &["etcd"]).await;
    node.restart().await.unwrap();
    sell_out_each(&shop, &["etcd"]).await;
}
