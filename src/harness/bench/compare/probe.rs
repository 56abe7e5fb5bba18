//! Measures the two delays that decide most results: a round trip and an fsync.

use std::io::{self, Write};
use std::path::Path;
use std::time::Instant;

use sqlx::AnyPool;
use sqlx::any::AnyPoolOptions;

use crate::harness::bench::final_state::driver_url;
use crate::harness::bench::journal::{EventKind, Journal};
use crate::harness::bench::metrics::{NETWORK, ROUND_TRIP_COUNTER};
use crate::harness::bench::stats;

const PINGS: usize = 5;
const SYNCS: usize = 51;
/// The size of a page of PostgreSQL's log.
const PAGE_BYTES: usize = 8192;

/// A connection to the database along the path that the services take.
pub(super) struct Link(AnyPool);

impl Link {
    pub(super) fn new(url: &str) -> io::Result<Self> {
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
    pub(super) async fn measure(&self, journal: &Journal) -> io::Result<()> {
        let median_us = stats::quantile(self.ping().await?, 0.5) * 1e3;
        let counter = (ROUND_TRIP_COUNTER.into(), median_us as u64);
        journal.add(NETWORK, EventKind::Work([counter].into()));
        Ok(())
    }

    /// Returns the milliseconds of each of a few queries that do no work.
    async fn ping(&self) -> io::Result<Vec<f64>> {
        let mut connection = self.0.acquire().await.map_err(io::Error::other)?;
        let mut times_ms = Vec::new();
        for _ in 0..PINGS {
            let started = Instant::now();
            let query = sqlx::raw_sql("SELECT 1").execute(&mut *connection);
            query.await.map_err(io::Error::other)?;
            times_ms.push(started.elapsed().as_secs_f64() * 1e3);
        }
        Ok(times_ms)
    }
}

/// Returns the median milliseconds to overwrite and sync a page in `dir`, as a commit does.
pub(super) fn fsync_ms(dir: &Path) -> io::Result<f64> {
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
