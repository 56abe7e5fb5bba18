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
use crate::harness::lab::distance::Distance;

const PINGS: usize = 5;
const CALIBRATION_PINGS: usize = 100;
const CALIBRATION_MS: f64 = 1.0;
/// A larger difference comes from other load on the machine, which may not last.
const OVERHEAD_MAX_MS: f64 = 0.4;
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
        let median_us = stats::quantile(self.ping(PINGS).await?, 0.5) * 1e3;
        let counter = (ROUND_TRIP_COUNTER.into(), median_us as u64);
        journal.add(NETWORK, EventKind::Work([counter].into()));
        Ok(())
    }

    /// Makes `distance`, which this link passes through, add as much as it is asked to. Waking its
    /// threads can take half a millisecond in a virtual machine.
    pub(super) async fn calibrate(&self, direct: &Self, distance: &Distance) -> io::Result<()> {
        // A low quantile errs towards adding too much, even on a busy machine.
        let typical_ms = async |link: &Self| {
            io::Result::Ok(stats::quantile(link.ping(CALIBRATION_PINGS).await?, 0.25))
        };
        distance.set_overhead(0.0);
        distance.set_round_trip(CALIBRATION_MS);
        let overhead_ms = typical_ms(self).await? - typical_ms(direct).await? - CALIBRATION_MS;
        distance.set_overhead(overhead_ms.clamp(0.0, OVERHEAD_MAX_MS));
        distance.set_round_trip(0.0);
        Ok(())
    }

    /// Returns the milliseconds of each of `count` queries that do no work.
    async fn ping(&self, count: usize) -> io::Result<Vec<f64>> {
        let mut connection = self.0.acquire().await.map_err(io::Error::other)?;
        let mut times_ms = Vec::new();
        for _ in 0..count {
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
