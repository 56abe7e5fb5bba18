//! Compares a sale over TLS with the same sale without it, for each database and for Redis.
//!
//! Both sides use one server. The encrypted side verifies its certificate, so it cannot fall back to
//! plain text. Batches are full, because only a request of several TLS records can stall.

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node, Variable};
use serde_json::{Value, json};

use super::certificates::{write, write_certificates};
use super::service::Service;
use super::{Outcome, Row, median};

const TARGET: f64 = 0.8;

/// The settings of a database family. `$DIR` stands for the directory of the certificates.
struct Settings {
    server: &'static str,
    plain_url: &'static str,
    encrypted_url: &'static str,
}

const POSTGRES_SETTINGS: Settings = Settings {
    server: "ssl = on\nssl_cert_file = '$DIR/server.pem'\nssl_key_file = '$DIR/server.key'",
    plain_url: "sslmode=disable",
    encrypted_url: "sslmode=verify-full&sslrootcert=$DIR/ca.pem",
};
const MYSQL_SETTINGS: Settings = Settings {
    server: "ssl-cert = $DIR/server.pem\nssl-key = $DIR/server.key",
    plain_url: "ssl-mode=DISABLED",
    encrypted_url: "ssl-mode=VERIFY_IDENTITY&ssl-ca=$DIR/ca.pem",
};
const REDIS_SETTINGS: &str = "tls-port 6380\ntls-auth-clients no\ntls-cert-file $DIR/server.pem\ntls-key-file $DIR/server.key";

pub async fn tls(rounds: usize) -> Outcome<Vec<Row>> {
    Ok(vec![
        redis(rounds).await?,
        database(&POSTGRES, &POSTGRES_SETTINGS, rounds).await?,
        database(&MARIADB, &MYSQL_SETTINGS, rounds).await?,
        database(&MYSQL, &MYSQL_SETTINGS, rounds).await?,
    ])
}

async fn database(kind: &'static ServerKind, settings: &Settings, rounds: usize) -> Outcome<Row> {
    let node = start_with_tls(kind, settings.server).await?;
    let side = async |name: &str, options: &str| -> Outcome<Vec<Variable>> {
        let mut url: reqwest::Url = node.create_database(name).await?.parse()?;
        url.set_query(Some(&in_directory(&node, options)));
        Ok(vec![(kind.option, url.into())])
    };
    let sides = [
        side("encrypted", settings.encrypted_url).await?,
        side("plain", settings.plain_url).await?,
    ];
    let name = format!("batched orders on {}", kind.name);
    compare(&name, sides, json!({}), rounds).await
}

/// Measures async orders that nobody books, so that the database does not hide the cost of Redis.
async fn redis(rounds: usize) -> Outcome<Row> {
    let redis = start_with_tls(&REDIS, REDIS_SETTINGS).await?;
    let postgres = Lab::of_process().start(&POSTGRES, &[]).await?.remove(0);
    let encrypted = format!("rediss://{}:6380?sslrootcert=$DIR/ca.pem", redis.ip);
    let sides = [in_directory(&redis, &encrypted), redis.url()].map(|url| {
        vec![
            (REDIS.option, url),
            (POSTGRES.option, postgres.url()),
            ("OPTIONS", "--without-jobs --backlog-max 100000000".into()),
        ]
    });
    let terms = json!({"strategy": "redis-lua", "booking": "async"});
    compare("accepted orders on redis", sides, terms, rounds).await
}

async fn compare(
    name: &str,
    [encrypted, plain]: [Vec<Variable>; 2],
    terms: Value,
    rounds: usize,
) -> Outcome<Row> {
    let encrypted = Service::start(encrypted, terms.clone()).await?;
    let plain = Service::start(plain, terms).await?;
    let mut ratios = Vec::new();
    let mut plain_rates = Vec::new();
    for _ in 0..rounds {
        let plain_rate = plain.rate().await?;
        ratios.push(encrypted.rate().await? / plain_rate);
        plain_rates.push(plain_rate);
    }

    let row = Row::at_least(format!("{name}: with TLS / without"), ratios, TARGET);
    println!("    without TLS: {:.0}/s", median(&plain_rates));
    Ok(row)
}

/// Starts a server that accepts connections both with and without TLS.
async fn start_with_tls(kind: &'static ServerKind, settings: &str) -> Outcome<Node> {
    let node = Lab::of_process().start(kind, &[]).await?.remove(0);
    write_certificates(&node);
    let defaults = std::fs::read_to_string(node.dir.join("conf"))?;
    let settings = in_directory(&node, settings);
    write(&node.dir, "conf", &format!("{defaults}\n{settings}\n"));
    node.restart().await?;
    Ok(node)
}

fn in_directory(node: &Node, text: &str) -> String {
    text.replace("$DIR", &node.dir.to_string_lossy())
}
