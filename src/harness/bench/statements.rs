//! Counts the statements that the lab's database executes, as the server itself reports them.

use crate::harness::bench::journal::{EventKind, Journal};
use crate::harness::lab::{LabError, Node};
use crate::harness::server::postgres::POSTGRES;

/// The observer and the counter under which a journal has the count.
pub(super) const OBSERVER: &str = "database";
pub(super) const COUNTER: &str = "statements";

const PSQL: &str = "psql -h $IP -U flashlock postgres -XAt -c";
const MYSQL_COUNT: &str = "mysql> SHOW GLOBAL STATUS LIKE 'Questions'";

/// Restarts PostgreSQL with `pg_stat_statements`, if that is installed. MySQL always counts.
///
/// The extension is not loaded from the start, because it would slow the measurement of throughput.
pub(super) async fn enable(server: &Node) -> Result<(), LabError> {
    let create = format!("{PSQL} 'CREATE EXTENSION pg_stat_statements'");
    if server.kind.name != POSTGRES.name || server.sh(&create).await.is_err() {
        return Ok(());
    }
    let preload =
        format!("{PSQL} 'ALTER SYSTEM SET shared_preload_libraries = pg_stat_statements'");
    server.sh(&preload).await?;
    server.process.stop().await;
    server.restart().await
}

/// Records the count so far, if `servers` include a database that has one.
pub(super) async fn sample(journal: &Journal, servers: &[&Node]) {
    if let Some(count) = read(servers).await {
        journal.add(OBSERVER, EventKind::Work([(COUNTER.into(), count)].into()));
    }
}

async fn read(servers: &[&Node]) -> Option<u64> {
    let database = servers
        .iter()
        .find(|it| it.kind.option == POSTGRES.option)?;
    let command = if database.kind.name == POSTGRES.name {
        &format!("{PSQL} 'SELECT SUM(calls) FROM pg_stat_statements(false)'")
    } else {
        MYSQL_COUNT
    };
    let output = database.sh(command).await.ok()?;
    output.split_whitespace().last()?.parse().ok()
}
