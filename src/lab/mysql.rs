//! Queries MySQL and MariaDB without a client program, whose name and TLS defaults differ between
//! products and versions.

use std::net::SocketAddrV4;

use sqlx::mysql::{MySqlConnectOptions, MySqlRow};
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, Executor, Row};

/// The start of a node's command that is SQL instead of Bash.
pub(super) const PROMPT: &str = "mysql>";

/// Runs statements as `root`, and returns a line of tab-separated values for each row.
pub(super) async fn query(server: SocketAddrV4, sql: String) -> sqlx::Result<String> {
    let options = MySqlConnectOptions::new()
        .host(&server.ip().to_string())
        .port(server.port())
        .username("root")
        .disable_statement_logging();
    let mut connection = options.connect().await?;
    let rows = connection
        .fetch_all(sqlx::raw_sql(AssertSqlSafe(sql)))
        .await?;
    connection.close().await?;
    rows.iter().map(line).collect()
}

fn line(row: &MySqlRow) -> sqlx::Result<String> {
    let mut values = Vec::new();
    for index in 0..row.len() {
        // An unprepared statement returns every type as text.
        let value: Option<&[u8]> = row.try_get_unchecked(index)?;
        values.push(String::from_utf8_lossy(value.unwrap_or(b"NULL")));
    }
    Ok(values.join("\t") + "\n")
}
