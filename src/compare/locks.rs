//! Measures the table of locks: the libraries of `--lock`, and the ordinary transactions beside them.
//!
//! Each row has an [`Application`], whose processes stay up from the warm-up to the faults. A row that
//! fails is recorded with its reason, and the others continue.

mod application;
mod crash;
mod failover;
mod faults;
mod holder_pause;
mod pace;
mod servers;
mod stock_row;

use std::io;
use std::path::{Path, PathBuf};

use flashlock_document::progress::{Progress, announce};
use flashlock_document::text::text;
use flashlock_lab::LabError;
use flashlock_trial::definition::Trial;
use flashlock_trial::lifecycle::record_failure;
use flashlock_trial::record::Record;

use self::application::Application;
use self::servers::LockServers;
use super::deployment::{Site, journal_file};
use super::schedule::LockTable;

/// The rows that have not failed. Dropping one ends its processes.
pub(super) struct Applications {
    running: Vec<Application>,
    out: PathBuf,
    failures: usize,
    /// The repetitions of each kind of failover.
    failovers: u16,
}

impl Applications {
    /// Starts the rows one after another, so that each has the machine for its warm-up.
    pub(super) async fn start(site: Site<'_>, table: &LockTable) -> Result<Self, LabError> {
        let mut applications = Self {
            running: Vec::new(),
            out: site.out.to_path_buf(),
            failures: 0,
            failovers: table.failovers,
        };
        let rows = &table.rows;
        if rows.is_empty() {
            return Ok(applications);
        }

        // The service's jobs would work on these rows' orders.
        let testbed = &site.deployment.testbed;
        testbed.finish(&[]).await?;
        // This is now only the delay between the database and its standby.
        testbed
            .servers
            .distance
            .set_round_trip(rows[0].conditions.rtt_ms);

        let progress = Progress::start(text!("progress-locks-starting"), rows.len());
        let mut servers = LockServers::default();
        for row in rows {
            match Application::start(site, &mut servers, row.clone(), table.warm_up).await {
                Ok(application) => applications.running.push(application),
                Err(error) => applications.give_up(row, &error)?,
            }
            progress.advance();
        }
        progress.finish();
        Ok(applications)
    }

    /// Returns the sell-out trial of each row.
    pub(super) fn rows(&self) -> Vec<Trial> {
        self.running.iter().map(|it| it.row.clone()).collect()
    }

    /// Checks each row in a sell-out trial, and then measures its throughput.
    pub(super) async fn measure(&mut self, table: &LockTable) -> io::Result<()> {
        if self.running.is_empty() {
            return Ok(());
        }
        let progress = Progress::start(text!("progress-locks-sell-out"), self.running.len());
        for (index, row) in self.rows().into_iter().enumerate() {
            let file = journal_file(&self.out, "lock-sale", index);
            self.run(row, &file, Application::sell_out).await?;
            progress.advance();
        }
        progress.finish();

        let rows = self.rows();
        let blocks = 0..table.blocks;
        let blocks = Vec::from_iter(blocks.map(|it| table.long_slices(rows.clone(), it)));
        let steps = blocks.iter().map(Vec::len).sum();
        let progress = Progress::start(text!("progress-locks-throughput"), steps);
        for (index, slice) in blocks.into_iter().flat_map(|it| it.into_iter().enumerate()) {
            let file = journal_file(&self.out, &format!("lock-slice-{:03}", slice.block), index);
            self.run_slice(slice, &file).await?;
            progress.advance();
        }
        progress.finish();
        Ok(())
    }

    /// Runs a timed trial and writes its journal to `file`, unless its row has failed.
    pub(super) async fn run_slice(&mut self, trial: Trial, file: &Path) -> io::Result<()> {
        self.run(trial, file, Application::run_slice).await
    }

    async fn run(
        &mut self,
        trial: Trial,
        file: &Path,
        step: impl AsyncFnOnce(&Application, Trial) -> Result<Record, LabError>,
    ) -> io::Result<()> {
        let Some(index) = (self.running.iter()).position(|it| it.row.way() == trial.way()) else {
            return Ok(());
        };
        let application = &self.running[index];
        match application.unless_failed(step(application, trial)).await {
            Ok(record) => record.write(file),
            Err(error) => {
                let failed = self.running.remove(index);
                self.give_up(&failed.row, &error)
            }
        }
    }

    /// Writes a journal without a final state, which makes the row inconclusive.
    fn give_up(&mut self, row: &Trial, error: &LabError) -> io::Result<()> {
        let reason = error.to_string();
        announce(&text!("locks-failed", lock = row.way(), reason = reason));

        let record = Record::new(row.clone());
        record_failure(&record.journal, error);
        self.failures += 1;
        record.write(&journal_file(&self.out, "lock-unusable", self.failures))
    }
}
