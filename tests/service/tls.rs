//! Tests mutual TLS with each server, and the service's checks of Redis's version and settings.

mod certificates;
mod verify_ca;

use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};

use self::certificates::write;
pub use self::certificates::write_certificates;
use super::edge::{Service, refusal};
use super::shop::eventually;

pub async fn start(kind: &'static flashlock_lab::server::ServerKind) -> Node {
    let node = Lab::of_process()
        .start(kind, &[])
        .await
        .expect("a server")
        .remove(0);
    write_certificates(&node);
    node
}

/// Returns a shell command that replaces the system's CAs with one unrelated CA. Loading the real
/// ones takes a second per connection in a debug build.
fn stub_system_cas(node: &Node) -> String {
    format!("export SSL_CERT_FILE={}/other.pem", node.dir.display())
}

/// Asserts that a purchase succeeds with each of `strategies`.
async fn check_sale(service: &Service, strategies: &[&str]) {
    for strategy in strategies {
        let settings = json!({"strategy": strategy, "skus": [{"sku": "tea", "stock": 5}]});
        let (status, activity) = service
            .send(Method::POST, "/v1/activities", "", settings)
            .await;
        assert_eq!(status, 201, "{strategy} {activity}");
        let path = format!(
            "/v1/activities/{}/orders",
            activity["id"].as_str().expect("an id")
        );
        let order = json!({"user_id": "ann", "lines": [{"sku": "tea", "quantity": 1}]});
        let (status, order) = service.send(Method::POST, &path, "", order).await;
        assert_eq!(status, 201, "{strategy} {order} {}", service.log());
    }
}

async fn warnings(service: &Service) -> String {
    service
        .send(Method::GET, "/readyz", "", Value::Null)
        .await
        .1["servers"]
        .to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_works_over_mutual_tls() {
    let node = start(&REDIS).await;
    let tls = "redis-cli -e -h $IP config set tls-cert-file server.pem tls-key-file server.key \
               tls-ca-cert-file ca.pem tls-auth-clients yes tls-port 6380";
    node.sh(tls).await.expect("Redis takes TLS");
    let dir = node.dir.display();
    let url = |ca: &str, rest: &str| {
        format!("rediss://{}:6380?sslrootcert={dir}/{ca}.pem{rest}", node.ip)
    };
    let client = format!("&sslcert={dir}/client.pem&sslkey={dir}/client.key");
    let service = Service::start(
        &stub_system_cas(&node),
        &["--redis-url", &url("ca", &client)],
    )
    .await;
    assert_eq!(warnings(&service).await, "{}");
    check_sale(&service, &["redis-set-nx", "redis-lua", "redis-watch"]).await;
    let sentinel = "redis-cli -e -h $IP acl setuser shop on '>a,b' '~*' '&*' +@all
        echo sentinel monitor flashlock $IP 6380 1 > sentinel
        redis-server sentinel --sentinel --daemonize yes --bind $IP --protected-mode no \
            --port 0 --tls-port 26379 \
            --tls-replication yes --tls-cert-file server.pem --tls-key-file server.key \
            --tls-ca-cert-file ca.pem
        until redis-cli -h $IP -p 26379 --tls --cert client.pem --key client.key \
            --cacert ca.pem ping; do sleep 0.05; done";
    node.sh(sentinel).await.expect("a sentinel");
    let by_name = format!(
        "rediss-sentinel://shop:a,b@{}/1?sslrootcert={dir}/ca.pem{client}#flashlock",
        node.ip
    );
    let service = Service::start(&stub_system_cas(&node), &["--redis-url", &by_name]).await;
    assert_eq!(warnings(&service).await, "{}");
    check_sale(&service, &["redis-set-nx", "redis-lua"]).await;
    let keys = node
        .sh("redis-cli -h $IP -n 1 dbsize")
        .await
        .expect("a number");
    assert_ne!(keys.trim(), "0");
    for (url, why) in [
        (url("other", &client), "UnknownIssuer"),
        (url("ca", ""), "ertificate"),
    ] {
        let service = Service::start(&stub_system_cas(&node), &["--redis-url", &url]).await;
        let stderr = warnings(&service).await;
        assert!(
            stderr.contains("unknown") && stderr.contains(why),
            "{stderr}"
        );
    }
    let stderr = refusal(&stub_system_cas(&node), &["--redis-url", &url("none", "")]).await;
    assert!(stderr.contains("none.pem: No such file"), "{stderr}");
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_works_over_mutual_tls() {
    let node = start(&POSTGRES).await;
    write(
        &node.dir,
        "data/pg_hba.conf",
        "hostssl flashlock flashlock all trust clientcert=verify-full\n\
         host postgres flashlock all trust\n",
    );
    let conf = "ssl = on\nssl_cert_file = '../server.pem'\nssl_key_file = '../server.key'\n\
                ssl_ca_file = '../ca.pem'\n";
    write(&node.dir, "conf", &format!("{}\n{conf}", POSTGRES.conf));
    let reload = "psql -h $IP -U flashlock postgres -c 'SELECT pg_reload_conf()'";
    node.sh(reload).await.expect("PostgreSQL takes TLS");
    let dir = node.dir.display();
    let url = |ca: &str, rest: &str| {
        let host = node.ip;
        format!(
            "postgres://flashlock@{host}/flashlock?sslmode=verify-full\
             &sslrootcert={dir}/{ca}.pem{rest}"
        )
    };
    let client = format!("&sslcert={dir}/client.pem&sslkey={dir}/client.key");
    let service = Service::start(
        &stub_system_cas(&node),
        &["--database-url", &url("ca", &client)],
    )
    .await;
    check_sale(&service, &["db-conditional-update", "db-unique-insert"]).await;
    assert_eq!(warnings(&service).await, "{}");
    for (url, why) in [
        (url("other", &client), "UnknownIssuer"),
        (url("ca", ""), "certificate"),
    ] {
        let stderr = refusal(&stub_system_cas(&node), &["--database-url", &url]).await;
        assert!(stderr.contains(why), "{stderr}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_at_a_hostaddr_is_verified_before_and_after_its_ca_is_replaced() {
    let node = start(&POSTGRES).await;
    let conf = "ssl = on\nssl_cert_file = '../server.pem'\nssl_key_file = '../server.key'\n";
    write(&node.dir, "conf", &format!("{}\n{conf}", POSTGRES.conf));
    node.restart().await.expect("PostgreSQL takes TLS");
    let url = format!(
        "postgres:///flashlock?user=flashlock&hostaddr={}&sslmode=verify-full&sslrootcert={}/ca.pem",
        node.ip,
        node.dir.display()
    );
    let service = Service::start(&stub_system_cas(&node), &["--database-url", &url]).await;
    check_sale(&service, &["db-conditional-update"]).await;

    write_certificates(&node);
    node.restart().await.expect("PostgreSQL starts again");
    eventually("the service reconnects", async || {
        let list = service.send(Method::GET, "/v1/activities", "", Value::Null);
        list.await.0 == 200
    })
    .await;
    check_sale(&service, &["db-conditional-update", "db-unique-insert"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_of_version_1_is_explained() {
    let node = start(&POSTGRES).await;
    // Newer releases of OpenSSL need an option to write this version.
    let issue = "openssl req -new -key server.key -subj /CN=db -out request &&
        { openssl req -x509 -x509v1 -in request -key server.key -out server.pem ||
          openssl x509 -req -in request -signkey server.key -out server.pem; }";
    node.sh(issue).await.expect("a certificate");
    let conf = "ssl = on\nssl_cert_file = '../server.pem'\nssl_key_file = '../server.key'\n";
    write(&node.dir, "conf", &format!("{}\n{conf}", POSTGRES.conf));
    node.restart().await.expect("PostgreSQL takes TLS");

    let url = format!("postgres://flashlock@{}/flashlock", node.ip);
    let stderr = refusal(&stub_system_cas(&node), &["--database-url", &url]).await;
    assert!(stderr.contains("X.509 version 1"), "{stderr}");
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_works_over_mutual_tls() {
    let node = start(&MARIADB).await;
    let dir = node.dir.display();
    let conf = format!(
        "{}\nssl-cert={dir}/server.pem\nssl-key={dir}/server.key\nssl-ca={dir}/ca.pem\n",
        MARIADB.conf
    );
    write(&node.dir, "conf", &conf);
    node.restart().await.expect("MariaDB starts again");
    let tls = "mariadb --no-defaults --skip-ssl-verify-server-cert -h $IP -u root -e \"SET GLOBAL require_secure_transport = ON;
               CREATE USER shop REQUIRE SUBJECT '/CN=flashlock'; \
               GRANT ALL ON flashlock.* TO shop\"";
    node.sh(tls).await.expect("MariaDB takes TLS");
    let url = |ca: &str, rest: &str| {
        format!(
            "mysql://shop@{}/flashlock?ssl-mode=VERIFY_IDENTITY&ssl-ca={dir}/{ca}.pem{rest}",
            node.ip
        )
    };
    let client = format!("&ssl-cert={dir}/client.pem&ssl-key={dir}/client.key");
    let service = Service::start(
        &stub_system_cas(&node),
        &["--database-url", &url("ca", &client)],
    )
    .await;
    check_sale(&service, &["db-conditional-update", "db-unique-insert"]).await;
    // A primary that was demoted to a replica is reported as unavailable, not as an internal error.
    let set = async |read_only: &str| {
        let set = format!(
            "mariadb --no-defaults --skip-ssl-verify-server-cert -h $IP -u root --ssl -e 'SET GLOBAL read_only = {read_only}'"
        );
        node.sh(&set).await.expect("is set");
    };
    set("ON").await;
    let settings =
        json!({"strategy": "db-conditional-update", "skus": [{"sku": "tea", "stock": 5}]});
    let (status, refused) = service
        .send(Method::POST, "/v1/activities", "", settings)
        .await;
    assert_eq!(
        (status.as_u16(), &refused["type"]),
        (503, &json!("/problems/unavailable"))
    );
    set("OFF").await;
    check_sale(&service, &["db-conditional-update"]).await;
    for (url, why) in [
        (url("other", &client), "UnknownIssuer"),
        (url("ca", ""), "Access denied"),
    ] {
        let stderr = refusal(&stub_system_cas(&node), &["--database-url", &url]).await;
        assert!(stderr.contains(why), "{stderr}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unsafe_or_unreadable_redis_settings_cause_a_warning() {
    let node = Lab::of_process()
        .start(&REDIS, &[])
        .await
        .expect("Redis")
        .remove(0);
    let service = Service::start("", &["--redis-url", &node.url()]).await;
    assert_eq!(warnings(&service).await, "{}");
    let blind = format!("redis://blind:x@{}", node.ip);
    for (settings, url, why) in [
        ("config set appendonly no", node.url(), "appendonly"),
        (
            "config set maxmemory-policy allkeys-lru",
            node.url(),
            "allkeys-lru",
        ),
        (
            "acl setuser blind on nopass '~*' '&*' +@all -info -config",
            blind,
            "unknown",
        ),
        ("ping", "redis://127.0.0.1:1".to_string(), "unknown"),
    ] {
        node.sh(&format!("redis-cli -e -h $IP {settings}"))
            .await
            .expect("settings");
        let service = Service::start("", &["--redis-url", &url]).await;
        let stderr = warnings(&service).await;
        assert!(
            stderr.contains(why) && service.log().contains(why),
            "{stderr} {}",
            service.log()
        );
    }
}

/// No old Redis is available to install, so a stub reports an old version.
#[tokio::test(flavor = "multi_thread")]
async fn an_old_redis_is_rejected_at_startup() {
    let node = Lab::of_process()
        .start(&REDIS, &[])
        .await
        .expect("Redis")
        .remove(0);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (mut from_client, mut to_client) = client.into_split();
            let server = TcpStream::connect((node.ip, REDIS.port))
                .await
                .expect("Redis");
            let (mut from_server, mut to_server) = server.into_split();
            tokio::spawn(async move { copy(&mut from_client, &mut to_server).await });
            tokio::spawn(async move {
                let mut bytes = vec![0; 1 << 16];
                while let Ok(length @ 1..) = from_server.read(&mut bytes).await {
                    let stderr = String::from_utf8_lossy(&bytes[..length])
                        .replace("redis_version:7.", "redis_version:6.");
                    to_client
                        .write_all(stderr.as_bytes())
                        .await
                        .expect("is passed on");
                }
            });
        }
    });
    let stderr = refusal("", &["--redis-url", &format!("redis://{address}")]).await;
    assert!(stderr.contains("needs 7 or newer"), "{stderr}");
}
