//! A closed-loop HTTP/1.1 load generator. Like wrk it uses one thread and parses little, but it can
//! also send an exact number of requests, and it counts responses by status.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use tokio::task::JoinSet;

use super::Outcome;
use super::http::Connection;

/// How long the last responses may take after the load has ended.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the text of the request with a given sequence number.
pub type Requests = Arc<dyn Fn(u64) -> String + Send + Sync>;

/// A load that ends after `requests` or after `duration`, whichever comes first.
#[derive(Clone, Copy)]
pub struct Load {
    pub connections: usize,
    pub requests: u64,
    pub duration: Duration,
}

/// The responses to a load.
#[derive(Debug, Default)]
pub struct Tally {
    by_status: BTreeMap<u16, u64>,
    elapsed: Duration,
}

impl Tally {
    pub fn count(&self, status: u16) -> u64 {
        self.by_status.get(&status).copied().unwrap_or_default()
    }

    pub fn per_s(&self, status: u16) -> f64 {
        self.count(status) as f64 / self.elapsed.as_secs_f64()
    }

    /// Fails if there were no responses, or any with another status.
    pub fn expect_only(self, statuses: &[u16]) -> Outcome<Self> {
        let is_expected = self
            .by_status
            .keys()
            .all(|status| statuses.contains(status));
        if self.by_status.is_empty() || !is_expected {
            return Err(format!("expected {statuses:?}, but received {:?}", self.by_status).into());
        }
        Ok(self)
    }
}

pub fn get(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n")
}

pub fn post(path: &str, body: &str) -> String {
    format!(
        "POST {path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n\
         idempotency-key: k\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
}

impl Load {
    pub fn lasting(duration: Duration) -> Self {
        Self {
            connections: 256,
            requests: u64::MAX,
            duration,
        }
    }

    pub fn of(requests: u64) -> Self {
        Self {
            requests,
            ..Self::lasting(Duration::from_mins(10))
        }
    }

    pub async fn send(self, server: SocketAddr, requests: Requests) -> Outcome<Tally> {
        let thread = tokio::task::spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?;
            let deadline = self.duration + RESPONSE_TIMEOUT;
            runtime.block_on(async {
                tokio::time::timeout(deadline, self.run(server, requests)).await?
            })
        });
        Ok(thread.await??)
    }

    async fn run(self, server: SocketAddr, requests: Requests) -> io::Result<Tally> {
        let streams = try_join_all((0..self.connections).map(|_| Connection::open(server))).await?;
        let next = Arc::new(AtomicU64::new(0));
        let started = Instant::now();

        let mut clients = JoinSet::new();
        for stream in streams {
            let next = Arc::clone(&next);
            let requests = Arc::clone(&requests);
            let numbers = std::iter::repeat_with(move || next.fetch_add(1, Ordering::Relaxed))
                .take_while(move |n| *n < self.requests && started.elapsed() < self.duration);
            clients.spawn(client(stream, numbers.map(move |n| requests(n))));
        }

        let mut tally = Tally::default();
        while let Some(statuses) = clients.join_next().await {
            for status in statuses?? {
                *tally.by_status.entry(status).or_default() += 1;
            }
        }
        tally.elapsed = started.elapsed();
        Ok(tally)
    }
}

/// Sends the requests one at a time, and returns the status of each response.
async fn client(
    mut connection: Connection,
    requests: impl Iterator<Item = String>,
) -> io::Result<Vec<u16>> {
    let mut statuses = Vec::new();
    for request in requests {
        statuses.push(connection.exchange(&request).await?.status);
    }
    Ok(statuses)
}
