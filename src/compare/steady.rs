//! Measures the latency of several rows at one arrival rate.
//!
//! The rows take turns, because rows that run together delay each other on a small machine.

use flashlock_analysis::run::{Run, THROUGHPUT};
use flashlock_document::progress::Progress;
use flashlock_document::text::text;
use flashlock_lab::LabError;
use flashlock_trial::definition::Trial;
use tokio::time::Instant;

use super::deployment::{Site, journal_file};
use super::locks::Applications;
use super::schedule::{STEADY_BLOCKS, SteadyLoad};
use super::slice;

pub(super) struct Steady<'a> {
    site: Site<'a>,
    load: &'a SteadyLoad,
    /// The rows that can keep up with the rate. Another's latency would only reflect the length of its trial.
    rows: Vec<Trial>,
    /// Buyers per second.
    pub rate: f64,
}

impl<'a> Steady<'a> {
    /// Chooses the rate from the throughputs that `rows` have in `results`.
    pub(super) fn new(
        site: Site<'a>,
        load: &'a SteadyLoad,
        mut rows: Vec<Trial>,
        results: &Run,
    ) -> Self {
        let throughput = |row: &Trial| {
            let mut measured = results.rows_without_faults();
            measured
                .find(|it| it.name == row.name())?
                .figure(THROUGHPUT)
        };
        let throughputs = Vec::from_iter(rows.iter().filter_map(throughput));
        let rate = load.rate.for_throughputs(&throughputs);
        rows.retain(|row| throughput(row).is_none_or(|it| it > rate));
        Self {
            site,
            load,
            rows,
            rate,
        }
    }

    /// Runs the blocks. One that the load can do without starts only if it would end before `deadline`.
    pub(super) async fn run(
        &self,
        applications: &mut Applications,
        deadline: Instant,
    ) -> Result<(), LabError> {
        if self.rows.is_empty() {
            return Ok(());
        }
        let stage = text!("progress-steady", rate = self.rate);
        let progress = Progress::start(stage, usize::from(STEADY_BLOCKS) * self.rows.len());
        self.warm_up().await?;

        for block in 0..STEADY_BLOCKS {
            let started = Instant::now();
            let trials = self.load.trials(self.rows.clone(), self.rate, block);
            for (index, trial) in trials.into_iter().enumerate() {
                let file = journal_file(self.site.out, &format!("steady-{block:03}"), index);
                if self.is_of_service(&trial) {
                    let record = slice::run(self.site.deployment, trial).await?;
                    record.write(&file)?;
                } else {
                    applications.run_slice(trial, &file).await?;
                }

                let blocks = usize::from(self.load.blocks_min.max(block + 1) - block);
                let time_left = deadline.saturating_duration_since(Instant::now());
                progress.advance_within(time_left, blocks * self.rows.len() - index - 1);
            }
            if block + 1 >= self.load.blocks_min && Instant::now() + started.elapsed() > deadline {
                break;
            }
        }
        progress.finish();
        Ok(())
    }

    async fn warm_up(&self) -> Result<(), LabError> {
        let rows = Vec::from_iter(self.rows.iter().filter(|row| self.is_of_service(row)));
        if !rows.is_empty() {
            self.site.deployment.reset().await?;
        }
        for row in rows {
            slice::warm_up(self.site.deployment, row).await?;
        }
        Ok(())
    }

    /// Returns whether `trial` runs on the shared services, instead of the processes of the table of locks.
    fn is_of_service(&self, trial: &Trial) -> bool {
        self.load.rows.iter().any(|row| row.way() == trial.way())
    }
}
