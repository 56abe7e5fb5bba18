//! Counts the statements that the lab's database executes, as the server itself reports them.

use std::time::Duration;

use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::{LabError, Node};
use sqlx::{Connection, PgConnection};
use tokio::time::timeout;

use crate::journal::{EventKind, Journal};

/// The observer and the counter under which a journal has the count.
pub(super) const OBSERVER: &str = "database";
pub(super) const COUNTER: &str = "statements";

const PSQL: &str = "psql -h $IP -U flashlock postgres -XAt -c";
const READ_TIMEOUT: Duration = Duration::from_secs(10);
const POSTGRES_COUNT: &str =
    "SELECT COALESCE(SUM(calls), 0)::bigint FROM pg_stat_statements(false)";
const MYSQL_COUNT: &str = "mysql> SHOW GLOBAL STATUS LIKE 'Questions'";

/// Restarts PostgreSQL with `pg_stat_statements`, if that is installed. MySQL always counts.
pub(super) async fn install(server: &Node) -> Result<(), LabError> {
    let create = format!("{PSQL} 'CREATE EXTENSION pg_stat_statements'");
    if server.kind.name != POSTGRES.name || server.sh(&create).await.is_err() {
        return Ok(());
    }
    let preload =
        format!("{PSQL} 'ALTER SYSTEM SET shared_preload_libraries = pg_stat_statements'");
    server.sh(&preload).await?;
    server.process.stop().await;
    server.restart().await?;
    set_counting(server, Counting::Off).await
}

/// Counting would slow the measurement of throughput, so it is on only where it is needed.
#[derive(Clone, Copy)]
pub enum Counting {
    On,
    Off,
}

pub async fn set_counting(server: &Node, counting: Counting) -> Result<(), LabError> {
    if server.kind.name != POSTGRES.name || read(&[server]).await.is_none() {
        return Ok(());
    }
    let level = match counting {
        Counting::On => "top",
        Counting::Off => "none",
    };
    let set = format!("ALTER SYSTEM SET pg_stat_statements.track = '{level}'");
    server
        .sh(&format!("{PSQL} \"{set}\" -c 'SELECT pg_reload_conf()'"))
        .await
        .map(drop)
}

/// Records the count so far, if `servers` include a database that has one.
pub(super) async fn sample(journal: &Journal, servers: &[&Node]) {
    if let Some(count) = read(servers).await {
        journal.add(OBSERVER, EventKind::Work([(COUNTER.into(), count)].into()));
    }
}

/// Records the statements since the count `before` as `counter`.
pub async fn record_since(
    before: Option<u64>,
    journal: &Journal,
    counter: &'static str,
    servers: &[&Node],
) {
    if let Some((before, after)) = before.zip(read(servers).await) {
        journal.add(
            OBSERVER,
            EventKind::Work([(counter.into(), after.saturating_sub(before))].into()),
        );
    }
}

/// Returns the count so far, if `servers` include a database that has one.
pub async fn read(servers: &[&Node]) -> Option<u64> {
    let database = servers
        .iter()
        .find(|it| it.kind.option == POSTGRES.option)?;
    if database.kind.name == POSTGRES.name {
        return timeout(READ_TIMEOUT, read_postgres(database))
            .await
            .ok()?
            .ok()?
            .try_into()
            .ok();
    }
    let output = database.sh(MYSQL_COUNT).await.ok()?;
    output.split_whitespace().last()?.parse().ok()
}

/// Starting `psql` would take half as long as a slice.
async fn read_postgres(server: &Node) -> sqlx::Result<i64> {
    let mut connection = PgConnection::connect(&server.database_url("postgres")).await?;
    let count = sqlx::query_scalar(POSTGRES_COUNT)
        .fetch_one(&mut connection)
        .await?;
    connection.close().await?;
    Ok(count)
}
