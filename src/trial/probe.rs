//! Observes the conditions that decide most results: a round trip, a commit, an fsync and encryption.

use std::io::{self, Write};
use std::path::Path;
use std::time::Instant;

use flashlock_lab::server::DatabaseKind;
use flashlock_service::store::text;
use futures::future::LocalBoxFuture;
use sqlx::AnyPool;
use sqlx::any::AnyPoolOptions;

use crate::final_state::driver_url;
use crate::journal::{EventKind, Journal};
use crate::metrics::{COMMIT_COUNTER, NETWORK, ROUND_TRIP_COUNTER};
use crate::stats;

const PINGS: usize = 5;
const SYNCS: usize = 51;
/// The size of a page of PostgreSQL's log.
const PAGE_BYTES: usize = 8192;

pub const COMMIT_TABLE: &str = "CREATE TABLE comparison_commit (n INT PRIMARY KEY)";
/// Gives a commit something to replicate, and leaves the table empty.
const WRITE: &str =
    "BEGIN; INSERT INTO comparison_commit VALUES (1); DELETE FROM comparison_commit WHERE n = 1";

/// A connection to the database along the path that the services take.
pub struct Link(AnyPool);

impl Link {
    pub fn new(url: &str) -> io::Result<Self> {
        sqlx::any::install_default_drivers();
        let pool = AnyPoolOptions::new()
            .max_connections(1)
            .test_before_acquire(false);
        Ok(Self(
            pool.connect_lazy(&driver_url(url)?)
                .map_err(io::Error::other)?,
        ))
    }

    /// Records the median time of a round trip.
    pub fn measure<'a>(&'a self, journal: &'a Journal) -> LocalBoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            self.record(journal, ROUND_TRIP_COUNTER, None, "SELECT 1")
                .await
        })
    }

    /// Records the median time of a `COMMIT`, including its round trip. It needs [`COMMIT_TABLE`].
    pub fn measure_commit<'a>(
        &'a self,
        journal: &'a Journal,
    ) -> LocalBoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            self.record(journal, COMMIT_COUNTER, Some(WRITE), "COMMIT")
                .await
        })
    }

    /// Returns whether the server reports this connection as encrypted. The URL cannot tell, because
    /// both protocols negotiate TLS by default.
    pub async fn is_encrypted(&self, database: DatabaseKind) -> Option<bool> {
        let sql = match database {
            DatabaseKind::Postgres => {
                r#"SELECT COALESCE(cipher, '') AS "Value" FROM pg_stat_ssl WHERE pid = pg_backend_pid()"#
            }
            DatabaseKind::Mariadb | DatabaseKind::Mysql => "SHOW SESSION STATUS LIKE 'Ssl_cipher'",
            DatabaseKind::Sqlite => return None,
        };
        let row = sqlx::raw_sql(sql).fetch_one(&self.0).await.ok()?;
        Some(!text(&row, "Value").ok()?.is_empty())
    }

    /// Runs `timed` a few times, each after `setup`, and records its median microseconds as `counter`.
    async fn record(
        &self,
        journal: &Journal,
        counter: &'static str,
        setup: Option<&'static str>,
        timed: &'static str,
    ) -> io::Result<()> {
        let mut connection = self.0.acquire().await.map_err(io::Error::other)?;
        let mut times_us = Vec::new();
        for _ in 0..PINGS {
            if let Some(setup) = setup {
                let query = sqlx::raw_sql(setup).execute(&mut *connection);
                query.await.map_err(io::Error::other)?;
            }
            let started = Instant::now();
            let query = sqlx::raw_sql(timed).execute(&mut *connection);
            query.await.map_err(io::Error::other)?;
            times_us.push(started.elapsed().as_secs_f64() * 1e6);
        }

        let median_us = stats::quantile(times_us, 0.5) as u64;
        journal.add(
            NETWORK,
            EventKind::Work([(counter.into(), median_us)].into()),
        );
        Ok(())
    }
}

/// Returns whether all comma-separated `urls` of Redis, etcd or ZooKeeper require TLS. Those clients
/// negotiate nothing, so a connection that works has the encryption of its scheme.
pub fn requires_tls(urls: &str) -> bool {
    let mut schemes = urls
        .split(',')
        .filter_map(|url| url.split_once("://"))
        .peekable();
    schemes.peek().is_some()
        && schemes.all(|(scheme, _)| {
            scheme.starts_with("rediss") || ["https", "tcp+tls"].contains(&scheme)
        })
}

/// Returns the median milliseconds to overwrite and sync a page in `dir`, as a commit does.
pub fn fsync_ms(dir: &Path) -> io::Result<f64> {
    let path = dir.join("fsync-probe");
    std::fs::write(&path, vec![0; SYNCS * PAGE_BYTES])?;
    let mut file = std::fs::File::options().write(true).open(&path)?;
    file.sync_all()?;

    let mut times_ms = Vec::new();
    for _ in 0..SYNCS {
        let started = Instant::now();
        file.write_all(&[1; PAGE_BYTES])?;
        file.sync_data()?;
        times_ms.push(started.elapsed().as_secs_f64() * 1e3);
    }
    std::fs::remove_file(path)?;
    Ok(stats::quantile(times_ms, 0.5))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_encrypted_only_if_all_its_urls_require_tls() {
        for urls in [
            "rediss://a",
            "rediss-sentinel://a,b/main",
            "https://a,https://b",
        ] {
            assert!(requires_tls(urls), "{urls}");
        }
        for urls in ["redis://a", "rediss://a,redis://b", "a:2181"] {
            assert!(!requires_tls(urls), "{urls}");
        }
    }
}
