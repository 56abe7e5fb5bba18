//! Takes the rows through their faults: a paused holder, the failovers, and a killed process.
//!
//! A fault mostly waits for a lease or a timeout, so all rows meet it concurrently. The processes that it
//! has touched are then restarted, so that no trial inherits an expired session or a blocked call.

use std::io;

use flashlock_document::progress::Progress;
use flashlock_document::text::text;
use flashlock_lab::LabError;
use flashlock_lab::adapter::protocol::Backend;
use flashlock_trial::cluster::Cluster;
use flashlock_trial::metrics::outage::Failure;
use futures::future::{join_all, try_join_all};
use tokio::sync::Mutex;

use super::application::{Application, VICTIM};
use super::failover::{self, Round};
use super::{Applications, crash, holder_pause};
use crate::deployment::journal_file;

impl Applications {
    /// Runs every fault, and ends the rows.
    pub(crate) async fn inject_faults(mut self) -> io::Result<()> {
        self.pause_holders().await?;
        self.fail_nodes().await?;
        self.crash().await
    }

    async fn pause_holders(&mut self) -> io::Result<()> {
        if !self.running.iter().any(holder_pause::applies_to) {
            return Ok(());
        }
        let progress = Progress::start(text!("progress-locks-pause"), self.running.len());
        let pauses = self.running.iter().enumerate().map(async |(index, it)| {
            holder_pause::run(it, journal_file(&self.out, "lock-pause", index)).await?;
            progress.advance_concurrently();
            io::Result::Ok(())
        });
        try_join_all(pauses).await?;
        self.recover(async |it| it.restart(VICTIM..=VICTIM).await)
            .await?;
        progress.finish();
        Ok(())
    }

    async fn fail_nodes(&mut self) -> io::Result<()> {
        if self.failovers == 0 || self.clusters().is_empty() {
            return Ok(());
        }
        let rounds = (0..self.failovers).flat_map(|block| {
            [Failure::Killed, Failure::Frozen].map(|failure| Round { failure, block })
        });
        let rounds = Vec::from_iter(rounds);
        let progress = Progress::start(text!("progress-locks-failover"), rounds.len());
        for (number, round) in rounds.into_iter().enumerate() {
            let clusters = self.clusters().into_iter();
            try_join_all(clusters.map(|(backend, cluster)| {
                let rows = self.running.iter().enumerate();
                let rows = rows.filter(|(_, it)| it.backend() == Some(backend));
                let name = format!("lock-failover-{number}");
                let rows = rows.map(|(index, it)| (it, journal_file(&self.out, &name, index)));
                failover::run(round, cluster, rows.collect())
            }))
            .await?;
            self.restore_clusters().await?;
            progress.advance();
        }
        progress.finish();
        Ok(())
    }

    /// Returns each lock server that can lose a node, once.
    fn clusters(&self) -> Vec<(Backend, Cluster<'_>)> {
        let mut clusters = Vec::new();
        for application in &self.running {
            if let Some((backend, cluster)) = application.backend().zip(application.cluster())
                && clusters.iter().all(|(known, _)| *known != backend)
            {
                clusters.push((backend, cluster));
            }
        }
        clusters
    }

    /// Brings the failed nodes back, and restarts the rows on them.
    async fn restore_clusters(&mut self) -> io::Result<()> {
        let clusters = self.clusters().into_iter();
        let restore =
            async |(backend, cluster): (Backend, Cluster)| (backend, cluster.restore().await);
        let results = join_all(clusters.map(restore)).await;
        self.recover(async |application| {
            match results
                .iter()
                .find(|it| Some(it.0) == application.backend())
            {
                Some((_, Ok(()))) => application.restart(..).await,
                Some((_, Err(error))) => Err(LabError::other(format!(
                    "its server did not recover from the loss of a node: {error}"
                ))),
                None => Ok(()),
            }
        })
        .await
    }

    /// Applies `step` to one row after another, and gives up those for which it fails.
    async fn recover(
        &mut self,
        step: impl AsyncFn(&mut Application) -> Result<(), LabError>,
    ) -> io::Result<()> {
        for mut application in std::mem::take(&mut self.running) {
            match step(&mut application).await {
                Ok(()) => self.running.push(application),
                Err(error) => self.give_up(&application.row, &error)?,
            }
        }
        Ok(())
    }

    async fn crash(&self) -> io::Result<()> {
        if self.running.is_empty() {
            return Ok(());
        }
        let progress = Progress::start(text!("progress-locks-crash"), self.running.len());
        let turn = Mutex::new(());
        let crashes = self.running.iter().enumerate().map(async |(index, it)| {
            crash::run(it, &turn, journal_file(&self.out, "lock-crash", index)).await?;
            progress.advance_concurrently();
            io::Result::Ok(())
        });
        try_join_all(crashes).await?;
        progress.finish();
        Ok(())
    }
}
