//! Records the resource counters of the load generator, the services and the servers.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flashlock_lab::Node;
use flashlock_lab::server::facts;
use flashlock_lab::server::flashlock::FLASHLOCK;
use futures::future::join_all;
use rustix::time::{ClockId, clock_gettime};

use super::Services;
use crate::journal::{EventKind, Journal};

const SCRAPE_TIMEOUT: Duration = Duration::from_secs(2);

/// The cumulative counters of one process, by name.
type Work = BTreeMap<Cow<'static, str>, u64>;

/// The counters to read from a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Counters {
    /// This starts the server's command-line client, which takes about as long as a small sale.
    All,
    CpuOnly,
}

impl Services {
    /// Records the resource counters of the load generator, the services and `servers`, and any
    /// process that has exited.
    pub async fn count(&self, journal: &Journal, servers: &[&Node], counters: Counters) {
        let nodes: Vec<&Node> = self
            .services
            .iter()
            .map(Arc::as_ref)
            .chain(servers.iter().copied())
            .collect();

        // Sample CPU time first, because querying the other counters consumes some.
        count_own_cpu(journal);
        let cpu: Vec<u64> = nodes.iter().map(|node| node.process.cpu_us()).collect();

        let counters = join_all(nodes.iter().map(|node| self.query(node, counters))).await;
        for ((node, cpu_us), mut work) in nodes.into_iter().zip(cpu).zip(counters) {
            if node.process.ended().is_some() {
                journal.add(node.kind.name, EventKind::Died);
            }
            work.insert("cpu_us".into(), cpu_us);
            journal.add(node.kind.name, EventKind::Work(work));
        }
    }

    async fn query(&self, node: &Node, counters: Counters) -> Work {
        if node.kind.name == FLASHLOCK.name && node.process.ended().is_none() {
            self.scrape(node).await.unwrap_or_default()
        } else if counters == Counters::All {
            node.work().await
        } else {
            Work::new()
        }
    }

    /// Reads a service's counters without starting a shell. An unused counter is not exported.
    async fn scrape(&self, service: &Node) -> reqwest::Result<Work> {
        let request = self
            .http
            .get(format!("{}/metrics", service.url()))
            .timeout(SCRAPE_TIMEOUT);
        let metrics = facts(&request.send().await?.error_for_status()?.text().await?);
        let count = |name: &str| metrics.get(name).and_then(|value| value.parse().ok());
        Ok(FLASHLOCK
            .work
            .iter()
            .map(|&name| (name.into(), count(name).unwrap_or(0)))
            .collect())
    }
}

/// Records the CPU time of the load generator, which runs on the calling thread, and that of this whole
/// process, which includes the proxy that adds latency.
pub fn count_own_cpu(journal: &Journal) {
    let read_us = |clock| {
        let time = clock_gettime(clock);
        time.tv_sec as u64 * 1_000_000 + time.tv_nsec as u64 / 1000
    };
    let counters = [
        ("cpu_us".into(), read_us(ClockId::ThreadCPUTime)),
        ("harness_cpu_us".into(), read_us(ClockId::ProcessCPUTime)),
    ];
    journal.add("buyers", EventKind::Work(counters.into()));
}
