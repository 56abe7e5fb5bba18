//! Tests that a database mode that does not check the host name trusts only the named CA.
//!
//! The server's certificate comes from `ca.pem`, and `SSL_CERT_FILE` stands for the system's CAs.

use flashlock_lab::Node;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;

use super::{Service, check_sale, refusal, start, write};

const REFUSED: &str = "would accept a certificate for any host";

/// `url` ends with the option that names the CA, without its value.
async fn check_only_the_named_ca_is_trusted(node: &Node, url: &str) {
    let dir = node.dir.display();
    let url = |ca: &str| format!("--database-url={url}={dir}/{ca}.pem");
    let system = |ca: &str| format!("export SSL_CERT_FILE={dir}/{ca}.pem");

    // The server's CA is one of the system's, but not the named one.
    let in_directory = format!("{}; export SSL_CERT_DIR={dir}", system("other"));
    for before in [&system("ca"), &in_directory, ""] {
        let stderr = refusal(before, &[&url("other")]).await;
        assert!(stderr.contains(REFUSED), "{before}: {stderr}");
    }

    let stderr = refusal(&system("other"), &[&url("other")]).await;
    assert!(stderr.contains("UnknownIssuer"), "{stderr}");

    let link = format!("ln -s {dir}/ca.pem link.pem; export SSL_CERT_FILE=link.pem");
    let service = Service::start(&link, &[&url("ca")]).await;
    check_sale(&service, &["db-conditional-update"]).await;
}

async fn start_postgres() -> Node {
    let node = start(&POSTGRES).await;
    let conf = "ssl = on\nssl_cert_file = '../server.pem'\nssl_key_file = '../server.key'\n";
    write(&node.dir, "conf", &format!("{}\n{conf}", POSTGRES.conf));
    node.restart().await.expect("PostgreSQL takes TLS");
    node
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_trusts_only_the_named_ca() {
    let node = start_postgres().await;
    let url = format!(
        "postgres://flashlock@{}/flashlock?sslmode=verify-ca&sslrootcert",
        node.ip
    );
    check_only_the_named_ca_is_trusted(&node, &url).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_trusts_only_the_named_ca() {
    let node = start(&MARIADB).await;
    let dir = node.dir.display();
    let tls = format!("ssl-cert={dir}/server.pem\nssl-key={dir}/server.key\n");
    write(&node.dir, "conf", &format!("{}\n{tls}", MARIADB.conf));
    node.restart().await.expect("MariaDB takes TLS");

    let url = format!("{}?ssl-mode=VERIFY_CA&ssl-ca", node.url());
    check_only_the_named_ca_is_trusted(&node, &url).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn variables_and_repeated_options_cannot_weaken_verification() {
    let node = start_postgres().await;
    let dir = node.dir.display();
    let url = |query: &str| {
        let query = query.replace("$DIR", &dir.to_string());
        format!(
            "--database-url=postgres://flashlock@{}/flashlock?{query}",
            node.ip
        )
    };
    let export =
        |variables: &str| format!("DIR={dir}; export SSL_CERT_FILE=$DIR/ca.pem {variables}");

    for (variables, query, message) in [
        ("", "sslmode=verify-ca", REFUSED),
        ("", "sslmode=Verify-CA&sslrootcert=$DIR/other.pem", REFUSED),
        (
            "",
            "sslmode=verify-full&sslmode=verify-ca&sslrootcert=$DIR/other.pem",
            REFUSED,
        ),
        (
            "",
            "sslmode=verify-ca&sslrootcert=$DIR/ca.pem&sslrootcert=$DIR/other.pem",
            REFUSED,
        ),
        (
            "",
            "sslmode=verify-full&sslmode=require&sslrootcert=$DIR/other.pem",
            "not verified",
        ),
        (
            "",
            "sslmode=verify-ca&sslrootcert=$DIR/none.pem",
            "none.pem: No such file",
        ),
        (
            "PGSSLMODE=verify-ca PGSSLROOTCERT=$DIR/other.pem",
            "",
            REFUSED,
        ),
        ("PGSSLROOTCERT=$DIR/other.pem", "sslmode=verify-ca", REFUSED),
        (
            "PGSSLROOTCERT=$DIR/other.pem",
            "sslmode=require",
            "not verified",
        ),
        ("PGSSLROOTCERT=system", "", "add sslrootcert=system"),
        ("PGSSLMODE=verify_full", "", "unknown value"),
    ] {
        let stderr = refusal(&export(variables), &[&url(query)]).await;
        assert!(stderr.contains(message), "{variables} {query}: {stderr}");
    }

    for (variables, query) in [
        ("PGSSLMODE=verify-ca PGSSLROOTCERT=$DIR/ca.pem", ""),
        ("PGSSLMODE=verify-full", "sslrootcert=$DIR/ca.pem"),
        (
            "PGSSLMODE=verify-ca PGSSLROOTCERT=$DIR/other.pem",
            "sslmode=disable",
        ),
    ] {
        let service = Service::start(&export(variables), &[&url(query)]).await;
        check_sale(&service, &["db-conditional-update"]).await;
    }
}
