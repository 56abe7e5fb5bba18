//! One running copy of a program in the shop file, and the ways to tell that it is ready.

use std::net::Ipv4Addr;
use std::time::Duration;

use flashlock_lab::process::Process;
use reqwest::redirect::Policy;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

use crate::file::launch::MAIN_PROGRAM;
use crate::history::Lane;
use crate::logs::Logs;

const START_MAX: Duration = Duration::from_secs(300);
/// A program that was not told its port gets this long to show another error.
const WITHOUT_PORT_MAX: Duration = Duration::from_secs(10);
const PROBE_MAX: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A process is idle if it uses less than [`IDLE_CPU_US_MAX`] in this time.
const IDLE_WINDOW: Duration = Duration::from_millis(700);
const IDLE_CPU_US_MAX: u64 = 15_000;
/// A worker that never becomes idle counts as ready after this time.
const BUSY_MAX: Duration = Duration::from_secs(30);

pub(crate) struct Instance {
    pub program: String,
    pub lane: Lane,
    pub(super) log: String,
    pub(super) port: u16,
    /// Whether the file passes `{{port}}` to it.
    pub(super) knows_port: bool,
    pub(super) readiness: Readiness,
    pub(super) process: Process,
}

pub(super) enum Readiness {
    /// It responds at this path with a status below 500.
    Responds(String),
    Listens,
    /// It reads from a queue, or has stopped using the processor.
    Waits,
}

impl Instance {
    pub(crate) fn has_exited(&self) -> bool {
        self.process.ended().is_some()
    }

    pub(crate) fn kill(&self) {
        self.process.kill();
    }

    pub(super) async fn wait_until_ready(
        &self,
        logs: &Logs,
        is_consuming: impl Fn() -> bool,
    ) -> Result<(), String> {
        let needs_port = !matches!(self.readiness, Readiness::Waits);
        let limit = if needs_port && !self.knows_port {
            WITHOUT_PORT_MAX
        } else {
            START_MAX
        };
        let problem = tokio::select! {
            biased;
            status = self.exit() => format!("ended with status {status}"),
            ready = self.ready(is_consuming) => return ready.map_err(|error| error.to_string()),
            () = sleep(limit) => format!("was not ready within {limit:?}"),
        };

        let subject = match self.program.as_str() {
            MAIN_PROGRAM => "`start`".to_string(),
            name => format!("`start` of {name}"),
        };
        let duty = match &self.readiness {
            Readiness::Waits => String::new(),
            _ if !self.knows_port => {
                ", and listen on {{port}}, which the file does not pass to it".to_string()
            }
            Readiness::Listens => ", and listen on {{port}}".to_string(),
            Readiness::Responds(path) => {
                format!(", and respond on {{{{port}}}} ({})", self.url(path))
            }
        };
        Err(format!(
            "{subject} {problem}. It must stay in the foreground{duty}.{}",
            logs.excerpt(&self.log)
        ))
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}{path}", self.port)
    }

    async fn exit(&self) -> i32 {
        loop {
            match self.process.ended() {
                Some(status) => return status,
                None => sleep(POLL_INTERVAL).await,
            }
        }
    }

    async fn ready(&self, is_consuming: impl Fn() -> bool) -> reqwest::Result<()> {
        match &self.readiness {
            Readiness::Responds(path) => {
                let client = flashlock_platform::http::http_client()
                    .no_proxy()
                    .redirect(Policy::none());
                let client = client.tls_certs_only([]).timeout(PROBE_MAX).build()?;
                let is_up = |response: reqwest::Response| !response.status().is_server_error();
                while !client.get(self.url(path)).send().await.is_ok_and(is_up) {
                    sleep(POLL_INTERVAL).await;
                }
            }
            Readiness::Listens => {
                while TcpStream::connect((Ipv4Addr::LOCALHOST, self.port))
                    .await
                    .is_err()
                {
                    sleep(POLL_INTERVAL).await;
                }
            }
            Readiness::Waits => {
                let started = Instant::now();
                let mut busy_at = started;
                let mut cpu_us = 0;
                while !is_consuming()
                    && busy_at.elapsed() < IDLE_WINDOW
                    && started.elapsed() < BUSY_MAX
                {
                    sleep(POLL_INTERVAL).await;
                    let current = self.process.cpu_us();
                    if current.abs_diff(cpu_us) > IDLE_CPU_US_MAX {
                        busy_at = Instant::now();
                        cpu_us = current;
                    }
                }
            }
        }
        Ok(())
    }
}
