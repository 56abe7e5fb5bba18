//! Compares bookings on MySQL and MariaDB with a plain client that writes the same rows to the same
//! tables. Neither side uses TLS.
//!
//! The plain client sends each transaction as one request, and reads and verifies nothing. Our side
//! is the whole service, which shares the processors with its load generator, and then the store alone.

use std::time::Instant;

use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::{Lab, Node};
use flashlock_service::store::{Connector, Store};
use futures::future::try_join_all;
use serde_json::json;
use sqlx::{AssertSqlSafe, Connection, Executor, MySqlConnection};
use uuid::Uuid;

use super::book::{BATCH, plain_booking, store_rate};
use super::service::{ROUND, Service};
use super::{Outcome, Row, median};

const TARGET: f64 = 0.7;

#[derive(Clone, Copy)]
struct Workload {
    name: &'static str,
    orders_per_transaction: u64,
    /// The plain client has as many connections as the service has booking workers.
    connections: usize,
}

const WORKLOADS: [Workload; 2] = [
    Workload {
        name: "batched",
        orders_per_transaction: BATCH,
        connections: 2,
    },
    Workload {
        name: "unbatched",
        orders_per_transaction: 1,
        connections: 16,
    },
];

pub async fn mysql(rounds: usize) -> Outcome<Vec<Row>> {
    let mut rows = Vec::new();
    for kind in [&MYSQL, &MARIADB] {
        let server = Lab::of_process().start(kind, &[]).await?.remove(0);
        for workload in WORKLOADS {
            rows.extend(compare(&server, workload, rounds).await?);
        }
    }
    Ok(rows)
}

async fn compare(server: &Node, workload: Workload, rounds: usize) -> Outcome<Vec<Row>> {
    let mut url: reqwest::Url = server.create_database(workload.name).await?.parse()?;
    url.set_query(Some("ssl-mode=DISABLED"));
    // Background jobs would also run during the plain client's rounds, and slow it down.
    let env = vec![
        (server.kind.option, url.to_string()),
        ("OPTIONS", "--without-jobs".to_string()),
    ];
    let service =
        Service::start(env, json!({"batch_max": workload.orders_per_transaction})).await?;
    let activity = service.activity.parse()?;
    let mut connections =
        try_join_all((0..workload.connections).map(|_| connect(url.as_str()))).await?;

    let store = Store::open(Connector::new(url.as_str())?, 4).await?;
    let (settings, _) = store.activity(activity).await?;

    let mut service_ratios = Vec::new();
    let mut store_ratios = Vec::new();
    let mut plain_rates = Vec::new();
    for _ in 0..rounds {
        let clients = connections
            .iter_mut()
            .map(|connection| plain_rate(connection, activity, workload));
        let plain: f64 = try_join_all(clients).await?.iter().sum();
        service_ratios.push(service.rate().await? / plain);
        if workload.orders_per_transaction == BATCH {
            let workers = (0..workload.connections).map(|_| store_rate(&store, &settings));
            store_ratios.push(try_join_all(workers).await?.iter().sum::<f64>() / plain);
        }
        plain_rates.push(plain);
    }

    let mut rows = Vec::new();
    for (side, ratios) in [("service", service_ratios), ("store", store_ratios)] {
        if !ratios.is_empty() {
            let sale = format!("{} orders on {}", workload.name, server.kind.name);
            let name = format!("{sale}: the {side} / a plain client");
            rows.push(Row::at_least(name, ratios, TARGET));
        }
    }
    println!("    plain client: {:.0}/s", median(&plain_rates));
    Ok(rows)
}

/// Opens a connection with the service's isolation level.
async fn connect(url: &str) -> Outcome<MySqlConnection> {
    let mut connection = MySqlConnection::connect(url).await?;
    connection
        .execute("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
        .await?;
    Ok(connection)
}

/// Returns the orders per second that one connection writes during a round.
async fn plain_rate(
    connection: &mut MySqlConnection,
    activity: Uuid,
    workload: Workload,
) -> Outcome<f64> {
    let started = Instant::now();
    let mut orders = 0;
    while started.elapsed() < ROUND {
        let statements = plain_booking(activity, workload.orders_per_transaction).join("; ");
        let transaction = AssertSqlSafe(format!("BEGIN; {statements}; COMMIT"));
        connection.execute(sqlx::raw_sql(transaction)).await?;
        orders += workload.orders_per_transaction;
    }
    Ok(orders as f64 / started.elapsed().as_secs_f64())
}
