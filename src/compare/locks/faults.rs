//! Takes the rows through their faults: a paused holder, the failovers, and a killed process.
//!
//! A fault mostly waits for a lease or a timeout, so all rows meet it concurrently. The processes that it
//! has touched are then restarted, so that no trial inherits an expired session or a blocked call. Each failover
//! also has new servers.

use std::io;

use flashlock_document::progress::Progress;
use flashlock_document::text::text;
use flashlock_lab::LabError;
use flashlock_lab::adapter::protocol::Backend;
use flashlock_trial::cluster::Cluster;
use flashlock_trial::definition::Failover;
use futures::future::try_join_all;
use tokio::sync::Mutex;

use super::application::{Application, VICTIM};
use super::failover::{self, Outcome, Round};
use super::{Applications, crash, holder_pause, servers};
use crate::deployment::{Site, journal_file};

/// How often a round runs on a backend whose servers do not replace their node.
const FAILOVER_ATTEMPTS_MAX: usize = 3;

impl Applications {
    /// Runs every fault, and ends the rows.
    pub(crate) async fn inject_faults(mut self, site: Site<'_>) -> io::Result<()> {
        self.pause_holders().await?;
        self.fail_nodes(site).await?;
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

    async fn fail_nodes(&mut self, site: Site<'_>) -> io::Result<()> {
        let rounds = (0..self.failovers)
            .flat_map(|block| Failover::ALL.map(|failover| Round { failover, block }));
        let rounds =
            Vec::from_iter(rounds.filter(|round| !self.backends_in(round.failover).is_empty()));
        if rounds.is_empty() {
            return Ok(());
        }
        let progress = Progress::start(text!("progress-locks-failover"), rounds.len());
        for (number, round) in rounds.into_iter().enumerate() {
            let mut backends = self.backends_in(round.failover);
            let mut name = format!("lock-failover-{number}");
            for _ in 0..FAILOVER_ATTEMPTS_MAX {
                backends = self
                    .fail_node_of_each(site, &backends, round, &name)
                    .await?;
                name += "-again";
            }
            progress.advance();
        }
        self.recover(Application::move_home).await?;
        progress.finish();
        Ok(())
    }

    /// Returns each backend on which a row meets `failover`, once.
    fn backends_in(&self, failover: Failover) -> Vec<Backend> {
        let mut backends = Vec::new();
        for backend in self.running.iter().filter_map(|it| it.backend_in(failover)) {
            if !backends.contains(&backend) {
                backends.push(backend);
            }
        }
        backends
    }

    /// Moves the rows of `backends` to new servers, and fails a node of each. Returns the backends on which
    /// no other node has taken over.
    async fn fail_node_of_each(
        &mut self,
        site: Site<'_>,
        backends: &[Backend],
        round: Round,
        name: &str,
    ) -> io::Result<Vec<Backend>> {
        let mut started = Vec::new();
        for &backend in backends {
            let servers = servers::start(site, backend).await;
            self.recover(async |application| match &servers {
                _ if application.backend_in(round.failover) != Some(backend) => Ok(()),
                Ok(servers) => application.move_to(servers).await,
                Err(error) => Err(LabError::other(error.to_string())),
            })
            .await?;
            started.extend(servers);
        }

        let outcomes = try_join_all(started.iter().map(|servers| {
            let rows = self.running.iter().enumerate();
            let rows =
                rows.filter(|(_, it)| it.backend_in(round.failover) == Some(servers.backend));
            let rows = rows.map(|(index, it)| (it, journal_file(&self.out, name, index)));
            failover::run(round, Cluster(&servers.nodes), rows.collect())
        }))
        .await?;
        let unfinished =
            std::iter::zip(&started, outcomes).filter(|(_, it)| *it == Outcome::NoSuccessor);
        Ok(unfinished.map(|(servers, _)| servers.backend).collect())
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
