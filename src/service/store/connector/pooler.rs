//! Detects a pooler in transaction mode, such as PgBouncer, that the URL has not declared.
//!
//! Such a pooler would pass this service's session settings on to its other clients. It looks like
//! PostgreSQL, except that a connection has no server session of its own.

use sqlx::{AnyConnection, Connection, Error, Executor};

use crate::store::text;

const SESSION: &str = "SELECT pg_backend_pid() || ' ' || pg_postmaster_start_time() AS session";
/// A pooler that reuses its latest session shares it between the two connections, and one that takes
/// turns changes the session of one.
const SEQUENCE: [usize; 6] = [0, 0, 1, 1, 0, 1];

/// Returns whether `first` and a second connection to `url` share server sessions. It changes no session.
pub(super) async fn shares_sessions(first: &mut AnyConnection, url: &str) -> Result<bool, Error> {
    let mut second = AnyConnection::connect(url).await?;
    let connections = [first, &mut second];
    let mut sessions: [Option<String>; 2] = [None, None];
    let mut is_shared = false;
    for index in SEQUENCE {
        let row = connections[index].fetch_one(sqlx::raw_sql(SESSION)).await?;
        let session = text(&row, "session")?;
        is_shared |= *sessions[index].get_or_insert_with(|| session.clone()) != session;
    }
    second.close().await?;
    Ok(is_shared || sessions[0] == sessions[1])
}
