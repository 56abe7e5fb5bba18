//! Takes the rows through their faults: a paused holder, the failovers, and a killed process.
//!
//! A fault mostly waits for a lease or a timeout, so the rows meet it concurrently. The processes that it
//! has touched are then restarted, so that no trial inherits an expired session or a blocked call. Each failover
//! also has new servers. Its buyers keep arriving, so it takes only as many rows as the processors can serve.

use std::io;
use std::num::NonZero;
use std::thread::available_parallelism;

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
/// On two cores of 2 GHz, nine rows kept up with their buyers, and seventeen did not.
const FAILOVER_ROWS_PER_CORE: usize = 5;

/// A row in a failover.
#[derive(Clone)]
struct Participant {
    way: String,
    backend: Backend,
}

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
        let rows_max = FAILOVER_ROWS_PER_CORE * available_parallelism().map_or(1, NonZero::get);
        let mut rounds = Vec::new();
        for block in 0..self.failovers {
            for failover in Failover::ALL {
                let groups = into_groups(self.participants(failover), rows_max);
                rounds.extend(groups.into_iter().map(|it| (Round { failover, block }, it)));
            }
        }
        if rounds.is_empty() {
            return Ok(());
        }
        let progress = Progress::start(text!("progress-locks-failover"), rounds.len());
        for (number, (round, mut group)) in rounds.into_iter().enumerate() {
            let mut name = format!("lock-failover-{number}");
            for _ in 0..FAILOVER_ATTEMPTS_MAX {
                group = self.fail_node_of_each(site, group, round, &name).await?;
                name += "-again";
            }
            progress.advance();
        }
        self.recover(Application::move_home).await?;
        progress.finish();
        Ok(())
    }

    fn participants(&self, failover: Failover) -> Vec<Participant> {
        Vec::from_iter(self.running.iter().filter_map(|application| {
            Some(Participant {
                way: application.row.way(),
                backend: application.backend_in(failover)?,
            })
        }))
    }

    /// Moves `group` to new servers, and fails a node of each backend. Returns the rows on whose servers no other
    /// node has taken over.
    async fn fail_node_of_each(
        &mut self,
        site: Site<'_>,
        mut group: Vec<Participant>,
        round: Round,
        name: &str,
    ) -> io::Result<Vec<Participant>> {
        let is_on = |application: &Application, backend| {
            (group.iter()).any(|it| it.backend == backend && it.way == application.row.way())
        };
        let mut started = Vec::new();
        for on_backend in group.chunk_by(|a, b| a.backend == b.backend) {
            let backend = on_backend[0].backend;
            let servers = servers::start(site, backend).await;
            self.recover(async |application| match &servers {
                _ if !is_on(application, backend) => Ok(()),
                Ok(servers) => application.move_to(servers).await,
                Err(error) => Err(LabError::other(error.to_string())),
            })
            .await?;
            started.extend(servers);
        }

        let outcomes = try_join_all(started.iter().map(|servers| {
            let rows = self.running.iter().enumerate();
            let rows = rows.filter(|(_, it)| is_on(it, servers.backend));
            let rows = rows.map(|(index, it)| (it, journal_file(&self.out, name, index)));
            failover::run(round, Cluster(&servers.nodes), rows.collect())
        }))
        .await?;
        group.retain(|row| {
            let mut results = std::iter::zip(&started, &outcomes);
            results
                .any(|(servers, it)| servers.backend == row.backend && *it == Outcome::NoSuccessor)
        });
        Ok(group)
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

/// Divides `rows` evenly into the fewest groups of up to `rows_max`. Rows on one backend are adjacent, so that they
/// can share its servers.
fn into_groups(mut rows: Vec<Participant>, rows_max: usize) -> Vec<Vec<Participant>> {
    if rows.is_empty() {
        return Vec::new();
    }
    rows.sort_by_key(|row| row.backend as u8);
    let size = rows.len().div_ceil(rows.len().div_ceil(rows_max));
    Vec::from_iter(rows.chunks(size).map(<[_]>::to_vec))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failover_takes_no_more_rows_than_the_processors_can_serve() {
        let groups = |count: usize, rows_max| {
            let rows = (0..count).map(|number| Participant {
                way: number.to_string(),
                backend: [Backend::RedisSentinel, Backend::Etcd][number % 2],
            });
            let groups = into_groups(rows.collect(), rows_max);
            Vec::from_iter(groups.iter().map(|group| {
                let backends = group.chunk_by(|a, b| a.backend == b.backend);
                Vec::from_iter(backends.map(<[_]>::len))
            }))
        };
        assert!(groups(0, 10).is_empty());
        assert_eq!(groups(10, 10), [[5, 5]]);
        assert_eq!(groups(17, 10), [[9], [8]]);
        assert_eq!(groups(20, 5), [[5]; 4]);
    }
}
